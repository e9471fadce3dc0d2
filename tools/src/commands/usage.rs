//! `thalweg usage`

use std::collections::BTreeMap;

use clap::{Args, ValueEnum};
use serde::Serialize;
use thalweg_admin::usage;
use thalweg_messages::usage::{DAY_MS, Total, UnusedTopic, UsageReply, UsageRequest, Volume};
use thalweg_protocol::ErrorCode;
use thalweg_text::files::cells::quote;

use crate::cli::Global;
use crate::cluster::{Cluster, wait};
use crate::failure::Failure;
use crate::output::{Table, bytes, commas, or_dash};
use crate::{progress, time};

const GIB: f64 = (1_u64 << 30) as f64;

#[derive(Debug, Args)]
#[command(after_help = "Usage is kept by whole days in UTC. Examples:
  thalweg usage --since 2026-11-01 --until 2026-12-01 --by space --csv
  thalweg usage --unused 30d")]
pub(crate) struct Arguments {
    /// The start of the period: 2026-11-01, or how long ago, such as 7d
    #[arg(long, value_name = "TIME", default_value = "30d", value_parser = time_of, allow_hyphen_values = true)]
    since: i64,
    /// Its end, which it does not include
    #[arg(long, value_name = "TIME", default_value = "now", value_parser = time_of, allow_hyphen_values = true)]
    until: i64,
    /// Add up the rows of each space, or of each user
    #[arg(long, value_name = "PART")]
    by: Option<Part>,
    /// Only this space
    #[arg(long)]
    space: Option<String>,
    /// List the topics that nobody has written or read for this long, such as 30d
    #[arg(long, value_name = "DURATION", value_parser = time::duration_of, conflicts_with_all = ["since", "until", "by"])]
    unused: Option<i64>,
    /// Print CSV
    #[arg(long, conflicts_with = "json")]
    csv: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Part {
    Space,
    User,
}

#[derive(Serialize)]
struct Totals {
    /// The period, widened to whole days.
    since_ms: i64,
    until_ms: i64,
    usage: Vec<Row>,
    /// The reasons why the figures may be too low.
    caveats: Vec<String>,
}

/// A name is absent for the topics outside all spaces, for unknown writers, and in a sum over all.
#[derive(Default, Serialize)]
struct Row {
    space: Option<String>,
    user: Option<String>,
    #[serde(flatten)]
    volume: Volume,
    stored_bytes: u64,
}

#[derive(Serialize)]
struct Unused {
    unused: Vec<UnusedTopic>,
    caveats: Vec<String>,
}

fn time_of(text: &str) -> Result<i64, &'static str> {
    time::parse(text, time::now_ms()).ok_or("expected a time such as 2026-11-01, or how long ago, such as 7d")
}

pub(crate) fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    if arguments.since >= arguments.until {
        return Err(Failure::usage("the period is empty").hint("--until must lie after --since"));
    }
    let since_ms = arguments.since.div_euclid(DAY_MS) * DAY_MS;
    let until_ms = ((arguments.until - 1).div_euclid(DAY_MS) + 1).saturating_mul(DAY_MS);
    let request =
        arguments.unused.map_or(UsageRequest::Totals { since_ms, until_ms }, |for_ms| UsageRequest::Unused { for_ms });

    let mut cluster = Cluster::connect(global)?;
    let mut reply = wait(usage::ask(cluster.brokers(), request))?;
    if let Some(space) = &arguments.space {
        reply.totals.retain(|total| total.space == *space);
        reply.unused.retain(|topic| topic.space == *space);
        if reply.totals.is_empty() && reply.unused.is_empty() {
            // A mistyped name must not pass for an idle space.
            wait(thalweg_admin::spaces::contents(cluster.brokers(), space, &[]))?;
        }
    }
    reply.gaps.iter().for_each(|gap| progress::note(format!("warning: {gap}")));

    let outcome = check_whole(&reply);
    let caveats = usage::caveats(&reply).collect();
    if arguments.unused.is_some() {
        let text = if arguments.csv { unused_csv } else { unused_table };
        global.output().emit(&Unused { unused: reply.unused, caveats }, text)?;
    } else {
        let totals = Totals { since_ms, until_ms, usage: rows_of(reply.totals, arguments.by), caveats };
        global.output().emit(&totals, if arguments.csv { totals_csv } else { totals_table })?;
    }
    outcome
}

