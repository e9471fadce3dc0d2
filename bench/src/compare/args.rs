//! The flags of `compare`.

use std::path::PathBuf;

use anyhow::Result;

use super::goals::Goal;
use super::headline::Load;
use super::meter::parse_cores;
use super::phases::Phase;
use super::phases::scale::Dimension;
use super::sizes::{Scale, Sizes};
use super::systems::Kind;
use crate::host::allowed_cores;

#[derive(clap::Args, Debug)]
pub(crate) struct Args {
    /// The phases to run; by default, all
    #[arg(value_enum, value_name = "PHASE")]
    phases: Vec<Phase>,
    /// Measure the performance goals instead of phases: all of them, or those named
    #[arg(long, value_enum, value_name = "GOAL", value_delimiter = ',', num_args = 0.., conflicts_with = "phases")]
    goals: Option<Vec<Goal>>,
    /// Measure the loads of bench/RESULTS.md instead of phases, and write that page: all loads, or those named
    #[arg(long, value_enum, value_name = "LOAD", value_delimiter = ',', num_args = 0.., conflicts_with_all = ["phases", "goals"])]
    headline: Option<Vec<Load>>,
    /// Keep the brokers' data on a loop device that reports no volatile cache, of --image-mib or 32 GiB; needs root
    #[arg(long)]
    write_through: bool,
    /// The systems to start; by default all, and with --goals all but kafka-durable
    #[arg(long, value_enum, value_delimiter = ',')]
    systems: Vec<Kind>,
    /// Start no broker; measure only those given with --address
    #[arg(long, requires = "address")]
    no_systems: bool,
    /// NAME=HOST:PORT of a running broker, which is left running; may be repeated
    #[arg(long)]
    pub(super) address: Vec<String>,
    /// The replication factor of an --address broker's topics
    #[arg(long, requires = "address", default_value_t = 1, value_parser = clap::value_parser!(i16).range(1..))]
    pub(super) replication: i16,
    /// A command that adds a host's load, such as `ssh HOST thalweg-bench run /dev/stdin --json`; may be repeated
    #[arg(long, value_name = "COMMAND", requires_all = ["no_systems", "headline"])]
    pub(super) generator: Vec<String>,
    /// NAME=PID of an --address broker on this host, to measure its memory and CPU time
    #[arg(long, requires = "address")]
    pub(super) pid: Vec<String>,
    /// NAME:KEY=VALUE adds a Thalweg system called NAME with this broker setting; repeat it for more settings
    #[arg(long)]
    pub(super) variant: Vec<String>,
    /// NAME=PATH of another thalwegd to compare with, such as an earlier release
    #[arg(long)]
    pub(super) baseline: Vec<String>,
    /// The preset for durations and sizes
    #[arg(long, value_enum, default_value_t = Scale::Full)]
    scale: Scale,
    /// Repetitions; the systems take turns
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=100))]
    reps: Option<u32>,
    /// The cores that brokers and load share, such as 0-3,6; by default, all
    #[arg(long)]
    cores: Option<String>,
    /// A directory for the brokers' data, on the drive to measure
    #[arg(long)]
    pub(super) work: Option<PathBuf>,
    /// A directory for results
    #[arg(long)]
    pub(super) out: Option<PathBuf>,
    /// A directory with Kafka's jars; if there are none, they are downloaded into Cargo's target directory
    #[arg(long)]
    pub(super) kafka_libs: Option<PathBuf>,
    /// The broker binary; by default, the one next to this program
    #[arg(long)]
    pub(super) thalwegd: Option<PathBuf>,
    /// Rebuild the tables from a results.jsonl without measuring; headline loads replace the RESULTS.md beside it
    #[arg(long, exclusive = true)]
    pub(super) from: Option<PathBuf>,
    /// Seconds to measure each load
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=3600))]
    measure: Option<u64>,
    /// Maximum seconds to wait for a quiet host before each load
    #[arg(long)]
    quiet: Option<u64>,
    /// Seconds that `idle` measures a broker; the broker first settles for the same time, at most 5 s
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=3600))]
    idle: Option<u64>,
    /// Maximum seconds to warm a broker whose figures do not settle
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=3600), conflicts_with = "warm_records")]
    warm_max: Option<u64>,
    /// Warm every broker with this many records, instead of until its figures settle
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=1_000_000_000))]
    warm_records: Option<u64>,
    /// Records per run of `latency`
    #[arg(long, value_parser = clap::value_parser!(u64).range(10..=10_000_000))]
    latency_records: Option<u64>,
    /// Records/s for `rates`, instead of percentages of each system's maximum
    #[arg(long, value_delimiter = ',', value_parser = clap::value_parser!(u64).range(1..=100_000_000))]
    pub(super) rates: Vec<u64>,
    /// Percentages of each system's maximum throughput, for `rates`
    #[arg(long, value_delimiter = ',', value_parser = clap::value_parser!(u64).range(1..=200), conflicts_with = "rates")]
    rate_percents: Vec<u64>,
    /// Records/s of `tail` and `catch-up`
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=100_000_000))]
    tail_rate: Option<u64>,
    /// Partition counts for `partitions`; the first is the baseline
    #[arg(long, value_delimiter = ',', value_parser = clap::value_parser!(u64).range(1..=100_000))]
    partitions: Vec<u64>,
    /// Data that `first-read` and `tls` write and read, in MB
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    first_read_mb: Option<u64>,
    /// The broker's memory limit in `sustained` and --headline, with its page cache, in MiB; 0 is no limit
    #[arg(long, value_parser = clap::value_parser!(u64).range(0..=16_777_216))]
    memory_mib: Option<u64>,
    /// Seconds to measure each load of `sustained`
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=3600))]
    sustained: Option<u64>,
    /// The backlog of `openmessaging`, in MiB
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=1_048_576))]
    backlog_mib: Option<u64>,
    /// Records per run of Kafka's tools and kcat
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=1_000_000_000))]
    java_records: Option<u64>,
    /// File system size for `retention`, in MiB
    #[arg(long, value_parser = clap::value_parser!(u64).range(256..=1_048_576))]
    image_mib: Option<u64>,
    /// Initial data for `recovery`, in MiB
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=1_048_576))]
    recovery_mib: Option<u64>,
    /// The dimensions of the phase `scale`; by default, all
    #[arg(long, value_enum, value_delimiter = ',')]
    grow: Vec<Dimension>,
}

