//! The topics in which the cluster keeps its own state, and the changes that no client may make to them.
//!
//! The rules concern clients' requests. The nodes change these topics with commands of their own.

use thalweg_messages::audit;
use thalweg_messages::topics::SCHEMAS_TOPIC;

use crate::config::topic::CleanupPolicy;
use crate::config::{Overrides, TopicConfig};
use crate::internal_topics::{OFFSETS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC};
use crate::limits::{BATCH_MAX_BYTES, FAULT_TOLERANT_COPIES};
use crate::metadata::{CUTS_TOPIC, ClusterImage, PartitionInfo, Topic};

const POLICY: &str = "cleanup.policy";
/// Kafka's default. A replica or a reader that misses a tombstone keeps a deleted group or schema.
const DELETE_RETENTION_MS_MIN: i64 = 86_400_000;
/// Kafka's default. The clocks of the nodes that write may differ by this much.
const TIMESTAMP_AFTER_MS_MIN: i64 = 3_600_000;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OwnTopic {
    Offsets,
    Transactions,
    ShareState,
    Schemas,
    Links,
    Audit,
}

/// A change that would put the cluster's state at risk.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{} holds {}, so {change}.", .topic.name(), .topic.content())]
pub struct Forbidden {
    topic: OwnTopic,
    change: Change,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
enum Change {
    #[error("it cannot be deleted")]
    Deletion,
    #[error("its number of partitions is fixed")]
    Partitions,
    #[error("it must have one partition")]
    SeveralPartitions,
    #[error("its {0} cannot be loosened")]
    Setting(&'static str),
    #[error("its max.message.bytes cannot be below {0}")]
    BatchSize(usize),
    #[error("it keeps {0} replicas; to shrink the cluster, first put the leaving nodes into maintenance")]
    Replicas(usize),
}

impl OwnTopic {
    const ALL: [Self; 6] =
        [Self::Offsets, Self::Transactions, Self::ShareState, Self::Schemas, Self::Links, Self::Audit];

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|own| own.name() == name)
    }

    /// A user's topic from before a name was reserved is an ordinary topic. `_schemas` is not marked as internal,
    /// because other registries and links must reach it.
    pub fn of(topic: &Topic) -> Option<Self> {
        Self::named(&topic.name).filter(|_| topic.is_own())
    }

    pub const fn name(self) -> &'static str {
        match self {
            Self::Offsets => OFFSETS_TOPIC,
            Self::Transactions => TRANSACTIONS_TOPIC,
            Self::ShareState => SHARE_STATE_TOPIC,
            Self::Schemas => SCHEMAS_TOPIC,
            Self::Links => CUTS_TOPIC,
            Self::Audit => audit::TOPIC,
        }
    }

    const fn content(self) -> &'static str {
        match self {
            Self::Offsets => "the groups' offsets",
            Self::Transactions => "the state of transactions",
            Self::ShareState => "the state of share groups",
            Self::Schemas => "the registry's schemas",
            Self::Links => "the state of links",
            Self::Audit => "the audit log",
        }
    }

    /// The share coordinator trims its topic itself, and needs every update after a snapshot.
    const fn is_compacted(self) -> bool {
        !matches!(self, Self::ShareState | Self::Audit)
    }

    /// The size of the batches that the topic's writers rely on.
    const fn batch_bytes_min(self) -> usize {
        match self {
            Self::Offsets | Self::Transactions | Self::ShareState | Self::Audit => 1_048_588,
            Self::Schemas => 16 << 20,
            Self::Links => 64 << 20,
        }
    }

    const fn policy(self) -> CleanupPolicy {
        CleanupPolicy { compact: self.is_compacted(), delete: !self.is_compacted() }
    }

    const fn forbid(self, change: Change) -> Forbidden {
        Forbidden { topic: self, change }
    }

    pub const fn forbid_deletion(self) -> Forbidden {
        self.forbid(Change::Deletion)
    }

    /// A key's partition depends on their number.
    pub const fn forbid_partitions(self) -> Forbidden {
        self.forbid(Change::Partitions)
    }

    /// The settings with which a client's request creates the topic, unless it gives others.
    pub fn initial_configs(self) -> Overrides {
        let policy = if self.is_compacted() { "compact" } else { "delete" };
        [(POLICY.to_owned(), policy.to_owned())].into()
    }

    /// The registry reads only the first partition.
    pub const fn check_partition_count(self, count: usize) -> Result<(), Forbidden> {
        if matches!(self, Self::Schemas) && count != 1 { Err(self.forbid(Change::SeveralPartitions)) } else { Ok(()) }
    }

    /// Compares the effective settings. Tuning passes, and so does each step towards safety.
    pub fn check_settings(self, before: &TopicConfig, after: &TopicConfig) -> Result<(), Forbidden> {
        if after.max_message_bytes < before.max_message_bytes.min(self.batch_bytes_min()) {
            return Err(self.forbid(Change::BatchSize(self.batch_bytes_min())));
        }

        let is_other_policy = after.cleanup_policy != before.cleanup_policy && after.cleanup_policy != self.policy();
        let loosened = [
            (POLICY, is_other_policy),
            ("retention.ms", is_lower(after.retention_ms, before.retention_ms)),
            ("retention.bytes", is_lower(after.retention_bytes, before.retention_bytes)),
            ("delete.retention.ms", after.delete_retention_ms < before.delete_retention_ms),
            ("unclean.leader.election.enable", after.unclean_elections && !before.unclean_elections),
            ("thalweg.write.caching", after.write_caching && !before.write_caching),
            ("thalweg.backup.enable", !after.backup_enable && before.backup_enable),
            ("remote.log.copy.disable", after.remote_copy_disable && !before.remote_copy_disable),
            ("remote.storage.enable", after.remote_storage_enable && !before.remote_storage_enable),
            ("errors.deadletterqueue.group.enable", after.takes_dead_letters && !before.takes_dead_letters),
        ];
        match loosened.into_iter().find(|(_, is_loosened)| *is_loosened) {
            Some((key, _)) => Err(self.forbid(Change::Setting(key))),
            None => Ok(()),
        }
    }

    /// Checks the size of an operator's target for a partition. Only a cluster that shrinks may keep fewer copies.
    pub fn check_replicas(self, image: &ClusterImage, info: &PartitionInfo, wanted: usize) -> Result<(), Forbidden> {
        let active = image.active_nodes().count();
        let needed = info.target().len().min(active).min(FAULT_TOLERANT_COPIES);
        if wanted < needed { Err(self.forbid(Change::Replicas(needed))) } else { Ok(()) }
    }

    /// Overrules the brokers' defaults, and settings that the topic got from a link or under an earlier release.
    pub fn enforce(self, config: &mut TopicConfig) {
        config.write_caching = false;
        config.delete_retention_ms = config.delete_retention_ms.max(DELETE_RETENTION_MS_MIN);

        config.max_message_bytes = config.max_message_bytes.max(self.batch_bytes_min());
        config.max_decompressed_message_bytes = config.max_decompressed_message_bytes.max(BATCH_MAX_BYTES);
        config.timestamp_before_max_ms = i64::MAX;
        config.timestamp_after_max_ms = config.timestamp_after_max_ms.max(TIMESTAMP_AFTER_MS_MIN);

        match self {
            // Its retention has broker settings of its own.
            Self::Audit => return,
            Self::ShareState => config.cleanup_policy = self.policy(),
            // The ids of lost schemas would be handed out again.
            Self::Schemas => config.unclean_elections = false,
            Self::Offsets | Self::Transactions | Self::Links => {}
        }
        config.retention_paused = true;
    }
}

