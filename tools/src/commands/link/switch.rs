//! `thalweg link promote`, `failover` and `drill`. The cluster carries them out, and the command waits.

use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};

use clap::Args;
use serde::Serialize;
use thalweg_client::offsets::Moment;
use thalweg_protocol::lean::LeanCollect as _;
use thalweg_protocol::link::{LinkReply, LinkRequest, LinkStatus, SET_ASIDE_SUFFIX, Stage};
use thalweg_text::time::duration_of;

use super::{ask, connect, lines, status, time, topics_of, unexpected};
use crate::cli::Global;
use crate::cluster::Cluster;
use crate::failure::Failure;
use crate::output::{Table, count, or_dash};
use crate::progress;

const LOOK_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, Args)]
pub(crate) struct Promote {
    /// The link's name
    name: String,
    /// Promote only these mirrors; the link goes on with the others
    #[arg(long, value_name = "EXPRESSION")]
    topics: Option<String>,
    /// The source counts as quiet after this time without a record
    #[arg(long, value_name = "DURATION", default_value = "3s", value_parser = duration_of)]
    quiet: i64,
    /// End a promotion that still waits, and lift the source's fence
    #[arg(long, conflicts_with_all = ["topics", "quiet", "wait"])]
    cancel: bool,
    #[command(flatten)]
    patience: Patience,
}

#[derive(Debug, Args)]
pub(crate) struct Failover {
    /// The link's name
    name: String,
    /// Fail over although no consistent cut has arrived yet
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    patience: Patience,
}

#[derive(Debug, Args)]
struct Patience {
    /// The longest time to wait; the cluster goes on afterwards
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = duration_of)]
    wait: i64,
}

/// The result of a switch.
#[derive(Serialize)]
struct Switched {
    link: String,
    took_ms: u64,
    /// The ages of the source's last answer and of the cut, when the command began.
    silent_ms: Option<u64>,
    cut_age_ms: Option<u64>,
    /// An earlier command had promoted every mirror.
    was_finished: bool,
    partitions: Vec<Ended>,
    /// The number of records in each topic that holds what a failover has removed.
    set_aside: BTreeMap<String, i64>,
    problems: Vec<String>,
}

#[derive(Serialize)]
struct Ended {
    topic: String,
    partition: i32,
    /// The first offset that is not from the source.
    end: i64,
    /// The last known one.
    source_end: Option<i64>,
}

pub(super) fn promote(global: &Global, arguments: &Promote) -> Result<(), Failure> {
    let (mut cluster, name) = (connect(global)?, arguments.name.clone());
    if arguments.cancel {
        let topics = topics_of(&mut cluster, LinkRequest::Cancel { name })?;
        return global
            .output()
            .emit(&topics, |it| format!("the link goes on with {}\n", count(it.len() as u64, "mirror")));
    }
    let request =
        LinkRequest::Promote { name, topics: arguments.topics.clone(), quiet_ms: arguments.quiet.unsigned_abs() };
    let switched = switch(&mut cluster, &arguments.name, request, &arguments.patience)?;
    global.output().emit(&switched, |it| text_of(it, "promoted", String::new()))
}

pub(super) fn fail_over(global: &Global, Failover { name, force, patience }: &Failover) -> Result<(), Failure> {
    let request = LinkRequest::Failover { name: name.clone(), is_forced: *force };
    global.output().emit(&switch(&mut connect(global)?, name, request, patience)?, |it| {
        if it.was_finished {
            return text_of(it, "found", "every mirror was promoted before this command\n".to_owned());
        }
        let heard = it.silent_ms.map_or("is unknown".to_owned(), |ms| format!("was {} old", time(ms)));
        let cut = it.cut_age_ms.map_or("there is no cut, so a transaction may be here in part".to_owned(), |ms| {
            format!("transactions and group offsets are as of a cut that was {} old", time(ms))
        });
        text_of(it, "failed over", format!("the last sign of the source {heard}\n{cut}\n"))
    })
}

