//! The flags of `compare`.

use super::headline::Load;
use super::options::{Options, chosen_or_all, replace_if_given};
use super::phases::Phase;
use super::sizes::Sizes;

#[derive(clap::Args, Debug)]
pub(crate) struct Args {
    /// The phases to run; by default, all
    #[arg(value_enum, value_name = "PHASE")]
    phases: Vec<Phase>,
    /// Measure the loads of bench/RESULTS.md instead of phases, and write that page: all loads, or those named
    #[arg(long, value_enum, value_name = "LOAD", value_delimiter = ',', num_args = 0.., conflicts_with = "phases")]
    headline: Option<Vec<Load>>,
    #[command(flatten)]
    pub(super) options: Options,
    /// A command that adds a host's load, such as `ssh HOST thalweg-bench run /dev/stdin --json`; may be repeated
    #[arg(long, value_name = "COMMAND", requires_all = ["no_systems", "headline"])]
    pub(super) generator: Vec<String>,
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
    /// Initial data for `recovery`, in MiB
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=1_048_576))]
    recovery_mib: Option<u64>,
}

impl Args {
    pub(super) fn phases(&self) -> Vec<Phase> {
        chosen_or_all(&self.phases)
    }

    pub(super) fn headline(&self) -> Option<Vec<Load>> {
        self.headline.as_deref().map(chosen_or_all)
    }

    /// The preset, with the changes that only `compare` has flags for.
    pub(super) fn sizes(&self) -> Sizes {
        let scale = self.options.scale;
        let mut sizes = if self.headline.is_some() { Sizes::of_headline(scale) } else { Sizes::of(scale) };
        replace_if_given(&mut sizes.memory_mib, self.memory_mib);
        replace_if_given(&mut sizes.sustained_s, self.sustained);
        replace_if_given(&mut sizes.backlog_mib, self.backlog_mib);
        replace_if_given(&mut sizes.latency_records, self.latency_records);
        replace_if_given(&mut sizes.tail_rate, self.tail_rate);
        replace_if_given(&mut sizes.java_records, self.java_records);
        replace_if_given(&mut sizes.recovery_mib, self.recovery_mib);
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
