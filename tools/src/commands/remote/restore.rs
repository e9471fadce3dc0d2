//! `thalweg cluster restore` and `thalweg topic restore`

use clap::Args;
use thalweg_protocol::remote::{Job, Report, Source};

use super::backup::about;
use super::run_job;
use crate::cli::Global;
use crate::failure::Failure;
use crate::output::{Table, bytes};

#[derive(Debug, Args)]
pub(crate) struct From {
    /// The backup to restore [default: the newest cut]
    #[arg(long, value_name = "NAME")]
    backup: Option<String>,
    /// The id or the folder of the cluster that has written it
    #[arg(long)]
    cluster: Option<String>,
    /// Show what would be restored, and change nothing
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Topic {
    /// The topic's name in the cut
    topic: String,
    /// Restore it under this name
    #[arg(long = "as", value_name = "NAME")]
    name: Option<String>,
    #[command(flatten)]
    from: From,
}

impl From {
    fn source(&self) -> Source {
        Source { cluster: self.cluster.clone(), backup: self.backup.clone() }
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
        let paused = "no restored record expires until `thalweg remote resume-retention`\n";
        let (verb, paused) = if self.dry_run { ("would restore", "") } else { ("restored", paused) };
        [&table.render(), "\n", &about(report, verb), paused].concat()
    }
}

pub(crate) fn cluster(global: &Global, from: &From) -> Result<(), Failure> {
    run_job(global, Job::RestoreCluster { source: from.source(), is_dry: from.dry_run }, |it| from.text(it))
}

pub(crate) fn topic(global: &Global, Topic { topic, name, from }: &Topic) -> Result<(), Failure> {
    let (name, topic) = (name.as_ref().unwrap_or(topic).clone(), topic.clone());
    run_job(global, Job::RestoreTopic { source: from.source(), topic, name, is_dry: from.dry_run }, |it| from.text(it))
}
