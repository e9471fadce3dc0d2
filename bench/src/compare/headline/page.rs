//! bench/RESULTS.md: one table for each load, from the raw results of one run.

use std::fmt::Write as _;

use super::{Load, PLOT_FILE, drive_limit_mb_s, measured};
use crate::compare::results::{Line, values};
use crate::compare::schedule::Measurement as _;
use crate::compare::systems::Kind;
use crate::compare::tables::{cell, missing, ratio};

const INTRODUCTION: &str = "\
One run of `thalweg-bench compare --headline`, which wrote this page. Each cell is the median of alternating repetitions, with their range.
MB/s are uncompressed values, in prepared batches that are sent repeatedly unless the producers are idempotent. A system that falls behind an offered rate has only latencies.
The [method](README.md#headline-loads) has the details, and [FEATURES.md](FEATURES.md) has other measurements.
";

/// A metric, and its label.
pub(super) type Figure = (&'static str, &'static str);

const CPU: &str = "machine_cpu_s_per_million";
const CLOSED_LOOP: &[Figure] = &[
    ("mb_s", "MB/s"),
    ("machine_cpu_s_per_gb", "CPU seconds per GB"),
    ("device_bytes_per_byte", "device bytes per byte"),
    ("drive_limit_pct", "those in % of the drive's limit"),
    ("unwritten_pct", "% left in the page cache"),
];
const WITH_CONSUMERS: &[Figure] = &[
    ("tail_records_s", "delivered records/s"),
    ("tail_p50_us", "p50 from end to end, µs"),
    ("tail_p99_us", "p99 from end to end, µs"),
    ("tail_max_us", "a run's longest, µs"),
    (CPU, "CPU µs per record"),
];
const TRANSACTIONS: &[Figure] = &[
    ("transactions_s", "transactions/s"),
    ("p50_us", "p50 of EndTxn, µs"),
    ("p99_us", "p99 of EndTxn, µs"),
    (CPU, "CPU µs per transaction"),
];
const LIBRDKAFKA: &[Figure] = &[
    ("transactions_s", "transactions/s"),
    ("p50_us", "p50 of a transaction, µs"),
    ("p99_us", "p99 of a transaction, µs"),
];
const COLD_READER: &[Figure] = &[
    ("read_mb_s", "MB/s of the cold reader"),
    ("tail_p50_us", "p50 from end to end, µs"),
    ("tail_p99_us", "p99 from end to end, µs"),
];
const HIGHEST_RATE: &[Figure] = &[("records_s", "records/s")];
const COMMITS: &[Figure] = &[("p50_us", "p50, µs"), ("p99_us", "p99, µs"), (CPU, "CPU µs per commit")];
const SHARES: &[Figure] = &[
    ("records_s", "records/s"),
    ("p50_us", "p50 of a fetch, µs"),
    ("p99_us", "p99 of a fetch, µs"),
    (CPU, "CPU µs per record"),
];
const OF_ALL: &[Figure] = &[
    ("generator_cpu_pct", "the generator, % of the CPUs"),
    ("others_pct", "kernel threads and other processes, % of the CPUs"),
    ("stalled_pct", "the CPUs stalled in the host or the kernel, % of the time"),
    ("refused", "refused records"),
];

pub(super) const fn figures(load: Load) -> &'static [Figure] {
    match load {
        Load::Plain | Load::Batches | Load::Compacted | Load::Keyed | Load::Scattered | Load::Lz4 | Load::Zstd => {
            CLOSED_LOOP
        }
        Load::Idempotent => CLOSED_LOOP,
        Load::Retention | Load::Clients | Load::Replicated => WITH_CONSUMERS,
        Load::ColdReader => COLD_READER,
        Load::HighestRate => HIGHEST_RATE,
        Load::Librdkafka => LIBRDKAFKA,
        Load::Transactions => TRANSACTIONS,
        Load::Commits => COMMITS,
        Load::Shares => SHARES,
    }
}

pub(super) fn markdown(lines: &[Line], has_plot: bool) -> String {
    let mut out = format!("# Results\n\n{INTRODUCTION}\n{}", conditions(lines));
    if has_plot {
        let _ = writeln!(out, "\n![Thalweg beside Kafka without fsync]({PLOT_FILE})");
    }
    out.extend(measured(lines).map(|load| table(lines, load)));

    let missing: String = lines.iter().filter_map(missing).collect();
    if !missing.is_empty() {
        let _ = write!(out, "\n## Missing\n{missing}");
    }
    out
}

fn conditions(lines: &[Line]) -> String {
    let mut out = String::new();
    for line in lines {
        match line {
            Line::About { text } => _ = writeln!(out, "{text}"),
            Line::Row(row) if row.phase == "warm-up" => {
                let own =
                    |metric| values(std::slice::from_ref(line), &row.phase, &row.system, metric).iter().sum::<f64>();
                let state = if own("settled") > 0.0 { "had settled" } else { "**had not settled**" };
                let _ =
                    writeln!(out, "- {} {state} after a warm-up of {:.0} s ({})", row.system, own("seconds"), row.case);
            }
            Line::Row(_) | Line::Missing { .. } => {}
        }
    }
    out.extend(
        drive_limit_mb_s(lines)
            .map(|limit| format!("- the drive's limit: {limit:.0} MB/s of large durable writes to fresh blocks\n")),
    );
    out
}

/// Thalweg's two modes first.
fn systems<'a>(lines: &'a [Line], phase: &str) -> Vec<&'a str> {
    let rows = lines.iter().filter_map(|line| if let Line::Row(row) = line { Some(row) } else { None });
    let measured: Vec<&str> = rows.filter(|row| row.phase == phase).map(|row| row.system.as_str()).collect();
    let mut systems = Vec::new();
    for system in [Kind::Thalweg.name(), Kind::ThalwegCached.name()].iter().chain(&measured) {
        if measured.contains(system) && !systems.contains(system) {
            systems.push(*system);
        }
    }
    systems
}

fn table(lines: &[Line], load: Load) -> String {
    let phase = load.phase();
    let systems = systems(lines, &phase);
    let mut out = format!("\n## {}\n{}.\n\n", load.title(), load.description());
    let _ = writeln!(out, "| | {} | thalweg ÷ kafka |\n|---|---|{}", systems.join(" | "), "---|".repeat(systems.len()));

    for (metric, label) in figures(load).iter().chain(OF_ALL) {
        let of = |system: &str| values(lines, &phase, system, metric);
        if systems.iter().all(|system| of(system).is_empty()) {
            continue;
        }
        let cells: Vec<String> = systems.iter().map(|system| cell(&of(system))).collect();
        let ratio = if metric.ends_with("_pct") {
            String::new()
        } else {
            ratio(&of(Kind::Thalweg.name()), &of(Kind::Kafka.name()))
        };
        let _ = writeln!(out, "| {label} | {} | {ratio} |", cells.join(" | "));
    }
    out
}
