//! `thalweg space list` and `describe`

use thalweg_admin::spaces;
use thalweg_messages::space::{SpaceList, SpaceReport, SpaceStatus};
use thalweg_protocol::ErrorCode;

use crate::cli::Global;
use crate::cluster::{Cluster, wait};
use crate::failure::Failure;
use crate::near::suggestion;
use crate::output::{Table, bytes, or_dash};
use crate::progress;

pub(super) fn list(global: &Global) -> Result<(), Failure> {
    let list = wait(spaces::list(Cluster::connect(global)?.brokers()))?;
    if list.has_hidden && !global.json {
        progress::note("note: the cluster has further spaces, which this user may not see");
    }
    global.output().emit(&list, table_of)
}

fn table_of(list: &SpaceList) -> String {
    let mut table = Table::new(["space", "prefix", "owner", "contact", "partitions", "max bytes", "state"]);
    for status in &list.spaces {
        let space = &status.space;
        let text = |text: &String| or_dash((!text.is_empty()).then_some(text));
        table.row([
            space.name.clone(),
            space.prefix.clone(),
            text(&space.owner),
            text(&space.contact),
            within(status.partitions.to_string(), space.max_partitions),
            or_dash(space.max_bytes.map(bytes)),
            state_of(status),
        ]);
    }
    table.render()
}

fn within(used: String, budget: Option<impl std::fmt::Display>) -> String {
    match budget {
        Some(budget) => format!("{used} of {budget}"),
        None => used,
    }
}

fn state_of(status: &SpaceStatus) -> String {
    let words = [(status.is_full, "full"), (status.space.is_protected, "protected")];
    let words: Vec<&str> = words.into_iter().filter(|(holds, _)| *holds).map(|(_, word)| word).collect();
    or_dash((!words.is_empty()).then(|| words.join(", ")))
}

/// One space, or an error that names those with a similar name.
pub(super) fn named(cluster: &mut Cluster, name: &str) -> Result<SpaceReport, Failure> {
    wait(spaces::describe(cluster.brokers(), name)).map_err(|failure| {
        if failure.code() != Some(ErrorCode::ResourceNotFound) {
            return failure;
        }
        let known = wait(spaces::list(cluster.brokers())).unwrap_or_default().spaces;
        let similar = suggestion(name, known.iter().map(|status| status.space.name.as_str()));
        failure.hint(similar.unwrap_or_else(|| "`thalweg space list` shows the spaces that you may see".to_owned()))
    })
}

pub(super) fn describe(global: &Global, name: &str) -> Result<(), Failure> {
    let report = named(&mut Cluster::connect(global)?, name)?;
    global.output().emit(&report, text_of)
}

fn text_of(report: &SpaceReport) -> String {
    let SpaceStatus { space, partitions, is_full } = &report.status;
    let mut table = Table::with_headings(["space".to_owned(), space.name.clone()]);
    let stored = report.stored_bytes.map_or_else(|| "unknown".to_owned(), bytes);
    table.row(["partitions".to_owned(), within(partitions.to_string(), space.max_partitions)]);
    table.row(["stored".to_owned(), within(stored, space.max_bytes.map(bytes))]);
    for (part, value) in spaces::parts(space).into_iter().filter(|(part, _)| !part.starts_with("max ")) {
        table.row([part, value]);
    }

    let full = is_full.then(|| "The space is full, so producers are refused.".to_owned());
    let remarks: Vec<String> = full.into_iter().chain(misfits(report)).collect();
    format!("{}\n{}", table.render(), remarks.join("\n"))
}

/// A sentence for each bound and budget that existing topics break.
pub(crate) fn misfits(report: &SpaceReport) -> impl Iterator<Item = String> {
    let further =
        (report.further_misfits > 0).then(|| format!("{} further bounds are broken.", report.further_misfits));
    report.misfits.iter().cloned().chain(further)
}
