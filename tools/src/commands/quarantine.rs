//! `thalweg quarantine`: the records that nodes keep because their partitions may lack them.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::{ArgGroup, Args, Subcommand};
use serde::Serialize;
use thalweg_messages::admin::{AdminReply, AdminRequest};
use thalweg_messages::loss::Losses;
use thalweg_messages::quarantine::{QuarantineReply, QuarantineRequest, Quarantined};
use thalweg_tools_base::commands::log::BatchPrinter;
use thalweg_tools_base::consent::{self, Accept};

use crate::cli::Global;
use crate::cluster::Cluster;
use crate::failure::Failure;
use crate::output::Table;

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// List the entries of all nodes
    List(Selection),
    /// Print an entry's records, or save its segments
    Read(ReadArguments),
    /// Let `cluster recover` continue a partition without a leader from an entry
    Offer(EntryLocation),
    /// Delete entries for good
    Empty(EmptyArguments),
}

#[derive(Debug, Args)]
pub(crate) struct Selection {
    /// Only this node's entries
    #[arg(long)]
    node: Option<i32>,
    /// Only this topic's entries
    #[arg(long)]
    topic: Option<String>,
    /// Only the entry with this path
    #[arg(long, requires = "node")]
    path: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct EntryLocation {
    /// The entry's path, as listed
    path: String,
    /// The node that has the entry
    #[arg(long)]
    node: i32,
}

#[derive(Debug, Args)]
pub(crate) struct ReadArguments {
    #[command(flatten)]
    location: EntryLocation,
    /// Save the segments in this directory, in Kafka's format
    #[arg(long, value_name = "DIRECTORY")]
    to: Option<PathBuf>,
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("which").args(["node", "topic", "all"]).multiple(true).required(true)))]
pub(crate) struct EmptyArguments {
    #[command(flatten)]
    selection: Selection,
    /// The entries of all nodes and topics
    #[arg(long, conflicts_with_all = ["node", "topic"])]
    all: bool,
    /// Delete them; the default is a dry run
    #[arg(long)]
    execute: bool,
    #[command(flatten)]
    accept: Accept,
}

#[derive(Serialize)]
struct Listed {
    node: i32,
    #[serde(flatten)]
    entry: Quarantined,
}

#[derive(Default, Serialize)]
struct Listing {
    entries: Vec<Listed>,
    /// The nodes whose entries are unknown, with the reasons.
    unread: BTreeMap<i32, String>,
    /// The number of kept write-ahead logs that `--topic` has left out, although they may have its records.
    unselected_logs: usize,
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    match command {
        Command::List(selection) => {
            let listing = list(&mut cluster, selection)?;
            global.output().emit(&listing, |listing| text_of(listing) + &remark_on_logs(listing))?;
            check_complete(&listing)
        }
        Command::Read(arguments) => read(global, &mut cluster, arguments),
        Command::Offer(EntryLocation { path, node }) => {
            let request = QuarantineRequest::Offer { path: path.clone() };
            let QuarantineReply::Offered(path) = ask(&mut cluster, *node, request)? else { return Err(misfit()) };
            let text = format!("the entry is now {path}, and node {node} reports it to `thalweg cluster recover`\n");
            global.output().emit(&BTreeMap::from([("offered", path)]), |_| text.clone())
        }
        Command::Empty(arguments) => empty(global, &mut cluster, arguments),
    }
}

fn ask(cluster: &mut Cluster, node: i32, request: QuarantineRequest) -> Result<QuarantineReply, Failure> {
    match cluster.node(node)?.call_admin(&AdminRequest::Quarantine(request))? {
        Some(AdminReply::Quarantine(reply)) => Ok(reply),
        Some(AdminReply::Refused { code, message }) => {
            Err(Failure::refused("the node has refused the request", code, Some(&message)))
        }
        _ => Err(misfit()),
    }
}

fn misfit() -> Failure {
    Failure::new("the broker's reply does not fit the request")
}

