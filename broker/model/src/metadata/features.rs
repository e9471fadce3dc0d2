//! The features of Kafka and their levels (KIP-584, KIP-1022).
//!
//! Only `group.version`, `transaction.version`, `share.version` and `streams.version` change what this broker does. The
//! others say what a client may expect of a Kafka of this version; the APIs that are served are what ApiVersions lists.

use std::collections::BTreeMap;

/// What a client of transactions V2 looks for.
pub const TRANSACTION_VERSION: &str = "transaction.version";
/// Whether groups of KIP-848 are served.
pub const GROUP_VERSION: &str = "group.version";
/// Whether share groups are served.
pub const SHARE_VERSION: &str = "share.version";
/// Whether streams groups are served.
pub const STREAMS_VERSION: &str = "streams.version";
pub const METADATA_VERSION: &str = "metadata.version";
pub const KRAFT_VERSION: &str = "kraft.version";

/// A feature and the levels of it that this version knows.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Feature {
    pub name: &'static str,
    pub min: i16,
    pub max: i16,
    /// The level where none was ever set: a cluster's first leader sets the newest ones, and those of older releases set none.
    pub unset: i16,
    /// What level 1 depends on.
    pub requires: Option<(&'static str, i16)>,
}

const fn feature(name: &'static str, min: i16, max: i16) -> Feature {
    Feature { name, min, max, unset: max, requires: None }
}

/// `metadata.version` 4.0-IV1, before which there were no eligible leader replicas.
const ELIGIBLE_LEADER_REPLICAS_SINCE: i16 = 23;

/// By name, with the levels that Kafka knows.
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

/// The feature of this name.
pub fn find(name: &str) -> Option<&'static Feature> {
    SUPPORTED.iter().find(|feature| feature.name == name)
}

/// What a new cluster sets: the newest levels, where those are not what counts anyway.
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
