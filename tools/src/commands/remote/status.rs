//! `thalweg remote status` and `thalweg remote check`

use thalweg_messages::remote::{StoreReply, StoreRequest, StoreStatus};
use thalweg_text::escape::printable;

use super::{ask, emit, status_of};
use crate::cli::Global;
use crate::cluster::Cluster;
use crate::commands::link::{connect, lines, time, unexpected};
use crate::failure::Failure;
use crate::output::{Table, bytes, count, or_dash};
use crate::repeat::Repeat;

const STEPS: [&str; 6] = ["shared", "write", "read", "range", "list", "delete"];

pub(super) fn run(global: &Global, repeat: Repeat) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    repeat.run(global.output(), move || status_of(&mut cluster, None), text_of)
}

fn text_of(status: &StoreStatus) -> String {
    if status.url.is_empty() {
        return "the cluster has no remote store; see docs/operations/remote-storage.md\n".to_owned();
    }
    let folder = match &status.folder {
        _ if !status.is_enabled => "not in use: remote.log.storage.system.enable is false".to_owned(),
        Some(folder) => format!("folder {folder}"),
        None => "not reached yet".to_owned(),
    };
    let interval = status.cut_interval_ms.map_or("cuts are off".to_owned(), |ms| format!("one every {}", time(ms)));
    let cut = status.cut_age_ms.map_or("none".to_owned(), |ms| format!("{} old", time(ms)));
    let (mut table, mut problems) = (Table::new(["node", "in the store", "segments", "waiting"]), Vec::new());
    for it in &status.nodes {
        table.row([it.node.to_string(), bytes(it.remote_bytes), it.segments.to_string(), bytes(it.waiting_bytes)]);
        let restoring = format!("{} wait for their remote segments", count(it.restoring as u64, "restored partition"));
        let all = it.problems.iter().chain((it.restoring > 0).then_some(&restoring));
        problems.extend(all.map(|problem| format!("node {}: {problem}", it.node)));
    }
    if status.is_partial {
        problems.push("some partitions have no leader that answers, so the sizes are lower bounds".to_owned());
    }
    if !status.paused.is_empty() {
        let topics = count(status.paused.len() as u64, "topic");
        problems.push(format!("retention is paused for {topics}; `thalweg remote resume-retention` resumes it"));
    }
    let head = format!("store       {} ({folder})\nnewest cut  {cut} ({interval})\n\n", printable(&status.url));
    [head, table.render(), unnamed(status), lines("! ", &problems)].concat()
}

fn unnamed(status: &StoreStatus) -> String {
    let objects = status.nodes.iter().map(|node| node.unnamed_objects).sum();
    if objects == 0 {
        return String::new();
    }
    let size = bytes(status.nodes.iter().map(|node| node.unnamed_bytes).sum());
    format!(
        "named by nothing, and kept for thalweg.remote.unnamed.retention.ms: {} ({size})\n",
        count(objects, "object")
    )
}

pub(super) fn check(global: &Global) -> Result<(), Failure> {
    let StoreReply::Report(report) = ask(&mut connect(global)?, StoreRequest::Check)? else { return Err(unexpected()) };
    emit(global, &report, |report| {
        let mut table = Table::with_headings(["node"].into_iter().chain(STEPS).chain(["keys"]).map(str::to_uppercase));
        for probe in &report.probes {
            let took = |step| or_dash(probe.steps.iter().find(|it| it.0 == step).map(|(_, ms)| format!("{ms:.0} ms")));
            let keys = or_dash((!probe.keys.is_empty()).then(|| probe.keys.join(",")));
            table.row([probe.node.to_string()].into_iter().chain(STEPS.map(took)).chain([keys]));
        }
        table.render() + if report.faults.is_empty() { "the store passes\n" } else { "" }
    })
}
