//! Wall clocks that are wrong by hours or weeks. A transaction must keep its timeout, and the model reports any
//! record that goes early.
//!
//! One host's clock steps among all other faults. Sequences that random steps seldom form follow in the healed cluster.

use thalweg_cluster::controller::GROUP;
use thalweg_coordinator::group::OFFSETS_TOPIC;
use thalweg_coordinator::transaction::{
    Effect, Response, STATE_TOPIC, State, TopicPartition, TransactionShard, TransactionVersion,
};
use thalweg_coordinator::{Now, ReplyKind, ReplyTo};
use thalweg_model::metadata::Command;
use thalweg_protocol::{ErrorCode, KafkaOffset, StrBytes};
use thalweg_raft::raft_id;
use thalweg_raft_types::GroupId;
use thalweg_replica::replication::ReplicaHost as _;
use thalweg_storage::io::PlantedBug;
use thalweg_storage::io::sim::SimRandom;
use uuid::Uuid;

use super::Hazards;
use crate::draw::Feature;
use crate::draw::choices::Choose as _;
use crate::faults::Fault;
use crate::model::Verdict;
use crate::operator::{Cleanup, is_founded, tiered};
use crate::run::{HOSTS, Run, current_history};

/// Separates this file's draws from the run's.
const STREAM: u64 = 0xC10C_C10C;
const HOUR_MS: i64 = 3_600_000;
const WEEK_MS: i64 = 7 * 24 * HOUR_MS;
const MONTH_MS: i64 = 30 * 24 * HOUR_MS;
/// Topics that keep their records for a week: one for the time of faults, and one for the healed cluster.
const STORMY_TOPIC: &str = "dated-stormy";
const CALM_TOPIC: &str = "dated-calm";
/// Enough calm rounds for every host to compare its clock.
const COMPARISON_ROUNDS: usize = 30;

pub(crate) struct WrongClocks {
    random: SimRandom,
    /// The only host whose clock is far off during the faults.
    victim: usize,
    /// The healed cluster tries either transactions or retention.
    tries_transactions: bool,
}

impl WrongClocks {
    /// `None` for most seeds. The sequences need three replicas, which a recovery may not leave.
    pub(crate) fn draw(seed: u64, fault: Fault, hazards: Hazards) -> Option<Self> {
        let planted = [Fault::UncomparedClocks, Fault::UncorrectedDates, Fault::Storage(PlantedBug::RememberedCutoffs)];
        let mut random = SimRandom::new(seed ^ STREAM);
        let is_on = random.one_in(3) || planted.contains(&fault);
        let tries_transactions =
            if planted.contains(&fault) { fault == Fault::UncorrectedDates } else { random.one_in(2) };
        let victim = random.index_below(HOSTS.len());

        (is_on && !hazards.loses_majorities).then_some(Self { random, victim, tries_transactions })
    }

    pub(crate) fn disturb(&mut self, run: &mut Run) {
        if !self.random.one_in(200) {
            return;
        }

        // Without a majority, a host that is an hour behind would rightly refuse the records.
        let ahead_ms = self.random.pick(&[MONTH_MS, MONTH_MS, -HOUR_MS / 2, 0]);
        run.machines[self.victim].clock.set_ahead(ahead_ms);
        self.ask_for_topic(run, STORMY_TOPIC);
    }

    pub(crate) fn conclude(&mut self, run: &mut Run) -> Verdict {
        let has_coordinators =
            [STATE_TOPIC, OFFSETS_TOPIC].iter().all(|topic| run.model.image().topic(topic).is_some());
        if has_coordinators && self.tries_transactions { self.try_transactions(run) } else { self.try_retention(run) }
    }

    fn try_retention(&mut self, run: &mut Run) -> Verdict {
        // Below, most clocks are wrong at once. That would expire the other topic.
        if let Some(topic) = run.model.image().topic(STORMY_TOPIC) {
            topic.partitions.iter().for_each(|info| run.model.let_expire(info.group));
        }

        run.until("a topic is not created", |run| Ok(self.ask_for_topic(run, CALM_TOPIC) && run.is_healthy()))?;
        let Placement { group, first, second } = first_partition_of(run, CALM_TOPIC);
        let mut client = run.new_client(current_history(&run.model.image(), group).unwrap());
        run.until("a partition takes no writes", |run| run.produce(&mut client).map(|()| client.has_written()))?;
        make_leader(run, group, first)?;

        // The leader's clock steps between two comparisons.
        run.machines[first].clock.set_ahead(MONTH_MS);
        run.tick(first)?;
        apply_retention(run, group)?;

        // The followers agree on a wrong date, and one of them leads after the correction.
        set_clocks(run, |at| if at == first { 0 } else { MONTH_MS })?;
        apply_retention(run, group)?;
        set_clocks(run, |_| 0)?;
        make_leader(run, group, second)?;
        run.calm_rounds(COMPARISON_ROUNDS)?;

        // The month has truly passed.
        run.model.let_expire(group);
        set_clocks(run, |_| MONTH_MS)?;
        apply_retention(run, group)?;
        run.until("expired records stay", |run| {
            let mut logs = run.cores().filter_map(|core| core.store.log(group));
            Ok(logs.all(|log| log.borrow().log_start_offset() > KafkaOffset::ZERO))
        })
    }

