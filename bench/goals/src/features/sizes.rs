//! The sizes that only the features' phases have.

use thalweg_bench::compare::session::Bench;
use thalweg_bench::compare::sizes::Scale;

pub(super) struct FeatureSizes {
    pub(super) link_mib: u64,
    pub(super) remote_mib: u64,
    /// The partitions of a link's failover, and of a restore.
    pub(super) failover_partitions: u64,
    pub(super) schema_versions: u32,
    /// Each has five partitions and a group.
    pub(super) console_topics: u32,
    pub(super) console_search_mib: u64,
    /// The smaller number of topics in `scale`. Its other sizes follow from it.
    pub(super) scale_unit: u32,
}

/// The sizes for the comparison's `--scale`.
pub(super) const fn of(bench: &Bench) -> FeatureSizes {
    match bench.sizes.scale {
        Scale::Full => FeatureSizes {
            link_mib: 1024,
            remote_mib: 2048,
            failover_partitions: 1000,
            schema_versions: 100_000,
            console_topics: 10_000,
            console_search_mib: 400,
            scale_unit: 1_000,
        },
        Scale::Quick => FeatureSizes {
            link_mib: 16,
            remote_mib: 32,
            failover_partitions: 20,
            schema_versions: 2_000,
            console_topics: 60,
            console_search_mib: 2,
            scale_unit: 20,
        },
    }
}
