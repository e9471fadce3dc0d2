//! Flips the bytes of a log's files, one at a time. No read may give a wrong answer, the scrub must find the change,
//! and a repair must undo it.

use super::super::compaction::compacted;
use super::super::reader::committed_records;
use super::*;
use crate::log::{aborted_transactions, lookup_max_timestamp, lookup_timestamp};

/// The results of all kinds of reads, with `None` for a failure.
fn answers(replica: &mut Replica) -> Vec<Option<String>> {
    let log = replica.log();
    let (end, stable) = (log.borrow().high_watermark(), log.borrow().last_stable_offset());
    let (first_index, last_index) = (log.borrow().first_index().0, log.borrow().last_index().0);
    replica.running.run(async {
        let mut answers = Vec::new();
        for from in (0..end.0).rev().map(KafkaOffset) {
            let bytes = read(&log, from, end, 1).await.ok().map(|found| found.batches.concat());
            answers.push(bytes.as_deref().map(|bytes| crc32c::crc32c(bytes).to_string()));
            let header = bytes.as_deref().and_then(|bytes| BatchHeader::parse(bytes).ok());
            let up_to = header.map_or(stable, |header| header.next_offset().min(stable));
            let aborted = aborted_transactions(&log, from, up_to).await.ok();
            answers.push(bytes.zip(aborted).map(|(bytes, it)| format!("{:?}", committed_records(&bytes, from, &it))));
        }
        for at in (-50..3100).step_by(43) {
            answers.push(lookup_timestamp(&log, TimestampMs(NOW.0 + at)).await.ok().map(|it| format!("{it:?}")));
        }
        answers.push(lookup_max_timestamp(&log).await.ok().map(|it| format!("{it:?}")));
        for index in (first_index..=last_index).map(RaftIndex) {
            let entries = read_entries(&log, index, index.next(), 1).await.ok();
            let describe = |it: &LogEntry| format!("{} {} {}", it.index, it.term, crc32c::crc32c(&it.data));
            answers.push(entries.map(|entries| entries.iter().map(describe).collect()));
        }
        answers
    })
}

/// A replica with transactions and several terms. Equal arguments give equal files.
fn replica(config: &LogConfig, writes_checksums: bool) -> Replica {
    let mut replica = Replica::with(1, StoreConfig { log_config: config.clone(), ..two_dirs() }, writes_checksums);
    let (mut history, mut random) = (History::new(0), SimRandom::new(5));
    for _ in 0..30 {
        replica.write(&mut history, &mut random, 3);
        history.pass_time(&mut replica.running, 100);
    }
    if config.compact_enabled {
        history.compact(&mut replica.running);
    }
    replica.restart();
    replica
}

/// Every byte of an index. Of a `.log` file, the bytes outside each CRC and a sample of the others.
fn positions(replica: &Replica, segment: usize, kind: FileKind) -> Vec<u64> {
    let log = replica.log();
    let active = log.borrow().segments[segment].active.as_ref().map(|active| active.file(kind).written);
    let len = active.unwrap_or(replica.sim.content(&replica.file(segment, kind)).map_or(0, |it| it.len() as u64));
    if kind != FileKind::Log {
        return (0..len).collect();
    }
    let starts: Vec<u64> = replica.layout(segment).iter().map(|(_, position)| *position).collect();
    let is_sampled = |at: &u64| at.is_multiple_of(29) || starts.iter().any(|start| (*start..start + 17).contains(at));
    (0..len).filter(is_sampled).collect()
}

/// Has the effect of a restart from a state without checksums, in less time.
fn forget_checksums(replica: &Replica) {
    for segment in &mut replica.log().borrow_mut().segments {
        segment.content.sums = None;
        segment.content.aborted_sum.take_if(|_| segment.active.is_none());
    }
}