fn list(cluster: &mut Cluster, selection: &Selection) -> Result<Listing, Failure> {
    let nodes = match selection.node {
        Some(node) => vec![node],
        None => cluster.nodes()?.1.iter().map(|broker| broker.broker_id.0).collect(),
    };

    let mut listing = Listing::default();
    for node in nodes {
        let read = entries_of(cluster, node).and_then(|entries| {
            listing.entries.extend(entries.into_iter().map(|entry| Listed { node, entry }));
            check_drives(cluster, node)
        });
        if let Err(failure) = read {
            listing.unread.insert(node, failure.to_string());
        }
    }
    if let Some(path) = &selection.path {
        listing.entries.retain(|listed| Path::new(&listed.entry.path) == Path::new(path));
    }
    if selection.topic.is_some() {
        listing.unselected_logs = listing.entries.iter().filter(|listed| listed.entry.topic.is_none()).count();
        listing.entries.retain(|listed| listed.entry.topic == selection.topic);
    }
    Ok(listing)
}

fn entries_of(cluster: &mut Cluster, node: i32) -> Result<Vec<Quarantined>, Failure> {
    let mut entries: Vec<Quarantined> = Vec::new();
    loop {
        let after = entries.last().map(|entry| entry.path.clone());
        match ask(cluster, node, QuarantineRequest::List { after })? {
            QuarantineReply::Entries(page) if page.is_empty() => return Ok(entries),
            QuarantineReply::Entries(page) => entries.extend(page),
            _ => return Err(misfit()),
        }
    }
}

fn check_drives(cluster: &mut Cluster, node: i32) -> Result<(), Failure> {
    let QuarantineReply::DeadDrives(dirs) = ask(cluster, node, QuarantineRequest::DeadDrives)? else {
        return Err(misfit());
    };
    if dirs.is_empty() { Ok(()) } else { Err(Failure::new(format!("node {node} cannot read {}", dirs.join(", ")))) }
}

fn check_complete(listing: &Listing) -> Result<(), Failure> {
    if listing.unread.is_empty() {
        return Ok(());
    }
    let mut reasons = Vec::new();
    for (node, why) in &listing.unread {
        let names_node = why.starts_with(&format!("node {node} "));
        reasons.push(if names_node { why.clone() } else { format!("node {node}: {why}") });
    }
    Err(Failure::new(format!("some quarantines are unknown: {}", reasons.join("; "))))
}

fn text_of(listing: &Listing) -> String {
    if listing.entries.is_empty() {
        return "no entry was found\n".to_owned();
    }

    let number = |value: Option<i64>| value.map_or_else(|| "-".to_owned(), |value| value.to_string());
    let mut table = Table::new(["node", "topic", "partition", "start", "end", "epoch", "bytes", "remark", "path"]);
    for Listed { node, entry } in &listing.entries {
        table.row([
            node.to_string(),
            entry.topic.clone().unwrap_or_else(|| "-".to_owned()),
            number(entry.partition.map(i64::from)),
            number(entry.start_offset),
            number(entry.end_offset),
            number(entry.epoch.map(i64::from)),
            entry.size_bytes.to_string(),
            remark_on(entry).to_owned(),
            entry.path.clone(),
        ]);
    }
    table.render()
}

fn remark_on_logs(listing: &Listing) -> String {
    match listing.unselected_logs {
        0 => String::new(),
        count => format!(
            "--topic leaves out the kept write-ahead logs ({count}), which may have its records too; \
             `thalweg quarantine list` shows them\n"
        ),
    }
}

const fn remark_on(entry: &Quarantined) -> &'static str {
    if entry.topic.is_none() {
        "write-ahead log"
    } else if entry.is_topic_gone {
        "topic is gone"
    } else if entry.is_offered {
        "offered"
    } else {
        "-"
    }
}

