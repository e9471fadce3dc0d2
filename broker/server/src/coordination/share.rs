//! Drives a core's share state shards, and the share-partitions of the partitions that it leads.

use std::rc::Rc;
use std::sync::Arc;

use futures::channel::oneshot;
use thalweg_coordinator::share::partition::{Backoff, KeptState, ShareLimits, StateChange};
use thalweg_coordinator::share::{Ask, Errand, Response, STATE_TOPIC, ShareStateConfig, ShareStateShard, StateKey};
use thalweg_model::config::group::share_reset::ShareReset;
use thalweg_model::config::{Overrides, group};
use thalweg_model::limits::{DEADLINE_INTERVAL_MIN, SHARE_PARTITIONS_PER_CORE_MAX};
use thalweg_model::metadata::ClusterImage;
use thalweg_model::state_memory::Kind as MemoryKind;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::{LeaderEpoch, StrBytes, TimestampMs};
use thalweg_raft_types::GroupId;
use thalweg_reactor::sleep;
use thalweg_replica::errors;
use thalweg_replica::partition::EpochCheck;
use thalweg_replica::replication::log_start::delete_records;
use thalweg_replica::replication::served_end::{ServedEnd, await_commits};
use thalweg_replica::shards::share_partitions::{Hosted, joined};
use thalweg_replica::shards::{Coordinators, Hosted as HostedShard, drive};
use uuid::Uuid;

use super::shards::Kind;
use crate::coordination::locate;
use crate::cores::{Core, SHARE_PARTITION_BYTES};

impl Kind for ShareStateShard {
    fn of(core: &Core) -> &Coordinators<Self> {
        &core.coordination.share_states
    }

    fn open(core: &Core, group: GroupId) -> Self {
        let config = ShareStateConfig {
            updates_per_snapshot: core.shared.config.share.updates_per_snapshot,
            cold_snapshot_interval_ms: core.shared.config.share.cold_snapshot_interval_ms,
            prune_interval_ms: core.shared.config.share.prune_interval_ms,
            batch_size_max_bytes: core.batch_size_max_bytes(group),
        };
        let mut shard = Self::new(config).with_memory(Arc::clone(&core.shared.state_memory));
        shard.set_image(&core.image());
        shard
    }

    fn run(core: &Core, hosted: &Rc<HostedShard<Self>>, Errand::DeleteBefore(offset): Errand) {
        let (core, group) = (core.clone(), hosted.group);
        let deleted = async move {
            if let Err(code) = delete_records(&core, group, Some(offset)).await {
                tracing::warn!(%code, %offset, %group, "cannot prune a partition of {STATE_TOPIC}");
            }
        };
        thalweg_reactor::spawn(deleted).detach();
    }
}

/// A share group's settings, with the broker's as defaults.
#[derive(Clone, Copy, Debug)]
pub struct ShareGroupSettings {
    pub limits: ShareLimits,
    pub reset: ShareReset,
    pub read_committed: bool,
}

/// `None` unless the group has set a delay.
fn backoff(own: &Overrides) -> Option<Backoff> {
    let first_ms = group::setting(own, "thalweg.share.redelivery.delay.ms")?;
    if first_ms == 0 {
        return None;
    }
    Some(Backoff {
        first_ms,
        factor: group::setting_or_default(own, "thalweg.share.redelivery.delay.factor")?,
        max_ms: group::setting_or_default(own, "thalweg.share.redelivery.delay.max.ms")?,
        jitter: group::setting_or_default(own, "thalweg.share.redelivery.delay.jitter")?,
    })
}

impl Core {
    pub fn share_settings(&self, group: &str) -> ShareGroupSettings {
        let image = self.image();
        let own = image.group_configs.get(group);
        let text = |key: &str| own.and_then(|own| own.get(key)).map(|text| text.trim());
        let bounds = &self.shared.config.group_bounds;
        let number = |key: &str, default: i32| own.and_then(|own| bounds.number(own, key)).unwrap_or(default);
        let broker = &self.shared.config.share;
        let count = number("share.delivery.count.limit", broker.delivery_count_limit);
        ShareGroupSettings {
            limits: ShareLimits {
                lock_duration_ms: number("share.record.lock.duration.ms", broker.record_lock_duration_ms),
                delivery_count_max: i16::try_from(count).unwrap_or(i16::MAX),
                records_in_flight_max: i64::from(number("share.partition.max.record.locks", broker.max_record_locks)),
                may_renew: text("share.renew.acknowledge.enable") != Some("false"),
                dead_letters: self.dead_letter_queue_of(group).is_some(),
                backoff: own.and_then(|own| backoff(own)),
            },
            reset: text("share.auto.offset.reset").and_then(ShareReset::parse).unwrap_or_default(),
            read_committed: text("share.isolation.level") == Some("read_committed"),
        }
    }