fn sweep(config: &LogConfig, writes_checksums: bool, kinds: &[FileKind]) -> usize {
    let (mut victim, mut peer) = (replica(config, writes_checksums), replica(config, writes_checksums));
    let (expected, mut flips) = (answers(&mut peer), 0);
    assert!(expected.iter().all(Option::is_some));
    for (segment, kind) in (0..victim.bases().len()).flat_map(|at| kinds.iter().map(move |kind| (at, *kind))) {
        let path = victim.file(segment, kind);
        // The checksums make no difference for a batch in a segment without gaps, so a sample suffices.
        let stride = if kind == FileKind::Log && !writes_checksums { 5 } else { 1 };
        for position in positions(&victim, segment, kind).into_iter().step_by(stride) {
            flips += 1;
            let place = format!("byte {position} of {}", path.display());
            if !writes_checksums {
                forget_checksums(&victim);
            }
            let original = victim.sim.content(&path).unwrap();
            // The lowest bit is the hardest to notice, because the value stays plausible.
            victim.sim.rot(&path, position, if flips % 3 == 0 { 1 << (flips % 8) } else { 1 });
            victim.drop_caches();
            if flips % 4 == 0 {
                victim.scrub();
                assert_eq!(victim.is_damaged(), kind == FileKind::Log, "the scrub, with {place}");
            }
            for (found, expected) in answers(&mut victim).iter().zip(&expected) {
                assert!(found == expected || found.is_none() && kind == FileKind::Log, "{place}: {found:?}");
            }
            victim.scrub();
            assert_eq!(victim.is_damaged(), kind == FileKind::Log, "{place}");
            assert!(victim.heal(&mut [&mut peer]), "{place}");
            let restored = victim.sim.content(&path).unwrap();
            if config.compact_enabled && kind == FileKind::TransactionIndex && restored != original {
                // The rebuilt index omits the transactions whose records are gone.
                victim = replica(config, writes_checksums);
                continue;
            }
            assert!(restored == original, "{place} is not restored");
        }
    }
    assert_eq!(answers(&mut victim), expected);
    flips
}

fn plain() -> LogConfig {
    LogConfig { segment_bytes: 5 << 10, ..log_config() }
}

const INDEXES: [FileKind; 3] = [FileKind::OffsetIndex, FileKind::TimeIndex, FileKind::TransactionIndex];

#[test]
fn any_changed_byte_of_a_batch_is_found_and_repaired() {
    assert!(sweep(&plain(), true, &[FileKind::Log]) > 1000);
}

#[test]
fn any_changed_byte_of_an_index_is_found_and_rebuilt() {
    assert!(sweep(&plain(), true, &INDEXES) > 500);
    assert!(sweep(&plain(), true, &[FileKind::TransactionIndex]) > 60);
}

#[test]
fn any_changed_byte_of_a_compacted_log_is_found_and_repaired() {
    assert!(sweep(&compacted(), true, &FileKind::ALL) > 500);
}

/// A gap makes many offsets plausible for the batch after a damaged one.
#[test]
fn a_changed_offset_after_a_damaged_batch_of_a_compacted_log_is_repaired() {
    let mut peer = replica(&compacted(), true);
    let (expected, mut pairs) = (peer.content(), Vec::new());
    for segment in 0..peer.bases().len() - 1 {
        let layout = peer.layout(segment);
        pairs.extend(layout.iter().skip(1).enumerate().map(|(before, (_, position))| (segment, before, *position)));
    }
    assert!(pairs.len() > 5);
    for ((segment, before, position), bit) in pairs.into_iter().flat_map(|pair| [1, 2, 4].map(|bit| (pair, bit))) {
        let mut victim = replica(&compacted(), true);
        victim.rot(segment, [before]);
        victim.sim.rot(&victim.file(segment, FileKind::Log), position + 7, bit);
        victim.scrub();
        assert!(victim.heal(&mut [&mut peer]) && victim.content() == expected, "segment {segment}, byte {position}");
    }
}

#[test]
fn a_log_whose_state_has_no_checksums_is_protected_too() {
    assert!(sweep(&plain(), false, &FileKind::ALL) > 700);
}

