//! `thalweg group lag`

use clap::Args;
use serde::{Serialize, Serializer};
use thalweg_admin::groups::lag::{self, GroupLag, Stretch};

use super::find::Known;
use crate::cli::Global;
use crate::cluster::{Cluster, wait_each, warn_of_unknown_offset};
use crate::escape::printable;
use crate::failure::Failure;
use crate::output::{Table, count, or_dash};
use crate::repeat::Repeat;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The groups to show; by default, all groups with offsets
    #[arg(value_name = "GROUP")]
    groups: Vec<String>,
    /// Only these topics
    #[arg(long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,
    #[command(flatten)]
    repeat: Repeat,
}

#[derive(Serialize)]
struct Lags {
    groups: Vec<GroupLag>,
    /// The reason that groups, or parts of their lag, may be missing.
    #[serde(rename = "incomplete", skip_serializing_if = "Option::is_none", serialize_with = "as_text")]
    omission: Option<Failure>,
}

#[expect(clippy::ref_option, reason = "serde passes a reference to the field")]
fn as_text<S: Serializer>(omission: &Option<Failure>, serializer: S) -> Result<S::Ok, S::Error> {
    omission.as_ref().map(Failure::to_string).serialize(serializer)
}

pub(crate) fn run(global: &Global, arguments: Arguments) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    if arguments.repeat.watch {
        return arguments.repeat.run(global.output(), move || lags(&mut cluster, &arguments), watched_text);
    }

    let report = lags(&mut cluster, &arguments)?;
    global.output().emit(&report, text)?;
    // A script that waits for a lag of 0 must not go on.
    report.omission.map_or(Ok(()), Err)
}

fn has_unknown_part(group: &GroupLag) -> bool {
    group.partitions.iter().any(|partition| partition.error.is_some())
}

fn lags(cluster: &mut Cluster, arguments: &Arguments) -> Result<Lags, Failure> {
    let names = &arguments.groups;
    let known = if names.is_empty() { Known::all(cluster)? } else { Known::with(cluster, names)? };
    let mut report = Lags { groups: Vec::new(), omission: None };

    let mut wanted = Vec::new();
    if names.is_empty() {
        wanted.extend(&known.groups);
        report.omission = known.whole.clone().err();
    }
    for name in names {
        match known.named(name) {
            Ok(listed) => wanted.push(listed),
            Err(failure) if names.len() == 1 || known.whole.is_ok() => return Err(failure),
            Err(failure) => report.omission = Some(failure),
        }
    }

    for lag in wait_each(lag::of_listed(cluster.brokers(), &wanted, &arguments.topics)) {
        match lag {
            Ok(lag) => report.groups.push(lag),
            Err(failure) if names.len() == 1 => return Err(failure),
            Err(failure) => report.omission = report.omission.or(Some(failure)),
        }
    }

    for row in report.groups.iter().flat_map(|group| &group.partitions) {
        if let Some(error) = &row.error {
            warn_of_unknown_offset(&row.topic, error);
        }
    }

    if let Some(group) = report.groups.iter().find(|group| has_unknown_part(group)) {
        let unknown = Failure::new(format!("a part of the lag of group `{}` is unknown", group.group))
            .hint("`thalweg cluster health` shows the partitions without a leader");
        report.omission.get_or_insert(unknown);
    }
    check_topics(cluster, &report, &arguments.topics)?;
    Ok(report)
}

/// A mistyped topic would have a lag of 0. A deleted one is shown for as long as a group has offsets in it.
fn check_topics(cluster: &mut Cluster, report: &Lags, topics: &[String]) -> Result<(), Failure> {
    let is_shown = |topic: &str| report.groups.iter().flat_map(|group| &group.partitions).any(|row| row.topic == topic);
    let others: Vec<&str> = topics.iter().map(String::as_str).filter(|topic| !is_shown(topic)).collect();
    if !others.is_empty() {
        cluster.topics_named(&others)?;
    }
    Ok(())
}

fn text(lags: &Lags) -> String {
    lags.groups.iter().map(text_of).collect::<Vec<_>>().join("\n")
}

/// A watch has no exit status that could tell of missing groups.
fn watched_text(lags: &Lags) -> String {
    let warning = lags.omission.as_ref().map(|omission| format!("warning: {}\n", printable(&omission.to_string())));
    warning.unwrap_or_default() + &text(lags)
}

fn text_of(group: &GroupLag) -> String {
    let bound = if has_unknown_part(group) { "at least " } else { "" };
    let text = format!("group {}: {}, lag {bound}{}\n", printable(&group.group), group.state, group.lag);
    if group.partitions.is_empty() {
        return text + "nothing committed\n";
    }
    let mut table = Table::new(["topic", "partition", "committed", "end", "lag", "member", "client", "host"]);
    for row in &group.partitions {
        table.row([
            row.topic.clone(),
            row.partition.to_string(),
            or_dash(row.committed),
            or_dash(row.end_offset),
            or_dash(row.lag),
            or_dash(row.member.as_ref()),
            or_dash(row.client_id.as_ref()),
            or_dash(row.host.as_ref()),
        ]);
    }
    text + &table.render() + &notes(group)
}

fn notes(group: &GroupLag) -> String {
    let note = |stretch: &Stretch, finding: String| {
        format!("note: {}-{} {finding}\n", printable(&stretch.topic), stretch.partition)
    };
    let records = |stretch: &Stretch| count(stretch.records.unsigned_abs(), "record");
    let uncommitted = group
        .without_commit
        .iter()
        .map(|log| note(log, format!("has {} and no commit; the lag omits them", records(log))));
    let deleted = group.deleted_unread.iter().map(|lost| note(lost, format!("had {} deleted unread", records(lost))));
    let awaited = group.awaited_transactions().map(|open| {
        note(open, format!("has an open transaction at offset {}; read_committed waits there", open.offset))
    });
    uncommitted.chain(deleted).chain(awaited).collect()
}