    /// Returns a share-partition of this core after it has loaded.
    pub async fn share_partition(&self, group: GroupId, key: &StateKey) -> Result<Rc<Hosted>, ErrorCode> {
        self.partition_here(group)?.borrow().check_leader(EpochCheck(LeaderEpoch::NONE))?;
        let hosted = match self.coordination.shares.get(group, &key.group) {
            Some(hosted) => hosted,
            None => {
                self.make_room_for_share()?;
                let hosted = self.coordination.shares.host(group, key.clone());
                let (core, loading) = (self.clone(), Rc::clone(&hosted));
                thalweg_reactor::spawn(async move { core.load_share(&loading).await }).detach();
                hosted
            }
        };
        let mut seen = 0;
        while hosted.is_loading() {
            seen = hosted.ready.wait(seen).await;
        }
        hosted.with(|_| ())?;
        Ok(hosted)
    }

    /// Evicts idle share-partitions if a limit is reached.
    fn make_room_for_share(&self) -> Result<(), ErrorCode> {
        let memory = &self.shared.state_memory;
        let has_room = || {
            self.coordination.shares.count() < SHARE_PARTITIONS_PER_CORE_MAX
                && memory.has_room(MemoryKind::ShareGroups, SHARE_PARTITION_BYTES)
        };
        if has_room() {
            return Ok(());
        }
        self.coordination.shares.remove(ErrorCode::NotLeaderOrFollower, Hosted::is_idle);
        self.budgets.counted.borrow_mut().recount(self);
        if has_room() {
            return Ok(());
        }
        memory.note_refusal();
        Err(ErrorCode::CoordinatorNotAvailable)
    }

    async fn load_share(self, hosted: &Rc<Hosted>) {
        let settings = self.share_settings(&hosted.key.group);
        match self.read_share(hosted, settings.reset).await {
            Ok(kept) => {
                hosted.begin(&kept, settings.limits, self.now().monotonic);
                self.coordination.shares.alarm.set(hosted.next_deadline());
                // Resume pending dead letters. The previous leader may already have written some of them.
                self.bury(hosted, (i64::MIN, i64::MAX));
            }
            Err(code) => {
                let StateKey { group, topic, partition } = &hosted.key;
                tracing::warn!(group = &**group, %topic, partition, %code, "the state of a share-partition cannot be read");
                self.forget_share(hosted, code);
            }
        }
    }

