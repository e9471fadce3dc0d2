//! `thalweg audit`: reads the audit files of all nodes and merges them by time.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write as _};
use std::thread;
use std::time::Duration;

use clap::Args;
use thalweg_messages::admin::{AdminReply, AdminRequest};
use thalweg_messages::audit::{ACTIONS, Cursor, Event, Filter, Page, Query, matches_action};
use thalweg_messages::pattern::{Alphabet, NamePattern};

use crate::cli::Global;
use crate::cluster::Cluster;
use crate::escape::printable_json;
use crate::failure::Failure;
use crate::near::suggestion;
use crate::output::{Table, count};
use crate::progress;
use crate::time;

const FOLLOW_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Only events of this topic; a trailing * matches a prefix
    #[arg(long, value_parser = |text: &str| NamePattern::parse_prefix(text, Alphabet::Topics))]
    topic: Option<NamePattern>,
    /// Only events of this group; a trailing * matches a prefix
    #[arg(long, value_parser = |text: &str| NamePattern::parse_prefix(text, Alphabet::Any))]
    group: Option<NamePattern>,
    /// Only this user's actions and logins
    #[arg(long)]
    user: Option<String>,
    /// Only this action (topic.delete), category (topic) or verb (delete)
    #[arg(long, value_parser = parse_action)]
    action: Option<String>,
    /// Only events from this time on: an age such as 2h, or 2026-11-20T07:00Z
    #[arg(long, value_name = "TIME", value_parser = parse_time, allow_hyphen_values = true)]
    since: Option<i64>,
    /// Only events before this time
    #[arg(long, value_name = "TIME", value_parser = parse_time, allow_hyphen_values = true, conflicts_with = "follow")]
    until: Option<i64>,
    /// Only failures and denials
    #[arg(long)]
    failed: bool,
    /// Read only this node's files
    #[arg(long, value_name = "ID")]
    node: Option<i32>,
    /// Show the newest N events; 0 shows all
    #[arg(short = 'n', long, value_name = "N", default_value_t = 100)]
    limit: usize,
    /// Keep printing new events
    #[arg(short, long)]
    follow: bool,
}

/// A misspelt action must not look like an empty log.
fn parse_action(text: &str) -> Result<String, String> {
    if ACTIONS.iter().any(|action| matches_action(text, action)) {
        return Ok(text.to_owned());
    }
    Err(suggestion(text, ACTIONS.iter().copied()).unwrap_or_else(|| format!("expected one of {}", ACTIONS.join(", "))))
}

fn parse_time(text: &str) -> Result<i64, String> {
    time::parse(text, time::now_ms())
        .ok_or_else(|| "expected an age such as 90s, 2h or 7d, or a time such as 2026-11-20T07:00Z".to_owned())
}

pub(crate) fn run(global: &Global, arguments: Arguments) -> Result<(), Failure> {
    let Arguments { topic, group, user, action, since, until, failed, node, limit, follow } = arguments;
    let filter = Filter { topic, group, user, action, since_ms: since, until_ms: until, failed };
    let mut reader = Reader { cluster: Cluster::connect(global)?, filter, node, cursors: BTreeMap::new() };
    let found = reader.read(limit)?;
    print(&found.events, global.json, true)?;
    if found.omitted > 0 {
        progress::note(format!("{} not shown; --limit 0 shows all", count(found.omitted, "older event")));
    }
    if follow && found.nodes_read > 0 {
        return reader.follow(global.json, found);
    }
    if let Some(failure) = found.failure() {
        return Err(failure);
    }
    if found.events.is_empty() && !global.json {
        progress::note("no event matches");
    }
    Ok(())
}

struct Reader {
    cluster: Cluster,
    filter: Filter,
    node: Option<i32>,
    cursors: BTreeMap<i32, Cursor>,
}

/// The result of one pass over the nodes.
#[derive(Default)]
struct Found {
    events: Vec<Event>,
    omitted: u64,
    nodes_read: usize,
    failures: BTreeMap<i32, Failure>,
}

impl Found {
    /// Sorts the events by time, and keeps the newest `limit`.
    fn trim(&mut self, limit: usize) {
        self.events.sort_by_key(|event| event.time_ms);
        let excess = if limit == 0 { 0 } else { self.events.len().saturating_sub(limit) };
        self.events.drain(..excess);
        self.omitted += excess as u64;
    }

    fn failure(&self) -> Option<Failure> {
        let code = self.failures.values().next()?.code();
        let reasons: Vec<_> = self.failures.iter().map(|(node, why)| format!("node {node}: {why}")).collect();
        let failure = Failure::new(format!("events may be missing: {}", reasons.join("; ")));
        Some(code.into_iter().fold(failure, Failure::with_code))
    }
}

