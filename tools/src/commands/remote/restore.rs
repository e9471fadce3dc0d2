//! `thalweg cluster restore` and `thalweg topic restore`

use clap::Args;
use thalweg_messages::remote::{Job, Report, RestorePoint, UnsetOffset};
use thalweg_protocol::parse_uuid;
use thalweg_text::time;
use thalweg_tools_base::consent::{self, Accept};
use uuid::Uuid;

use super::backup::about;
use super::{await_job, jobs};
use crate::cli::Global;
use crate::commands::group::reset_file::{self, Row};
use crate::commands::link::lines;
use crate::failure::Failure;
use crate::output::{Table, bytes};

const AFTERWARDS: &str = "no restored record expires until `thalweg remote resume-retention`; its --dry-run shows which \
    would\n`thalweg topic describe TOPIC` shows where its history forks, for positions kept outside the cluster\n";

#[derive(Debug, Args)]
pub(crate) struct From {
    /// The backup to restore [default: the newest cut]
    #[arg(long, value_name = "NAME")]
    backup: Option<String>,
    /// Take no cut after this time, such as 2026-11-20T07:00 (UTC), 2026-11-20T09:00+02:00 or -2h
    #[arg(long, value_name = "TIME", value_parser = parse_time, allow_hyphen_values = true, conflicts_with = "backup")]
    at: Option<i64>,
    /// The id or the folder of the cluster that has written it
    #[arg(long, allow_hyphen_values = true)]
    cluster: Option<String>,
    /// Take the newest cut although the store lacks some of its records
    #[arg(long)]
    accept_loss: bool,
    #[command(flatten)]
    accept: Accept,
    /// Show what would be restored, and change nothing
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Topic {
    /// The topic's name in the cut
    topic: String,
    /// The topic's id, if several topics have had the name
    #[arg(long, value_parser = parse_id, allow_hyphen_values = true)]
    id: Option<Uuid>,
    /// Restore it under this name
    #[arg(long = "as", value_name = "NAME")]
    name: Option<String>,
    #[command(flatten)]
    from: From,
}

fn parse_time(text: &str) -> Result<i64, &'static str> {
    let text = text.strip_prefix('@').unwrap_or(text);
    time::parse(text, time::now_ms()).ok_or("expected a time such as 2026-11-20T07:00, -2h or 1795158000000")
}

fn parse_id(text: &str) -> Result<Uuid, &'static str> {
    parse_uuid(text).map(Uuid::from_bytes).ok_or("expected the 22 characters of a topic's id")
}

impl From {
    fn source(&self, global: &Global, topic_id: Option<Uuid>) -> Result<RestorePoint, Failure> {
        // A broker before 0.4.0 would ignore these options, and restore another cut. It refuses the list of jobs.
        if self.at.is_some() || topic_id.is_some() || self.accept_loss {
            jobs::running(global).map_err(|failure| failure.or_hint("`thalweg` needs brokers of 0.4.0 or later"))?;
        }

        Ok(RestorePoint {
            cluster: self.cluster.clone(),
            backup: self.backup.clone(),
            at_ms: self.at,
            topic_id,
            accepts_loss: self.accept_loss,
            consent: self.accept.consent(),
        })
    }

    fn run(&self, global: &Global, job: Job) -> Result<(), Failure> {
        let report = await_job(global, job)?;
        global.output().emit(&report, |report| self.text(report))?;

        let Some(fault) = report.faults.first() else { return Ok(()) };
        let failure = Failure::new(format!("the restore is incomplete: {fault}"));
        let Some(unset) = report.unset_offsets.first() else { return Err(failure) };
        Err(failure.hint(how_to_set(unset.is_share)))
    }

    fn text(&self, report: &Report) -> String {
        let mut table = Table::new(["topic", "partitions", "offsets", "size"]);
        for topic in report.cut.iter().flat_map(|cut| &cut.topics) {
            let offsets: i64 = topic.partitions.iter().map(|(start, end)| end - start).sum();
            table.row([
                topic.name.clone(),
                topic.partitions.len().to_string(),
                offsets.to_string(),
                bytes(topic.size_bytes),
            ]);
        }
        let verb = if report.faults.is_empty() { "restored" } else { "restored, WITH FAULTS," };
        let (verb, afterwards) = if self.dry_run { ("would restore", "") } else { (verb, AFTERWARDS) };

        let mut text = [&table.render(), "\n", &about(report, verb), afterwards].concat();
        text += &lines("", &report.remarks);
        text += &consent::render(&report.losses);
        text += &lines("! ", &report.faults);
        text + &offsets_text(&report.unset_offsets)
    }
}

/// One file for the consumer groups and one for the share groups, each after its command.
pub(crate) fn offsets_text(offsets: &[UnsetOffset]) -> String {
    let row = |unset: &UnsetOffset| Row {
        group: Some(unset.group.clone()),
        topic: unset.topic.clone(),
        partition: unset.partition,
        offset: unset.offset,
    };

    let mut text = String::new();
    for is_share in [false, true] {
        let rows: Vec<_> = offsets.iter().filter(|unset| unset.is_share == is_share).map(row).collect();
        if !rows.is_empty() {
            text += &format!("\nthese offsets are not set; {}\n{}", how_to_set(is_share), reset_file::render(&rows));
        }
    }
    text
}

fn how_to_set(is_share: bool) -> String {
    let flag = if is_share { " --share" } else { "" };
    format!(
        "stop the groups' members, save the printed offsets in a file, and run \
         `thalweg group reset-offsets GROUP…{flag} --from-file FILE --execute`"
    )
}

pub(crate) fn cluster(global: &Global, from: &From) -> Result<(), Failure> {
    from.run(global, Job::RestoreCluster { source: from.source(global, None)?, is_dry: from.dry_run })
}

pub(crate) fn topic(global: &Global, Topic { topic, id, name, from }: &Topic) -> Result<(), Failure> {
    let (name, topic) = (name.as_ref().unwrap_or(topic).clone(), topic.clone());
    from.run(global, Job::RestoreTopic { source: from.source(global, *id)?, topic, name, is_dry: from.dry_run })
}
