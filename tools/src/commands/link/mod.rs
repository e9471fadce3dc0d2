//! `thalweg link`: mirrors of another cluster's topics, and the switch to them.

mod define;
mod drill;
mod hand_back;
mod outcome;
mod status;
mod switch;

use std::time::Duration;

use clap::{Args, Subcommand};
use serde::Serialize;
use thalweg_messages::admin::{AdminReply, AdminRequest};
use thalweg_messages::link::{LinkReply, LinkRequest, Problem};
use thalweg_text::escape::printable;
use thalweg_tools_base::consent::Accept;

use crate::cli::Global;
use crate::cluster::Cluster;
use crate::failure::Failure;
use crate::output::count;

/// Follows each command that begins another history.
const FORKS_HINT: &str =
    "for positions that applications keep outside the cluster, `thalweg topic describe` shows the forks";
/// A node may wait for the other cluster before it answers.
const ANSWER_TIME_MIN: Duration = Duration::from_secs(90);

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Mirror topics of another cluster into this one, at the same offsets
    Create(define::Create),
    /// Show the links of this cluster, their lag and their problems
    #[command(alias = "list")]
    Status(status::Arguments),
    /// Change a link's address, login, topics or bandwidth
    Alter(define::Alter),
    /// Wait until the source is quiet and everything has arrived, then make the mirrors writable
    Promote(switch::Promote),
    /// Make the mirrors writable now, without the source, and fence that when it answers again
    Failover(switch::Failover),
    /// Make the old source a mirror of this cluster, after a promotion or a failover
    Failback(define::Failback),
    /// Make topics of this cluster mirrors again, from the prefix that they have in common with a source
    Follow(define::Follow),
    /// Give groups that have committed in this cluster's mirrors the source's positions again
    HandBack(hand_back::Arguments),
    /// Measure the recovery time on a topic of its own, and the recovery point there and on the link
    Drill(Named),
    /// Go on with partitions whose records the source has deleted before they were copied
    Resume(Selected),
    /// Let producers write to topics of this cluster again that a promotion or a failover has fenced
    Unfence(Topics),
    /// Delete a link; promoted topics stay
    Delete(Delete),
}

#[derive(Debug, Args)]
pub(crate) struct Named {
    /// The link's name
    name: String,
}

#[derive(Debug, Args)]
pub(crate) struct Topics {
    /// A regular expression for whole topic names; commas separate alternatives
    #[arg(long, value_name = "EXPRESSION", value_parser = crate::expression::parse)]
    topics: String,
}

#[derive(Debug, Args)]
pub(crate) struct Selected {
    /// The link's name
    name: String,
    #[command(flatten)]
    topics: Topics,
}

#[derive(Debug, Args)]
pub(crate) struct Delete {
    /// The link's name
    name: String,
    /// Also delete the mirrors that are not promoted, with their records
    #[arg(long)]
    with_mirrors: bool,
    #[command(flatten)]
    accept: Accept,
}

#[derive(Serialize)]
struct Changed {
    topics: Vec<String>,
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<(), Failure> {
    let change = |request, text: fn(String) -> String| {
        let changed = Changed { topics: topics_of(&mut connect(global)?, request)? };
        global.output().emit(&changed, |it| text(count(it.topics.len() as u64, "topic")) + "\n")
    };
    match command {
        Command::Create(arguments) => define::create(global, arguments),
        Command::Status(arguments) => status::run(global, arguments),
        Command::Alter(arguments) => define::alter(global, arguments),
        Command::Promote(arguments) => switch::promote(global, arguments),
        Command::Failover(arguments) => switch::fail_over(global, arguments),
        Command::Failback(arguments) => define::fail_back(global, arguments),
        Command::Follow(arguments) => define::follow(global, arguments),
        Command::HandBack(arguments) => hand_back::run(global, arguments),
        Command::Drill(Named { name }) => drill::run(global, name),
        Command::Resume(Selected { name, topics }) => {
            let request = LinkRequest::Resume { name: name.clone(), topics: topics.topics.clone() };
            change(request, |topics| {
                format!(
                    "resumed {topics}; the records that the source has deleted are skipped\n\
                     a partition with an open transaction starts over; with `--ignore log-start`, its records move \
                     to TOPIC.set-aside"
                )
            })
        }
        Command::Unfence(Topics { topics }) => {
            change(LinkRequest::Unfence { topics: topics.clone() }, |topics| format!("unfenced {topics}"))
        }
        Command::Delete(arguments) => delete(global, arguments),
    }
}

fn delete(global: &Global, arguments: &Delete) -> Result<(), Failure> {
    let name = &arguments.name;
    let with_mirrors = arguments.with_mirrors;
    let mut cluster = connect(global)?;
    let problems = status::of(&mut cluster, name).map(|status| status.problems).unwrap_or_default();
    let is_unfenced = problems.iter().any(|line| Problem::is_among(line, &[Problem::Unfenced]));

    let request = LinkRequest::Delete { name: name.clone(), with_mirrors, accept: arguments.accept.consent() };
    let topics = topics_of(&mut cluster, request)?;
    global.output().emit(&Changed { topics }, |changed| {
        let mirrors = count(changed.topics.len() as u64, "topic");
        let done = if with_mirrors { format!("deleted the link and {mirrors}") } else { "deleted the link".to_owned() };
        let warning = if is_unfenced { "! the old site was not fenced, and takes writes if it returns\n" } else { "" };
        format!("{warning}{done}\n")
    })
}

pub(super) fn connect(global: &Global) -> Result<Cluster, Failure> {
    // The first attempt fails within the user's own timeout.
    drop(Cluster::connect(global)?);
    Cluster::connect(&Global { timeout: global.timeout.max(ANSWER_TIME_MIN.as_secs()), ..global.clone() })
}

fn ask(cluster: &mut Cluster, request: LinkRequest) -> Result<LinkReply, Failure> {
    match cluster.admin(&AdminRequest::Link(Box::new(request))).map_err(explain_unknown)? {
        AdminReply::Link(reply) => Ok(*reply),
        _ => Err(unexpected()),
    }
}

fn topics_of(cluster: &mut Cluster, request: LinkRequest) -> Result<Vec<String>, Failure> {
    if let LinkReply::Topics(topics) = ask(cluster, request)? { Ok(topics) } else { Err(unexpected()) }
}

/// The broker's release may lack the request.
fn explain_unknown(failure: Failure) -> Failure {
    if !failure.to_string().contains("unreadable admin request") {
        return failure;
    }
    Failure::new("the broker does not support this request").hint("upgrade the cluster first")
}

pub(super) fn unexpected() -> Failure {
    Failure::new("the broker's reply does not fit the request")
}

/// One line for each, with a label. The source has chosen some of the words.
pub(super) fn lines<'a>(label: &str, texts: impl IntoIterator<Item = &'a String>) -> String {
    texts.into_iter().map(|text| format!("{label}{}\n", printable(text))).collect()
}

pub(super) fn time(ms: u64) -> String {
    match ms {
        0..1000 => format!("{ms} ms"),
        1000..120_000 => format!("{:.1} s", ms as f64 / 1000.0),
        120_000..7_200_000 => format!("{} min", ms / 60_000),
        _ => format!("{} h", ms / 3_600_000),
    }
}