    /// Reads the stored state. A new share-partition stores its start offset first, so that a restart finds the same
    /// one.
    async fn read_share(&self, hosted: &Rc<Hosted>, reset: ShareReset) -> Result<KeptState, ErrorCode> {
        let leader_epoch = self.leader_epoch(hosted.group);
        if leader_epoch == LeaderEpoch::NONE.0 {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        hosted.leader_epoch.set(leader_epoch);
        let read = Ask::Read { leader_epoch };
        // The state can exist without a start offset (`Ask::Begin`).
        if let Some(kept) = self.share_state(&hosted.key, read.clone()).await?.filter(|kept| kept.start_offset >= 0) {
            return Ok(kept);
        }
        let start_offset = self.share_start(hosted.group, reset).await?;
        self.share_state(&hosted.key, Ask::BeginAt { start_offset, leader_epoch }).await?;
        self.share_state(&hosted.key, read).await?.ok_or(ErrorCode::CoordinatorNotAvailable)
    }

    async fn share_start(&self, group: GroupId, reset: ShareReset) -> Result<i64, ErrorCode> {
        /// The member retries if cached records take longer to be committed.
        const COMMIT_TIME_MAX: std::time::Duration = std::time::Duration::from_secs(5);

        self.replicas.prove_leadership(group).await?;
        let partition = self.partition_here(group)?;
        let log = Rc::clone(&partition.borrow().log);
        let served = ServedEnd::of(Rc::clone(&partition));
        await_commits(self, std::slice::from_ref(&served), COMMIT_TIME_MAX).await;
        if !served.is_committed() {
            return Err(ErrorCode::NotLeaderOrFollower);
        }

        let start = log.borrow().log_start_offset();
        let end = served.offset.max(start);
        match reset {
            ShareReset::Earliest => Ok(start.0),
            ShareReset::Latest => Ok(end.0),
            ShareReset::ByDurationMs(ago) => {
                let since = TimestampMs(self.wall_clock().0.saturating_sub(ago).max(0));
                let _memory = self.budgets.reads.for_search(&partition).await;
                let found = thalweg_storage::log::lookup_timestamp(&log, since).await;
                let found = found.map_err(|error| errors::of_storage(&error))?;
                Ok(found.map_or(end, |(_, offset, _)| offset.min(end)).0)
            }
        }
    }

    pub fn leader_epoch(&self, group: GroupId) -> i32 {
        self.with_partition(group, |partition| partition.leader_epoch()).unwrap_or(LeaderEpoch::NONE).0
    }

    /// Sends a request to the share-partition's shard on this node. A read returns the stored state.
    pub(crate) async fn share_state_here(&self, key: &StateKey, ask: Ask) -> Result<Option<KeptState>, ErrorCode> {
        let found = locate::partition_of(self, STATE_TOPIC, &key.coordinator_key());
        let (_, group) = found.ok_or(ErrorCode::CoordinatorNotAvailable)?;
        let key = key.clone();
        let asked = self.on(self.owner(group), move |core: Self| {
            let image = core.image();
            core.ask_shard(group, move |shard: &mut ShareStateShard, token, now| {
                shard.handle_in(&image, &key, &ask, token, now)
            })
        });
        match asked.await.unwrap_or(Err(ErrorCode::NotCoordinator))? {
            Response::Read(result) => Ok(result?.map(|state| state.kept)),
            Response::Written(result) => result.map(|()| None),
        }
    }

    /// Stores a change; the receiver resolves when it is durable. A failure evicts the share-partition, so that the
    /// next request reloads the durable state.
    pub fn keep_share(&self, hosted: &Rc<Hosted>, change: StateChange) -> oneshot::Receiver<Result<(), ErrorCode>> {
        let (written, begin) = hosted.enqueue(change);
        if begin {
            let (core, hosted) = (self.clone(), Rc::clone(hosted));
            thalweg_reactor::spawn(async move { core.write_shares(&hosted).await }).detach();
        }
        written
    }

    async fn write_shares(self, hosted: &Rc<Hosted>) {
        while let Some(changes) = hosted.next_changes() {
            let (state_epoch, leader_epoch) = (hosted.state_epoch.get(), hosted.leader_epoch.get());
            let change = joined(&changes);
            let given_up: Vec<(i64, i64)> = change.given_up().collect();
            let ask = Ask::Write { state_epoch, leader_epoch, change };
            let result = self.share_state(&hosted.key, ask).await.map(drop);
            if let Err(code) = result {
                let StateKey { group, topic, partition } = &hosted.key;
                tracing::warn!(group = &**group, %code, %topic, partition, "cannot write the state of a share-partition");
                self.forget_share(hosted, ErrorCode::NotLeaderOrFollower);
            }
            for (_, waits) in changes {
                let _ = waits.send(result);
            }
            if result.is_ok() {
                given_up.into_iter().for_each(|piece| self.bury(hosted, piece));
            }
        }
    }

    fn forget_share(&self, hosted: &Rc<Hosted>, code: ErrorCode) {
        self.coordination.shares.remove(code, |other| std::ptr::eq(other, &raw const **hosted));
    }

    /// Releases acquisition locks as they expire, and ends delays.
    pub(super) async fn run_holds(self) {
        loop {
            self.coordination.shares.alarm.wait(|| self.now().monotonic).await;
            self.end_holds();
            sleep(DEADLINE_INTERVAL_MIN).await;
            for hosted in self.coordination.shares.all() {
                self.coordination.shares.alarm.set(hosted.next_deadline());
            }
        }
    }

    fn end_holds(&self) {
        let now = self.now().monotonic;
        for hosted in self.coordination.shares.all() {
            if hosted.next_deadline().is_none_or(|deadline| deadline > now) {
                continue;
            }
            let limits = self.share_settings(&hosted.key.group).limits;
            let expired = hosted.with(|share| {
                share.set_limits(limits);
                share.expire(now)
            });
            if let Ok(Some(change)) = expired {
                // No request waits for this write.
                drop(self.keep_share(&hosted, change));
            }
            hosted.wake();
        }
    }

    /// Evicts the share-partitions of a partition that this core has stopped leading.
    pub(super) fn drop_shares(&self, group: GroupId) {
        self.coordination.shares.remove(self.why_missing(group), |hosted| hosted.group == group);
    }

    /// Evicts share-partitions whose stored state has changed. The next request reloads them.
    pub fn reload_shares(&self, share_group: &StrBytes, topic: Option<Uuid>) {
        let wanted =
            |hosted: &Hosted| hosted.key.group == *share_group && topic.is_none_or(|id| hosted.key.topic == id);
        self.coordination.shares.remove(ErrorCode::NotLeaderOrFollower, wanted);
    }

    /// Passes a new image to the share state shards, and evicts the share-partitions that have forked since `before`.
    pub(crate) fn show_image_to_shares(&self, before: &ClusterImage, image: &Arc<ClusterImage>) {
        for hosted in self.coordination.share_states.all() {
            drive::show_forks(self, &hosted, image);
        }

        if image.last_fork().0 > before.version {
            let has_forked =
                |hosted: &Hosted| hosted.key.forks(image).is_some_and(|forks| forks.last_number().0 > before.version);
            self.coordination.shares.remove(ErrorCode::NotLeaderOrFollower, has_forked);
        }
    }

    /// Deletes the share state of a deleted topic.
    pub(crate) fn forget_share_state(&self, topic: Uuid) {
        self.notify_shards(STATE_TOPIC, move |shard: &mut ShareStateShard, now| {
            shard.delete(|key| key.topic == topic, None, now.date)
        });
    }
}