#[test]
fn checksums_are_written_only_when_allowed_and_computed_by_the_scrub() {
    let version = |replica: &Replica| replica.sim.content(Path::new("/data/thalweg/core-0/checkpoint")).unwrap()[8];
    let with_sums = |replica: &Replica| {
        let log = replica.log();
        let log = log.borrow();
        log.segments.iter().filter(|it| it.content.sums.is_some() && it.content.aborted_sum.is_some()).count()
    };
    let mut old = replica(&compacted(), false);
    assert_eq!((version(&old), with_sums(&old)), (3, 0));
    old.store().allow_current_formats();
    old.scrub();
    old.restart();
    assert_eq!((version(&old), with_sums(&old)), (4, old.bases().len()));
    old.restart();
    assert_eq!((version(&old), with_sums(&old)), (4, old.bases().len()), "the version never decreases");
    old.scrub();
    assert!(!old.is_damaged());
}

#[test]
fn the_integrity_fields_have_these_bytes() {
    let mut replica = Replica::filled(1, 3, 1 << 20);
    let log = replica.log();
    let headers = replica.sim.content(&replica.file(0, FileKind::Log)).unwrap();
    let sum_of = |(_, at): &(BatchHeader, u64)| {
        let header = &headers[*at as usize..];
        crc32c::crc32c(&[&header[..16], &header[17..21]].concat())
    };
    let sum = replica.layout(0).iter().map(sum_of).fold(0, u32::wrapping_add);
    let of_index = |kind| crc32c::crc32c(&log.borrow().segments[0].active.as_ref().unwrap().file(kind).fragment);
    let sums = [sum, of_index(FileKind::OffsetIndex), of_index(FileKind::TimeIndex), 0].map(u32::to_le_bytes);
    let expected = [&[3][..], &[0; 16], sums.as_flattened()].concat();
    replica.running.run(replica.store().checkpoint()).unwrap();
    let checkpoint = replica.sim.content(Path::new("/data/thalweg/core-0/checkpoint")).unwrap();
    assert!(checkpoint.windows(expected.len()).any(|bytes| bytes == expected));
}

#[test]
fn a_log_whose_indexes_must_be_rebuilt_is_readable_on_a_full_disk() {
    let mut replica = replica(&compacted(), false);
    let expected = answers(&mut replica);
    for segment in 0..replica.bases().len() {
        for path in
            INDEXES.map(|kind| replica.file(segment, kind)).iter().filter(|it| replica.sim.content(it).is_some())
        {
            replica.remove(path);
        }
    }
    replica.sim.change_faults(|faults| faults.capacity_bytes = Some(1));
    assert_eq!(answers(&mut replica), expected);
}

#[test]
fn a_damaged_index_of_the_active_segment_is_rebuilt_while_it_grows() {
    let config = LogConfig { segment_bytes: 1 << 30, index_interval_bytes: 1, ..log_config() };
    let append = |replica: &mut Replica| {
        for _ in 0..600 {
            replica.store().persist_entry(GROUP, batch(&replica.log(), 1, 1, 10));
        }
        replica.commit_all();
        replica.running.run(replica.store().checkpoint()).unwrap();
    };
    for kind in [FileKind::OffsetIndex, FileKind::TimeIndex] {
        for is_truncated in [false, true] {
            let mut replica = Replica::new(1, &config);
            append(&mut replica);
            replica.restart();
            let path = replica.file(0, kind);
            replica.edit(&path, |bytes| if is_truncated { bytes.truncate(100) } else { bytes[103] ^= 1 });
            append(&mut replica);
            replica.drop_caches();
            for offset in (0..1200).rev() {
                assert_eq!(BatchHeader::parse(&replica.batch_at(offset).unwrap()).unwrap().base_offset.0, offset);
                let found = replica.running.run(lookup_timestamp(&replica.log(), TimestampMs(NOW.0 + offset)));
                assert_eq!(found.unwrap().unwrap().1.0, offset);
            }
            assert!(!replica.is_damaged());
        }
    }
}
