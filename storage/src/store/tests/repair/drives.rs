//! Repairs after a dead drive, of direct appends, and during moves.

use super::super::compaction::compacted;
use super::*;
use crate::io::sim::Unreadable;
use crate::log::DirectAppends;

fn move_to(replica: &mut Replica, log_dir: &str) -> bool {
    let MoveAsked::Begun(token) = replica.store().ask_move(GROUP, Path::new(log_dir)) else { panic!("no move") };
    replica.running.run(replica.store().execute_move(GROUP, token)).unwrap()
}

/// A replica on the second drive whose last three entries are direct appends. The last two are uncommitted.
fn with_direct_appends(seed: u64) -> Replica {
    let log_config = LogConfig { segment_bytes: 1 << 20, ..log_config() };
    let mut replica = Replica::with(seed, StoreConfig { direct_min_bytes: Some(3000), log_config, ..two_dirs() }, true);
    replica.running.filled(1, 20);
    replica.running.run(replica.store().checkpoint()).unwrap();
    assert!(move_to(&mut replica, "/more"));
    replica.log().borrow_mut().allow_direct_appends(DirectAppends::OnAnyDrive);
    for value_len in [20_000, 10, 20_000, 20_000] {
        replica.store().persist_entry(GROUP, batch(&replica.log(), 1, 1, value_len));
        replica.running.settle();
    }
    replica.store().persist_hard_state(GROUP, HardState { term: Term(3), vote: 2, commit: RaftIndex(22) });
    replica.running.settle();
    replica.log().borrow_mut().commit(RaftIndex(22));
    assert!(replica.store().direct_bytes() > 60_000);
    replica
}

fn assert_same_after_a_power_cut(victim: &mut Replica, peer: &mut Replica) {
    victim.cut_power();
    assert_eq!(victim.log().borrow().hard_state().vote, 2);
    victim.commit_all();
    peer.commit_all();
    victim.restart();
    victim.scrub();
    assert!(!victim.is_damaged() && victim.content() == peer.content());
}

#[test]
fn unreadable_direct_appends_are_repaired_whether_committed_or_not() {
    for is_flushed in [false, true] {
        let (mut victim, mut peer) = (with_direct_appends(1), with_direct_appends(2));
        for position in [30_000, 70_000] {
            assert!(victim.sim.rot(&victim.file(0, FileKind::Log), position, 1));
        }
        victim.cut_power();
        let placeholder = victim.log().borrow().entry_in_memory(RaftIndex(24)).cloned().unwrap();
        assert_eq!(victim.log().borrow().sendable(&placeholder), None);
        if is_flushed {
            victim.running.run(victim.store().checkpoint()).unwrap();
        }
        assert_eq!(victim.missing(), [(40, 41), (43, 44)]);
        assert!(victim.heal(&mut [&mut peer]));
        assert_eq!(
            victim.log().borrow().sendable(&placeholder).as_ref(),
            peer.log().borrow().entry_in_memory(RaftIndex(24))
        );
        assert_same_after_a_power_cut(&mut victim, &mut peer);
    }
}

#[test]
fn a_flush_writes_a_repaired_direct_append_again() {
    let (mut victim, mut peer) = (with_direct_appends(1), with_direct_appends(2));
    assert!(victim.sim.rot(&victim.file(0, FileKind::Log), 70_000, 1));
    victim.cut_power();
    assert!(victim.heal(&mut [&mut peer]));
    victim.commit_all();
    victim.running.run(victim.store().checkpoint()).unwrap();
    victim.scrub();
    assert!(!victim.is_damaged());
}

#[test]
fn a_log_on_a_dead_drive_continues_elsewhere_with_all_its_entries() {
    let (mut victim, mut peer) = (with_direct_appends(1), with_direct_appends(2));
    victim.sim.change_faults(|faults| faults.dead = Some("/more".into()));
    (victim.config.log_dirs, victim.config.lost_dirs) = (vec!["/data".into()], vec!["/more".into()]);
    victim.cut_power();
    assert!(victim.log().borrow().is_on_dead_drive());
    victim.running.run(victim.store().continue_log(GROUP, Some("/data/t-1".into()))).unwrap();
    victim.cut_power();
    assert_eq!(victim.log().borrow().last_index(), RaftIndex(24));
    assert!(victim.is_damaged() && !victim.log().borrow().is_on_dead_drive());
    // The drive returns before the repair, with the only other copy on this node.
    victim.sim.set_faults(SimFaults::default());
    victim.config = StoreConfig { log_dirs: two_dirs().log_dirs, lost_dirs: Vec::new(), ..victim.config };
    victim.cut_power();
    assert!(victim.sim.content(Path::new("/more/t-1/00000000000000000000.log")).is_some());
    assert!(victim.heal(&mut [&mut peer]));
    assert_same_after_a_power_cut(&mut victim, &mut peer);
}

