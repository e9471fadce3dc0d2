//! [`GroupShard`]: all groups of one partition of `__consumer_offsets`.

use std::sync::Arc;

use indexmap::IndexMap;
use thalweg_model::metadata::ClusterImage;
use thalweg_model::state_memory::StateMemory;
use thalweg_protocol::StrBytes;

use super::ErrorCode;
use super::caller::own;
use super::classic::Group;
use super::classic::state::GroupState;
use super::consumer::Cluster;
use super::context::{Context, GroupConfig};
use super::effect::Effect;
use super::forks::Following;
use super::limits::STRING_LENGTH_MAX;
use super::offsets::orphans::Orphans;
use super::offsets::pending::{GroupsOfTransactions, LogOrder};
use super::timers::{GroupTimer, TimerKey};
use crate::{MonotonicMs, Now, Phase};

/// See the [module](super). Owned by the core that owns the partition.
#[derive(Debug)]
pub struct GroupShard {
    pub(crate) phase: Phase,
    pub(crate) groups: IndexMap<StrBytes, Group>,
    pub(crate) cx: Context,
    /// Groups for which open transactions have committed offsets.
    pub(crate) transactions: GroupsOfTransactions,
    pub(crate) following: Following,
    pub(crate) orphans: Orphans,
    /// The log position of the last durable change.
    order: LogOrder,
    /// The time of the next check for expired offsets.
    pub(crate) expiry_at: Option<MonotonicMs>,
    /// The number of groups left in the current expiry round, if one is running.
    pub(crate) expiry_left: Option<usize>,
}

impl GroupShard {
    /// Sets the largest batch size that the shard's log accepts.
    pub fn set_batch_size_max(&mut self, bytes: usize) {
        self.cx.config.batch_size_max_bytes = bytes;
    }

    /// Creates an empty shard in the loading phase. `seed` generates its member ids, and must be a fresh value from a
    /// good random source.
    #[must_use]
    pub fn new(config: GroupConfig, seed: u64) -> Self {
        Self {
            phase: Phase::Loading,
            groups: IndexMap::new(),
            cx: Context::new(config, seed),
            transactions: GroupsOfTransactions::default(),
            following: Following::default(),
            orphans: Orphans::default(),
            order: LogOrder::default(),
            expiry_at: None,
            expiry_left: None,
        }
    }

    /// Charges the shard's state to the node's budget.
    #[must_use]
    pub fn with_memory(mut self, memory: Arc<StateMemory>) -> Self {
        self.cx.memory = memory;
        self
    }

    /// Applies new settings from the next event on.
    pub fn set_config(&mut self, config: GroupConfig) {
        self.cx.config = config;
    }

    /// Applies a cluster image, unless the shard has a later one.
    pub fn set_image(&mut self, image: Arc<ClusterImage>) {
        if image.version >= self.cx.cluster.version() {
            self.cx.cluster = Cluster::new(image, self.cx.config.bounds.clone());
        }
    }

    /// Whether the shard is loaded and serves requests.
    #[must_use]
    pub fn is_serving(&self) -> bool {
        self.check_serving().is_ok()
    }

    /// The number of groups.
    #[must_use]
    pub fn groups_count(&self) -> usize {
        self.groups.len()
    }

    /// The time of the next call to [`Self::tick`].
    #[must_use]
    pub fn next_deadline(&self) -> Option<MonotonicMs> {
        self.cx.timers.next().into_iter().chain(self.expiry_at).chain(self.next_fork_step()).min()
    }

    /// Fires the timers that are due. An early call does nothing.
    pub fn tick(&mut self, now: Now) -> Vec<Effect> {
        self.begin(now);
        while let Some(TimerKey { group: id, timer }) = self.cx.timers.pop_due(now.monotonic) {
            if timer == GroupTimer::Fenced {
                self.end_fence(&id);
            }
            let (group, cx) = self.group_and_context(&id);
            let Some(group) = group else { continue };
            match timer {
                GroupTimer::Session(member) if group.streams.current().is_some() => self.fence_streams(&id, &member),
                GroupTimer::Revocation(member) if group.streams.current().is_some() => {
                    self.on_streams_revocation_timeout(&id, &member);
                }
                GroupTimer::StreamsDelay => self.on_streams_delay_over(&id),
                GroupTimer::Session(member) if group.modern.current().is_some() => self.fence_consumer(&id, &member),
                GroupTimer::MemberJoin(member) | GroupTimer::MemberSync(member) => self.fence_consumer(&id, &member),
                GroupTimer::Revocation(member) => self.on_revocation_timeout(&id, &member),
                GroupTimer::Fenced => {}
                GroupTimer::Join => group.on_join_timeout(cx),
                GroupTimer::Sync => group.on_sync_timeout(cx),
                GroupTimer::Session(member) => group.on_session_timeout(&member, cx),
            }
            self.take_stock(&id);
        }
        if self.expiry_at.is_some_and(|at| at <= now.monotonic) {
            self.expire();
        }
        self.follow_forks();
        self.finish()
    }

