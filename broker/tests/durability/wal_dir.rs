//! `thalweg.wal.dir` moves the write-ahead logs, with the records that only they hold.

use std::fs;
use std::path::Path;

use thalweg_testkit::{Broker, Options, scratch_dir};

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
    for (dir, cores, counts) in [
        (Some(&first), 2, [2, 0]),
        (Some(&second), 2, [0, 2]),
        (Some(&second), 3, [0, 3]),
        (None, 3, [0, 0]),
        (Some(&first), 1, [1, 0]),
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
