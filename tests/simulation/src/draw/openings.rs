//! Situations that random steps seldom reach. Each is built in a calm cluster, which must then heal as after any run.

use std::collections::BTreeMap;
use std::ops::Range;

use thalweg_cluster::controller::GROUP;
use thalweg_model::metadata::Command;
use thalweg_raft_types::{GroupId, Limit};
use thalweg_replica::replication::repair;
use uuid::Uuid;

use super::{Draw, Features};
use crate::client::Client;
use crate::disturbances::Hazards;
use crate::faults;
use crate::machine::FreeSpace;
use crate::model::Verdict;
use crate::operator::{Cleanup, INTERNAL, cached};
use crate::run::{HOSTS, Run, current_history};
use crate::seen::Count;

pub(super) type Opening = fn(&mut Run) -> Verdict;

/// This name puts its replicas on the drive that can die.
const TOPIC: &str = "opened";
const TOPIC_ID: Uuid = Uuid::from_u64_pair(u64::MAX, 0);
pub(super) const REPLICAS: [i32; 3] = [0, 1, 2];
/// The host of a sole replica.
const HOST: usize = 3;
const SEGMENT_BYTES: u64 = 1000;
/// Enough for a failed host to be noticed and replaced as a leader.
const ELECTION_ROUNDS: usize = 40;
const WRITE_ROUNDS: usize = 60;

/// Places in a segment's first batch, and in the first entry of its aborted transactions.
const LEADER_EPOCH: Range<usize> = 12..16;
const TIMESTAMP: Range<usize> = 27..35;
const ABORTED_PRODUCER: Range<usize> = 8..10;

pub(super) fn run(draw: &Draw, opening: Opening) -> Verdict {
    let mut run = draw.cluster(draw.seed);
    // The opening's damage is the only one.
    run.hazards = Hazards {
        loses_disks: true,
        loses_drives: false,
        corrupts: false,
        loses_majorities: false,
        loses_controller: false,
    };

    run.end_faults();
    run.until("the cluster does not start", |run| {
        let image = run.model.image();
        if INTERNAL.iter().any(|name| image.topic(name).is_none()) {
            return run.operate().map(|()| false);
        }
        Ok(image.brokers.len() == HOSTS.len() && run.is_healthy())
    })?;

    opening(&mut run)?;
    run.heal()
}

/// The partition of an opening, with a transactional producer and another.
pub(super) struct Subject {
    pub(super) group: GroupId,
    clients: [Client; 2],
}

impl Subject {
    pub(super) fn create(run: &mut Run, replicas: &[i32], configs: BTreeMap<String, String>) -> Result<Self, String> {
        let assignments = vec![replicas.to_vec()];
        let create =
            Command::CreateTopic { name: TOPIC.to_owned(), id: TOPIC_ID, internal: false, assignments, configs };
        run.leader(GROUP).unwrap().tell_controller(vec![create]);
        run.until("the topic is not created", |run| Ok(run.model.image().topic(TOPIC).is_some() && run.is_healthy()))?;

        let image = run.model.image();
        let group = image.topic(TOPIC).unwrap().partitions[0].group;
        let history = current_history(&image, group).unwrap();
        Ok(Self { group, clients: [run.new_client(history), run.new_client(history)] })
    }

    /// Three replicas with several segments, and no open transaction.
    fn written(run: &mut Run, cleanup: Cleanup) -> Result<Self, String> {
        let mut subject = Self::create(run, &REPLICAS, cleanup.configs(SEGMENT_BYTES))?;
        for _ in 0..WRITE_ROUNDS {
            subject.produce(run)?;
            run.calm_round()?;
        }
        run.until("a transaction does not end", |run| {
            match subject.clients.iter_mut().find(|client| !client.may_retire()) {
                Some(client) => run.produce(client).map(|()| false),
                None => Ok(run.is_healthy()),
            }
        })?;
        Ok(subject)
    }

    fn produce(&mut self, run: &mut Run) -> Verdict {
        self.clients.iter_mut().try_for_each(|client| run.produce(client))
    }

