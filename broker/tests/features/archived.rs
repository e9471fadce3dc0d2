//! The archived directories of each release open whole. These tests need none of the released programs.
//!
//! `archives/make.sh` made each archive, and recorded what the release itself read from it. This file opens the
//! single nodes, and `clusters` those of three nodes.

mod clusters;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use thalweg_model::metadata::KnownLevels;
use thalweg_testkit::{Broker, Options, Release, repository};

use crate::transactions::Transactor;

fn archives() -> PathBuf {
    repository().join("broker/tests/features/archives")
}

/// The changelog's versions, so a release without archives fails the tests.
fn released_versions() -> Vec<String> {
    let changelog = fs::read_to_string(repository().join("CHANGELOG.md")).unwrap();
    let headings = changelog.lines().filter_map(|line| line.strip_prefix("## "));
    let versions = headings.filter_map(|heading| heading.split(' ').next());

    let released: Vec<_> =
        versions.filter(|version| *version != env!("CARGO_PKG_VERSION")).map(str::to_owned).collect();
    assert!(!released.is_empty(), "CHANGELOG.md names no release");
    released
}

fn unpack(archive: &Path, into: &Path) {
    assert!(archive.exists(), "{} is missing; make it with make.sh", archive.display());

    let mut tar = Command::new("tar");
    tar.arg("-xzf").arg(archive).current_dir(into);
    assert!(tar.status().is_ok_and(|status| status.success()), "{tar:?} failed");
}

/// The remote store of an unpacked archive, if its release had one.
fn store(unpacked: &Path) -> Option<PathBuf> {
    let store = unpacked.join("store");
    store.exists().then_some(store)
}

/// This checkout's broker, with the settings of an archived node.
fn options(store: Option<&Path>) -> Options {
    let current = Release::current();
    let options = match store {
        Some(store) => current.options_with_services(store),
        None => current.options(),
    };

    let properties = fs::read_to_string(archives().join("node.properties")).unwrap();
    let settings: Vec<_> = properties.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).collect();
    options.settings(&settings)
}

/// Starts this checkout's broker on the archive's files.
fn start_from(archive: &Path) -> Broker {
    let mut broker = Broker::prepare(Options::default());
    unpack(archive, broker.dir());
    *broker.options_mut() = options(store(broker.dir()).as_deref());

    broker.restart();
    broker
}

fn await_newest_level(node: &Broker) {
    node.await_log(&format!("the cluster is at level {}", KnownLevels::OURS.newest));
}

/// Runs each `$ ` line of a transcript, and returns the transcript of that run.
fn replay(broker: &Broker, transcript: &str) -> String {
    let mut replayed = String::new();
    for line in transcript.lines().filter_map(|line| line.strip_prefix("$ ")) {
        let output = Release::current().ok(broker, line);
        replayed += &format!("$ {line}\n{output}");
    }

    assert!(!replayed.is_empty(), "the transcript has no command");
    replayed
}

fn assert_replays(broker: &Broker, transcript: &str) {
    assert_eq!(replay(broker, transcript), transcript);
}

/// The archived transactional id goes on. The broker must lead every partition.
fn assert_transacts(broker: &Broker) {
    let mut producer = Transactor::init(broker, "shop");
    producer.write("transactional", "aborted");
    producer.abort();
    producer.write("transactional", "committed");
    producer.commit();

    let committed = Release::current().ok(broker, "thalweg consume transactional -n 3");
    assert_eq!(committed, "committed 1\ncommitted 2\ncommitted\n");
}

fn assert_backup_restores(broker: &Broker) {
    let current = Release::current();
    current.ok(broker, "thalweg backup verify archived");
    current.ok(broker, "thalweg topic restore tiered --backup archived --as restored");

    let original = current.ok(broker, "thalweg consume tiered -e | cksum");
    let restored = current.ok(broker, "thalweg consume restored -e | cksum");
    assert_eq!(restored, original);
}

fn opens_whole(archive: &str) {
    let current = Release::current();
    for version in released_versions() {
        eprintln!("release {version}");
        let folder = archives().join(version);
        let mut broker = start_from(&folder.join(archive));
        let transcript = fs::read_to_string(folder.join("reads.txt")).unwrap();
        assert_replays(&broker, &transcript);
        await_newest_level(&broker);

        // The second start reads the checkpoint that this checkout has made from the release's.
        broker.stop();
        broker.restart();
        assert_replays(&broker, &transcript);

        if store(broker.dir()).is_some() {
            assert_backup_restores(&broker);
        }

        assert_transacts(&broker);

        broker.stop();
        current.ok(&broker, "thalweg log verify data-0");
    }
}

#[test]
fn the_archive_of_a_stopped_node_opens_whole() {
    opens_whole("stopped.tar.gz");
}

#[test]
fn the_archive_of_a_killed_node_opens_whole() {
    opens_whole("killed.tar.gz");
}
