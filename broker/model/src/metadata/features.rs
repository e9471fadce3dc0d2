//! Kafka's features and their levels (KIP-584, KIP-1022).
//!
//! Only `group.version`, `transaction.version`, `share.version` and `streams.version` change the broker's behaviour.
//! The others report the levels that clients expect from this Kafka version. ApiVersions lists the supported APIs.

use std::collections::BTreeMap;

/// Clients check it before they use transactions V2.
pub const TRANSACTION_VERSION: &str = "transaction.version";
/// Enables the consumer groups of KIP-848.
pub const GROUP_VERSION: &str = "group.version";
/// Enables share groups.
pub const SHARE_VERSION: &str = "share.version";
/// Enables streams groups.
pub const STREAMS_VERSION: &str = "streams.version";
pub const METADATA_VERSION: &str = "metadata.version";
pub const KRAFT_VERSION: &str = "kraft.version";

/// A feature and its supported levels.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Feature {
    pub name: &'static str,
    pub min: i16,
    pub max: i16,
    /// The level if none was ever set. A cluster's first leader sets the newest levels, but older releases set none.
    pub unset: i16,
    /// The feature and level that level 1 requires.
    pub requires: Option<(&'static str, i16)>,
}

const fn feature(name: &'static str, min: i16, max: i16) -> Feature {
    Feature { name, min, max, unset: max, requires: None }
}

/// `metadata.version` 4.0-IV1, before which there were no eligible leader replicas.
const ELIGIBLE_LEADER_REPLICAS_SINCE: i16 = 23;

/// Sorted by name, with the levels that Kafka supports.
pub static SUPPORTED: &[Feature] = &[
    Feature {
        requires: Some((METADATA_VERSION, ELIGIBLE_LEADER_REPLICAS_SINCE)),
        ..feature("eligible.leader.replicas.version", 0, 1)
    },
    feature(GROUP_VERSION, 0, 1),
    feature(KRAFT_VERSION, 0, 1),
    // 3.3-IV3 to 4.4-IV2.
    Feature { unset: 30, ..feature(METADATA_VERSION, 7, 33) },
    Feature { unset: 1, ..feature(SHARE_VERSION, 0, 2) },
    feature(STREAMS_VERSION, 0, 1),
    feature(TRANSACTION_VERSION, 0, 2),
];

pub fn find(name: &str) -> Option<&'static Feature> {
    SUPPORTED.iter().find(|feature| feature.name == name)
}

/// The levels that a new cluster sets: the newest of each feature, if it differs from [`Feature::unset`].
pub fn of_new_cluster() -> BTreeMap<String, i16> {
    let newer = SUPPORTED.iter().filter(|feature| feature.unset != feature.max);
    newer.map(|feature| (feature.name.to_owned(), feature.max)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_are_those_of_kafka() {
        let table = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../protocol/kafka/features.tsv"));
        let of = |feature: &Feature| {
            let requires = feature.requires.map(|(name, level)| format!("{name}={level}")).unwrap_or_default();
            format!("{}\t{}\t{}\t{{{requires}}}", feature.name, feature.min, feature.max)
        };
        let ours: Vec<String> = SUPPORTED.iter().map(of).collect();
        assert_eq!(ours, table.lines().skip(1).collect::<Vec<_>>());
    }

    #[test]
    fn the_table_is_in_order_and_every_level_is_supported() {
        assert!(SUPPORTED.is_sorted_by(|a, b| a.name < b.name));
        for Feature { min, max, unset, requires, .. } in SUPPORTED {
            assert!(min <= unset && unset <= max);
            assert!(requires.is_none_or(|(name, level)| find(name).is_some_and(|feature| feature.max >= level)));
        }
    }
}
