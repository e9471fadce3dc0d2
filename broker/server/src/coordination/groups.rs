//! The part of the shard driver that is specific to groups.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use thalweg_cluster::controller::propose;
use thalweg_coordinator::group::{
    Assignor, ConsumerConfig, Errand, GroupConfig, GroupShard, MigrationPolicy, OFFSETS_TOPIC, ShareConfig,
    StreamsConfig,
};
use thalweg_model::config::broker::GroupConsumerConfig;
use thalweg_model::config::group::share::ShareSettings;
use thalweg_model::config::group::streams::StreamsSettings;
use thalweg_model::limits::BATCH_MAX_BYTES;
use thalweg_model::metadata::{ClusterImage, Command, Topic};
use thalweg_protocol::StrBytes;
use thalweg_protocol::error::ErrorCode;
use thalweg_raft_types::GroupId;
use thalweg_reactor::sleep;
use thalweg_replica::shards::{Coordinators, Hosted, drive};

use super::shards::Kind;
use crate::cores::Core;

const ORPHANS_CHECK_INTERVAL: Duration = Duration::from_millis(500);

impl Kind for GroupShard {
    fn of(core: &Core) -> &Coordinators<Self> {
        &core.coordination.groups
    }

    fn open(core: &Core, group: GroupId) -> Self {
        let seed = uuid::Uuid::new_v4().as_u64_pair().1;
        let mut shard = Self::new(core.group_config(group), seed).with_memory(Arc::clone(&core.shared.state_memory));
        shard.set_image(core.image());
        shard
    }

    fn note_loaded(core: &Core, hosted: &Rc<Hosted<Self>>) {
        core.check_orphans(hosted);
    }

    fn run(core: &Core, hosted: &Rc<Hosted<Self>>, errand: Errand) {
        let group = hosted.group;
        let (token, appended) = match errand {
            Errand::Offsets { token, batch, guard } => (token, core.append_offsets(group, &batch, guard)),
            Errand::End { token, end, commit } => (token, core.append_end(group, &end, commit)),
        };
        let fate = appended.unwrap_or_else(|code| {
            let (sender, fate) = futures::channel::oneshot::channel();
            // The receiver is still in scope, so this cannot fail.
            let _ = sender.send(Err(code));
            fate
        });
        hosted.queue_append(token, fate);
    }
}

impl Core {
    /// Applies changed broker settings to the group shards.
    pub(crate) fn take_group_settings(&self) {
        for hosted in self.coordination.groups.all() {
            hosted.shard.borrow_mut().set_config(self.group_config(hosted.group));
        }
    }

    /// Passes a new image to the group shards.
    pub(crate) fn show_image_to_groups(&self, image: &Arc<ClusterImage>) {
        for hosted in self.coordination.groups.all() {
            hosted.shard.borrow_mut().set_image(Arc::clone(image));
            drive::show_forks(self, &hosted, image);
            self.check_orphans(&hosted);
        }
    }

    /// Deletes the committed offsets of a deleted topic. Loads shards if necessary, because a new topic with the same
    /// name must not inherit the offsets.
    pub(crate) fn forget_offsets(&self, topic: &Topic) {
        let (name, id) = (StrBytes::from_string(topic.name.to_string()), topic.id);
        self.notify_shards(OFFSETS_TOPIC, move |shard: &mut GroupShard, now| shard.topic_deleted(&name, id, now));
    }

    /// Deletes the shard's orphaned offsets whose names new topics have taken.
    fn check_orphans(&self, hosted: &Rc<Hosted<GroupShard>>) {
        if hosted.shard.borrow_mut().begin_deleting_orphans() {
            thalweg_reactor::spawn(self.clone().delete_orphans(Rc::clone(hosted))).detach();
        }
    }

    async fn delete_orphans(self, hosted: Rc<Hosted<GroupShard>>) {
        let mut is_current = false;
        while !hosted.shard.borrow_mut().end_deleting_orphans() {
            is_current = is_current || self.make_image_current().await.is_ok();
            if is_current {
                hosted.shard.borrow_mut().set_image(self.image());
                let effects = hosted.shard.borrow_mut().delete_displaced_offsets(self.now());
                self.act_on(&hosted, effects);
            }
            sleep(ORPHANS_CHECK_INTERVAL).await;
        }
    }

    /// For stored state that names a topic which the image lacks. That topic is deleted only if it is still missing.
    pub(crate) async fn make_image_current(&self) -> Result<(), ErrorCode> {
        let outcome = propose::change(self, Command::nothing()).await;
        outcome.map(drop).map_err(|_| ErrorCode::CoordinatorNotAvailable)
    }

    fn group_config(&self, group: GroupId) -> GroupConfig {
        let config = self.config();
        GroupConfig {
            session_timeout_ms_min: config.group_min_session_timeout_ms,
            session_timeout_ms_max: config.group_max_session_timeout_ms,
            initial_rebalance_delay_ms: config.group_initial_rebalance_delay_ms,
            group_size_max: config.group_max_size,
            offset_metadata_size_max_bytes: config.offset_metadata_max_bytes,
            offsets_retention_ms: i64::from(config.offsets_retention_minutes) * 60_000,
            offsets_retention_check_interval_ms: config.offsets_retention_check_interval_ms,
            batch_size_max_bytes: self.batch_size_max_bytes(group),
            // Followers of 0.4.0 refuse an entry above the first, and the write-ahead log always has room for the second.
            derived_batch_size_max_bytes: config
                .socket_request_max_bytes
                .min(config.wal_file_bytes as usize)
                .min(BATCH_MAX_BYTES),
            consumer: consumer_config(&config.group_consumer),
            share: share_config(&config.share),
            streams: streams_config(&config.streams),
            bounds: config.group_bounds.clone(),
            ..GroupConfig::default()
        }
    }
}

fn share_config(config: &ShareSettings) -> ShareConfig {
    ShareConfig {
        session_timeout_ms: config.session_timeout_ms,
        heartbeat_interval_ms: config.heartbeat_interval_ms,
        assignment_interval_ms: config.assignment_interval_ms,
        group_size_max: config.max_size,
    }
}

fn streams_config(config: &StreamsSettings) -> StreamsConfig {
    StreamsConfig {
        session_timeout_ms: config.session_timeout_ms,
        heartbeat_interval_ms: config.heartbeat_interval_ms,
        assignment_interval_ms: config.assignment_interval_ms,
        initial_rebalance_delay_ms: config.initial_rebalance_delay_ms,
        num_standby_replicas: config.num_standby_replicas,
        group_size_max: config.max_size,
        rack_tags: config.rack_tags.clone(),
        task_offset_interval_ms: config.task_offset_interval_ms,
        acceptable_recovery_lag: config.acceptable_recovery_lag,
    }
}

fn consumer_config(config: &GroupConsumerConfig) -> ConsumerConfig {
    ConsumerConfig {
        session_timeout_ms: config.session_timeout_ms,
        heartbeat_interval_ms: config.heartbeat_interval_ms,
        assignment_interval_ms: config.assignment_interval_ms,
        group_size_max: config.max_size,
        assignors: config.assignors.iter().filter_map(|name| Assignor::named(name)).collect(),
        regex_refresh_interval_ms: i64::from(config.regex_refresh_interval_ms),
        migration: MigrationPolicy::named(&config.migration_policy).unwrap_or_default(),
    }
}
