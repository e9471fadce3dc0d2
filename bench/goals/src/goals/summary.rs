//! The table of goals: one figure per goal and system, from the medians of the raw results.

use std::fmt::Write as _;

use thalweg_bench::compare::results::{Line, values};
use thalweg_bench::compare::schedule::Measurement as _;
use thalweg_bench::compare::systems::Kind;
use thalweg_bench::compare::tables::{median, number};

use super::Goal;

/// One row of the table.
struct Figure {
    label: &'static str,
    goal: Goal,
    metric: &'static str,
    /// Whether the figure is divided by Kafka's.
    is_ratio: bool,
    /// The targets without and with write caching.
    targets: [&'static str; 2],
}

const fn ratio(label: &'static str, goal: Goal, metric: &'static str, targets: [&'static str; 2]) -> Figure {
    Figure { label, goal, metric, is_ratio: true, targets }
}

const fn absolute(label: &'static str, goal: Goal, metric: &'static str, targets: [&'static str; 2]) -> Figure {
    Figure { label, goal, metric, is_ratio: false, targets }
}

const CPU: &str = "broker_cpu_s_per_gb";
const FIGURES: [Figure; 15] = [
    ratio("throughput, 1 KiB", Goal::Large, "records_s", ["≥ 1.0", "≥ 1.25"]),
    ratio("throughput, 100 B", Goal::Small, "records_s", ["≥ 1.0", "≥ 1.25"]),
    ratio("throughput, 100 B with keys, 1 000 partitions", Goal::Keyed, "records_s", ["≥ 1.0", "≥ 1.25"]),
    ratio("throughput, 1 KiB, broker on its own CPU", Goal::Dedicated, "records_s", ["≥ 2.0", "≥ 2.5"]),
    ratio("broker CPU per GB, 1 KiB", Goal::Large, CPU, ["≤ 0.6", "≤ 0.45"]),
    ratio("broker CPU per GB, 100 B", Goal::Small, CPU, ["≤ 0.6", "≤ 0.45"]),
    ratio("broker CPU per GB, 100 B with keys", Goal::Keyed, CPU, ["≤ 0.6", "≤ 0.45"]),
    ratio("p50 at 5 000 records/s", Goal::P50, "p50_us", ["", "≤ 1.1"]),
    absolute("p50 at 5 000 records/s, in µs", Goal::P50, "p50_us", ["≤ 600", ""]),
    absolute("p99 at 5 000 records/s, in µs", Goal::P50, "p99_us", ["", ""]),
    ratio("p99 at 70 % of Kafka's maximum", Goal::P99, "p99_us", ["≤ 1.0", "≤ 0.5"]),
    ratio("throughput, three nodes, three replicas", Goal::Cluster, "records_s", ["≥ 2.5", "≥ 3"]),
    ratio("first read of 100 partitions", Goal::FirstRead, "read_mb_s", ["≥ 1.3", "≥ 1.3"]),
    absolute("CPU with a consumer of many partitions ÷ of one", Goal::Sessions, "cpu_x_one", ["≤ 2", "≤ 2"]),
    absolute("device bytes per produced byte", Goal::DeviceBytes, "device_bytes_per_byte", ["≤ 1.3", "≤ 1.15"]),
];

/// The table in markdown, or nothing if the results have none of its figures.
pub(crate) fn summary(lines: &[Line]) -> String {
    let systems = systems(lines);
    let mut rows = String::new();
    for figure in &FIGURES {
        let cells: Vec<Option<String>> = systems.iter().map(|system| figure.cell(lines, system)).collect();
        if cells.iter().any(Option::is_some) {
            let cells: Vec<&str> = cells.iter().map(|cell| cell.as_deref().unwrap_or("–")).collect();
            let divisor = if figure.is_ratio { " ÷ kafka" } else { "" };
            let [durable, cached] = figure.targets;
            let _ = writeln!(rows, "| {}{divisor} | {} | {durable} | {cached} |", figure.label, cells.join(" | "));
        }
    }
    if rows.is_empty() {
        return rows;
    }
    format!(
        "\n### Goals\n\n| | {} | goal: durable | goal: write caching |\n|---|---|---|{}\n{rows}",
        systems.join(" | "),
        "---|".repeat(systems.len())
    )
}

/// The systems with a goal's row or failure, except Kafka, which is the divisor.
fn systems(lines: &[Line]) -> Vec<&str> {
    let mut systems = Vec::new();
    for line in lines {
        let (phase, system) = match line {
            Line::Row(row) => (&row.phase, row.system.as_str()),
            Line::Missing { phase, system, .. } => (phase, system.as_str()),
            Line::About { .. } => continue,
        };
        let is_goal = FIGURES.iter().any(|figure| figure.goal.phase() == *phase);
        if is_goal && system != Kind::Kafka.name() && !systems.contains(&system) {
            systems.push(system);
        }
    }
    systems
}

impl Figure {
    fn cell(&self, lines: &[Line], system: &str) -> Option<String> {
        let median_of = |system: &str| median(&values(lines, &self.goal.phase(), system, self.metric));
        let value = median_of(system)?;
        if !self.is_ratio {
            return Some(number(value));
        }
        let kafka = median_of(Kind::Kafka.name()).filter(|kafka| *kafka > 0.0)?;
        Some(format!("{:.2}×", value / kafka))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use thalweg_bench::compare::results::{Row, Side};

    fn row(goal: Goal, system: &str, p50_us: f64) -> Line {
        let (case, system, metrics) = (String::new(), system.to_owned(), vec![("p50_us".to_owned(), p50_us)]);
        Line::Row(Row { phase: goal.phase(), case, system, side: Side::Ours, rep: 1, metrics })
    }

    #[test]
    fn each_mode_is_divided_by_the_median_of_kafka() {
        let measured =
            [("kafka", 100.0), ("kafka", 200.0), ("kafka", 900.0), ("thalweg", 500.0), ("thalweg-cached", 220.0)];
        let lines = measured.map(|(system, p50_us)| row(Goal::P50, system, p50_us));
        assert_eq!(
            summary(&lines),
            "\n### Goals\n\n| | thalweg | thalweg-cached | goal: durable | goal: write caching |\n|---|---|---|---|---|\n\
             | p50 at 5 000 records/s ÷ kafka | 2.50× | 1.10× |  | ≤ 1.1 |\n\
             | p50 at 5 000 records/s, in µs | 500 | 220 | ≤ 600 |  |\n"
        );
        assert_eq!(summary(&[]), "");
    }

    #[test]
    fn every_goal_has_a_row() {
        for goal in <Goal as clap::ValueEnum>::value_variants() {
            assert!(FIGURES.iter().any(|figure| figure.goal == *goal), "{goal:?}");
        }
    }
}
