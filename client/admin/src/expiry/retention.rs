//! A topic's retention before and after a change of settings. Sans-IO.

use std::fmt;
use std::str::FromStr;

pub(super) use thalweg_protocol::messages::describe_configs_response::DescribeConfigsResourceResult as Setting;

use super::Change;

/// Kafka's `ConfigSource`. A lower number takes precedence.
pub(super) const SET_ON_TOPIC: i8 = 1;
pub(super) const SET_ON_NODE: i8 = 2;
pub(super) const SET_ON_ALL_NODES: i8 = 3;

/// A setting of topics that decides which records stay.
#[derive(Clone, Copy)]
struct Key {
    of_topic: &'static str,
    /// The nodes' setting for its default. A key without one is a switch that is off by default.
    of_node: Option<&'static str>,
}

const POLICY: Key = Key { of_topic: "cleanup.policy", of_node: Some("log.cleanup.policy") };
const AGE: Key = Key { of_topic: "retention.ms", of_node: Some("log.retention.ms") };
const SIZE: Key = Key { of_topic: "retention.bytes", of_node: Some("log.retention.bytes") };
const COMPACTION_LAG: Key =
    Key { of_topic: "min.compaction.lag.ms", of_node: Some("log.cleaner.min.compaction.lag.ms") };
const TOMBSTONE_AGE: Key = Key { of_topic: "delete.retention.ms", of_node: Some("log.cleaner.delete.retention.ms") };
const TIERED: Key = Key { of_topic: "remote.storage.enable", of_node: None };
const PAUSED: Key = Key { of_topic: thalweg_messages::topics::RETENTION_PAUSED, of_node: None };
/// Local retention is not among them: it deletes only what the remote store has.
const KEYS: [Key; 7] = [POLICY, AGE, SIZE, COMPACTION_LAG, TOMBSTONE_AGE, TIERED, PAUSED];

pub(super) fn topic_keys() -> impl Iterator<Item = &'static str> {
    KEYS.into_iter().map(|key| key.of_topic)
}

pub(super) fn is_topic_key(name: &str) -> bool {
    topic_keys().any(|key| key == name)
}

pub(super) fn is_node_key(name: &str) -> bool {
    KEYS.iter().any(|key| key.of_node == Some(name))
}

/// One way in which a topic will keep less.
#[derive(PartialEq, Eq, Debug)]
pub enum RetentionReduction {
    Age {
        limit_ms: u64,
    },
    Size {
        limit_bytes: u64,
        is_tiered: bool,
    },
    Compaction,
    CompactionLag {
        before_ms: u64,
    },
    Tombstones,
    RemoteRecords,
    /// With the reason.
    Unknown(String),
}

impl fmt::Display for RetentionReduction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Age { limit_ms } => write!(f, "records older than retention.ms={limit_ms} will be deleted"),
            Self::Size { limit_bytes, .. } => {
                write!(f, "records beyond retention.bytes={limit_bytes} will be deleted, estimated by their size")
            }
            Self::Compaction => f.write_str("compaction will delete all but the last record of each key"),
            Self::CompactionLag { .. } => {
                f.write_str("compaction will reach records that min.compaction.lag.ms spared")
            }
            Self::Tombstones => f.write_str("tombstones will be deleted sooner, because delete.retention.ms falls"),
            Self::RemoteRecords => f.write_str("the records that only the remote store has will be deleted"),
            Self::Unknown(reason) => write!(f, "its retention is unknown: {reason}"),
        }
    }
}

/// The settings that decide which records a topic keeps.
#[derive(Clone, Copy, Debug)]
pub struct Retention {
    /// `None` is no limit.
    pub age_ms: Option<u64>,
    pub size_bytes: Option<u64>,
    pub is_paused: bool,
    pub is_tiered: bool,
    pub is_compacted: bool,
    pub compaction_lag_ms: u64,
    pub tombstone_age_ms: u64,
}

/// A topic's settings, with changes in the layer `source`.
struct Changed<'a> {
    settings: &'a [Setting],
    source: i8,
    changes: &'a [Change],
}

