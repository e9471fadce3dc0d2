//! `thalweg.wal.dir` moves the write-ahead logs, with the records that only they hold.

use std::fs;
use std::path::Path;
use std::process::Command;

use thalweg_testkit::{Broker, Options, Program, SmallDisk, scratch_dir};

use crate::cluster::client::{create_topic, producer, read, send};

const KEY: &str = "thalweg.wal.dir";

fn count_in(dir: &Path) -> usize {
    fs::read_dir(dir).map_or(0, Iterator::count)
}

#[test]
fn write_ahead_logs_move_between_drives_after_kill_9_and_a_missing_one_stops_the_start() {
    let drives = scratch_dir();
    let [first, second, away] = ["first", "second", "away"].map(|name| drives.path().join(name));
    let mut broker = Broker::start(Options::default().cores(2).property("thalweg.wal.file.bytes", 4 << 20));
    create_topic(broker.bootstrap(), "t", 1, 1);
    let mut values = Vec::new();
    // A log stays behind in a directory that the settings no longer name.
    for (dir, cores, counts) in [
        (Some(&first), 2, [2, 0]),
        (Some(&second), 2, [2, 2]),
        (Some(&second), 3, [2, 3]),
        (None, 3, [2, 3]),
        (Some(&first), 1, [3, 3]),
    ] {
        values.push(values.len().to_string());
        send(&producer(broker.bootstrap()), "t", 0, values.last().unwrap());
        broker.kill9();
        let options = broker.options_mut();
        options.cores = Some(cores);
        options.properties.retain(|(key, _)| key != KEY);
        options.properties.extend(dir.map(|dir| (KEY.to_owned(), dir.display().to_string())));
        broker.restart();
        assert_eq!((read(broker.bootstrap(), "t", 0), [count_in(&first), count_in(&second)]), (values.clone(), counts));
    }
    broker.kill9();
    fs::rename(&first, &away).unwrap();
    let refusal = broker.try_restart().unwrap_err().to_string();
    assert!(refusal.contains("is missing") && refusal.contains("Mount its drive") && !first.exists(), "{refusal}");
    fs::rename(&away, &first).unwrap();
    broker.restart();
    assert_eq!(read(broker.bootstrap(), "t", 0), values);
}

#[test]
fn a_small_drive_for_the_logs_is_refused_or_reported() {
    const MISSING: &str = "thalweg_wal_drive_missing_bytes";
    if !thalweg_testkit::have("small-log-drive", SmallDisk::NEEDS) {
        return;
    }
    let dir = scratch_dir();
    let drive = SmallDisk::mount(dir.path(), "size=6m");
    let options = Options::default().cores(1).property("thalweg.wal.file.bytes", 4 << 20);
    let mut broker = Broker::prepare(options.property(KEY, dir.path().display()));
    let refusal = broker.try_restart().unwrap_err().to_string();
    assert!(refusal.contains("room for 6 MiB of write-ahead logs, which grow to 32 MiB"), "{refusal}");

    let settings = broker.dir().join("server.properties");
    fs::write(&settings, format!("thalweg.cores=1\n{KEY}={}", dir.path().display())).unwrap();
    let checked =
        Command::new(Program::CommandLine.path()).args(["host", "check", "--settings"]).arg(settings).output();
    let checked = checked.unwrap();
    assert!(!checked.status.success() && String::from_utf8_lossy(&checked.stdout).contains("512 MiB"), "{checked:?}");

    drive.remount("remount,size=10m");
    broker.restart();
    broker.await_log(&format!("WARN {}: room for", dir.path().display()));
    create_topic(broker.bootstrap(), "t", 1, 1);

    // The log cannot begin its second file.
    drive.remount("remount,size=4200k");
    broker.await_metric("thalweg_disk_full", 1);
    assert!(broker.metric(MISSING) > 0);

    drive.remount("remount,size=40m");
    broker.await_metric(MISSING, 0);
    send(&producer(broker.bootstrap()), "t", 0, "after");
}
