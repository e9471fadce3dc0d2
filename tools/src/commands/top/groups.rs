//! `thalweg top groups`: the lag of each group on each topic.

use serde::Serialize;

use super::column::Column;
use super::column::Unit::{Name, Number, Seconds};
use super::report::{Analysis, Definition, largest, sort_descending};
use crate::metrics::{Query, Sample, Selection};
use crate::output::count;

pub(super) const VIEW: Definition = Definition {
    name: "groups",
    query: Query { prefixes: &["group_"], detail: "topic" },
    columns: &[
        Column::new("group", "group", Name),
        Column::new("topic", "topic", Name),
        Column::new("lag", "lag_records", Number),
        Column::new("age", "lag_seconds", Seconds),
        Column::new("trend", "trend", Name),
        Column::new("lag/s", "lag_records_per_second", Number),
        Column::new("members", "members", Number),
        Column::new("protocol", "protocol", Name),
        Column::new("node", "node", Name),
    ],
    analyse,
};

#[derive(Serialize)]
struct Row<'a> {
    group: &'a str,
    topic: Option<&'a str>,
    lag_records: Option<u64>,
    lag_seconds: Option<f64>,
    lag_records_per_second: Option<f64>,
    trend: Option<&'static str>,
    members: Option<u64>,
    protocol: Option<&'a str>,
    /// The coordinator.
    node: i32,
}

fn analyse(sample: &Sample) -> Analysis {
    let mut rows = Vec::new();
    for node in &sample.nodes {
        for ([name], group) in node.metrics().by(["group"]) {
            let topics = group.by(["topic"]);
            rows.extend(topics.values().map(|topic| row(node.id, name, &group, topic)));
            if topics.is_empty() {
                rows.push(row(node.id, name, &group, &Selection::default()));
            }
        }
    }
    rows.sort_by_key(|row| row.group);
    sort_descending(&mut rows, |row| row.lag_records.map(|lag| lag as f64));
    let worst = rows.first().and_then(lagging).unwrap_or_else(|| "No group has a measured lag.".to_owned());
    Analysis::new(&rows, [Some(worst), unmeasured(sample)])
}

fn row<'a>(node: i32, name: &'a str, group: &Selection<'a>, topic: &Selection<'a>) -> Row<'a> {
    let lag_records = topic.total("group_lag_records");
    // A node repeats its last measurement if the next is slow. In a new one, a constant lag has a different age.
    let is_repeated =
        |change: f64| change == 0.0 && lag_records != Some(0) && topic.rate("group_lag_seconds") == Some(0.0);
    let change = topic.rate("group_lag_records").filter(|change| !is_repeated(*change));
    Row {
        group: name,
        topic: topic.label("topic"),
        lag_records,
        lag_seconds: topic.max("group_lag_seconds"),
        lag_records_per_second: change,
        trend: change.map(|change| match change {
            ..0.0 => "shrinking",
            0.0 => "steady",
            _ => "growing",
        }),
        members: group.total("group_members"),
        protocol: group.label("protocol"),
        node,
    }
}

fn lagging(row: &Row) -> Option<String> {
    let records = count(row.lag_records.filter(|lag| *lag > 0)?, "record");
    let age = row.lag_seconds.map(|age| format!(", up to {} old", Seconds.format(age))).unwrap_or_default();
    let trend = row.trend.map(|trend| format!(" The lag is {trend}.")).unwrap_or_default();
    let members = if row.members == Some(0) { " The group has no members." } else { "" };
    Some(format!("Group `{}` lags most: {records} of `{}`{age}.{trend}{members}", row.group, row.topic?))
}

fn unmeasured(sample: &Sample) -> Option<String> {
    let groups = sample.metrics().by(["group"]);
    let (([name], _), partitions) = largest(groups, |(_, group)| group.sum("group_unmeasured_partitions"))?;
    Some(format!("The lag of `{name}` omits {} whose leader did not respond.", count(partitions as u64, "partition")))
}
