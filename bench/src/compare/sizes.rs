//! Presets of durations and sizes: a full run or a quick check.

/// The choice between the presets.
#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
pub enum Scale {
    /// A few minutes; rough figures only
    Quick,
    /// Several hours for all phases, with three repetitions
    Full,
}

/// The durations and sizes of a comparison: a preset, with the changes that flags make.
#[derive(Clone, Debug)]
pub struct Sizes {
    /// The preset from which the sizes come.
    pub scale: Scale,
    pub(super) reps: u32,
    /// The longest wait for a quiet host before each load.
    pub(super) quiet_s: u64,
    /// The time for which an idle broker is measured.
    pub idle_s: u64,
    /// A fixed warm-up: this many records of 1 KiB, and a third as many of 100 B. Without it, the broker must settle.
    pub(super) warm_records: Option<u64>,
    /// No warm-up round starts after this time.
    pub(super) warm_max_s: u64,
    /// The measured time of each load, after its own warm-up of `settle_s`.
    pub measure_s: u64,
    pub(super) settle_s: u64,
    pub(super) latency_records: u64,
    /// The rates of `rates`, as percentages of a maximum.
    pub(super) rate_percents: Vec<u64>,
    /// Records of 1 KiB per second.
    pub(super) tail_rate: u64,
    /// Records of 100 B per second.
    pub(super) partitions_rate: u64,
    pub(super) partitions: Vec<u64>,
    pub(super) small_partitions: Vec<u64>,
    pub(super) catch_up_mib: u64,
    pub(super) first_read_mb: u64,
    pub(super) session_partitions: u64,
    pub(super) fan_out_groups: Vec<u32>,
    /// The broker's memory limit in `sustained`; 0 is no limit.
    pub(super) memory_mib: u64,
    pub(super) sustained_s: u64,
    pub(super) backlog_mib: u64,
    pub(super) java_records: u64,
    pub(super) java_durable_records: u64,
    /// The size of the file system of `retention`.
    pub(super) image_mib: u64,
    pub(super) retention_s: u64,
    pub(super) recovery_mib: u64,
    /// The number of kills, and of stops, of a leader in `cluster`.
    pub(super) cluster_stops: u32,
    pub(super) cluster_partitions: u64,
}

impl Sizes {
    /// Shorter loads, for systems that take turns. The brokers stay warm, and five repetitions replace the length of each.
    pub fn of_turns(scale: Scale) -> Self {
        match scale {
            Scale::Full => Self { reps: 5, quiet_s: 5, measure_s: 5, settle_s: 1, ..Self::of(scale) },
            Scale::Quick => Self::of(scale),
        }
    }

    /// A closed loop writes several times the broker's memory.
    pub(super) fn of_headline(scale: Scale) -> Self {
        match scale {
            Scale::Full => Self { measure_s: 15, ..Self::of_turns(scale) },
            Scale::Quick => Self::of(scale),
        }
    }

    /// The preset for phases, in which one system runs at a time.
    pub fn of(scale: Scale) -> Self {
        match scale {
            Scale::Full => Self {
                scale,
                reps: 3,
                quiet_s: 20,
                idle_s: 15,
                warm_records: None,
                warm_max_s: 150,
                measure_s: 8,
                settle_s: 2,
                latency_records: 10_000,
                rate_percents: vec![30, 70, 90],
                tail_rate: 5_000,
                partitions_rate: 5_000,
                partitions: vec![1, 100, 1_000, 10_000],
                small_partitions: vec![100, 1_000],
                catch_up_mib: 256,
                first_read_mb: 1_400,
                session_partitions: 5_000,
                fan_out_groups: vec![1, 4, 16],
                memory_mib: 2_048,
                sustained_s: 60,
                backlog_mib: 1_024,
                java_records: 500_000,
                java_durable_records: 150_000,
                image_mib: 4_096,
                retention_s: 20,
                recovery_mib: 2_048,
                cluster_stops: 3,
                cluster_partitions: 3_000,
            },
            Scale::Quick => Self {
                scale,
                reps: 1,
                quiet_s: 2,
                idle_s: 2,
                warm_records: None,
                warm_max_s: 5,
                measure_s: 2,
                settle_s: 1,
                latency_records: 500,
                rate_percents: vec![70],
                tail_rate: 1_000,
                partitions_rate: 1_000,
                partitions: vec![1, 100, 1_000],
                small_partitions: vec![100],
                catch_up_mib: 16,
                first_read_mb: 100,
                session_partitions: 500,
                fan_out_groups: vec![4],
                memory_mib: 2_048,
                sustained_s: 5,
                backlog_mib: 32,
                java_records: 20_000,
                java_durable_records: 5_000,
                image_mib: 2_048,
                retention_s: 5,
                recovery_mib: 64,
                cluster_stops: 1,
                cluster_partitions: 300,
            },
        }
    }
}
