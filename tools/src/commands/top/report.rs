//! A view's definition, and its report of one sample.

use std::num::NonZeroUsize;

use serde::Serialize;
use serde_json::{Value, json};

use super::Arguments;
use super::column::{self, Column};
use crate::escape::printable;
use crate::failure::Failure;
use crate::metrics::{NodeSample, Query, Sample};

pub(super) struct Definition {
    pub(super) name: &'static str,
    pub(super) query: Query,
    /// In order of importance: a narrow window omits the last ones.
    pub(super) columns: &'static [Column],
    pub(super) analyse: fn(&Sample) -> Analysis,
}

impl Definition {
    /// The column with this heading or field.
    pub(super) fn column(&self, name: &str) -> Result<&'static Column, Failure> {
        let is_named = |column: &&Column| column.field == name || column.heading.eq_ignore_ascii_case(name);
        self.columns.iter().find(is_named).ok_or_else(|| {
            let headings: Vec<_> = self.columns.iter().map(|column| column.heading).collect();
            Failure::usage(format!("`thalweg top {}` has no column `{name}`", self.name))
                .hint(format!("its columns are {}", headings.join(", ")))
        })
    }
}

/// A view's rows in their default order, and its conclusions.
pub(super) struct Analysis {
    rows: Vec<Value>,
    findings: Vec<String>,
}

impl Analysis {
    pub(super) fn new(rows: &[impl Serialize], findings: impl IntoIterator<Item = Option<String>>) -> Self {
        Self { rows: rows.iter().map(|row| json!(row)).collect(), findings: findings.into_iter().flatten().collect() }
    }
}

/// The item with the largest figure above 0, and that figure.
pub(super) fn largest<T>(items: impl IntoIterator<Item = T>, figure: impl Fn(&T) -> Option<f64>) -> Option<(T, f64)> {
    let figures = items.into_iter().filter_map(|item| figure(&item).map(|figure| (item, figure)));
    figures.filter(|(_, figure)| *figure > 0.0).max_by(|a, b| a.1.total_cmp(&b.1))
}

/// A stable sort, with unknown figures last.
pub(super) fn sort_descending<T>(rows: &mut [T], figure: impl Fn(&T) -> Option<f64>) {
    rows.sort_by(|a, b| figure(b).unwrap_or(f64::MIN).total_cmp(&figure(a).unwrap_or(f64::MIN)));
}

#[derive(Debug, Serialize)]
pub(super) struct Report {
    view: &'static str,
    interval_seconds: f64,
    pub(super) rows: Vec<Value>,
    findings: Vec<String>,
    notes: Vec<String>,
}

impl Report {
    pub(super) fn new(view: &Definition, sample: &Sample, arguments: &Arguments, sort: Option<&Column>) -> Self {
        let Analysis { mut rows, findings } = (view.analyse)(sample);
        if let Some(column) = sort {
            column.sort(&mut rows);
        }
        rows.truncate(arguments.limit.map_or(usize::MAX, NonZeroUsize::get));
        Self {
            view: view.name,
            interval_seconds: arguments.interval.as_secs_f64(),
            rows,
            findings: if sample.has_rates() { findings } else { Vec::new() },
            notes: sample.nodes.iter().filter_map(NodeSample::note).collect(),
        }
    }

    /// The sentences below the table.
    pub(super) fn remarks(&self) -> Vec<String> {
        let notes = self.notes.iter().map(|note| format!("note: {note}"));
        notes.chain(self.findings.iter().cloned()).map(|remark| printable(&remark)).collect()
    }

    pub(super) fn text(&self, view: &Definition) -> String {
        format!("{}\n\n{}", column::table(view.columns, &self.rows, None).join("\n"), self.remarks().join("\n"))
    }
}