    fn leader(&self, run: &Run) -> usize {
        run.leader(self.group).unwrap().birth.node.0 as usize
    }

    fn follower(&self, run: &Run, number: usize) -> usize {
        (self.leader(run) + number) % REPLICAS.len()
    }

    /// Replaces a follower by the fourth host.
    fn reassign(&self, run: &mut Run) -> Verdict {
        let replicas = [self.leader(run), self.follower(run, 1), REPLICAS.len()].map(|at| HOSTS[at].0).to_vec();
        let command =
            Command::ReassignPartition { id: TOPIC_ID, partition: 0, replicas: Some(replicas.clone()), assigned: None };
        run.leader(GROUP).unwrap().tell_controller(vec![command]);
        run.until("a reassignment does not finish", |run| {
            Ok(run.model.image().partition_of_group(self.group).is_some_and(|info| info.replicas[..] == replicas[..]))
        })
    }
}

fn clean_up_everywhere(run: &mut Run) -> Verdict {
    run.calm_rounds(10)?;
    (0..HOSTS.len()).try_for_each(|at| run.clean_up(at))?;
    run.calm_rounds(10)
}

pub(super) fn dead_drive(run: &mut Run) -> Verdict {
    let at = Subject::written(run, Cleanup::Never)?.follower(run, 1);
    run.machines[at].lose_drive();
    run.end_process(at, false)?;
    run.until_healthy("the cluster does not become healthy")
}

/// One follower misses records. The other discards its log, and the two are then left alone.
pub(super) fn election_after_a_lost_log(run: &mut Run) -> Verdict {
    let mut subject = Subject::written(run, Cleanup::Never)?;
    let leader = subject.leader(run);
    let forgetting = subject.follower(run, 1);
    let lagging = subject.follower(run, 2);

    run.network.isolate(&HOSTS, &[HOSTS[lagging]]);
    for _ in 0..ELECTION_ROUNDS {
        subject.produce(run)?;
        run.calm_round()?;
    }

    run.network.heal();
    run.network.isolate(&HOSTS, &[HOSTS[leader]]);
    repair::discard_log(run.machines[forgetting].live.as_ref().unwrap().owner(subject.group), subject.group);
    run.calm_rounds(2 * ELECTION_ROUNDS)
}

pub(super) fn full_leader(run: &mut Run) -> Verdict {
    let at = Subject::written(run, Cleanup::Never)?.leader(run);
    run.fill(at)
}

pub(super) fn topic_on_a_wiped_host(run: &mut Run) -> Verdict {
    run.wipe(HOSTS.len() - 1)?;
    run.calm_rounds(ELECTION_ROUNDS)?;
    run.create_topic_on_wiped_host()?;
    run.calm_rounds(10)
}

/// A group has read a partition whose only replica is then lost.
pub(super) fn recovery_beneath_a_group(run: &mut Run) -> Verdict {
    let mut subject = Subject::create(run, &[HOSTS[HOST].0], Cleanup::Never.configs(SEGMENT_BYTES))?;
    run.hazards.loses_majorities = true;
    for _ in 0..WRITE_ROUNDS {
        subject.produce(run)?;
        run.step_resumer()?;
        run.calm_round()?;
    }

    run.recover_without_replica(subject.group, HOST)?;
    run.until("no group is lowered", |run| {
        run.step_resumer()?;
        Ok(run.model.seen.get(Count::LoweredGroups) > 0)
    })
}

/// A partition with two replicas continues from one of them, in which a transaction is open.
pub(super) fn recovery_in_a_transaction(run: &mut Run) -> Verdict {
    let kept = HOSTS[0];
    let mut subject = Subject::create(run, &[kept.0, HOSTS[HOST].0], Cleanup::Never.configs(SEGMENT_BYTES))?;
    run.hazards.loses_majorities = true;
    run.until("no transaction is open", |run| {
        let log = run.leader(subject.group).and_then(|leader| leader.store.log(subject.group));
        if log.is_some_and(|log| !log.borrow().open_transactions().is_empty()) {
            return Ok(true);
        }
        subject.produce(run).map(|()| false)
    })?;
    run.calm_rounds(10)?;

    run.machines[HOST].down_until = usize::MAX;
    run.crash(HOST)?;
    run.recover_from(subject.group, kept.0, |_| true)
}

