//! The list of remote segments follows from the committed entries alone, wherever a restart falls between them.

use std::ops::Range;

use thalweg_raft_types::remote::{RemoteChange, RemoteSegment};

use super::*;

const GROUP: GroupId = GroupId(1);

type Entry = (EntryKind, Bytes);

fn add(offsets: Range<i64>) -> Entry {
    let segment = RemoteSegment {
        base_offset: KafkaOffset(offsets.start),
        next_offset: KafkaOffset(offsets.end),
        ..RemoteSegment::default()
    };
    (EntryKind::Remote, RemoteChange::Add(vec![segment]).encode())
}

fn start_at(offset: i64) -> Entry {
    (EntryKind::LogStart, LogEntry::log_start_data(KafkaOffset(offset)))
}

fn restored_from(offset: i64) -> Entry {
    (EntryKind::Remote, RemoteChange::Restored { log_start: KafkaOffset(offset), epochs: Vec::new() }.encode())
}

/// A log of 40 records after these entries. It is closed and opened before the entry `restart_at`.
fn log_after(entries: &[Entry], restart_at: usize) -> LogRef {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    running.filled(GROUP.0, 20);

    for (at, (kind, data)) in entries.iter().cloned().enumerate() {
        if at == restart_at {
            running.close();
            running = Running::open(&sim);
        }

        let log = running.store.log(GROUP).unwrap();
        let index = log.borrow().last_index().next();
        running.store.persist_entry(GROUP, LogEntry { index, term: Term(1), kind, data });
        running.settle();
        log.borrow_mut().commit(index);
    }
    running.store.log(GROUP).unwrap()
}

#[track_caller]
fn assert_lists(entries: &[Entry], offsets: Range<i64>, has_deleted_records: bool) {
    for restart_at in 0..=entries.len() {
        let log = log_after(entries, restart_at);
        let log = log.borrow();
        let list = log.remote().segments();

        assert_eq!(list.start().0..list.end().0, offsets, "with a restart before entry {restart_at}");
        assert_eq!(log.lists_deleted_records(), has_deleted_records, "with a restart before entry {restart_at}");
    }
}

#[test]
fn an_upload_that_a_trim_has_overtaken_stays_until_the_start_is_repeated() {
    assert_lists(&[start_at(10), add(0..8)], 0..8, true);
    assert_lists(&[start_at(10), add(0..8), start_at(10)], 0..0, false);
}

#[test]
fn the_rest_of_a_replaced_segment_stays_until_the_start_is_repeated() {
    assert_lists(&[add(0..20), start_at(10)], 0..20, false);
    assert_lists(&[add(0..20), start_at(10), add(10..30)], 0..30, true);
    assert_lists(&[add(0..20), start_at(10), add(10..30), start_at(10)], 10..30, false);
}

#[test]
fn a_restored_list_keeps_its_segments_before_the_former_start() {
    assert_lists(&[start_at(30), add(0..10), add(10..20), add(20..30), restored_from(12)], 10..30, false);
}
