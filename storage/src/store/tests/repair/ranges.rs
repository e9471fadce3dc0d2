//! Repairs of logs without compaction.

use super::*;
use crate::io::sim::Unreadable;

/// Three segments of 45, 45 and 10 batches.
fn replica(seed: u64) -> Replica {
    Replica::filled(seed, 100, 48 << 10)
}

#[test]
fn a_survey_finds_every_extent_and_the_other_batches_stay_readable() {
    let (mut victim, mut peer) = (replica(1), Replica::filled(2, 100, 20 << 10));
    let (layout, path) = (victim.layout(0), victim.file(0, FileKind::Log));
    victim.rot(0, [2, 3, 30]);
    victim.edit(&path, |bytes| {
        bytes[layout[10].1 as usize + 10] ^= 8;
        bytes[layout[20].1 as usize..layout[22].1 as usize + 5].fill(0xff);
    });
    assert!(victim.batch_at(4).is_err());
    assert_eq!(victim.missing(), [(4, 8), (20, 22), (40, 46), (60, 62)]);
    assert_eq!(victim.unreadable_offsets(), [4, 5, 6, 7, 20, 21, 40, 41, 42, 43, 44, 45, 60, 61]);
    assert!(victim.heal(&mut [&mut peer]));
    assert!(victim.content() == peer.content());
}

#[test]
fn a_batch_within_a_record_is_not_taken_for_the_next_batch() {
    let mut replicas = [1, 2].map(|seed| Replica::new(seed, &log_config()));
    for replica in &mut replicas {
        let (store, log) = (replica.store(), replica.log());
        let forged = batch_at(RaftIndex(1), KafkaOffset(1), 1, 1, 7).data;
        let mut builder = BatchBuilder::new().with_leader_epoch(LeaderEpoch(0));
        builder.push(NOW, None, Some(&forged), &[]).unwrap();
        store.persist_entry(GROUP, LogEntry { data: builder.build().unwrap().freeze(), ..batch(&log, 1, 1, 1) });
        (0..9).for_each(|_| store.persist_entry(GROUP, batch(&log, 1, 1, 1000)));
        replica.commit_all();
        replica.restart();
    }
    let [victim, peer] = &mut replicas;
    victim.edit(&victim.file(0, FileKind::Log), |bytes| bytes[..61].fill(0));
    victim.scrub();
    assert_eq!(victim.missing(), [(0, 1)]);
    assert_eq!(victim.batch_at(1).unwrap(), peer.batch_at(1).unwrap());
    assert!(victim.heal(&mut [peer]));
}

#[test]
fn replicas_with_damage_at_different_offsets_heal_each_other() {
    let (mut one, mut two, mut three) = (replica(1), replica(2), Replica::filled(3, 100, 40 << 10));
    let expected = one.content();
    // Each batch from 5 to 24 is intact on one or two replicas, and the ranges overlap.
    one.rot(0, 5..20);
    two.rot(0, (3..9).chain(15..25));
    three.rot(0, 9..15);
    [&mut one, &mut two, &mut three].into_iter().for_each(Replica::scrub);
    assert!(one.heal(&mut [&mut two, &mut three]));
    assert!(two.heal(&mut [&mut three, &mut one]) && three.heal(&mut [&mut two]));
    assert!(one.content() == expected && two.content() == expected && three.content() == expected);
}

#[test]
fn a_batch_that_is_lost_everywhere_does_not_block_the_others() {
    let (mut victim, mut peer) = (replica(1), replica(2));
    victim.remove(&victim.file(0, FileKind::Log));
    victim.remove(&victim.file(0, FileKind::OffsetIndex));
    peer.rot(0, [0, 20]);
    victim.restart();
    assert!(!victim.heal(&mut [&mut peer]));
    assert_eq!(victim.missing(), [(0, 2), (40, 42)]);
    victim.cut_power();
    assert_eq!(victim.missing(), [(0, 2), (40, 42)], "the damage and the progress survive a restart");
    assert_eq!(victim.unreadable_offsets(), [0, 1, 40, 41]);
}

#[test]
fn every_kind_of_loss_is_repaired_in_sealed_and_active_segments() {
    let losses: [fn(&Replica, &Path); 5] = [
        |replica, path| replica.edit(path, |bytes| bytes[4096..8192].fill(0)),
        |replica, path| replica.edit(path, |bytes| bytes.truncate(5000)),
        |replica, path| replica.edit(path, Vec::clear),
        |replica, path| replica.remove(path),
        |replica, path| block_on(replica.sim.disk().remove_dir_all(path.parent().unwrap())).unwrap(),
    ];
    for (number, lose) in losses.into_iter().enumerate() {
        for segment in [0, 2] {
            let (mut victim, mut peer) = (replica(1), Replica::filled(2, 100, 20 << 10));
            lose(&victim, &victim.file(segment, FileKind::Log));
            victim.cut_power();
            // The log accepts entries meanwhile.
            for replica in [&mut victim, &mut peer] {
                replica.running.filled(1, 60);
                replica.commit_all();
                replica.running.run(replica.store().checkpoint()).unwrap();
            }
            victim.scrub();
            assert!(victim.is_damaged(), "loss {number} in segment {segment}");
            assert!(victim.heal(&mut [&mut peer]), "loss {number} in segment {segment}: {:?}", victim.missing());
            victim.cut_power();
            victim.commit_all();
            victim.scrub();
            assert!(!victim.is_damaged() && victim.content() == peer.content(), "loss {number} in segment {segment}");
        }
    }
}