pub(super) fn migration_without_room(run: &mut Run) -> Verdict {
    Subject::written(run, Cleanup::Never)?;
    for at in 0..HOSTS.len() {
        run.migrate(at)?;
        run.machines[at].leave_free(0);
        run.write(at, None)?;
        run.machines[at].leave_room(FreeSpace::Plenty, &mut run.random);
        run.calm_rounds(10)?;
    }
    Ok(())
}

pub(super) fn move_of_an_empty_log(run: &mut Run) -> Verdict {
    let subject = Subject::written(run, Cleanup::OnRequest)?;
    let leader = run.leader(subject.group).unwrap();
    let end = leader.store.log(subject.group).unwrap().borrow().high_watermark();
    leader.delete_records(subject.group, end);
    clean_up_everywhere(run)?;
    subject.reassign(run)
}

pub(super) fn corrupt_header(run: &mut Run) -> Verdict {
    let subject = Subject::written(run, Cleanup::Never)?;
    run.corrupt_first(subject.leader(run), subject.group, "log", LEADER_EPOCH);
    run.leader(subject.group).unwrap().fetch(subject.group, 0, 1 << 20);
    Ok(())
}

pub(super) fn corrupt_index(run: &mut Run) -> Verdict {
    let subject = Subject::written(run, Cleanup::Never)?;
    run.corrupt_first(subject.leader(run), subject.group, "txnindex", ABORTED_PRODUCER);
    run.leader(subject.group).unwrap().fetch(subject.group, 0, 1 << 20);
    Ok(())
}

pub(super) fn corrupt_transfer(run: &mut Run) -> Verdict {
    let subject = Subject::written(run, Cleanup::Compaction)?;
    clean_up_everywhere(run)?;
    run.corrupt_first(subject.leader(run), subject.group, "log", TIMESTAMP);
    subject.reassign(run)
}

/// A cached batch reaches one follower's memory. That follower loses power, and elects a leader with the other.
pub(super) fn batch_in_one_follower(run: &mut Run) -> Verdict {
    let mut configs = Cleanup::Never.configs(SEGMENT_BYTES);
    configs.extend(cached());
    let mut subject = Subject::create(run, &REPLICAS, configs)?;
    let leader = subject.leader(run);
    let receiver = subject.follower(run, 1);

    let other = subject.follower(run, 2);
    run.network.isolate(&HOSTS, &[HOSTS[other]]);
    // Transactions are not cached.
    run.produce(&mut subject.clients[1])?;
    while run.network.len() > 0 {
        run.network.take_first().map_or(Ok(()), |envelope| run.deliver(envelope))?;
    }

    run.end_process(receiver, true)?;
    run.end_faults();
    run.network.isolate(&HOSTS, &[HOSTS[leader]]);
    run.calm_rounds(ELECTION_ROUNDS)
}

/// A host loses power right after a write of its write-ahead log, while direct appends may still be in flight.
pub(super) fn torn_direct_appends(run: &mut Run) -> Verdict {
    const POWER_CUTS: usize = 12;
    const PRODUCERS: usize = 8;
    const POLLS_MAX: usize = 1000;

    let subject = Subject::create(run, &[HOSTS[HOST].0], Cleanup::Never.configs(1 << 20))?;
    for _ in 0..POWER_CUTS {
        let wal = run.leader(subject.group).unwrap().store.wal().clone();
        run.machines[HOST].slow_down(60);
        for _ in 0..=run.below(4) {
            for _ in 0..PRODUCERS {
                let mut client = run.new_client(subject.clients[0].history);
                run.produce(&mut client)?;
            }
            let before = wal.durable();
            (0..POLLS_MAX).take_while(|_| wal.durable() == before).try_for_each(|_| run.write(HOST, Some(1)))?;
        }

        drop(wal);
        run.end_process(HOST, true)?;
        run.end_faults();
        run.until_healthy("a host does not return")?;
    }
    Ok(())
}

