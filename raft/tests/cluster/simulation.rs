//! Random runs from seeds. Each run injects faults, then heals the cluster and requires all nodes to converge.

use std::hash::{DefaultHasher, Hasher as _};

use bytes::Bytes;
use thalweg_raft::{Member, MemberChange, Membership, MembershipChange};
use thalweg_raft_types::RaftIndex;

use crate::fault::Fault;
use crate::harness::{Cluster, Coverage, GROUP};
use crate::random::Random;

const STEPS: usize = 2000;

/// The length of a calm period. A group can quiesce within it, so that the next fault hits a quiescent group.
const CALM_STEPS: usize = 120;

pub(crate) struct Run {
    pub(crate) cluster: Cluster,
    pub(crate) random: Random,
    /// The remaining steps without proposals or injected faults.
    calm: usize,
    proposed: u64,
    founders: Membership,
}

impl Run {
    fn new(seed: u64, fault: Fault, trace: Option<DefaultHasher>) -> Self {
        let mut random = Random::new(seed);
        let voters = [1, 3, 3, 5][random.below(4)];
        let founders = Membership { voters: (1..=voters).collect(), ..Membership::default() };
        Self { cluster: Cluster::new(seed, voters, fault, trace), random, calm: 0, proposed: 0, founders }
    }

    fn any(&mut self) -> u64 {
        let at = self.random.below(self.cluster.nodes.len());
        *self.cluster.nodes.keys().nth(at).unwrap()
    }

    fn step(&mut self) {
        let id = self.any();
        self.calm = if self.random.below(1000) == 0 { CALM_STEPS } else { self.calm.saturating_sub(1) };
        if self.calm == CALM_STEPS {
            self.cluster.cut.clear();
        }
        // In a calm period, only ticks, messages and writes continue.
        match self.random.below(if self.calm > 0 { 75 } else { 100 }) {
            0..30 => self.cluster.tick(id),
            30..60 => self.network(),
            60..75 => (0..1 + self.random.below(4)).for_each(|_| _ = self.cluster.flush(id)),
            75..86 => self.propose(),
            86..89 => _ = self.cluster.read(id),
            89..91 => self.cut_or_heal(id),
            91..93 => self.crash_or_restart(id),
            93..96 => self.evict_or_compact(id),
            96..97 => self.change_members(),
            97..98 => {
                let to = self.any();
                let _refused_or_down = self.cluster.with(id, |raft| raft.transfer_leader(GROUP, to));
            }
            98..99 => {
                // A failure detector's report, which may be wrong.
                let down = self.any();
                self.cluster.report_down(id, down);
            }
            _ => _ = self.cluster.with(id, |raft| raft.unreachable(GROUP, 1 + id % 3)),
        }
    }

    /// Delivers messages, sometimes reordered, duplicated or lost.
    fn network(&mut self) {
        if self.cluster.network.is_empty() {
            return;
        }
        for _ in 0..3 {
            let waiting = self.cluster.network.len().max(1);
            let at = if self.random.chance(70) { 0 } else { self.random.below(waiting) };
            if self.random.chance(5) {
                let _lost = self.cluster.network.remove(at);
            } else if self.random.chance(3)
                && let Some(envelope) = self.cluster.network.get(at)
            {
                let (from, to, bytes) = (envelope.from, envelope.to, envelope.bytes.clone());
                self.cluster.network.push_back(crate::harness::Envelope { from, to, bytes });
            } else {
                self.cluster.deliver(at);
            }
        }
    }

    fn propose(&mut self) {
        let id = match self.cluster.leader() {
            Some(leader) if self.random.chance(90) => leader,
            _ => self.any(),
        };
        self.proposed += 1;
        let data = vec![u8::try_from(self.proposed % 251).unwrap(); 1 + self.random.below(120)];
        let _refused_or_down = self.cluster.propose(id, Bytes::from(data));
    }

    fn cut_or_heal(&mut self, id: u64) {
        if self.random.chance(75) {
            return self.cluster.cut.clear();
        }
        let others: Vec<_> = self.cluster.nodes.keys().copied().filter(|other| *other != id).collect();
        for other in others {
            if self.random.chance(70) {
                self.cluster.cut.insert((id, other));
            }
            if self.random.chance(70) {
                self.cluster.cut.insert((other, id));
            }
        }
    }

    fn crash_or_restart(&mut self, id: u64) {
        if self.cluster.nodes[&id].raft.is_none() {
            self.cluster.restart(id);
            return self.cluster.pump(id);
        }
        if self.random.chance(60) {
            return;
        }
        let survive = self.random.below(self.cluster.nodes[&id].disk.pending.len() + 1);
        self.cluster.crash(id, survive);
    }

    fn evict_or_compact(&mut self, id: u64) {
        let applied = self.cluster.nodes[&id].applied.0;
        let up_to = RaftIndex(applied.0.saturating_sub(self.random.below(6) as u64));
        if self.random.chance(70) {
            self.cluster.evict(id, up_to);
        } else {
            self.cluster.compact(id, up_to);
        }
    }

    fn change_members(&mut self) {
        let Some(leader) = self.cluster.leader() else { return };
        let id = 1 + self.random.below(6) as u64;
        let to = [Member::Voter, Member::Voter, Member::Learner, Member::Remove][self.random.below(4)];
        let mut changes = vec![MemberChange { id, to }];
        if self.random.chance(30) {
            changes.push(MemberChange { id: 1 + id % 6, to: Member::Voter });
        }
        let change = MembershipChange { changes };
        let proposed = self.cluster.with(leader, |raft| raft.propose_membership(GROUP, &change));
        if matches!(proposed, Some(Ok(_))) {
            for one in &change.changes {
                if !self.cluster.nodes.contains_key(&one.id) {
                    // A new replica starts with an empty log and the founders as its membership.
                    self.cluster.add(one.id, self.founders.clone());
                }
            }
        }
    }

