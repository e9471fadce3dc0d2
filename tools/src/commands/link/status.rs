//! `thalweg link status`

use clap::Args;
use thalweg_messages::link::{
    CutKind, LinkReply, LinkRequest, LinkStatus, MirrorCut, MirrorStatus, PartitionStatus, Stage,
};
use thalweg_text::escape::printable;
use thalweg_text::units::bytes;

use super::{ask, lines, time, unexpected};
use crate::cli::Global;
use crate::cluster::Cluster;
use crate::failure::Failure;
use crate::output::{Table, or_dash};
use crate::repeat::Repeat;

/// Of one link.
const PROBLEMS_MAX: usize = 20;
const MOVED_GROUPS_MAX: usize = 50;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The link's name; all links by default
    name: Option<String>,
    /// Show each partition
    #[arg(long)]
    partitions: bool,
    #[command(flatten)]
    repeat: Repeat,
}

fn fetch(cluster: &mut Cluster, name: Option<String>) -> Result<Vec<LinkStatus>, Failure> {
    if let LinkReply::Status(all) = ask(cluster, LinkRequest::Status { name })? { Ok(all) } else { Err(unexpected()) }
}

pub(super) fn of(cluster: &mut Cluster, name: &str) -> Result<LinkStatus, Failure> {
    fetch(cluster, Some(name.to_owned()))?.pop().ok_or_else(unexpected)
}

pub(super) fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    let (mut cluster, name) = (Cluster::connect(global)?, arguments.name.clone());
    let text: fn(&Vec<LinkStatus>) -> String =
        if arguments.partitions { |all| text_of(all, by_partition) } else { |all| text_of(all, by_topic) };
    arguments.repeat.run(global.output(), move || fetch(&mut cluster, name.clone()), text)
}

fn text_of(all: &[LinkStatus], table: fn(&LinkStatus) -> Table) -> String {
    if all.is_empty() {
        return "this cluster has no links; `thalweg link create --help` says how to add one\n".to_owned();
    }
    let of_link = |link: &LinkStatus| {
        let table = if link.mirrors.is_empty() { "no mirrors\n".to_owned() } else { table(link).render() };
        heading(link) + &table + &lines("", &moved_groups(link)) + &lines("! ", &problems(link))
    };
    all.iter().map(of_link).collect::<Vec<_>>().join("\n")
}

pub(super) fn heading(link: &LinkStatus) -> String {
    let heard = link.silent_ms.map_or("no answer is known".to_owned(), |ms| format!("last heard {} ago", time(ms)));
    let cut = match link.cut_age_ms {
        Some(ms) => format!("; cut from {} ago", time(ms)),
        None if link.has_cuts => "; no cut yet".to_owned(),
        None => String::new(),
    };
    format!("link `{}`: {}; source {}, {heard}{cut}\n", link.spec.name, link.state_name(), printable(&link.spec.from))
}

fn lag(link: &LinkStatus, mirror: &MirrorStatus, partitions: &[PartitionStatus]) -> [String; 3] {
    let is_copied = mirror.stage.is_copying() && partitions.iter().all(|it| it.stop.is_none());
    let Some(lag) = link.lag_of(partitions).filter(|_| is_copied) else { return ["-"; 3].map(str::to_owned) };
    [
        figure(lag.offsets.to_string(), lag.offsets == 0, lag.is_current),
        figure(bytes(lag.bytes), lag.bytes == 0, lag.is_current),
        figure(time(lag.ms), lag.ms == 0, lag.has_all_leaders),
    ]
}

/// A lower bound of zero says nothing.
fn figure(text: String, is_zero: bool, is_exact: bool) -> String {
    match (is_exact, is_zero) {
        (true, _) => text,
        (false, false) => format!(">={text}"),
        (false, true) => "unknown".to_owned(),
    }
}

fn state(mirror: &MirrorStatus, partitions: &[PartitionStatus]) -> String {
    let is_stopped = mirror.stage != Stage::Promoted && partitions.iter().any(|it| it.stop.is_some());
    if is_stopped { "stopped" } else { mirror.stage.name() }.to_owned()
}

pub(super) fn cut_age(cut: Option<&MirrorCut>) -> String {
    let Some(cut) = cut else { return "-".to_owned() };
    let age = cut.age_ms.filter(|_| cut.kind == CutKind::Exact).map_or("none".to_owned(), time);
    if cut.hold.is_some() { format!("{age}, held") } else { age }
}

fn by_topic(link: &LinkStatus) -> Table {
    let mut table = Table::new(["TOPIC", "STATE", "PARTITIONS", "LAG", "BYTES", "TIME", "CUT'S AGE"]);
    for mirror in &link.mirrors {
        let cells = [mirror.name.clone(), state(mirror, &mirror.partitions), mirror.partitions.len().to_string()];
        let cut = cut_age(mirror.cut.as_ref().filter(|_| mirror.stage != Stage::Promoted));
        table.row(cells.into_iter().chain(lag(link, mirror, &mirror.partitions)).chain([cut]));
    }
    table
}

fn by_partition(link: &LinkStatus) -> Table {
    let mut table = Table::new(["TOPIC", "PARTITION", "STATE", "END", "SOURCE'S END", "LAG", "BYTES", "TIME"]);
    for (mirror, it) in link.partitions() {
        let (one, end) = (std::slice::from_ref(it), or_dash(it.end.map(|end| end.offset)));
        let cells = [mirror.name.clone(), it.partition.to_string(), state(mirror, one), end, or_dash(it.source_end)];
        table.row(cells.into_iter().chain(lag(link, mirror, one)));
    }
    table
}

fn moved_groups(link: &LinkStatus) -> Vec<String> {
    let mut all = Vec::new();
    for (group, topics) in link.moved_groups.iter().take(MOVED_GROUPS_MAX) {
        let topics = Vec::from_iter(topics.iter().map(String::as_str)).join(", ");
        all.push(format!("group `{group}` has moved here, and keeps its own positions in {topics:.200}"));
    }
    if link.moved_groups.len() > MOVED_GROUPS_MAX {
        all.push(format!("and {} more groups; --json lists all", link.moved_groups.len() - MOVED_GROUPS_MAX));
    }
    all
}

fn problems(link: &LinkStatus) -> Vec<String> {
    let mut all = link.doubts();
    all.extend(link.all_problems());
    if all.len() > PROBLEMS_MAX {
        let more = format!("and {} more; --json lists all", all.len() - PROBLEMS_MAX);
        all.splice(PROBLEMS_MAX.., [more]);
    }
    all
}
