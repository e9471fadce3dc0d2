//! The memory that a checkpoint takes beside its logs.

use super::super::checkpoint_file::{Checkpoint, CheckpointWriter};
use super::*;

#[test]
fn a_checkpoint_copies_no_unflushed_batch() {
    let mut running = Running::open(&SimDisk::new(1));
    let log = running.create(1);
    let batches = [1000, 16_000, 100_000].map(|value_len| {
        let entry = batch(&log, 1, 1, value_len);
        running.store.persist_entry(GroupId(1), entry.clone());
        entry.data
    });
    running.settle();

    let mut writer = CheckpointWriter::new(WalSequence::ZERO, 0);
    writer.add(&log.borrow());
    let parts = writer.finish();
    let copies = parts.iter().filter(|part| batches.iter().all(|batch| batch.as_ptr() != part.as_ptr()));
    let copied_bytes: usize = copies.map(Bytes::len).sum();
    assert!(copied_bytes < 1000, "{copied_bytes}");

    let (file, shared) = (Bytes::from(parts.concat()), &running.store.inner.shared);
    let mut logs = Vec::new();
    futures::executor::block_on(Checkpoint::parse(Path::new("checkpoint"), &file).unwrap().decode(
        &Rc::new(log_config()),
        shared,
        &mut |log| logs.push(log),
    ))
    .unwrap();
    assert_eq!(logs[0].last_index(), RaftIndex(3));
}