fn check_whole(reply: &UsageReply) -> Result<(), Failure> {
    if reply.silent_nodes.is_empty() {
        return Ok(());
    }
    Err(Failure::new(format!(
        "the output is incomplete, because these nodes have not answered: {}",
        commas(&reply.silent_nodes)
    ))
    .with_code(ErrorCode::BrokerNotAvailable)
    .hint("each node keeps the accounts of its own clients; `thalweg cluster health` shows the nodes that are down"))
}

fn rows_of(totals: Vec<Total>, by: Option<Part>) -> Vec<Row> {
    let name = |name: String, part: Part| (!name.is_empty() && by.is_none_or(|by| by == part)).then_some(name);
    let mut rows = BTreeMap::new();
    for total in totals {
        let space = name(total.space, Part::Space);
        let user = name(total.user, Part::User);
        let row = rows.entry((space.clone(), user.clone())).or_insert(Row { space, user, ..Row::default() });
        row.volume += total.volume;
        row.stored_bytes += total.stored_bytes;
    }
    rows.into_values().collect()
}

fn day(unix_ms: i64) -> String {
    time::format_ms(unix_ms).split('T').next().unwrap_or_default().to_owned()
}

fn totals_table(totals: &Totals) -> String {
    let mut table = Table::new(["space", "user", "written", "read", "GiB-days", "stored now"]);
    for row in &totals.usage {
        table.row([
            or_dash(row.space.as_ref()),
            or_dash(row.user.as_ref()),
            bytes(row.volume.written_bytes),
            bytes(row.volume.read_bytes),
            format!("{:.2}", row.volume.stored_byte_hours / GIB / 24.0),
            bytes(row.stored_bytes),
        ]);
    }
    format!("from {} through {}, in UTC\n{}", day(totals.since_ms), day(totals.until_ms - 1), table.render())
}

fn totals_csv(totals: &Totals) -> String {
    let mut text = "first_day,last_day,space,user,written_bytes,read_bytes,stored_byte_hours,stored_bytes\n".to_owned();
    for Row { space, user, volume, stored_bytes } in &totals.usage {
        let cells = [
            day(totals.since_ms),
            day(totals.until_ms - 1),
            quote(space.as_deref().unwrap_or_default()),
            quote(user.as_deref().unwrap_or_default()),
            volume.written_bytes.to_string(),
            volume.read_bytes.to_string(),
            format!("{:.0}", volume.stored_byte_hours),
            stored_bytes.to_string(),
        ];
        text += &format!("{}\n", cells.join(","));
    }
    text
}

fn unused_table(report: &Unused) -> String {
    let mut table = Table::new(["topic", "space", "last use", "idle since", "stored"]);
    for topic in &report.unused {
        table.row([
            topic.topic.clone(),
            or_dash((!topic.space.is_empty()).then_some(&topic.space)),
            or_dash(topic.last_use_ms.map(time::format_ms)),
            time::format_ms(topic.idle_since_ms),
            bytes(topic.stored_bytes),
        ]);
    }
    table.render()
}

fn unused_csv(report: &Unused) -> String {
    let mut text = "topic,space,last_use,idle_since,stored_bytes\n".to_owned();
    for topic in &report.unused {
        let cells = [
            quote(&topic.topic),
            quote(&topic.space),
            topic.last_use_ms.map(time::format_ms).unwrap_or_default(),
            time::format_ms(topic.idle_since_ms),
            topic.stored_bytes.to_string(),
        ];
        text += &format!("{}\n", cells.join(","));
    }
    text
}
