//! State shared by all groups of a shard: settings, timers and the current event's effects.

use std::collections::BTreeSet;
use std::sync::Arc;

use thalweg_model::config::group::GroupBounds;
use thalweg_model::state_memory::StateMemory;
use thalweg_protocol::transaction::EndRequest;
use thalweg_protocol::{StrBytes, TimestampMs};

use super::append::{Appends, Completion};
use super::batch::{self, BatchLimits};
use super::consumer::{Cluster, ConsumerConfig};
use super::effect::{Effect, Reply, Response};
use super::limits::{GROUP_MEMBERS_MAX, STRING_LENGTH_MAX};
use super::member_id::MemberIds;
use super::share::ShareConfig;
use super::streams::StreamsConfig;
use super::timers::Timers;
use crate::{MonotonicMs, Now, ReplyKind, ReplyTo};

/// The group coordinator's settings, with Kafka's defaults.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupConfig {
    /// `group.min.session.timeout.ms`
    pub session_timeout_ms_min: i32,
    /// `group.max.session.timeout.ms`
    pub session_timeout_ms_max: i32,
    /// `group.initial.rebalance.delay.ms`
    pub initial_rebalance_delay_ms: i32,
    /// `group.max.size`
    pub group_size_max: usize,
    /// `offset.metadata.max.bytes`
    pub offset_metadata_size_max_bytes: usize,
    /// `offsets.retention.minutes`, in milliseconds
    pub offsets_retention_ms: i64,
    /// `offsets.retention.check.interval.ms`
    pub offsets_retention_check_interval_ms: i64,
    /// `max.message.bytes` of `__consumer_offsets`. It limits the records that hold a client's input.
    pub batch_size_max_bytes: usize,
    /// The limit for a batch with the records that the coordinator derives, if it is higher. The cluster's topics and the
    /// other members decide their size, so neither a topic's creation nor a member's departure may fail over it.
    pub derived_batch_size_max_bytes: usize,
    /// How long a new member may wait in JoinGroup. It replaces the session timeout, because the member cannot send
    /// heartbeats yet. Kafka's `CLASSIC_GROUP_NEW_MEMBER_JOIN_TIMEOUT_MS`.
    pub new_member_join_timeout_ms: i32,
    /// `group.consumer.*`
    pub consumer: ConsumerConfig,
    /// `group.share.*`
    pub share: ShareConfig,
    /// `group.streams.*`
    pub streams: StreamsConfig,
    /// `group.*.min.*` and `group.*.max.*`
    pub bounds: GroupBounds,
}

impl Default for GroupConfig {
    fn default() -> Self {
        Self {
            session_timeout_ms_min: 6_000,
            session_timeout_ms_max: 1_800_000,
            initial_rebalance_delay_ms: 3_000,
            group_size_max: i32::MAX as usize,
            offset_metadata_size_max_bytes: 4_096,
            offsets_retention_ms: 7 * 24 * 60 * 60 * 1000,
            offsets_retention_check_interval_ms: 600_000,
            batch_size_max_bytes: 1_048_588,
            derived_batch_size_max_bytes: 64 << 20,
            new_member_join_timeout_ms: 5 * 60 * 1000,
            consumer: ConsumerConfig::default(),
            share: ShareConfig::default(),
            streams: StreamsConfig::default(),
            bounds: GroupBounds::default(),
        }
    }
}

impl GroupConfig {
    const fn batch_limits(&self) -> BatchLimits {
        BatchLimits { from_client_bytes: self.batch_size_max_bytes, derived_bytes: self.derived_batch_size_max_bytes }
    }

    pub(crate) fn members_max(&self) -> usize {
        self.group_size_max.min(GROUP_MEMBERS_MAX)
    }

    /// Kafka compares the number of UTF-16 units; the record format has its own limit in bytes.
    pub(crate) fn metadata_too_large(&self, metadata: &str) -> bool {
        let units_max = self.offset_metadata_size_max_bytes;
        // A unit of UTF-16 takes one to three bytes, so only the sizes in between need the slow count.
        let is_surely_too_large = metadata.len() > STRING_LENGTH_MAX.min(units_max.saturating_mul(3));
        let has_more_units = || metadata.is_ascii() || metadata.encode_utf16().nth(units_max).is_some();
        is_surely_too_large || (metadata.len() > units_max && has_more_units())
    }
}