#[test]
fn a_snapshot_leaves_a_log_on_a_dead_drive_damaged() {
    let mut victim = with_direct_appends(1);
    victim.sim.change_faults(|faults| faults.dead = Some("/more".into()));
    (victim.config.log_dirs, victim.config.lost_dirs) = (vec!["/data".into()], vec!["/more".into()]);
    victim.cut_power();
    let start =
        LogPoint { index: RaftIndex(90), term: victim.log().borrow().last_term(), next_offset: KafkaOffset(900) };
    victim.store().install_snapshot(GROUP, start, Bytes::from_static(b"members"));
    assert!(victim.is_damaged() && victim.log().borrow().is_on_dead_drive());
    victim.running.run(victim.store().continue_log(GROUP, Some("/data/t-1".into()))).unwrap();
    assert!(victim.missing().is_empty() && !victim.is_damaged());
}

#[test]
fn a_log_that_continues_elsewhere_takes_its_readable_blocks_along() {
    let (mut victim, mut peer) = (Replica::filled(1, 100, 48 << 10), Replica::filled(2, 100, 48 << 10));
    let unreadable = Some(Unreadable { path: victim.file(0, FileKind::Log), bytes: 8192..12_288 });
    victim.sim.set_faults(SimFaults { unreadable, ..SimFaults::default() });
    victim.running.run(victim.store().continue_log(GROUP, Some("/more/t-1".into()))).unwrap();
    assert_eq!(victim.missing(), [(14, 24)]);
    assert!(victim.heal(&mut [&mut peer]) && victim.content() == peer.content());
}

#[test]
fn an_unwritable_log_continues_in_place_without_a_peer() {
    let mut victim = Replica::filled(1, 10, 48 << 10);
    block_on(victim.sim.disk().remove_dir_all(Path::new("/data/t-1"))).unwrap();
    victim.cut_power();
    victim.running.filled(1, 20);
    victim.commit_all();
    victim.running.run(victim.store().checkpoint()).unwrap();
    assert!(victim.log().borrow().is_unwritable());
    victim.running.run(victim.store().continue_log(GROUP, None)).unwrap();
    assert!(!victim.log().borrow().is_unwritable());
    victim.restart();
    assert_eq!(victim.missing(), [(0, 16)]);
    assert_eq!(victim.unreadable_offsets(), (0..16).collect::<Vec<_>>());
}

#[test]
fn a_compacted_log_without_its_directory_or_drive_fails_no_checkpoint() {
    for is_dead in [false, true] {
        let (mut victim, mut history) = (Replica::new(1, &compacted()), History::new(0));
        victim.write(&mut history, &mut SimRandom::new(5), 100);
        history.compact(&mut victim.running);
        assert!(move_to(&mut victim, "/more"));
        victim.restart();
        if is_dead {
            victim.sim.change_faults(|faults| faults.dead = Some("/more".into()));
            (victim.config.log_dirs, victim.config.lost_dirs) = (vec!["/data".into()], vec!["/more".into()]);
        } else {
            block_on(victim.sim.disk().remove_dir_all(Path::new("/more/t-1"))).unwrap();
        }
        victim.cut_power();
        victim.running.run(victim.store().checkpoint()).unwrap();
        assert!(victim.is_damaged());
    }
}

#[test]
fn a_move_notices_damage_and_the_log_is_repaired_in_its_new_place() {
    let (mut victim, mut peer) = (Replica::filled(1, 100, 48 << 10), Replica::filled(2, 100, 48 << 10));
    victim.rot(1, [3]);
    assert!(move_to(&mut victim, "/more"));
    assert_eq!(victim.missing(), [(96, 98)]);
    assert!(victim.heal(&mut [&mut peer]) && victim.content() == peer.content());
}
