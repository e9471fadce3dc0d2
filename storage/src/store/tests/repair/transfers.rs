//! Transfers with damage on the sender's drive or on the way.

use super::super::compaction::compacted;
use super::*;
use crate::log::{Delivery, SegmentTransfer, TransferFile};

fn sender(writes_checksums: bool) -> (Replica, History) {
    let mut replica = Replica::with(1, StoreConfig { log_config: compacted(), ..two_dirs() }, writes_checksums);
    let (mut history, mut random) = (History::new(0), SimRandom::new(5));
    replica.write(&mut history, &mut random, 100);
    history.compact(&mut replica.running);
    replica.write(&mut history, &mut random, 100);
    (replica, history)
}

fn pack_transfer(sender: &mut Replica) -> SegmentTransfer {
    sender.running.run(sender.store().pack_transfer(GROUP)).unwrap().unwrap()
}

/// Transfers the files that the receiver lacks, each through `change`. Returns the names of the `.log` files among
/// them.
fn send_files(
    receiver: &mut Replica,
    transfer: &SegmentTransfer,
    change: impl Fn(&TransferFile, &mut Vec<u8>),
) -> (Delivery, Vec<String>) {
    let (store, mut names) = (receiver.store(), Vec::new());
    receiver.running.run(async {
        let delivery = store.receive(GROUP, transfer.contents.clone()).await.unwrap();
        for file in delivery.files() {
            if delivery.has(file).await {
                continue;
            }
            let mut bytes = transfer.read(&file.name(), 0, file.size_bytes as usize).await.unwrap().unwrap().to_vec();
            change(file, &mut bytes);
            let mut receiver = delivery.receive_file(file).await.unwrap();
            receiver.write(bytes.into()).await.unwrap();
            receiver.finish().await.unwrap();
            names.extend(Some(file.name()).filter(|name| name.ends_with(".log")));
        }
        (delivery, names)
    })
}

fn install(receiver: &mut Replica, delivery: Delivery, history: &History) {
    receiver.running.run(delivery.finish()).unwrap();
    let log = receiver.store().install(GROUP, delivery, Bytes::new());
    history.verify(&mut receiver.running, &log, &mut SimRandom::new(1));
    receiver.scrub();
    assert!(!receiver.is_damaged());
}

const FIRST: &str = "00000000000000000000.log";

/// Changes the leader epoch of the first batch.
fn change_first(file: &TransferFile, bytes: &mut [u8]) {
    if file.name() == FIRST {
        bytes[14] ^= 1;
    }
}

#[test]
fn the_sender_notices_damage_in_pieces_that_arrive_out_of_order() {
    let (mut sender, _) = sender(true);
    let transfer = pack_transfer(&mut sender);
    let size_bytes = sender.sim.content(&sender.file(0, FileKind::Log)).unwrap().len();
    let read = |sender: &mut Replica| {
        let pieces = [(30, size_bytes - 30), (0, 30)];
        pieces.into_iter().all(|(position, len)| sender.running.run(transfer.read(FIRST, position, len)).is_ok())
    };
    assert!(read(&mut sender) && !sender.is_damaged());
    sender.rot(0, [0]);
    assert!(!read(&mut sender));
    assert_eq!(sender.missing().len(), 1);
    assert!(sender.running.run(sender.store().pack_transfer(GROUP)).is_err());
}

#[test]
fn an_intact_transfer_is_accepted_after_a_damaged_one() {
    for writes_checksums in [false, true] {
        let (mut sender, history) = sender(writes_checksums);
        // The file cache must be able to keep the handles of the first attempt.
        let limits = Some(CoreLimits { open_files_max: 100, ..CoreLimits::test_min() });
        let config = StoreConfig { log_config: compacted(), limits, ..two_dirs() };
        let (transfer, mut receiver) = (pack_transfer(&mut sender), Replica::with(2, config, writes_checksums));
        assert_eq!(transfer.contents[0], 2);
        let (delivery, all) = send_files(&mut receiver, &transfer, |file, bytes| change_first(file, bytes));
        assert!(receiver.running.run(delivery.finish()).is_err() && !receiver.is_damaged());
        receiver.running.run(delivery.abandon()).unwrap();
        let (delivery, again) = send_files(&mut receiver, &transfer, |_, _| {});
        assert_eq!(again, if writes_checksums { vec![FIRST.to_owned()] } else { all });
        install(&mut receiver, delivery, &history);
    }
}

