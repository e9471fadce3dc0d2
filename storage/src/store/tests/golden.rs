//! The checkpoint's bytes are frozen: a store of an older build must open.

use thalweg_protocol::records::{Marker, control, stamp};

use super::*;

/// The log's next entry: a transactional batch of this producer, or with `end` its marker.
pub(super) fn transaction_entry(log: &LogRef, producer: i64, end: Option<Marker>) -> LogEntry {
    let (index, base) = (log.borrow().last_index().next(), log.borrow().next_offset());
    let (id, epoch) = (ProducerId(producer), ProducerEpoch(2));
    let data = match end {
        Some(marker) => control::marker_batch(marker, 4, id, epoch, NOW).unwrap(),
        None => {
            let mut builder = BatchBuilder::new().with_producer(id, epoch, 0).transactional();
            builder.push(NOW, None, Some(b"v"), &[]).unwrap();
            builder.build().unwrap().freeze()
        }
    };
    let mut data = bytes::BytesMut::from(data.as_ref());
    stamp(&mut data, base, LeaderEpoch(0));
    LogEntry { index, term: Term(1), kind: EntryKind::Batch, data: data.freeze() }
}

/// The checkpoint of a small store with two groups. The first has a membership, a fragment, a no-op and an entry after
/// its segments. The second has an aborted transaction and an open one.
fn checkpoint() -> Vec<u8> {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    running.store.inner.shared.set_now(NOW);
    let log = running.create(1);
    let other = running.create(2);
    for (producer, end) in [(7, None), (8, None), (7, Some(Marker::Abort))] {
        let entry = transaction_entry(&other, producer, end);
        running.store.persist_entry(GroupId(2), entry);
    }
    other.borrow_mut().commit(RaftIndex(3));
    for entry in [0, 1] {
        let entry = if entry == 0 { noop(&log, 1) } else { batch(&log, 1, 2, 5) };
        running.store.persist_entry(GroupId(1), entry);
    }
    running.store.persist_hard_state(GroupId(1), HardState { term: Term(1), vote: 1, commit: RaftIndex(2) });
    log.borrow_mut().commit(RaftIndex(2));
    running.store.persist_members(GroupId(1), RaftIndex(1), Bytes::from_static(b"us"));
    let entry = batch(&log, 1, 1, 3);
    running.store.persist_entry(GroupId(1), entry);
    running.settle();
    let store = running.store.clone();
    running.run(store.checkpoint()).unwrap();
    sim.content(Path::new("/data/thalweg/core-0/checkpoint")).unwrap()
}

const GOLDEN: &str = include_str!("golden_checkpoint.hex");
/// Version 2, which stores no membership.
const GOLDEN_V2: &str = include_str!("golden_checkpoint_v2.hex");
/// Version 1, which stores no transactions. Its second group is empty.
const GOLDEN_V1: &str = include_str!("golden_checkpoint_v1.hex");

fn golden() -> Vec<u8> {
    bytes_of(GOLDEN)
}

fn bytes_of(hex: &str) -> Vec<u8> {
    let digits: Vec<u8> = hex.bytes().filter(u8::is_ascii_hexdigit).collect();
    digits.chunks(2).map(|pair| u8::from_str_radix(std::str::from_utf8(pair).unwrap(), 16).unwrap()).collect()
}

#[test]
fn a_checkpoint_matches_the_golden_bytes() {
    let hex: Vec<String> = checkpoint().chunks(32).map(hex_line).collect();
    assert_eq!(hex.join("\n"), GOLDEN.trim());
}

#[test]
fn a_checkpoint_with_a_producer_snapshot_matches_the_golden_bytes() {
    let sim = SimDisk::new(1);
    let mut running = life::producer_snapshots::open(&sim);
    running.store.inner.shared.set_now(NOW);
    let log = running.create(1);
    // Two blocks, and a short fragment. The second checkpoint adds one producer to those of the producer snapshot.
    for producers in [0..121, 7..8] {
        life::producer_snapshots::write(&mut running, &log, producers);
        life::producer_snapshots::commit(&log);
        life::producer_snapshots::checkpoint(&mut running);
    }

    // The insert's checksum stands for the bytes of the producer snapshot.
    let hex: Vec<String> = sim.content(&config().checkpoint_path()).unwrap().chunks(32).map(hex_line).collect();
    assert_eq!(hex.join("\n"), include_str!("golden_checkpoint_v5.hex").trim());
}

fn hex_line(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Opens a store whose checkpoint has these bytes.
fn open(bytes: Vec<u8>) -> Result<Running, StorageError> {
    let sim = SimDisk::new(1);
    let disk = sim.disk();
    futures::executor::block_on(async {
        disk.create_dir_all(Path::new("/data/thalweg/core-0")).await.unwrap();
        disk.replace_file(Path::new("/data/thalweg/core-0/checkpoint"), Bytes::from(bytes)).await.unwrap();
    });
    Running::try_open(&sim, config())
}

#[test]
fn the_golden_checkpoint_opens() {
    let mut running = open(golden()).unwrap();
    let members = |running: &Running| running.recovered[0].log.borrow().members_at(RaftIndex(2));
    assert_eq!(members(&running), Some((RaftIndex(1), Bytes::from_static(b"us"))));
    assert_both_groups(&mut running);
    let mut before = open(bytes_of(GOLDEN_V2)).unwrap();
    assert_eq!(members(&before), None);
    assert_both_groups(&mut before);
}

fn assert_both_groups(running: &mut Running) {
    assert_first_group(running);
    let log = LogRef::clone(&running.recovered[1].log);
    assert_eq!(log.borrow().high_watermark(), KafkaOffset(3));
    assert_eq!(log.borrow().last_stable_offset(), KafkaOffset(1), "the transaction of producer 8 is open");
    let found = running.run(crate::log::aborted_transactions(&log, KafkaOffset(0), KafkaOffset(1))).unwrap();
    let aborted: Vec<_> = found.iter().map(|one| (one.producer.0, one.first_offset.0, one.last_offset.0)).collect();
    assert_eq!(aborted, [(7, 0, 2)]);
}

#[test]
fn a_version_1_checkpoint_opens() {
    let running = open(bytes_of(GOLDEN_V1)).unwrap();
    assert_first_group(&running);
    let log = &running.recovered[0].log;
    assert_eq!(log.borrow().last_stable_offset(), KafkaOffset(2));
}

fn assert_first_group(running: &Running) {
    let groups: Vec<_> = running.recovered.iter().map(|found| found.group.0).collect();
    assert_eq!(groups, [1, 2]);
    assert_eq!(*running.recovered[0].descriptor, descriptor(1));
    assert_eq!(running.recovered[0].hard_state.commit, RaftIndex(2));
    let log = &running.recovered[0].log;
    assert_eq!(log.borrow().last_index(), RaftIndex(3));
    assert_eq!(log.borrow().high_watermark(), KafkaOffset(2));
    assert_eq!(log.borrow().next_offset(), KafkaOffset(3));
}

#[test]
fn every_flipped_bit_and_truncation_is_detected() {
    let whole = golden();
    for at in 0..whole.len() {
        let mut rotten = whole.clone();
        rotten[at] ^= 0x10;
        let refused = open(rotten);
        let is_noticed = match at {
            // The version is checked before the checksum.
            8 | 9 => matches!(refused, Err(StorageError::NewerVersion { .. })),
            _ => matches!(refused, Err(StorageError::FileDamaged { .. })),
        };
        assert!(is_noticed, "byte {at}");
        assert!(matches!(open(whole[..at].to_vec()), Err(StorageError::FileDamaged { .. })), "cut at {at}");
    }
}