impl Args {
    pub(super) fn phases(&self) -> Vec<Phase> {
        chosen_or_all(&self.phases)
    }

    pub(super) fn goals(&self) -> Option<Vec<Goal>> {
        self.goals.as_deref().map(chosen_or_all)
    }

    pub(super) fn headline(&self) -> Option<Vec<Load>> {
        self.headline.as_deref().map(chosen_or_all)
    }

    pub(super) fn systems(&self) -> Vec<Kind> {
        if self.no_systems {
            return Vec::new();
        }
        if self.systems.is_empty() && self.goals.is_some() {
            return vec![Kind::Thalweg, Kind::ThalwegCached, Kind::Kafka];
        }
        chosen_or_all(&self.systems)
    }

    pub(super) fn write_through_mib(&self) -> Option<u64> {
        self.write_through.then(|| self.image_mib.unwrap_or(32 << 10))
    }

    pub(super) fn cores(&self) -> Result<Vec<usize>> {
        self.cores.as_deref().map_or_else(allowed_cores, parse_cores)
    }

    pub(super) fn sizes(&self) -> Sizes {
        let mut sizes = match (&self.goals, &self.headline) {
            (Some(_), _) => Sizes::of_goals(self.scale),
            (None, Some(_)) => Sizes::of_headline(self.scale),
            (None, None) => Sizes::of(self.scale),
        };
        let set = |size: &mut u64, given: Option<u64>| *size = given.unwrap_or(*size);
        sizes.reps = self.reps.unwrap_or(sizes.reps);
        set(&mut sizes.measure_s, self.measure);
        set(&mut sizes.quiet_s, self.quiet);
        set(&mut sizes.idle_s, self.idle);
        sizes.dimensions = chosen_or_all(&self.grow);
        sizes.warm_records = self.warm_records;
        set(&mut sizes.warm_max_s, self.warm_max);
        set(&mut sizes.first_read_mb, self.first_read_mb);
        set(&mut sizes.memory_mib, self.memory_mib);
        set(&mut sizes.sustained_s, self.sustained);
        set(&mut sizes.backlog_mib, self.backlog_mib);
        set(&mut sizes.latency_records, self.latency_records);
        set(&mut sizes.tail_rate, self.tail_rate);
        set(&mut sizes.java_records, self.java_records);
        set(&mut sizes.image_mib, self.image_mib);
        set(&mut sizes.recovery_mib, self.recovery_mib);
        for (size, given) in
            [(&mut sizes.rate_percents, &self.rate_percents), (&mut sizes.partitions, &self.partitions)]
        {
            if !given.is_empty() {
                size.clone_from(given);
            }
        }
        sizes
    }
}

/// The chosen values in their declared order, or all values if none is chosen.
fn chosen_or_all<T: clap::ValueEnum + PartialEq>(chosen: &[T]) -> Vec<T> {
    T::value_variants().iter().filter(|value| chosen.is_empty() || chosen.contains(value)).cloned().collect()
}