impl Retention {
    /// `settings` must have their synonyms.
    pub(super) fn reductions(settings: &[Setting], source: i8, changes: &[Change]) -> Vec<RetentionReduction> {
        let before = Self::read(&Changed { settings, source, changes: &[] });
        let after = Self::read(&Changed { settings, source, changes });
        match (before, after) {
            (Ok(before), Ok(after)) => before.reductions_to(&after),
            (Err(key), _) | (_, Err(key)) => {
                vec![RetentionReduction::Unknown(format!("{} has no known value", key.of_topic))]
            }
        }
    }

    /// Fails with the key whose value is unknown.
    fn read(settings: &Changed<'_>) -> Result<Self, Key> {
        let policy: String = settings.parse(POLICY)?;
        let has_policy = |wanted: &str| policy.split(',').any(|word| word.trim() == wanted);
        let limit = |key: Key| -> Result<Option<u64>, Key> {
            if has_policy("delete") { Ok(u64::try_from(settings.parse::<i64>(key)?).ok()) } else { Ok(None) }
        };
        let is_on = |key: Key| settings.value(key).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
        Ok(Self {
            age_ms: limit(AGE)?,
            size_bytes: limit(SIZE)?,
            is_paused: is_on(PAUSED),
            is_tiered: is_on(TIERED),
            is_compacted: has_policy("compact"),
            compaction_lag_ms: settings.parse(COMPACTION_LAG)?,
            tombstone_age_ms: settings.parse(TOMBSTONE_AGE)?,
        })
    }

    /// A limit that falls during a pause counts too, because the pause will end.
    pub fn reductions_to(&self, after: &Self) -> Vec<RetentionReduction> {
        let resumes = self.is_paused && !after.is_paused;
        let falls = |before: Option<u64>, limit: u64| resumes || before.is_none_or(|before| limit < before);

        let mut reductions = Vec::new();
        if let Some(limit_ms) = after.age_ms
            && falls(self.age_ms, limit_ms)
        {
            reductions.push(RetentionReduction::Age { limit_ms });
        }
        if let Some(limit_bytes) = after.size_bytes
            && falls(self.size_bytes, limit_bytes)
        {
            reductions.push(RetentionReduction::Size { limit_bytes, is_tiered: after.is_tiered });
        }
        if self.is_tiered && !after.is_tiered {
            reductions.push(RetentionReduction::RemoteRecords);
        }

        if after.is_compacted && !self.is_compacted {
            reductions.push(RetentionReduction::Compaction);
        }
        if after.is_compacted && self.is_compacted {
            if after.compaction_lag_ms < self.compaction_lag_ms {
                reductions.push(RetentionReduction::CompactionLag { before_ms: self.compaction_lag_ms });
            }
            if after.tombstone_age_ms < self.tombstone_age_ms {
                reductions.push(RetentionReduction::Tombstones);
            }
        }
        reductions
    }
}

impl Changed<'_> {
    fn parse<T: FromStr>(&self, key: Key) -> Result<T, Key> {
        self.value(key).and_then(|value| value.trim().parse().ok()).ok_or(key)
    }

    /// `None` if the broker names no value. Kafka hides some defaults while a topic overrides them.
    fn value(&self, key: Key) -> Option<String> {
        let setting = self.settings.iter().find(|setting| setting.name.as_str() == key.of_topic)?;
        let name = if self.source == SET_ON_TOPIC { Some(key.of_topic) } else { key.of_node };
        let change = self.changes.iter().rfind(|change| Some(change.key.as_str()) == name);
        let is_overridden = setting.config_source < self.source;

        match change {
            Some(Change { value: Some(value), .. }) if !is_overridden => Some(value.clone()),
            // The pause is a mark, which is described with the source of a default.
            Some(Change { value: None, .. }) if key.of_topic == PAUSED.of_topic => None,
            Some(Change { value: None, .. }) if setting.config_source == self.source => {
                let inherited = setting.synonyms.iter().find(|synonym| synonym.source > self.source)?;
                in_topics_unit(&inherited.name, inherited.value.as_deref()?)
            }
            _ => setting.value.as_deref().map(str::to_owned),
        }
    }
}