fn switch(cluster: &mut Cluster, name: &str, request: LinkRequest, patience: &Patience) -> Result<Switched, Failure> {
    let (began, before) = (Instant::now(), status::of(cluster, name)?);
    let topics = topics_of(cluster, request)?;
    let after = loop {
        let mut status = status::of(cluster, name)?;
        status.mirrors.retain(|mirror| topics.contains(&mirror.name));
        if is_promoted(&status) {
            break status;
        }
        if status.mirrors.iter().any(|mirror| mirror.stage == Stage::Following) {
            return Err(Failure::new("the promotion was cancelled"));
        }
        let reason = status.all_problems().into_iter().next().unwrap_or_else(|| status.state_name().to_owned());
        if began.elapsed().as_millis() > patience.wait.unsigned_abs().into() {
            let hint = format!("it goes on; see `thalweg link status {name}`, or end a promotion with --cancel");
            return Err(Failure::new(format!("the switch is not finished: {reason}")).hint(hint));
        }
        progress::show(thalweg_text::escape::printable(&reason));
        thread::sleep(LOOK_INTERVAL);
    };
    let known: BTreeMap<_, _> =
        before.partitions().map(|(mirror, it)| ((&mirror.name, it.partition), it.source_end)).lean_collect();
    let partitions = after.partitions().map(|(mirror, it)| {
        let (end, known) =
            (it.end.unwrap_or_default().offset, known.get(&(&mirror.name, it.partition)).copied().flatten());
        let source_end = known.max(it.source_end).map(|source_end| source_end.max(end));
        Ended { topic: mirror.name.clone(), partition: it.partition, end, source_end }
    });
    Ok(Switched {
        link: name.to_owned(),
        took_ms: began.elapsed().as_millis() as u64,
        silent_ms: before.silent_ms,
        cut_age_ms: before.cut_age_ms,
        was_finished: !before.mirrors.is_empty() && is_promoted(&before),
        partitions: partitions.collect(),
        set_aside: set_aside(cluster, &after)?,
        problems: after.problems.iter().filter(|problem| problem.starts_with("groups")).cloned().collect(),
    })
}

fn is_promoted(status: &LinkStatus) -> bool {
    status.partitions().all(|(mirror, it)| mirror.stage == Stage::Promoted && it.finished == Some(mirror.stage))
}

fn set_aside(cluster: &mut Cluster, status: &LinkStatus) -> Result<BTreeMap<String, i64>, Failure> {
    let mut counts = BTreeMap::new();
    for topic in cluster.topics()? {
        let mirror = topic.name.strip_suffix(SET_ASIDE_SUFFIX);
        if status.mirrors.iter().any(|it| Some(it.name.as_str()) == mirror) {
            let ends = cluster.offsets(&topic, Moment::Latest { read_committed: false })?;
            counts.insert(topic.name, ends.get(0).unwrap_or_default());
        }
    }
    Ok(counts)
}

fn text_of(switched: &Switched, verb: &str, remarks: String) -> String {
    let mut table = Table::new(["TOPIC", "PARTITION", "COPIED UP TO", "SOURCE'S LAST KNOWN END"]);
    for it in &switched.partitions {
        table.row([it.topic.clone(), it.partition.to_string(), it.end.to_string(), or_dash(it.source_end)]);
    }
    let aside = switched.set_aside.iter().map(|(topic, records)| {
        format!("`{topic}` has {} that were removed at a cut", count(records.unsigned_abs(), "record"))
    });
    let (aside, partitions) = (aside.collect::<Vec<_>>(), count(switched.partitions.len() as u64, "partition"));
    let last = format!("{verb} {partitions} in {}; producers can write here\n", time(switched.took_ms));
    [table.render(), "\n".to_owned(), remarks, lines("", &aside), lines("! ", &switched.problems), last].concat()
}

pub(super) fn drill(global: &Global, name: &str) -> Result<(), Failure> {
    let mut cluster = connect(global)?;
    progress::show("failing over a topic of the drill's own");
    let LinkReply::Drill(drill) = ask(&mut cluster, LinkRequest::Drill { name: name.to_owned() })? else {
        return Err(unexpected());
    };
    global.output().emit(&drill, |it| {
        let (recovery_time, recovery_point) = (time(it.recovery_time_ms), time(it.recovery_point_ms));
        let records = format!("{} of {} had not arrived", it.lost, count(it.written, "record"));
        format!("recovery time:  {recovery_time}\nrecovery point: {recovery_point}; {records}\nthe drill's link and topic are deleted\n")
    })
}