impl Reader {
    /// Reads each node from its cursor to the end.
    fn read(&mut self, limit: usize) -> Result<Found, Failure> {
        let (_, mut brokers) = self.cluster.nodes()?;
        if let Some(node) = self.node {
            brokers.retain(|broker| broker.broker_id.0 == node);
            if brokers.is_empty() {
                return Err(
                    Failure::new(format!("no node has the id {node}")).hint("`thalweg cluster info` lists them")
                );
            }
        }
        let mut found = Found::default();
        for broker in brokers {
            let node = broker.broker_id.0;
            let read = if broker.is_fenced {
                Err(Failure::new("it is down"))
            } else {
                self.read_node(node, limit, &mut found)
            };
            match read {
                Ok(()) => found.nodes_read += 1,
                Err(failure) => drop(found.failures.insert(node, failure)),
            }
        }
        found.trim(limit);
        Ok(found)
    }

    fn read_node(&mut self, node: i32, limit: usize, found: &mut Found) -> Result<(), Failure> {
        let mut lost = 0_u64;
        let write_error = loop {
            let page = self.page(node)?;
            self.cursors.insert(node, page.next);
            lost = lost.saturating_add(page.lost);
            found.events.extend(page.events);
            if limit > 0 && found.events.len() / 2 > limit {
                found.trim(limit);
            }
            if !page.has_more {
                break page.write_error;
            }
        };
        if lost > 0 {
            progress::note(format!("warning: node {node} lost {}", count(lost, "event")));
        }
        write_error.map_or(Ok(()), |error| Err(Failure::new(format!("it cannot write its audit files: {error}"))))
    }

    fn page(&mut self, node: i32) -> Result<Page, Failure> {
        let query = Query { filter: self.filter.clone(), from: self.cursors.get(&node).copied().unwrap_or_default() };
        match self.cluster.node(node)?.call_admin(&AdminRequest::Audit(Box::new(query)))? {
            Some(AdminReply::Audit(page)) => Ok(page),
            Some(AdminReply::Refused { code, message }) => {
                Err(Failure::refused("cannot read the audit log", code, Some(&message)))
            }
            _ => Err(Failure::new("it has no audit log, because it is not a Thalweg broker")),
        }
    }

    /// Polls until the output is closed. A node that comes back is read from its cursor on.
    fn follow(&mut self, json: bool, mut found: Found) -> Result<(), Failure> {
        let mut reported = BTreeSet::new();
        loop {
            for (node, failure) in found.failures.iter().filter(|(node, _)| !reported.contains(*node)) {
                progress::note(format!("warning: node {node}: {failure}; retrying"));
            }
            reported = found.failures.into_keys().collect();
            thread::sleep(FOLLOW_INTERVAL);
            found = self.read(0).unwrap_or_else(|failure| {
                let failures = self.cursors.keys().map(|node| (*node, failure.clone())).collect();
                Found { failures, ..Found::default() }
            });
            print(&found.events, json, false)?;
        }
    }
}

fn print(events: &[Event], json: bool, with_heading: bool) -> Result<(), Failure> {
    progress::finish();
    let mut stdout = io::stdout().lock();
    let written = if json || events.is_empty() {
        events.iter().try_for_each(|event| writeln!(stdout, "{}", printable_json(&serde_json::to_string(event)?)))
    } else {
        let mut table =
            Table::new(["time", "node", "principal", "address", "client", "action", "resource", "result", "details"]);
        events.iter().for_each(|event| table.row(cells(event)));
        table.render().lines().skip(usize::from(!with_heading)).try_for_each(|line| writeln!(stdout, "{line}"))
    };
    written.map_err(|error| Failure::output(&error))
}

fn cells(event: &Event) -> [String; 9] {
    let client = event.client.clone().unwrap_or_default();
    let details = event.details.iter().map(|(name, value)| format!("{}={}", quoted(name), quoted(value)));
    let groups = client.groups.iter().map(|group| format!("in={}", quoted(group)));
    let details: Vec<_> =
        details.chain(groups).chain((event.count > 1).then(|| format!("count={}", event.count))).collect();
    [
        quoted(&event.time),
        event.node.to_string(),
        quoted(&client.principal),
        quoted(&client.address),
        quoted(&client.id),
        quoted(&event.action),
        quoted(&format!("{}:{}", event.resource_type, event.resource)),
        quoted(&event.result),
        details.join(" "),
    ]
}

/// Quotes text with which a client could fake a column or a row, or control the terminal.
fn quoted(text: &str) -> String {
    match text {
        "" => "-".to_owned(),
        _ if text.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'"') => text.to_owned(),
        _ => format!("{text:?}"),
    }
}