    /// The coordinator starts with a wrong clock, and another host takes its transactions over.
    fn try_transactions(&mut self, run: &mut Run) -> Verdict {
        let Placement { group, first, second } = first_partition_of(run, STATE_TOPIC);
        let wrong_ms = self.random.pick(&[-8 * HOUR_MS, -8 * HOUR_MS, 8 * HOUR_MS]);
        run.machines[first].clock.set_ahead(wrong_ms);
        run.end_process(first, false)?;
        run.until_healthy("the cluster does not become healthy")?;

        let remaining_ms = self.random.pick(&[0, wrong_ms]);
        set_clocks(run, |at| if at == first { remaining_ms } else { 0 })?;
        make_leader(run, group, first)?;
        begin_transaction(run, group, "patient", 600_000)?;
        begin_transaction(run, group, "abandoned", 3_000)?;

        run.machines[first].clock.set_ahead(0);
        make_leader(run, group, second)?;
        run.until("a transaction does not time out after a corrected clock", |run| {
            Ok(state_of(run, group, "abandoned") == Some(State::CompleteAbort))
        })?;

        match state_of(run, group, "patient") {
            Some(State::Ongoing) => Ok(()),
            state => Err(format!("a transaction within its timeout is {state:?} after a corrected clock")),
        }
    }

    /// Returns whether the topic exists already.
    fn ask_for_topic(&mut self, run: &Run, name: &str) -> bool {
        let image = run.model.image();
        if image.topic(name).is_some() {
            return true;
        }

        let replicas: Vec<i32> = image.brokers.keys().copied().take(3).collect();
        if let Some(controller) = run.leader(GROUP)
            && replicas.len() == 3
            && is_founded(&image)
        {
            let mut configs = Cleanup::Never.configs(1000);
            configs.insert("retention.ms".to_owned(), WEEK_MS.to_string());
            if run.has(Feature::Tiering) {
                configs.extend(tiered());
            }
            controller.tell_controller(vec![Command::CreateTopic {
                name: name.to_owned(),
                id: Uuid::from_u64_pair(1, self.random.below(u64::MAX)),
                internal: false,
                assignments: vec![replicas],
                configs,
            }]);
        }
        false
    }
}

fn set_clocks(run: &mut Run, ahead_ms: impl Fn(usize) -> i64) -> Verdict {
    for (at, machine) in run.machines.iter_mut().enumerate() {
        machine.clock.set_ahead(ahead_ms(at));
    }
    run.calm_rounds(COMPARISON_ROUNDS)
}

fn apply_retention(run: &mut Run, group: GroupId) -> Verdict {
    for at in 0..HOSTS.len() {
        run.on_cores(at, |core| async move {
            if let Some(log) = core.store.log(group) {
                core.survive(core.store.check_retention_of(&log, core.timestamp()).await);
            }
        });
    }
    run.calm_rounds(10)
}

/// A partition, and the hosts of two of its replicas.
struct Placement {
    group: GroupId,
    first: usize,
    second: usize,
}

fn first_partition_of(run: &Run, topic: &str) -> Placement {
    let image = run.model.image();
    let info = &image.topic(topic).unwrap().partitions[0];
    let host = |replica: usize| usize::try_from(info.replicas[replica]).unwrap();
    Placement { group: info.group, first: host(0), second: host(1) }
}

fn make_leader(run: &mut Run, group: GroupId, at: usize) -> Verdict {
    run.until("a leadership is not transferred", |run| {
        let Some(leader) = run.leader(group) else { return Ok(false) };
        if leader.birth.node == HOSTS[at] {
            return Ok(run.is_healthy());
        }

        let _in_progress = leader.replicas.raft.borrow_mut().transfer_leader(group, raft_id(HOSTS[at]));
        Ok(false)
    })
}

fn begin_transaction(run: &mut Run, group: GroupId, id: &'static str, timeout_ms: i32) -> Verdict {
    let response = ask(run, group, move |shard, token, now| shard.init_producer_id(id, timeout_ms, None, token, now))?;
    let Ok(producer) = response else { return Err(format!("{id} gets {response:?}")) };

    let partitions = [TopicPartition { topic: StrBytes::from_static_str(OFFSETS_TOPIC), index: 0 }];
    let response = ask(run, group, move |shard, token, now| {
        shard.add_partitions(id, producer, &partitions, TransactionVersion::V2, token, now)
    })?;
    if response == ErrorCode::None { Ok(()) } else { Err(format!("{id} gets {response:?}")) }
}

fn ask<K: ReplyKind<Response = Response>>(
    run: &mut Run,
    group: GroupId,
    request: impl FnOnce(&mut TransactionShard, ReplyTo<K>, Now) -> Vec<Effect> + 'static,
) -> Result<K::Body, String> {
    // A tick opens the shard, and supplies a producer id.
    run.calm_round()?;
    let asked = run.leader(group).and_then(|core| core.ask(&core.shards.transactions, group, request));
    let mut receiver = asked.ok_or("a healthy cluster has no coordinator")?;

    let mut response = None;
    run.until("a coordinator does not answer", |_| {
        response = receiver.try_recv().map_err(|_| "a coordinator drops a request")?;
        Ok(response.is_some())
    })?;
    Ok(response.unwrap())
}

fn state_of(run: &Run, group: GroupId, id: &str) -> Option<State> {
    let hosted = run.leader(group)?.shards.transactions.get(group)?;
    hosted.shard.borrow().describe(id).ok().map(|described| described.state)
}
