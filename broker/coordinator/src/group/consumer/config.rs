//! Consumer group settings: broker defaults and per-group overrides (KIP-848's `GROUP` resources).

use std::rc::Rc;

use thalweg_model::security::acl::Rights;

use super::RegexMatches;
use super::assignor::Assignor;
use super::topics::Cluster;
use crate::Now;

/// The protocol changes allowed for a group with members (`group.consumer.migration.policy`).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum MigrationPolicy {
    /// Neither direction.
    Disabled,
    /// From consumer to classic, when the last member of the consumer protocol has left.
    Downgrade,
    /// From classic to consumer, when the first member of the consumer protocol joins.
    Upgrade,
    /// Both directions.
    #[default]
    Bidirectional,
}

impl MigrationPolicy {
    /// Parses a policy name, ignoring case.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        match name.to_ascii_lowercase().as_str() {
            "disabled" => Some(Self::Disabled),
            "downgrade" => Some(Self::Downgrade),
            "upgrade" => Some(Self::Upgrade),
            "bidirectional" => Some(Self::Bidirectional),
            _ => None,
        }
    }

    pub(crate) const fn upgrades(self) -> bool {
        matches!(self, Self::Upgrade | Self::Bidirectional)
    }

    pub(crate) const fn downgrades(self) -> bool {
        matches!(self, Self::Downgrade | Self::Bidirectional)
    }
}

/// The settings, with Kafka's defaults. A group's own settings override the broker's.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConsumerConfig {
    /// `group.consumer.session.timeout.ms`
    pub session_timeout_ms: i32,
    /// `group.consumer.heartbeat.interval.ms`
    pub heartbeat_interval_ms: i32,
    /// `group.consumer.assignment.interval.ms`
    pub assignment_interval_ms: i32,
    /// `group.consumer.max.size`
    pub group_size_max: usize,
    /// `group.consumer.assignors`, the default first
    pub assignors: Vec<Assignor>,
    /// `group.consumer.migration.policy`
    pub migration: MigrationPolicy,
    /// How often regular expressions are resolved again when no topic changed. This is Kafka's internal
    /// `group.consumer.regex.refresh.interval.ms`.
    pub regex_refresh_interval_ms: i64,
}

impl Default for ConsumerConfig {
    fn default() -> Self {
        Self {
            session_timeout_ms: 45_000,
            heartbeat_interval_ms: 5_000,
            assignment_interval_ms: 1_000,
            group_size_max: i32::MAX as usize,
            assignors: vec![Assignor::Uniform, Assignor::Range],
            migration: MigrationPolicy::default(),
            regex_refresh_interval_ms: 600_000,
        }
    }
}

/// The inputs of a request other than the group.
#[derive(Clone, Debug)]
pub(crate) struct Terms {
    pub(crate) cluster: Cluster,
    pub(crate) now: Now,
    pub(crate) config: ConsumerConfig,
    /// The requesting client's permissions.
    pub(crate) rights: Rights,
    /// The topics of the member's regular expression, if the driver has searched for them.
    pub(crate) matches: Option<Rc<RegexMatches>>,
}

impl ConsumerConfig {
    /// The settings of one group.
    pub(crate) fn of_group(&self, group: &str, cluster: &Cluster) -> Self {
        let own = |key: &str, default: i32| cluster.group_number(group, key).unwrap_or(default);
        Self {
            session_timeout_ms: own("consumer.session.timeout.ms", self.session_timeout_ms),
            heartbeat_interval_ms: own("consumer.heartbeat.interval.ms", self.heartbeat_interval_ms),
            assignment_interval_ms: own("consumer.assignment.interval.ms", self.assignment_interval_ms),
            ..self.clone()
        }
    }
}
