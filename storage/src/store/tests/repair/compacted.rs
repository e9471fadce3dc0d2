//! Repairs between replicas that have compacted at different times. [`History::verify`] fails if a deleted key returns,
//! an aborted record becomes visible, or a transaction loses its marker.

use super::super::compaction::compacted;
use super::*;
use crate::log::{FlushMode, flush};

struct Group {
    history: History,
    random: SimRandom,
    replicas: Vec<Replica>,
}

impl Group {
    fn new(seed: u64, count: u64) -> Self {
        let replica = |number: u64| {
            let log_config = LogConfig { segment_bytes: (3 << 10) + 700 * number, ..compacted() };
            Replica::with(seed + number, StoreConfig { log_config, ..two_dirs() }, !seed.is_multiple_of(5))
        };
        let replicas = (0..count).map(replica).collect();
        Self { history: History::new(seed), random: SimRandom::new(seed ^ 0x5eed), replicas }
    }

    /// Writes to all replicas, and compacts each one with a probability of its own.
    fn live(&mut self, rounds: u64) {
        let odds: Vec<u64> = self.replicas.iter().map(|_| [1, 2, 4, 1000][self.random.below(4) as usize]).collect();
        for _ in 0..rounds {
            let (leader, followers) = self.replicas.split_first_mut().unwrap();
            leader.write(&mut self.history, &mut self.random, 30);
            followers.iter_mut().for_each(|follower| follower.follow(leader));
            self.history.pass_time(&mut leader.running, 40_000);
            for (replica, odds) in self.replicas.iter_mut().zip(&odds) {
                self.history.pass_time(&mut replica.running, 0);
                replica.running.run(flush(&replica.log(), FlushMode::FullBlocks)).unwrap();
                if self.random.one_in(*odds) {
                    self.history.compact(&mut replica.running);
                }
            }
        }
    }

    /// Damages a sealed segment of a replica, and lets the scrub find it.
    fn damage(&mut self, number: usize) {
        let replica = &mut self.replicas[number];
        replica.restart();
        let with_batches: Vec<usize> =
            (0..replica.bases().len() - 1).filter(|at| !replica.layout(*at).is_empty()).collect();
        let segment = with_batches[self.random.below(with_batches.len() as u64) as usize];
        match self.random.below(6) {
            0 => block_on(replica.sim.disk().remove_dir_all(Path::new("/data/t-1"))).unwrap(),
            1 => replica.remove(&replica.file(segment, FileKind::Log)),
            _ => replica.rot(segment, [self.random.below(replica.layout(segment).len() as u64) as usize]),
        }
        replica.cut_power();
        replica.scrub();
        assert!(replica.is_damaged());
    }

    fn heal(&mut self, number: usize) -> bool {
        let mut all: Vec<&mut Replica> = self.replicas.iter_mut().collect();
        all.remove(number).heal(&mut all)
    }

    fn verify(&mut self, number: usize) {
        let replica = &mut self.replicas[number];
        replica.drop_caches();
        let log = replica.log();
        self.history.verify(&mut replica.running, &log, &mut self.random);
    }
}

#[test]
fn a_repair_from_a_differently_compacted_peer_keeps_what_consumers_see() {
    for seed in 0..50 {
        let mut group = Group::new(seed, 2);
        for _ in 0..3 {
            group.live(5);
            let victim = group.random.below(2) as usize;
            group.damage(victim);
            assert!(group.heal(victim), "seed {seed}: {:?}", group.replicas[victim].missing());
            group.verify(victim);
            group.replicas[victim].cut_power();
            group.verify(victim);
        }
        // Later passes must not purge a tombstone before the records that a repair has brought back.
        group.live(4);
        (0..2).for_each(|number| group.verify(number));
    }
}

#[test]
fn a_value_that_a_repair_brings_back_is_removed_before_its_tombstone() {
    // Each batch has a segment of its own.
    let config = LogConfig { segment_bytes: 1, ..compacted() };
    let (mut victim, mut peer) = (Replica::new(1, &config), Replica::new(2, &config));
    let write = |replica: &mut Replica, records: &[(&str, Option<&[u8]>)]| {
        let base = replica.log().borrow().next_offset();
        let mut builder = BatchBuilder::new().with_base_offset(base).with_leader_epoch(LeaderEpoch(0));
        records.iter().for_each(|(key, value)| builder.push(NOW, Some(key.as_bytes()), *value, &[]).unwrap());
        let data = builder.build().unwrap().freeze();
        replica.store().persist_entry(GROUP, LogEntry { data, ..batch(&replica.log(), 1, 1, 1) });
        replica.commit_all();
    };
    for replica in [&mut victim, &mut peer] {
        write(replica, &[("deleted", Some(b"v")), ("kept", Some(b"v"))]);
        write(replica, &[("deleted", None)]);
        write(replica, &[("a", Some(b"v"))]);
    }
    victim.running.run(victim.store().compact(NOW)).unwrap();
    victim.rot(0, [0]);
    victim.scrub();
    assert!(victim.heal(&mut [&mut peer]));
    let count = |victim: &mut Replica| victim.content().windows(7).filter(|bytes| bytes == b"deleted").count();
    assert_eq!(count(&mut victim), 2);
    write(&mut victim, &[("b", Some(b"v"))]);
    victim.running.run(victim.store().compact(TimestampMs(NOW.0 + 2 * config.delete_retention_ms))).unwrap();
    assert_eq!(count(&mut victim), 0);
}

#[test]
fn damaged_replicas_heal_each_other_or_keep_all_that_they_have() {
    let mut healed = 0;
    for seed in 0..100 {
        let mut group = Group::new(seed, 3);
        group.live(6);
        (0..3).for_each(|number| group.damage(number));
        let before: Vec<_> = group.replicas.iter_mut().map(Replica::unreadable_offsets).collect();
        (0..9).for_each(|turn| _ = group.heal(turn % 3));
        for (number, before) in before.iter().enumerate() {
            if group.replicas[number].is_damaged() {
                let after = group.replicas[number].unreadable_offsets();
                assert!(after.iter().all(|offset| before.contains(offset)), "seed {seed}");
            } else {
                healed += 1;
                group.verify(number);
            }
        }
    }
    assert!(healed > 200, "{healed} of 300 replicas were healed");
}

#[test]
fn a_power_cut_during_a_splice_leaves_the_old_segments_or_the_new_ones() {
    for seed in [1, 2, 3] {
        let mut turns = 0;
        loop {
            let mut group = Group::new(seed, 2);
            group.live(4);
            group.history.compact(&mut group.replicas[1].running);
            group.damage(0);
            let [victim, peer] = &mut group.replicas[..] else { unreachable!() };
            victim.running.run(victim.store().checkpoint()).unwrap();
            let is_over = victim.heal_until_power_cut(peer, turns);
            assert!(group.heal(0), "seed {seed} after {turns} turns");
            group.verify(0);
            if is_over {
                break;
            }
            turns += 1 + turns / 15;
        }
    }
}