#[test]
fn a_transfer_has_more_files_than_it_may_keep_open() {
    let limits = Some(CoreLimits { transfer_files_max: 2, ..CoreLimits::test_min() });
    let mut sender = Replica::with(1, StoreConfig { log_config: compacted(), limits, ..two_dirs() }, true);
    let mut history = History::new(0);
    sender.write(&mut history, &mut SimRandom::new(5), 200);

    let transfer = pack_transfer(&mut sender);
    assert_eq!(std::rc::Rc::strong_count(&sender.store().inner.shared.transfer_files) - 1, 2);

    let mut receiver = Replica::new(2, &compacted());
    let (delivery, segments) = send_files(&mut receiver, &transfer, |_, _| {});
    assert!(segments.len() > 1);
    install(&mut receiver, delivery, &history);
}

/// A link would otherwise empty a plain topic for a new copy.
#[test]
fn only_compacted_segments_count_as_compacted_after_a_transfer() {
    for compacts in [false, true] {
        let mut sender = Replica::new(1, &compacted());
        let mut history = History::new(0);
        sender.write(&mut history, &mut SimRandom::new(5), 200);
        if compacts {
            history.compact(&mut sender.running);
        }

        let mut receiver = Replica::new(2, &compacted());
        let (delivery, _) = send_files(&mut receiver, &pack_transfer(&mut sender), |_, _| {});
        install(&mut receiver, delivery, &history);
        let log = receiver.store().log(GROUP).unwrap();
        log.borrow_mut().set_config(LogConfig { compact_enabled: false, ..compacted() });
        assert_eq!(log.borrow().compactable_up_to() > KafkaOffset::ZERO, compacts);
    }
}

#[test]
fn damaged_indexes_are_rebuilt_by_the_receiver() {
    for writes_checksums in [false, true] {
        let (mut sender, history) = sender(writes_checksums);
        let (transfer, mut receiver) = (pack_transfer(&mut sender), Replica::new(2, &compacted()));
        let (delivery, _) = send_files(&mut receiver, &transfer, |file, bytes| {
            // Without checksums, a wrong offset in an offset index is indistinguishable from one in its batch.
            let at = if file.name().ends_with(".index") { 7 } else { 9 };
            bytes.iter_mut().skip(at).take(1).filter(|_| file.name().ends_with("index")).for_each(|byte| *byte ^= 1);
        });
        install(&mut receiver, delivery, &history);
    }
}

#[test]
fn complete_files_are_skipped_after_a_restart_and_expire_when_unused() {
    let (mut sender, history) = sender(true);
    let transfer = pack_transfer(&mut sender);
    for is_expired in [false, true] {
        let mut receiver = Replica::new(2, &compacted());
        receiver.running.settle();
        let (delivery, all) = send_files(&mut receiver, &transfer, |_, _| {});
        drop(delivery);
        block_on(receiver.sim.disk().sync_dir(Path::new("/data/t-1"))).unwrap();
        receiver.cut_power();
        // The first flush removes other leftovers from the directory.
        receiver.running.filled(1, 5);
        receiver.running.run(receiver.store().checkpoint()).unwrap();
        if is_expired {
            receiver.store().inner.shared.set_now(NOW);
            receiver.running.run(receiver.store().drop_stale_deliveries());
        }
        let (delivery, again) = send_files(&mut receiver, &transfer, |_, _| {});
        assert_eq!(again, if is_expired { all } else { Vec::new() });
        install(&mut receiver, delivery, &history);
    }
}
