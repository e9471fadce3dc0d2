//! Clients that come together and never return. They overflow the coordinators' limits on the work of one tick. Their
//! offsets must expire all the same, and their transactions must time out.

use std::cell::Cell;
use std::rc::Rc;

use thalweg_coordinator::group::OFFSETS_TOPIC;
use thalweg_coordinator::share::{self, Ask, StateKey};
use thalweg_coordinator::transaction::{self, State, TopicPartition, TransactionVersion};
use thalweg_model::limits::RAFT_TICK_INTERVAL;
use thalweg_protocol::messages::OffsetCommitRequest;
use thalweg_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use thalweg_protocol::{ErrorCode, StrBytes};
use thalweg_replica::replication::ReplicaHost as _;
use uuid::Uuid;

use super::Feature;
use crate::committer::{caller, topic_name};
use crate::links::{leader_of, offsets_on};
use crate::model::Verdict;
use crate::process::SimCore;
use crate::run::Run;

const NAMES: [&str; 3] = ["crowd-0", "crowd-1", "crowd-2"];
const PARTITIONS: i32 = 3;
const LIFETIME_MS: i32 = 500;
/// The interval of the coordinators' checks for expired state.
pub(crate) const CHECK_INTERVAL_MS: i64 = 2000;

impl Run {
    /// Takes place in half of the runs, and needs a healthy cluster.
    pub(crate) fn outlast_crowd(&mut self) -> Verdict {
        if self.random.one_in(2) {
            return Ok(());
        }

        let waiting = Rc::new(Cell::new(0));
        self.send_crowd(OFFSETS_TOPIC, &waiting, commit_offsets);
        if self.has(Feature::Transactions) {
            self.send_crowd(transaction::STATE_TOPIC, &waiting, begin_transaction);
        }
        if self.has(Feature::ShareGroups) {
            self.send_crowd(share::STATE_TOPIC, &waiting, begin_sharing);
        }
        self.until("the coordinators do not answer a crowd", |_| Ok(waiting.get() == 0))?;

        self.until("a crowd's offsets do not expire", |run| {
            let offsets = leader_of(run, OFFSETS_TOPIC).and_then(|core| offsets_on(&core, |id| NAMES.contains(&id)));
            Ok(offsets.is_some_and(|groups| groups.values().all(|topics| topics.is_empty())))
        })?;
        self.until("a crowd's transactions do not time out", |run| Ok(!run.cores().any(has_open_transaction)))
    }

    fn send_crowd<F: Future<Output = Option<()>> + 'static>(
        &self,
        topic: &str,
        waiting: &Rc<Cell<usize>>,
        client: fn(SimCore, &'static str) -> F,
    ) {
        let Some(core) = leader_of(self, topic) else { return };
        for name in NAMES {
            let visit = client(core.clone(), name);
            let waiting = Rc::clone(waiting);
            waiting.update(|count| count + 1);
            core.spawn(async move {
                visit.await;
                waiting.update(|count| count - 1);
            });
        }
    }
}

fn has_open_transaction(core: &SimCore) -> bool {
    core.shards.transactions.all().iter().any(|hosted| {
        let shard = hosted.shard.borrow();
        NAMES.iter().any(|name| shard.describe(name).is_ok_and(|described| described.state == State::Ongoing))
    })
}

async fn commit_offsets(core: SimCore, name: &'static str) -> Option<()> {
    let partitions = (0..PARTITIONS).map(|index| OffsetCommitRequestPartition::default().with_partition_index(index));
    let topic = OffsetCommitRequestTopic::default().with_name(topic_name()).with_partitions(partitions.collect());
    let request = OffsetCommitRequest::default()
        .with_group_id(StrBytes::from_static_str(name).into())
        .with_generation_id_or_member_epoch(-1)
        .with_retention_time_ms(LIFETIME_MS.into())
        .with_topics(vec![topic]);

    let group = core.internal(OFFSETS_TOPIC)?;
    let answer =
        core.ask(&core.shards.groups, group, move |shard, token, now| shard.commit(&request, &caller(token, 4), now))?;
    answer.await.ok().map(drop)
}

async fn begin_transaction(core: SimCore, name: &'static str) -> Option<()> {
    let group = core.internal(transaction::STATE_TOPIC)?;
    let shards = &core.shards.transactions;

    // The coordinator gets one producer id in each tick.
    let producer = loop {
        let answer = core
            .ask(shards, group, move |shard, token, now| shard.init_producer_id(name, LIFETIME_MS, None, token, now))?;
        match answer.await.ok()? {
            Ok(producer) => break producer,
            Err(_) => core.sleep(RAFT_TICK_INTERVAL).await,
        }
    };

    let partitions = [TopicPartition { topic: StrBytes::from_static_str(OFFSETS_TOPIC), index: 0 }];
    let answer = core.ask(shards, group, move |shard, token, now| {
        shard.add_partitions(name, producer, &partitions, TransactionVersion::V2, token, now)
    })?;
    matches!(answer.await, Ok(ErrorCode::None)).then_some(())
}

async fn begin_sharing(core: SimCore, name: &'static str) -> Option<()> {
    let key = StateKey { group: StrBytes::from_static_str(name), topic: Uuid::from_u128(1), partition: 0 };
    let group = core.internal(share::STATE_TOPIC)?;
    let answer =
        core.ask(&core.shards.shares, group, move |shard, token, now| shard.handle(&key, &Ask::Begin, token, now))?;
    answer.await.ok().map(drop)
}