fn in_topics_unit(node_key: &str, value: &str) -> Option<String> {
    let factor = match node_key {
        "log.retention.minutes" => 60_000,
        "log.retention.hours" => 3_600_000,
        _ => return Some(value.to_owned()),
    };
    Some(value.trim().parse::<i64>().ok()?.saturating_mul(factor).to_string())
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use thalweg_client::text;
    use thalweg_protocol::messages::describe_configs_response::DescribeConfigsSynonym;

    use super::*;

    const DEFAULT: i8 = 5;
    const WEEK_MS: u64 = 604_800_000;

    /// The description of a topic with these settings of its own.
    fn describe(own: &str) -> Vec<Setting> {
        let defaults = [
            ("cleanup.policy", "log.cleanup.policy", "delete"),
            ("retention.ms", "log.retention.hours", "168"),
            ("retention.bytes", "log.retention.bytes", "-1"),
            ("min.compaction.lag.ms", "log.cleaner.min.compaction.lag.ms", "0"),
            ("delete.retention.ms", "log.cleaner.delete.retention.ms", "9"),
            ("remote.storage.enable", "", "false"),
            ("thalweg.retention.paused", "", "false"),
        ];
        let setting = |(name, node_key, default): (&str, &str, &str)| {
            let own = own.split(' ').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='));
            let inherited = in_topics_unit(node_key, default).unwrap();
            let synonym = DescribeConfigsSynonym::default()
                .with_name(text(node_key))
                .with_value(Some(text(default)))
                .with_source(DEFAULT);
            Setting::default()
                .with_name(text(name))
                .with_value(Some(text(own.unwrap_or(&inherited))))
                .with_config_source(if own.is_some() { SET_ON_TOPIC } else { DEFAULT })
                .with_synonyms(if node_key.is_empty() { Vec::new() } else { vec![synonym] })
        };
        defaults.map(setting).into()
    }

    fn change(text: &str) -> Change {
        text.split_once('=').map_or_else(|| Change::unset(text), |(key, value)| Change::set(key, value))
    }

    #[test]
    fn only_a_change_that_keeps_less_is_a_reduction() {
        let week = || Some(RetentionReduction::Age { limit_ms: WEEK_MS });
        for (own, changed, expected) in [
            ("", "retention.ms=5", Some(RetentionReduction::Age { limit_ms: 5 })),
            ("", "retention.ms=-1", None),
            ("", "retention.ms", None),
            ("retention.ms=5", "retention.ms", None),
            ("retention.ms=-1", "retention.ms", week()),
            ("", "retention.bytes=7", Some(RetentionReduction::Size { limit_bytes: 7, is_tiered: false })),
            ("retention.bytes=7", "retention.bytes=8", None),
            ("", "cleanup.policy=delete, compact", Some(RetentionReduction::Compaction)),
            ("cleanup.policy=compact", "cleanup.policy", week()),
            ("cleanup.policy=compact", "retention.ms=5", None),
            ("cleanup.policy=compact", "delete.retention.ms=1", Some(RetentionReduction::Tombstones)),
            ("", "delete.retention.ms=1", None),
            (
                "cleanup.policy=compact min.compaction.lag.ms=9",
                "min.compaction.lag.ms",
                Some(RetentionReduction::CompactionLag { before_ms: 9 }),
            ),
            ("remote.storage.enable=true", "remote.storage.enable", Some(RetentionReduction::RemoteRecords)),
            ("remote.storage.enable=true", "local.retention.ms=1", None),
            ("thalweg.retention.paused=true", "thalweg.retention.paused", week()),
        ] {
            let reductions = Retention::reductions(&describe(own), SET_ON_TOPIC, &[change(changed)]);
            assert_eq!(reductions, Vec::from_iter(expected), "{own}: {changed}");
        }
    }

    #[test]
    fn a_default_reaches_only_the_topics_that_inherit_it() {
        let reductions = |own| Retention::reductions(&describe(own), SET_ON_ALL_NODES, &[change("log.retention.ms=5")]);
        assert_eq!(reductions(""), [RetentionReduction::Age { limit_ms: 5 }]);
        assert_eq!(reductions("retention.ms=-1"), []);
    }

    #[test]
    fn a_reset_to_a_hidden_default_is_unknown() {
        let mut settings = describe("retention.ms=-1");
        settings.iter_mut().for_each(|setting| setting.synonyms.clear());
        let reductions = Retention::reductions(&settings, SET_ON_TOPIC, &[change("retention.ms")]);
        assert_eq!(reductions, [RetentionReduction::Unknown("retention.ms has no known value".to_owned())]);
    }
}
