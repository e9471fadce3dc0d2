//! Raw results: one JSON object per line, written as soon as it is measured.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

/// Figures by name, in the order of their columns.
pub type Metrics = Vec<(String, f64)>;

/// A measurement that is not yet a row: the description of its load, and its figures.
pub type Case = (String, Metrics);

/// A row's side in a ratio.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Side {
    /// The numerator.
    Ours,
    /// The denominator.
    Theirs,
}

/// One repetition of one case on one system.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Row {
    /// The name of the measurement.
    pub phase: String,
    /// The description of the load. The rows of one phase and case form a table.
    pub case: String,
    /// The label of the table's line.
    pub system: String,
    /// Its side in the ratios.
    pub side: Side,
    /// The repetition, from 1.
    pub rep: u32,
    /// The figures.
    #[serde(with = "in_order")]
    pub metrics: Metrics,
}

/// A line of `results.jsonl`.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Line {
    /// A line of the report's header: host, versions and options.
    About {
        /// The line in markdown.
        text: String,
    },
    /// A measurement.
    Row(Row),
    /// A failed or skipped measurement, with the reason.
    Missing {
        /// The name of the measurement.
        phase: String,
        /// The name of the system.
        system: String,
        /// The repetition, from 1.
        rep: u32,
        /// The reason. Tables show its first line.
        why: String,
    },
}

/// The file of raw lines.
pub struct Results {
    file: File,
    /// The lines so far.
    pub lines: Vec<Line>,
}

impl Results {
    pub(super) fn create(path: &Path) -> Result<Self> {
        let file = File::create_new(path).with_context(|| format!("cannot create {}", path.display()))?;
        Ok(Self { file, lines: Vec::new() })
    }

    /// Appends a line to the file, and prints it to stderr.
    pub(super) fn add(&mut self, line: Line) -> Result<()> {
        match &line {
            Line::About { text } => eprintln!("{text}"),
            Line::Row(Row { phase, case, system, rep, metrics, .. }) => {
                let figures = metrics.iter().map(|(name, value)| format!("{name}={value:.2}"));
                let figures: Vec<String> = figures.collect();
                eprintln!("{phase}: {case}: {system} #{rep}: {}", figures.join(" "));
            }
            Line::Missing { phase, system, rep, why } => eprintln!("thalweg-bench: {phase}: {system} #{rep}: {why}"),
        }
        writeln!(self.file, "{}", serde_json::to_string(&line)?).context("cannot write the results")?;
        self.lines.push(line);
        Ok(())
    }
}

/// One figure of one system over all repetitions of a phase.
pub fn values(lines: &[Line], phase: &str, system: &str, metric: &str) -> Vec<f64> {
    let rows = lines.iter().filter_map(|line| match line {
        Line::Row(row) if row.phase == phase && row.system == system => Some(&row.metrics),
        _ => None,
    });
    rows.flatten().filter(|(name, _)| name == metric).map(|(_, value)| *value).collect()
}

pub(super) fn read(path: &Path) -> Result<Vec<Line>> {
    let text = std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
    parse(&text).with_context(|| format!("{} is not a results file", path.display()))
}

pub(super) fn parse(text: &str) -> Result<Vec<Line>> {
    let line = |(number, line)| serde_json::from_str(line).with_context(|| format!("line {}", number + 1));
    text.lines().enumerate().filter(|(_, line)| !line.is_empty()).map(line).collect()
}

/// Serialises metrics as an object that keeps their order.
mod in_order {
    use std::fmt;

    use serde::de::{MapAccess, Visitor};
    use serde::{Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(metrics: &super::Metrics, to: S) -> Result<S::Ok, S::Error> {
        to.collect_map(metrics.iter().map(|(name, value)| (name, value)))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<super::Metrics, D::Error> {
        struct Figures;
        impl<'de> Visitor<'de> for Figures {
            type Value = super::Metrics;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("figures by name")
            }
            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
                let mut metrics = Vec::new();
                while let Some(entry) = map.next_entry()? {
                    metrics.push(entry);
                }
                Ok(metrics)
            }
        }
        from.deserialize_map(Figures)
    }
}

/// Builds [`Metrics`] from names and values.
pub fn metrics(figures: &[(&str, f64)]) -> Metrics {
    figures.iter().map(|(name, value)| ((*name).to_owned(), *value)).collect()
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn lines_round_trip_with_their_column_order() {
        let row = Row {
            phase: "p".to_owned(),
            case: "c".to_owned(),
            system: "s".to_owned(),
            side: Side::Ours,
            rep: 2,
            metrics: vec![("z".to_owned(), 1.0), ("a".to_owned(), 2.5)],
        };
        let lines = [Line::About { text: "x".to_owned() }, Line::Row(row)];
        let text: Vec<String> = lines.iter().map(|line| serde_json::to_string(line).unwrap()).collect();
        assert_eq!(parse(&text.join("\n\n")).unwrap(), lines);
    }

    #[test]
    fn an_invalid_line_is_reported_with_its_number() {
        let error = parse("{\"kind\":\"about\",\"text\":\"x\"}\na\tb\n").unwrap_err();
        assert!(error.to_string().contains("line 2"), "{error:#}");
    }
}
