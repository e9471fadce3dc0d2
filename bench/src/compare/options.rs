//! The flags that every comparison has.

use std::path::PathBuf;

use anyhow::Result;

use super::meter::parse_cores;
use super::sizes::{Scale, Sizes};
use super::systems::Kind;
use crate::host::allowed_cores;

/// The systems, the directories and the sizes of a comparison.
#[derive(clap::Args, Debug)]
pub struct Options {
    /// Keep the brokers' data on a loop device that reports no volatile cache, of --image-mib or 32 GiB; needs root
    #[arg(long)]
    write_through: bool,
    /// The systems to start; by default, all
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
    pub scale: Scale,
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
    /// Data that `first-read` and `tls` write and read, in MB
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    first_read_mb: Option<u64>,
    /// File system size for `retention`, in MiB
    #[arg(long, value_parser = clap::value_parser!(u64).range(256..=1_048_576))]
    image_mib: Option<u64>,
}

impl Options {
    pub(super) fn systems(&self, by_default: &[Kind]) -> Vec<Kind> {
        if self.no_systems {
            return Vec::new();
        }
        if self.systems.is_empty() { by_default.to_vec() } else { self.systems.clone() }
    }

    pub(super) fn write_through_mib(&self) -> Option<u64> {
        self.write_through.then(|| self.image_mib.unwrap_or(32 << 10))
    }

    pub(super) fn cores(&self) -> Result<Vec<usize>> {
        self.cores.as_deref().map_or_else(allowed_cores, parse_cores)
    }

    /// The preset, with the changes that these flags make.
    pub(super) fn sizes(&self, mut sizes: Sizes) -> Sizes {
        replace_if_given(&mut sizes.reps, self.reps);
        replace_if_given(&mut sizes.measure_s, self.measure);
        replace_if_given(&mut sizes.quiet_s, self.quiet);
        replace_if_given(&mut sizes.idle_s, self.idle);
        replace_if_given(&mut sizes.warm_max_s, self.warm_max);
        replace_if_given(&mut sizes.first_read_mb, self.first_read_mb);
        replace_if_given(&mut sizes.image_mib, self.image_mib);
        sizes.warm_records = self.warm_records;
        sizes
    }
}

pub(super) fn replace_if_given<T>(size: &mut T, given: Option<T>) {
    if let Some(given) = given {
        *size = given;
    }
}

/// The chosen values in their declared order, or all values if none is chosen.
pub fn chosen_or_all<T: clap::ValueEnum + PartialEq>(chosen: &[T]) -> Vec<T> {
    T::value_variants().iter().filter(|value| chosen.is_empty() || chosen.contains(value)).cloned().collect()
}