    /// Reports every snapshot transfer as failed, as the sender of a lost one would. Raft waits for that report.
    fn fail_snapshots(&mut self, id: u64, peers: &[u64]) {
        for peer in peers {
            self.cluster.with(id, |raft| raft.snapshot_sent(GROUP, *peer, false));
        }
    }

    /// Restarts all nodes and restores all links. A leader must then be elected, and all members must apply its
    /// proposal.
    fn heal(&mut self) {
        self.cluster.cut.clear();
        let ids: Vec<_> = self.cluster.nodes.keys().copied().collect();
        for id in &ids {
            if self.cluster.nodes[id].raft.is_none() {
                self.cluster.restart(*id);
            }
        }
        let mut proposed = None;
        for round in 0..400 {
            for id in &ids {
                self.cluster.tick(*id);
                if round == 20 {
                    self.fail_snapshots(*id, &ids);
                }
            }
            self.cluster.stabilize();
            let Some(leader) = self.cluster.leader() else { continue };
            let status = self.cluster.status(leader).unwrap();
            match proposed {
                Some((index, term)) if term == status.term => {
                    let members = self.cluster.with(leader, |raft| raft.membership(GROUP)).flatten().unwrap();
                    let mut all = members.voters.iter().chain(&members.learners);
                    if all.all(|id| self.cluster.nodes[id].applied.0 >= index) {
                        return;
                    }
                }
                _ => {
                    let data = Bytes::from_static(b"after healing");
                    proposed = self.cluster.propose(leader, data);
                }
            }
        }
        for id in ids {
            let members = self.cluster.with(id, |raft| raft.membership(GROUP)).flatten();
            println!(
                "{id}: {:?} {members:?} {:?}",
                self.cluster.status(id),
                self.cluster.nodes[&id].disk.view().entries
            );
        }
        panic!("no progress after healing");
    }
}

/// Runs one seed. Returns the number of committed entries, and its coverage.
pub(crate) fn run(seed: u64, fault: Fault) -> (u64, Coverage) {
    play(&mut Run::new(seed, fault, None))
}

fn play(run: &mut Run) -> (u64, Coverage) {
    for step in 0..STEPS {
        run.step();
        run.cluster.check_quiescence();
        if step % 50 == 0 {
            run.cluster.check_logs();
        }
    }
    let quiescent_steps = run.cluster.coverage.quiescent_steps;
    run.heal();
    run.test_quiescence();
    run.cluster.check_logs();
    let acknowledged = run.cluster.checker.acknowledged();
    (run.cluster.checker.applied_last().0, Coverage { acknowledged, quiescent_steps, ..run.cluster.coverage })
}

/// The command that reproduces a seed.
pub(crate) fn reproduce_command(seed: u64, fault: Fault) -> String {
    let end = seed + 1;
    format!("RAFT_FAULT={fault:?} RAFT_SEEDS={seed}..{end} cargo test -p thalweg-raft --test cluster selected_seeds")
        .replace("RAFT_FAULT=None ", "")
}

fn run_all(seeds: std::ops::Range<u64>, fault: Fault) {
    let runs = usize::try_from(seeds.end - seeds.start).unwrap();
    let (mut committed, mut all) = (0, Coverage::default());
    for seed in seeds {
        let Ok((entries, coverage)) = std::panic::catch_unwind(|| run(seed, fault)) else {
            panic!("seed {seed} failed with the message above. To reproduce: {}", reproduce_command(seed, fault));
        };
        committed += usize::try_from(entries).unwrap();
        all.elections += coverage.elections;
        all.acknowledged += coverage.acknowledged;
        all.truncations += coverage.truncations;
        all.snapshots += coverage.snapshots;
        all.disk_reads += coverage.disk_reads;
        all.membership_changes += coverage.membership_changes;
        all.quiescent_steps += coverage.quiescent_steps;
        all.readies_in_flight_max = all.readies_in_flight_max.max(coverage.readies_in_flight_max);
    }
    // The runs must cover the rarer events, or passing them proves little.
    println!("{runs} runs: {committed} entries committed, {all:?}");
    assert!(all.acknowledged > 10 * runs, "{all:?}");
    assert!(committed > 20 * runs && all.elections > 2 * runs && all.membership_changes > runs, "{all:?}");
    assert!(all.truncations > 0 && all.snapshots > 0 && all.disk_reads > 0, "{all:?}");
    assert!(all.readies_in_flight_max > 3 && all.quiescent_steps > runs, "{all:?}");
}

/// `RAFT_SEEDS=1000..5000` selects the seeds. `RAFT_FAULT` plants a [`Fault`], and `RAFT_TRACE` prints every event.
#[test]
fn selected_seeds_keep_the_invariants() {
    let Ok(range) = std::env::var("RAFT_SEEDS") else { return run_all(3000..3100, Fault::None) };
    let (from, to) = range.split_once("..").expect("RAFT_SEEDS=from..to");
    run_all(from.parse().unwrap()..to.parse().unwrap(), Fault::from_env());
}

#[test]
fn random_runs_keep_the_invariants() {
    run_all(0..1500, Fault::None);
}

#[test]
fn more_random_runs_keep_the_invariants() {
    run_all(1500..3000, Fault::None);
}

#[test]
fn a_seed_is_deterministic() {
    let trace = |seed| {
        let mut run = Run::new(seed, Fault::None, Some(DefaultHasher::new()));
        play(&mut run);
        run.cluster.trace.unwrap().finish()
    };

    for seed in [3, 14, 159] {
        assert_eq!(trace(seed), trace(seed));
    }
    assert_ne!(trace(3), trace(4));
}