#[test]
fn an_unreadable_block_costs_only_its_batches() {
    let (mut victim, mut peer) = (replica(1), replica(2));
    let unreadable = Some(Unreadable { path: victim.file(0, FileKind::Log), bytes: 8192..12_288 });
    victim.sim.set_faults(SimFaults { unreadable, ..SimFaults::default() });
    assert_eq!(victim.unreadable_offsets(), (14..24).collect::<Vec<_>>());
    assert_eq!(victim.missing(), [(14, 24)]);
    // A drive remaps a bad block when it is written.
    assert!(victim.repair_step(&mut [&mut peer]));
    victim.sim.set_faults(SimFaults::default());
    assert!(victim.heal(&mut [&mut peer]) && victim.content() == peer.content());
}

#[test]
fn a_power_cut_during_a_repair_loses_no_intact_batch() {
    let mut peer = replica(2);
    for turns in 0.. {
        let mut victim = replica(turns);
        victim.rot(0, 3..10);
        victim.remove(&victim.file(2, FileKind::Log));
        victim.scrub();
        let before = victim.unreadable_offsets();
        victim.running.run(victim.store().checkpoint()).unwrap();
        let is_over = victim.heal_until_power_cut(&mut peer, 3 * turns);
        assert!(victim.heal(&mut [&mut peer]), "after {turns} turns; {before:?} were damaged");
        assert!(victim.content() == peer.content(), "after {turns} turns");
        if is_over {
            assert!(turns > 10);
            break;
        }
    }
}

#[test]
fn the_journal_restores_the_intact_bytes_of_a_torn_block() {
    let (mut victim, mut peer) = (replica(1), replica(2));
    victim.rot(0, [1]);
    victim.scrub();
    victim.running.run(victim.store().checkpoint()).unwrap();
    let (store, answer) = (victim.store(), peer.answer(&victim.ranges()[0]));
    victim.sim.change_faults(|faults| faults.one_at_a_time = true);
    victim.running.begin(0, async move { _ = store.repair(GROUP, &answer).await });
    while victim.sim.content(Path::new("/data/t-1/repair.journal")).is_none() {
        victim.running.run(yield_now());
    }
    victim.cut_power();
    victim.edit(&victim.file(0, FileKind::Log), |bytes| bytes[..4096].fill(0x55));
    assert!(victim.heal(&mut []) && victim.content() == peer.content());
}

#[test]
fn damage_below_the_log_start_needs_no_peer() {
    let (mut victim, mut peer) = (replica(1), replica(2));
    victim.rot(0, [3]);
    victim.rot(1, [3]);
    victim.scrub();
    assert_eq!(victim.missing(), [(6, 8), (96, 98)]);
    for replica in [&mut victim, &mut peer] {
        replica.store().persist_log_start(GROUP, KafkaOffset(101)).unwrap();
    }
    assert!(victim.heal(&mut []));
    victim.cut_power();
    victim.scrub();
    assert!(!victim.is_damaged() && victim.content() == peer.content());
    assert_eq!(victim.log().borrow().first_index(), RaftIndex(91), "Raft must not read the dropped entries");
}

#[test]
fn a_range_is_repaired_from_a_peer_that_has_deleted_its_start() {
    let (mut victim, mut peer) = (replica(1), Replica::filled(2, 100, 10 << 10));
    for replica in [&mut victim, &mut peer] {
        replica.store().persist_log_start(GROUP, KafkaOffset(41)).unwrap();
        replica.running.run(retain_as_leader(&replica.store(), NOW)).unwrap();
    }
    assert!(peer.bases()[0] > KafkaOffset(30));
    victim.remove(&victim.file(0, FileKind::Log));
    victim.restart();
    assert!(victim.heal(&mut [&mut peer]) && victim.content() == peer.content());
}

#[test]
fn a_lagging_peer_gives_only_what_it_has_committed() {
    let (mut victim, mut peer) = (replica(1), Replica::filled(2, 12, 48 << 10));
    (0..5).for_each(|_| peer.store().persist_entry(GROUP, batch(&peer.log(), 1, 2, 500)));
    victim.rot(0, 10..15);
    victim.scrub();
    assert!(!victim.heal(&mut [&mut peer]));
    assert_eq!(victim.missing(), [(24, 30)]);
}

#[test]
fn a_changed_answer_is_refused_or_harmless() {
    let (mut victim, mut peer) = (replica(1), replica(2));
    victim.rot(0, [4]);
    victim.scrub();
    let encoded = peer.answer(&victim.ranges()[0]).encode();
    for at in (0..200).chain(encoded.len() - 10..encoded.len() - 4) {
        let mut changed = bytes::BytesMut::from(&encoded[..encoded.len() - 4]);
        changed[at] ^= 1 << (at % 8);
        let unsealed = [&changed[..], &encoded[encoded.len() - 4..]].concat();
        assert!(RepairAnswer::decode(unsealed.into()).is_err() && RepairAnswer::decode(encoded.slice(..at)).is_err());
        // The checksum does not cover a change in the peer's memory.
        let Ok(answer) = RepairAnswer::decode(crate::codec::append_checksum(changed)) else { continue };
        let _may_fail = victim.running.run(victim.store().repair(GROUP, &answer));
        if victim.ranges().is_empty() {
            assert!(victim.content() == peer.content(), "byte {at}");
            victim.rot(0, [4]);
            victim.scrub();
        }
    }
    assert!(victim.heal(&mut [&mut peer]) && victim.content() == peer.content());
}

#[test]
fn a_request_has_these_bytes() {
    let mut victim = replica(1);
    victim.rot(0, [4]);
    victim.scrub();
    let encoded = victim.ranges()[0].encode();
    let hex: String = encoded[..encoded.len() - 4].iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(hex, ["0100", "0800000000000000", "0a00000000000000", "00"].concat());
}