    pub(crate) fn begin(&mut self, now: Now) {
        self.cx.now = now;
        self.cx.added_bytes = 0;
    }

    /// Ends the current event and returns its effects.
    pub(crate) fn finish(&mut self) -> Vec<Effect> {
        self.complete_refused();
        self.cx.take_effects()
    }

    /// Kafka's first check of every membership request.
    pub(crate) fn check_group_id(&self, id: &str) -> Result<(), ErrorCode> {
        if id.is_empty() || id.len() > STRING_LENGTH_MAX { Err(ErrorCode::InvalidGroupId) } else { Ok(()) }
    }

    /// Returns the error for requests unless the shard is serving.
    ///
    /// The shard also stops serving while it follows a fork. An event that must not be lost then, such as a topic's
    /// deletion, checks only the phase.
    pub(crate) fn check_serving(&self) -> Result<(), ErrorCode> {
        self.phase.check_serving()?;
        if self.is_behind() || self.lacks_followed_fork() { Err(ErrorCode::CoordinatorLoadInProgress) } else { Ok(()) }
    }

    pub(crate) fn group(&self, id: &str) -> Option<&Group> {
        self.groups.get(id.as_bytes())
    }

    pub(crate) fn group_and_context(&mut self, id: &str) -> (Option<&mut Group>, &mut Context) {
        (self.groups.get_mut(id.as_bytes()), &mut self.cx)
    }

    pub(crate) fn create_group(&mut self, id: &str) -> &mut Group {
        let now = self.cx.date();
        self.groups.entry(own(id)).or_insert_with_key(|id| Group::new(id.clone(), now))
    }

    pub(crate) fn forget_group(&mut self, id: &str) {
        let Some(group) = self.groups.swap_remove(id.as_bytes()) else { return };
        for member in &group.pending_joins {
            group.cancel_session(member, &mut self.cx);
        }
    }

    /// Removes the group once its tombstone is durable. Offsets without tombstones of their own survive in an empty
    /// group.
    pub(crate) fn group_gone(&mut self, id: &str) {
        let Some(group) = self.group(id) else { return };
        let id = group.id.clone();
        let Some(group) = self.groups.get_mut(&id) else { return };
        let (offsets, in_flight) = (std::mem::take(&mut group.offsets), std::mem::take(&mut group.offsets_in_flight));
        let (pending, modern) = (std::mem::take(&mut group.pending), std::mem::take(&mut group.modern));
        let streams = std::mem::take(&mut group.streams);
        self.forget_group(&id);
        if !offsets.is_empty()
            || !in_flight.is_empty()
            || !pending.is_empty()
            || !modern.is_none()
            || !streams.is_none()
        {
            let group = self.create_group(&id);
            (group.offsets, group.offsets_in_flight, group.pending) = (offsets, in_flight, pending);
            (group.modern, group.streams) = (modern, streams);
            self.take_stock(&id);
        }
    }

    /// The log position for a change that completes now, after all earlier ones.
    pub(crate) fn next_order(&mut self) -> LogOrder {
        self.order = LogOrder(self.order.0 + 1);
        self.order
    }

    /// Records the log position of a replayed record.
    pub(crate) fn note_order(&mut self, order: LogOrder) {
        self.order = self.order.max(order);
    }

    /// Restores a group whose tombstone could not be written.
    pub(crate) fn revive_group(&mut self, id: &str) {
        if let Some(group) = self.groups.get_mut(id.as_bytes()).filter(|group| group.is(GroupState::Dead)) {
            let since = group.state_since;
            group.restore_state(GroupState::Empty, since);
        }
    }
}