/// A negative limit is no limit.
const fn is_lower(limit: i64, other: i64) -> bool {
    limit >= 0 && (other < 0 || limit < other)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::BrokerLayers;

    fn config(text: &str) -> TopicConfig {
        let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
        let overrides = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        TopicConfig::resolve_leniently(&overrides, &BrokerLayers::default())
    }

    #[test]
    fn settings_change_only_towards_safety() {
        const COMPACT: &str = "cleanup.policy=compact";
        let cases = [
            (OwnTopic::Offsets, COMPACT, "cleanup.policy=compact segment.ms=200 retention.ms=-1", None),
            (OwnTopic::Offsets, COMPACT, "", Some(POLICY)),
            (OwnTopic::Offsets, COMPACT, "cleanup.policy=compact,delete", Some(POLICY)),
            (OwnTopic::Schemas, "", COMPACT, None),
            (OwnTopic::Schemas, "", "delete.retention.ms=1", Some("delete.retention.ms")),
            (OwnTopic::Schemas, "", "thalweg.backup.enable=false", Some("thalweg.backup.enable")),
            (OwnTopic::ShareState, "", COMPACT, Some(POLICY)),
            (OwnTopic::ShareState, "retention.ms=-1", "", Some("retention.ms")),
            (OwnTopic::ShareState, "", "retention.bytes=0", Some("retention.bytes")),
        ];
        for (topic, before, after, loosened) in cases {
            let expected = loosened.map(|key| topic.forbid(Change::Setting(key)));
            assert_eq!(topic.check_settings(&config(before), &config(after)).err(), expected, "{topic:?}: {after}");
        }
    }

    #[test]
    fn tombstones_stay_for_a_day_or_longer() {
        for topic in OwnTopic::ALL {
            for (set, enforced) in [(1, DELETE_RETENTION_MS_MIN), (i64::MAX, i64::MAX)] {
                let mut config = config(&format!("delete.retention.ms={set}"));
                topic.enforce(&mut config);
                assert_eq!(config.delete_retention_ms, enforced, "{topic:?}");
            }
        }
    }

    #[test]
    fn only_the_audit_topic_expires_and_none_is_cached() {
        for topic in OwnTopic::ALL {
            let mut config = config("retention.bytes=1 thalweg.write.caching=true");
            topic.enforce(&mut config);
            assert_eq!((config.retention_paused, config.write_caching), (topic != OwnTopic::Audit, false), "{topic:?}");
        }
    }
}