/// Short-lived processes leave writes in flight to the files of the write-ahead log. They land after a later process has
/// used those files again.
pub(super) fn late_writes(run: &mut Run) -> Verdict {
    const SHORT_LIVES: usize = 16;
    const NEVER: u64 = 1 << 40;

    let mut subject = Subject::create(run, &[HOSTS[HOST].0], Cleanup::Never.configs(1 << 20))?;
    let mut write = |run: &mut Run, polls_max| subject.produce(run).and_then(|()| run.write(HOST, polls_max));
    let restart = |run: &mut Run| run.end_process(HOST, false).map(|()| run.end_faults());

    run.machines[HOST].disk.change_faults(|faults| faults.late_by_writes = NEVER);
    for _ in 0..SHORT_LIVES {
        restart(run)?;
        run.until_healthy("a host does not return")?;
        run.machines[HOST].slow_down(1000);
        (0..6).try_for_each(|_| write(run, Some(4)))?;
    }

    restart(run)?;
    run.until_healthy("a host does not return")?;
    (0..WRITE_ROUNDS).try_for_each(|_| write(run, None))?;
    run.machines[HOST].disk.change_faults(|faults| faults.late_by_writes = 0);
    (0..2 * WRITE_ROUNDS).try_for_each(|_| write(run, None))?;
    restart(run)
}

/// An opening that fails by itself would show its own mistake, and not the planted bug.
#[test]
fn the_broker_survives_every_opening() {
    for fault in faults::all() {
        if let Some(opening) = fault.needs().opening {
            assert_eq!(run(&Draw::plain(1, fault.needs().features), opening), Ok(()), "the opening of {fault:?}");
        }
    }
}

/// A follower's whole budget holds one uncommitted batch, which the next leader's heartbeats cannot commit. That leader
/// has further batches of the earlier term.
fn budget_of_uncommitted_records(run: &mut Run, replicas: &[i32]) -> Verdict {
    let mut subject = Subject::create(run, replicas, Cleanup::Never.configs(SEGMENT_BYTES))?;
    let leader = subject.leader(run);
    let follower = (leader + 1) % replicas.len();
    let store = |run: &Run| run.machines[follower].live.as_ref().unwrap().owner(subject.group).store.clone();

    run.calm_rounds(ELECTION_ROUNDS)?;
    // No follower writes, so nothing is committed.
    for _ in 0..10 {
        run.produce(&mut subject.clients[1])?;
        run.write(leader, None)?;
        while run.network.len() > 0 {
            run.network.take_first().map_or(Ok(()), |envelope| run.deliver(envelope))?;
        }
    }
    run.network.isolate(&HOSTS, &[HOSTS[follower]]);
    run.write(follower, None)?;
    for _ in 0..10 {
        let mut client = run.new_client(subject.clients[0].history);
        run.produce(&mut client)?;
        run.write(leader, None)?;
    }
    run.end_process(leader, false)?;
    run.machines[leader].start();
    for _ in 0..4 * ELECTION_ROUNDS {
        run.produce(&mut subject.clients[1])?;
        run.calm_round()?;
    }
    assert!(!store(run).has_room_for_leaders());

    run.network.heal();
    run.until("the follower has no room", |run| Ok(store(run).has_room_for_leaders()))
}

#[test]
fn a_follower_that_is_full_of_uncommitted_records_catches_up_with_the_next_leader() {
    Limit::UnflushedBytes.set(Some(32));
    let draw = Draw::plain(1, Features::of(&[]));
    assert_eq!(run(&draw, |run| budget_of_uncommitted_records(run, &REPLICAS)), Ok(()));
    assert_eq!(
        run(&draw, |run| budget_of_uncommitted_records(run, &REPLICAS[..2])),
        Ok(()),
        "without another majority"
    );
}