/// State shared by all groups of a shard.
#[derive(Debug)]
pub(crate) struct Context {
    pub(crate) config: GroupConfig,
    /// The time of the current event.
    pub(crate) now: Now,
    pub(crate) timers: Timers,
    pub(crate) appends: Appends,
    pub(crate) member_ids: MemberIds,
    /// The groups whose members were [fenced](super::fence) recently. They may have been deleted since.
    pub(crate) fenced: BTreeSet<StrBytes>,
    /// This core's view of the cluster's topics.
    pub(crate) cluster: Cluster,
    /// The budget that all group state is charged to.
    pub(crate) memory: Arc<StateMemory>,
    /// Bytes that the current event may have added to group state.
    pub(crate) added_bytes: usize,
    effects: Vec<Effect>,
}

impl Context {
    pub(crate) fn new(config: GroupConfig, seed: u64) -> Self {
        Self {
            config,
            now: Now::default(),
            timers: Timers::default(),
            appends: Appends::default(),
            member_ids: MemberIds::new(seed),
            fenced: BTreeSet::new(),
            cluster: Cluster::default(),
            memory: StateMemory::new(usize::MAX),
            added_bytes: 0,
            effects: Vec::new(),
        }
    }

    pub(crate) fn reply<K: ReplyKind<Response = Response>>(&mut self, token: ReplyTo<K>, body: K::Body) {
        self.send(token.with(body));
    }

    pub(crate) fn send(&mut self, reply: Reply) {
        self.effects.push(reply.into_effect());
    }

    /// Responds once all in-flight writes are durable. The response fails if the coordinator is lost before that.
    pub(crate) fn reply_behind_appends(&mut self, reply: Reply) {
        if let Some(reply) = self.appends.park_reply(reply) {
            self.send(reply);
        }
    }

    /// Writes `changes`; see [`Appends::open`]. Returns `false` if the batch is rejected at once, as an oversized one
    /// is.
    pub(crate) fn append(&mut self, changes: Vec<super::append::Change>, completion: Completion) -> bool {
        let effect = self.appends.open(changes, completion, self.config.batch_limits(), self.date());
        if let Some(Effect::Append { batch, .. }) = &effect {
            self.added_bytes += batch.len();
        }
        let taken = effect.is_some();
        self.effects.extend(effect);
        taken
    }

    /// Writes tombstones in as many batches as they need. `completion` fails if any of them fails.
    pub(crate) fn append_removals(&mut self, changes: Vec<super::append::Change>, mut completion: Completion) {
        let mut parts = batch::split(changes, self.config.batch_size_max_bytes);
        let Some(last) = parts.pop() else { return };

        for part in parts {
            if !self.append(part, Completion::Part) {
                completion = completion.failed(super::ErrorCode::UnknownServerError);
            }
        }
        self.append(last, completion);
    }

    /// Like [`Self::append`], within a transaction.
    pub(crate) fn append_in_transaction(
        &mut self,
        changes: Vec<super::append::Change>,
        transaction: super::append::Transaction,
        completion: Completion,
    ) {
        let opened =
            self.appends.open_for(Some(transaction), changes, completion, self.config.batch_limits(), self.date());
        self.effects.extend(opened);
    }

    /// Writes the marker of a transaction.
    pub(crate) fn append_end(&mut self, end: EndRequest, commit: bool, completion: Completion) {
        let effect = self.appends.open_end(end, commit, completion);
        self.effects.push(effect);
    }

    /// The date for records.
    pub(crate) fn date(&self) -> TimestampMs {
        self.now.date
    }

    pub(crate) fn after(&self, delay_ms: i32) -> MonotonicMs {
        self.now.monotonic.plus(i64::from(delay_ms.max(0)))
    }

    pub(crate) fn take_effects(&mut self) -> Vec<Effect> {
        std::mem::take(&mut self.effects)
    }
}
