//! The groups' figures from the metrics, with what those could not measure.

use std::collections::HashMap;

use crate::figures::{Latest, Row, Sheet};
use crate::ui::Cell;
use crate::ui::format::amount;
use crate::visit::{On, Visit};

const UNMEASURED: &str = "group_unmeasured_partitions";

/// A group's figures, over the topics that the visitor may see.
#[derive(Clone, Copy, Default)]
pub(in crate::pages) struct Total {
    pub(super) members: Option<f64>,
    topics: usize,
    records: Option<f64>,
    seconds: Option<f64>,
    /// A leader has not responded.
    lacks_partitions: bool,
    uncommitted_records: f64,
    deleted_records: f64,
}

/// By group.
pub(in crate::pages) fn totals<'a>(visit: &Visit, figures: &'a Latest<Sheet>) -> HashMap<&'a str, Total> {
    let mut totals = HashMap::<_, Total>::new();
    for row in figures.rows() {
        let total = totals.entry(row.label("group")).or_default();
        match row.label("topic") {
            "" => total.add_group(&row),
            topic if visit.may_see(On::Topic(topic)) => total.add_topic(&row),
            _ => {}
        }
    }
    totals
}

/// Whether the figures name all groups of each topic. They lack a group in a topic without leaders.
pub(in crate::pages) fn has_all_readers(figures: &Latest<Sheet>) -> bool {
    figures.is_whole() && figures.rows().all(|row| row.get(UNMEASURED) <= Some(0.0))
}

impl Total {
    pub(in crate::pages) fn in_topic(figures: &Latest<Sheet>, row: &Row<'_>) -> Self {
        let mut total = Self::default();
        total.add_group(&figures.row(&["", row.label("group")]));
        total.add_topic(row);
        total
    }

    fn add_group(&mut self, row: &Row<'_>) {
        self.members = row.get("group_members");
        self.lacks_partitions = row.get(UNMEASURED) > Some(0.0);
    }

    fn add_topic(&mut self, row: &Row<'_>) {
        let value = |metric| row.get(metric).unwrap_or(0.0);
        self.topics += 1;
        self.records = Some(self.records.unwrap_or(0.0) + value("group_lag_records"));
        self.seconds = Some(self.seconds.unwrap_or(0.0).max(value("group_lag_seconds")));
        self.uncommitted_records += value("group_uncommitted_records");
        self.deleted_records += value("group_deleted_unread_records");
    }

    fn is_exact(&self) -> bool {
        !self.lacks_partitions && self.uncommitted_records == 0.0
    }

    /// Whether it is not known to have read everything.
    pub(in crate::pages) fn stands_out(&self) -> bool {
        let has_only_members = self.members > Some(0.0) && self.records.is_none();
        self.records > Some(0.0) || self.deleted_records > 0.0 || !self.is_exact() || has_only_members
    }

    pub(in crate::pages) fn lag(&self) -> Cell {
        let note = if self.lacks_partitions {
            "a leader does not respond".to_owned()
        } else if self.deleted_records > 0.0 {
            format!("{} deleted unread", amount(self.deleted_records))
        } else if self.uncommitted_records > 0.0 {
            format!("{} without a commit", amount(self.uncommitted_records))
        } else if self.members.is_some() && self.records.is_none() {
            "no commits".to_owned()
        } else {
            String::new()
        };
        Cell::amount(self.records).at_least_unless(self.is_exact()).note(note)
    }

    pub(in crate::pages) fn age(&self) -> Cell {
        Cell::seconds(self.seconds).at_least_unless(self.is_exact())
    }

    pub(super) fn topics(&self) -> Cell {
        Cell::amount(self.members.map(|_| self.topics as f64)).at_least_unless(!self.lacks_partitions)
    }
}
