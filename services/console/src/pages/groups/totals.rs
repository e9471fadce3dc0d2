//! The groups' figures from the metrics, with what those could not measure.

use std::collections::HashMap;

use crate::figures::{Latest, Row, Sheet};
use crate::ui::format::amount;
use crate::ui::{Cell, Figure};
use crate::visit::{On, Visit};

const UNMEASURED: &str = "group_unmeasured_partitions";

/// A group's figures, over the topics that the visitor may see.
#[derive(Clone, Copy)]
pub(in crate::pages) struct Total {
    pub(super) members: Figure,
    topics: usize,
    records: Figure,
    seconds: Figure,
    /// A leader has not responded.
    lacks_partitions: bool,
    has_hidden_topics: bool,
    uncommitted_records: f64,
    deleted_records: f64,
}

/// By group.
pub(in crate::pages) fn totals<'a>(visit: &Visit, figures: &'a Latest<Sheet>) -> HashMap<&'a str, Total> {
    let mut totals = HashMap::<_, Total>::new();
    for row in figures.rows() {
        let group = row.label("group");
        let total = totals.entry(group).or_insert_with(|| Total::without_topics(figures, group));
        match row.label("topic") {
            "" => {}
            topic if visit.may_see(On::Topic(topic)) => total.add_topic(&row),
            _ => total.has_hidden_topics = true,
        }
    }
    totals
}

/// Whether the group may have offsets in a topic that the visitor may not see.
pub(super) fn has_hidden_topics(visit: &Visit, figures: &Latest<Sheet>, group: &str) -> bool {
    let mut rows = figures.rows().filter(|row| row.label("group") == group).peekable();
    if rows.peek().is_none() || !has_all_readers(figures) {
        return !visit.sees_all_topics();
    }
    rows.map(|row| row.label("topic")).any(|topic| !topic.is_empty() && !visit.may_see(On::Topic(topic)))
}

/// Whether the figures name all groups of each topic. They lack a group in a topic without leaders.
pub(in crate::pages) fn has_all_readers(figures: &Latest<Sheet>) -> bool {
    figures.is_whole() && figures.rows().all(|row| row.get(UNMEASURED) <= Some(0.0))
}

impl Total {
    pub(in crate::pages) fn in_topic(figures: &Latest<Sheet>, row: &Row<'_>) -> Self {
        let mut total = Self::without_topics(figures, row.label("group"));
        total.add_topic(row);
        total
    }

    pub(super) fn without_topics(figures: &Latest<Sheet>, group: &str) -> Self {
        let row = figures.row(&["", group]);
        // A new group appears with the next measurement.
        let members = Some(row.figure("group_members")).filter(|it| *it != Figure::Absent).unwrap_or(Figure::Pending);
        let lag = if members.value().is_some() { Figure::Absent } else { members };
        Self {
            members,
            topics: 0,
            records: lag,
            seconds: lag,
            lacks_partitions: row.get(UNMEASURED) > Some(0.0),
            has_hidden_topics: false,
            uncommitted_records: 0.0,
            deleted_records: 0.0,
        }
    }

    fn add_topic(&mut self, row: &Row<'_>) {
        let value = |metric| row.get(metric).unwrap_or(0.0);
        self.topics += 1;
        self.records = Figure::sum([self.records, row.figure("group_lag_records")]);
        self.seconds = Figure::max([self.seconds, row.figure("group_lag_seconds")]);
        self.uncommitted_records += value("group_uncommitted_records");
        self.deleted_records += value("group_deleted_unread_records");
    }

    fn qualified(&self, lag: Figure) -> Figure {
        lag.with_hidden(self.has_hidden_topics).at_least_unless(self.is_exact())
    }

    fn is_exact(&self) -> bool {
        !self.lacks_partitions && self.uncommitted_records == 0.0
    }

    /// Whether it is not known to have read everything.
    pub(in crate::pages) fn stands_out(&self) -> bool {
        let is_idle = self.records == Figure::Absent && self.members == Figure::Known(0.0);
        let has_read_all = self.records == Figure::Known(0.0) && self.deleted_records == 0.0;
        !(is_idle || has_read_all) || !self.is_exact() || self.has_hidden_topics
    }

    pub(in crate::pages) fn lag(&self) -> Cell {
        let note = if self.lacks_partitions {
            "a leader does not respond".to_owned()
        } else if self.deleted_records > 0.0 {
            format!("{} deleted unread", amount(self.deleted_records))
        } else if self.uncommitted_records > 0.0 {
            format!("{} without a commit", amount(self.uncommitted_records))
        } else if self.records == Figure::Absent && !self.has_hidden_topics {
            "no commits".to_owned()
        } else {
            String::new()
        };
        Cell::count(self.qualified(self.records)).note(note)
    }

    pub(in crate::pages) fn age(&self) -> Cell {
        Cell::seconds(self.qualified(self.seconds))
    }

    pub(super) fn topics(&self) -> Cell {
        let topics = self.members.map(|_| self.topics as f64);
        Cell::count(topics.with_hidden(self.has_hidden_topics).at_least_unless(!self.lacks_partitions))
    }
}
