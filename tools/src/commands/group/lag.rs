//! `thalweg group lag`

use clap::Args;
use serde::Serialize;
use thalweg_admin::groups::lag::{self, GroupLag, Stretch};

use super::find;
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
}

pub(crate) fn run(global: &Global, arguments: Arguments) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    let text = |lags: &Lags| lags.groups.iter().map(text_of).collect::<Vec<_>>().join("\n");
    if arguments.repeat.watch {
        return arguments.repeat.run(global.output(), move || lags(&mut cluster, &arguments), text);
    }

    let whole = if arguments.groups.is_empty() { find::check_whole(&mut cluster) } else { Ok(()) };
    let report = lags(&mut cluster, &arguments)?;
    global.output().emit(&report, text)?;
    whole?;

    // A script that waits for a lag of 0 must not go on.
    match report.groups.iter().find(|group| has_unknown_part(group)) {
        Some(group) => Err(Failure::new(format!("a part of the lag of group `{}` is unknown", group.group))
            .hint("`thalweg cluster health` shows the partitions without a leader")),
        None => Ok(()),
    }
}

fn has_unknown_part(group: &GroupLag) -> bool {
    group.partitions.iter().any(|partition| partition.error.is_some())
}

fn lags(cluster: &mut Cluster, arguments: &Arguments) -> Result<Lags, Failure> {
    let all = find::all(cluster)?;
    let wanted = if arguments.groups.is_empty() {
        all.iter().collect()
    } else {
        find::each_among(cluster, &all, &arguments.groups)?
    };

    let mut groups = Vec::new();
    for lag in wait_each(lag::of_listed(cluster.brokers(), &wanted, &arguments.topics)) {
        let lag = lag?;
        for (topic, error) in lag.partitions.iter().filter_map(|it| Some((&it.topic, it.error.as_ref()?))) {
            warn_of_unknown_offset(topic, error);
        }
        groups.push(lag);
    }
    Ok(Lags { groups })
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
