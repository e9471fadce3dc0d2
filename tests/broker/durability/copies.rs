//! A node touches only the directories that its settings name, wherever they were before.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use thalweg_testkit::{Broker, Options, Program};

use crate::cluster::client::{create_topic, producer, read, send};

const WAL_DIR: &str = "thalweg.wal.dir";

/// `fast` is in each broker's own working directory.
fn options() -> Options {
    Options { log_dirs: 2, ..Options::default() }
        .cores(2)
        .property("thalweg.wal.file.bytes", 4 << 20)
        .property(WAL_DIR, "fast")
}

/// Each of two drives has a partition. Its first record is in a segment, and its second only in the write-ahead log.
fn killed_node() -> Broker {
    let mut node = Broker::start(options());
    create_topic(node.bootstrap(), "t", 2, 1);
    write(&node, &"flushed".repeat(2000));
    node.stop();
    node.restart();
    write(&node, "logged");
    node.kill9();
    node
}

fn write(node: &Broker, value: &str) {
    let writer = producer(node.bootstrap());
    for partition in [0, 1] {
        send(&writer, "t", partition, value);
    }
}

fn assert_has(node: &Broker, later: &[&str]) {
    for partition in [0, 1] {
        let values = read(node.bootstrap(), "t", partition);
        assert!(values[0] == "flushed".repeat(2000));
        assert_eq!(&values[1..], later);
    }
}

fn copy_of(node: &Broker, wal_dir: &Path) -> Broker {
    let copy = Broker::prepare(options().property(WAL_DIR, wal_dir.display()));
    let copied =
        Command::new("cp").arg("-a").args(node.log_dirs()).arg(node.dir().join("fast")).arg(copy.dir()).status();
    assert!(copied.unwrap().success());
    copy
}

/// Follows links.
fn files(dirs: Vec<PathBuf>) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    let mut unread = dirs;
    while let Some(path) = unread.pop() {
        if path.is_dir() {
            unread.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
        } else {
            found.insert(path.clone(), fs::read(path).unwrap());
        }
    }
    found
}

#[test]
fn a_copy_changes_nothing_of_its_original() {
    let mut node = killed_node();
    // A killed process may still have writes in flight.
    node.restart();
    node.stop();
    let before = files(node.log_dirs());
    let without_own_log = [node.dir().join("fast"), PathBuf::new()];

    for wal_dir in &without_own_log {
        let mut copy = copy_of(&node, wal_dir);
        copy.restart();
        write(&copy, "copy");
        assert_has(&copy, &["logged", "copy"]);
        copy.stop();
        assert!(files(node.log_dirs()) == before, "with {wal_dir:?}");
    }

    let mut whole = copy_of(&node, Path::new("fast"));
    let partial = without_own_log.map(|wal_dir| copy_of(&node, &wal_dir));
    node.restart();
    write(&node, "original");
    for mut copy in partial {
        let refusal = copy.try_restart().unwrap_err().to_string();
        assert!(refusal.contains("which another process uses"), "{refusal}");
    }

    let mut verify = Command::new(Program::CommandLine.path());
    let refusal = verify.args(["log", "verify"]).args(whole.log_dirs()).output().unwrap();
    assert!(!refusal.status.success() && String::from_utf8_lossy(&refusal.stderr).contains(WAL_DIR), "{refusal:?}");
    let verified = verify.arg(whole.dir().join("fast")).output().unwrap();
    assert!(verified.status.success(), "{verified:?}");

    whole.restart();
    write(&whole, "copy");
    assert_has(&whole, &["logged", "copy"]);
    node.restart();
    assert_has(&node, &["logged", "original"]);
}

#[test]
fn drives_are_found_at_other_paths_and_another_clusters_is_refused_unchanged() {
    let mut node = killed_node();
    for (from, to) in [("data-0", "between"), ("data-1", "data-0"), ("between", "data-1"), ("fast", "elsewhere")] {
        fs::rename(node.dir().join(from), node.dir().join(to)).unwrap();
    }
    node.options_mut().properties.push((WAL_DIR.to_owned(), "elsewhere".to_owned()));
    node.restart();

    let mut neighbour = Broker::start(options().property(WAL_DIR, node.dir().join("elsewhere").display()));
    neighbour.stop();
    assert_has(&node, &["logged"]);

    let before = files(neighbour.log_dirs());
    let mixed = format!("data-0,data-1,{}", neighbour.data_dir().display());
    node.options_mut().properties.push(("log.dirs".to_owned(), mixed));
    let refusal = node.try_restart().unwrap_err().to_string();
    assert!(refusal.contains("belong to different clusters"), "{refusal}");

    node.options_mut().properties.push(("log.dirs".to_owned(), "data-1,data-0".to_owned()));
    node.restart();
    assert_has(&node, &["logged"]);
    assert!(files(neighbour.log_dirs()) == before);
}