fn read(global: &Global, cluster: &mut Cluster, arguments: &ReadArguments) -> Result<(), Failure> {
    let location = &arguments.location;
    let request = QuarantineRequest::Segments { path: location.path.clone() };
    let QuarantineReply::Segments(segments) = ask(cluster, location.node, request)? else { return Err(misfit()) };

    let mut printer = BatchPrinter::new(global);
    for segment in segments {
        let name = PathBuf::from(format!("{segment:020}.log"));
        if let Some(dir) = &arguments.to {
            save(cluster, location, segment, &dir.join(name))?;
        } else {
            download(cluster, location, segment, |piece| printer.print(&name, piece))?;
            printer.end_segment(&name);
        }
    }
    printer.finish()
}

fn save(cluster: &mut Cluster, location: &EntryLocation, segment: i64, path: &Path) -> Result<(), Failure> {
    let unwritable = |error: std::io::Error| Failure::new(format!("cannot write {}: {error}", path.display()));
    fs::create_dir_all(path.parent().unwrap_or(path)).map_err(unwritable)?;
    let mut file = File::create_new(path).map_err(unwritable)?;
    download(cluster, location, segment, |piece| file.write_all(piece).map_err(unwritable))?;
    // The operator may empty the quarantine next.
    file.sync_all().map_err(unwritable)
}

fn download(
    cluster: &mut Cluster,
    location: &EntryLocation,
    segment: i64,
    mut take: impl FnMut(&[u8]) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let mut position = 0;
    loop {
        let request = QuarantineRequest::Read { path: location.path.clone(), segment, position };
        let QuarantineReply::Piece(text) = ask(cluster, location.node, request)? else { return Err(misfit()) };
        let piece = STANDARD.decode(text).map_err(|_| misfit())?;
        if piece.is_empty() {
            return Ok(());
        }
        take(&piece)?;
        position += piece.len() as u64;
    }
}

#[derive(Serialize)]
struct Emptied {
    #[serde(flatten)]
    listing: Listing,
    losses: Losses,
    deleted: bool,
}

fn empty(global: &Global, cluster: &mut Cluster, arguments: &EmptyArguments) -> Result<(), Failure> {
    let mut listing = list(cluster, &arguments.selection)?;
    if arguments.selection.path.is_some() && listing.entries.is_empty() {
        check_complete(&listing)?;
        return Err(Failure::new("no entry matches this path").hint("`thalweg quarantine list` shows the paths"));
    }

    let mut failures = Vec::new();
    if arguments.execute {
        let accept = arguments.accept.consent();
        losses_of(&listing).check(&accept)?;
        listing.entries.retain(|Listed { node, entry }| {
            let path = entry.path.clone();
            let request = QuarantineRequest::Delete { path, size_bytes: entry.size_bytes, accept: accept.clone() };
            let Err(failure) = ask(cluster, *node, request) else { return true };
            failures.push(failure.context(format!("cannot delete {} on node {node}", entry.path)));
            false
        });
    }

    let emptied = Emptied { losses: losses_of(&listing), listing, deleted: arguments.execute };
    if failures.is_empty() || !emptied.listing.entries.is_empty() {
        global.output().emit(&emptied, |emptied| text_of_emptied(emptied) + &remark_on_logs(&emptied.listing))?;
    }

    let complete = check_complete(&emptied.listing);
    let failed = failures.len();
    let Some(first) = failures.into_iter().next() else { return complete };
    let failure = first.also(format!("{failed} of {} deletions failed", failed + emptied.listing.entries.len()));
    Err(match complete {
        Ok(()) => failure,
        Err(unread) => failure.also(unread),
    })
}

fn losses_of(listing: &Listing) -> Losses {
    listing.entries.iter().map(|listed| listed.entry.loss()).collect()
}

fn text_of_emptied(emptied: &Emptied) -> String {
    let table = text_of(&emptied.listing);
    if emptied.listing.entries.is_empty() {
        table
    } else if emptied.deleted {
        table + "these entries are deleted\n"
    } else {
        table + &consent::render(&emptied.losses) + "nothing was changed: --execute deletes these entries\n"
    }
}
