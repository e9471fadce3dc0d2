//! The first page: health, the last hour, and the topics and groups that stand out.

use std::collections::BTreeMap;

use thalweg_admin::health::{Condition, Health};
use thalweg_messages::admin::Redundancy;
use thalweg_model::security::acl::Operation;

use super::{groups, runbooks, topics};
use crate::figures::{Latest, Point, Sheet};
use crate::http::Reply;
use crate::problem::{Problem, Result};
use crate::ui::format::{count, some};
use crate::ui::{Cell, Chart, Html, Line, Link, Notice, Page, Table, Tone, Unit, facts, side_by_side};
use crate::visit::{On, Visit};

const TOP_ROWS: usize = 5;
const LEADERLESS: &str = "ThalwegPartitionsLeaderless";
const UNDER_REPLICATED: &str = "ThalwegPartitionsUnderReplicated";
const REFUSING: &str = "ThalwegPartitionsRefusingWrites";
const NO_CONTROLLER: &str = "ThalwegControllerLeaderless";

pub(crate) async fn show(visit: &Visit) -> Result<Reply> {
    if !visit.may_see(On::Cluster) {
        return Ok(Reply::redirect(&format!("{}topics", visit.console.base)));
    }
    let figures = &visit.console.figures;
    let (nodes, health, topics, groups) =
        tokio::join!(Nodes::ask(visit), figures.health.latest(), figures.topics.latest(), figures.groups.latest());
    let points = figures.history.points();
    let down = nodes.as_ref().map_or(&[][..], |nodes| &nodes.down);
    let unchecked =
        |problem: &Problem| Notice::new(Tone::Warn, "The health of the partitions is unknown.").says(&problem.message);
    let page = Page::new("Overview")
        .badge(Some(verdict(&health, down)))
        .notices((!down.is_empty()).then(|| of_nodes(Condition::Down, down)))
        .notices(health.problem.iter().map(unchecked))
        .notices(health.value.iter().flat_map(|health| findings(visit, health)))
        .notices(groups.gaps().or_else(|| topics.gaps()))
        .block(summary(visit, nodes.as_ref(), health.value.as_deref(), &topics))
        .blocks(visit.may(Operation::DescribeConfigs, On::Cluster).then(|| charts(&points)))
        .block(side_by_side([busiest(visit, &topics), lagging(visit, &groups)]));
    let has_health = health.value.is_some() || health.problem.is_some();
    Ok(page.live(has_health && topics.is_complete() && !points.is_empty()).reply(visit))
}

/// As this node sees them. That needs no other node.
struct Nodes {
    count: usize,
    down: Vec<i32>,
}

impl Nodes {
    async fn ask(visit: &Visit) -> Option<Self> {
        let (_, all) = thalweg_admin::nodes::all(&mut visit.client()).await.ok()?;
        Some(Self {
            count: all.len(),
            down: all.iter().filter(|node| node.is_fenced).map(|node| node.broker_id.0).collect(),
        })
    }
}

fn verdict(health: &Latest<Health>, nodes_down: &[i32]) -> Cell {
    match (&health.value, &health.problem, nodes_down) {
        (Some(health), _, []) if health.healthy => Cell::badge("Healthy", Tone::Good),
        (None, None, []) => Cell::badge("Checking…", Tone::Plain),
        (None, Some(_), []) => Cell::unknown(),
        _ => Cell::badge("Not healthy", Tone::Bad),
    }
}

fn of_nodes(condition: Condition, nodes: &[i32]) -> Notice {
    let title = format!("Nodes {}: {}", condition.words(), some(nodes.iter().map(|id| format!("node {id}"))));
    match runbook_of(condition) {
        Some(alert) => runbooks::explained(Notice::new(Tone::Bad, &title), alert),
        None => Notice::new(Tone::Plain, &title),
    }
}

const fn runbook_of(condition: Condition) -> Option<&'static str> {
    match condition {
        Condition::Down => Some("ThalwegNodeDown"),
        Condition::Full => Some("ThalwegDriveFull"),
        Condition::OwedVote => Some(NO_CONTROLLER),
        Condition::Damaged => Some("ThalwegReplicaDamaged"),
        Condition::DeadDrive => Some("ThalwegDriveDead"),
        Condition::InMaintenance | Condition::Decommissioning | Condition::LacksKey => None,
    }
}

/// In the words of `thalweg cluster health`.
fn findings(visit: &Visit, health: &Health) -> Vec<Notice> {
    let problem = |tone, title: String, alert| runbooks::explained(Notice::new(tone, &title), alert);
    let of_running_nodes = health.conditions().filter(|(condition, _)| *condition != Condition::Down);
    let mut findings: Vec<_> = of_running_nodes.map(|(condition, nodes)| of_nodes(condition, nodes)).collect();
    findings.extend(health.controller.is_none().then(|| {
        problem(Tone::Bad, "Controller: nobody leads it, or its leader does not respond".into(), NO_CONTROLLER)
    }));
    let partitions = |tone, words: &str, names: &[String], alert| {
        let title = format!("{} {words}", count(names.len(), "partition"));
        (!names.is_empty()).then(|| problem(tone, title, alert).says(&visible_partitions(visit, names)))
    };
    findings.extend(partitions(Tone::Bad, "without leader", &health.without_leader, LEADERLESS));
    let mut refusing = BTreeMap::<_, Vec<_>>::new();
    for it in &health.refusing_writes {
        let reason = if visit.may_see(On::Topic(&it.topic)) { it.reason.as_str() } else { "" };
        refusing.entry(reason).or_default().push(format!("{}-{}", it.topic, it.partition));
    }
    for (reason, names) in refusing.into_iter().take(10) {
        findings.extend(partitions(Tone::Bad, "refusing writes", &names, REFUSING).map(|notice| notice.says(reason)));
    }
    findings.extend(partitions(Tone::Warn, "under-replicated", &health.under_replicated, UNDER_REPLICATED));
    for (node, concern) in health.each_concern() {
        let tone = if concern.is_ailment { Tone::Bad } else { Tone::Warn };
        findings.push(Notice::new(tone, &format!("Node {node}: {}", concern.subject)).says(&concern.message));
    }
    findings.extend(redundancy(visit, &health.redundancy));
    findings.extend(remarks(health));
    findings
}

fn redundancy(visit: &Visit, found: &Redundancy) -> Vec<Notice> {
    let mut notices = Vec::new();
    if !found.single_copy.is_empty() {
        let title = format!("{} with a single copy", count(found.single_copy.len(), "topic"));
        let names = some(found.single_copy.iter().filter(|topic| visit.may_see(On::Topic(topic))));
        let remedy = "Raise each with `thalweg reassign start --topic TOPIC --replication-factor 3`.";
        notices.push(Notice::new(Tone::Warn, &title).says(&names).says(remedy));
    }
    if !found.sharing_racks.is_empty() {
        let title = format!("{} with replicas that share a rack", count(found.sharing_racks.len(), "partition"));
        let names = visible_partitions(visit, &found.sharing_racks);
        let remedy = "The balancer spreads them if they are not pinned, and another rack's node is up and keeps 10 % \
                      of free space.";
        notices.push(Notice::new(Tone::Warn, &title).says(&names).says(remedy));
    }
    notices
}

/// Some of the names, each `topic-partition`, that the user may see.
fn visible_partitions(visit: &Visit, names: &[String]) -> String {
    let is_visible = |name: &&String| name.rsplit_once('-').is_some_and(|(topic, _)| visit.may_see(On::Topic(topic)));
    some(names.iter().filter(is_visible))
}

/// These do not count as unhealthy.
fn remarks(health: &Health) -> impl Iterator<Item = Notice> {
    let versions = health.versions.iter().map(|(version, nodes)| format!("{version} on {}", some(nodes)));
    let versions = format!("Versions differ: {}", versions.collect::<Vec<_>>().join("; "));
    let versions = Notice::new(Tone::Plain, &versions).says("Finish the upgrade (docs/operations/upgrades.md).");
    let open = Notice::new(Tone::Warn, &format!("Nodes open to strangers: {}", some(&health.nodes_open_to_strangers)))
        .says(
            "Any host that reaches them can join as a node. Set `thalweg.rpc.secret.file` \
         (docs/security/tls-and-users.md).",
        );
    [(health.versions.len() > 1).then_some(versions), (!health.nodes_open_to_strangers.is_empty()).then_some(open)]
        .into_iter()
        .flatten()
}

fn summary(visit: &Visit, nodes: Option<&Nodes>, health: Option<&Health>, figures: &Latest<Sheet>) -> Html {
    let visible = topics::visible(visit, false);
    let nodes = nodes.map_or_else(Cell::unknown, |nodes| {
        let note = if nodes.down.is_empty() { "all up".to_owned() } else { format!("{} down", nodes.down.len()) };
        Cell::count(nodes.count).note(note).linked(Some("nodes".to_owned()))
    });
    let controller = health.map_or_else(Cell::none, |health| {
        health.controller.map_or_else(|| Cell::text("None"), |node| Cell::text(format!("Node {node}")))
    });
    let sizes = visible.iter().filter_map(|topic| figures.row(&[&topic.name]).get("topic_size_bytes"));
    facts([
        ("Nodes", nodes),
        ("Controller", controller),
        ("Topics", Cell::count(visible.len()).linked(Some("topics".to_owned()))),
        ("Partitions", Cell::count(visible.iter().map(|topic| topic.partitions.len()).sum::<usize>())),
        ("Stored", topics::size(figures, figures.value.as_ref().map(|_| sizes.sum())).note("in all replicas")),
    ])
}

fn charts(points: &[Point]) -> Html {
    let times_ms: Vec<_> = points.iter().map(|point| point.at_ms).collect();
    let line = |label, value: fn(&Point) -> Option<f64>| Line { label, values: points.iter().map(value).collect() };
    let chart = |title, unit, lines| {
        let empty = match unit {
            _ if points.is_empty() => "Measuring…",
            Unit::Seconds if points.iter().all(|point| point.records_in.is_some()) => {
                "No records were produced in this time."
            }
            _ => "Unknown for this time.",
        };
        Chart { title, unit, times_ms: &times_ms, lines, empty }.html()
    };
    let latency = vec![line("p50", |it| it.produce_p50_seconds), line("p99", |it| it.produce_p99_seconds)];
    side_by_side([
        chart("Throughput", Unit::BytesPerSecond, vec![line("In", |it| it.bytes_in), line("Out", |it| it.bytes_out)]),
        chart("Records", Unit::PerSecond, vec![line("In", |it| it.records_in), line("Out", |it| it.records_out)]),
        chart("Produce latency", Unit::Seconds, latency),
        chart("Largest lag of a group", Unit::Records, vec![line("Records", |it| it.lag_records)]),
    ])
}

fn busiest(visit: &Visit, figures: &Latest<Sheet>) -> Html {
    let visible = topics::visible(visit, false);
    let rows: Vec<_> = visible.iter().map(|topic| (&*topic.name, figures.row(&[&topic.name]))).collect();
    Table::new("Busiest topics", &rows)
        .text("Topic", |(name, _)| topics::cell(visit, name))
        .number("In", |(_, row)| Cell::byte_rate(row.get("topic_produced_bytes_total")))
        .number("Out", |(_, row)| Cell::byte_rate(row.get("topic_fetched_bytes_total")))
        .sorted("-in")
        .top(TOP_ROWS)
        .link(topics::may_create(visit).then(|| Link::new("Create topic", "create-topic")).filter(|_| rows.is_empty()))
        .empty("No topics yet", "Create one here, or with `thalweg topic create greetings`.")
        .html(visit)
}

fn lagging(visit: &Visit, figures: &Latest<Sheet>) -> Html {
    let mut rows: Vec<_> = groups::totals(visit, figures).into_iter().collect();
    rows.retain(|(name, total)| total.stands_out() && visit.may_see(On::Group(name)));
    Table::new("Lagging groups", &rows)
        .text("Group", |(name, _)| groups::cell(name))
        .number("Lag", |(_, total)| total.lag())
        .number("Behind by", |(_, total)| total.age())
        .sorted("-lag")
        .top(TOP_ROWS)
        .empty(
            if figures.value.is_some() { "No group lags" } else { "Measuring…" },
            "Groups whose commits fall behind appear here.",
        )
        .whole(figures.is_whole() || figures.is_pending())
        .html(visit)
}

#[cfg(test)]
mod tests {
    use thalweg_admin::health::Condition::{Damaged, DeadDrive, Down, Full, OwedVote};

    use super::*;

    #[test]
    fn every_problem_has_its_runbook() {
        let of_nodes = [Down, Full, OwedVote, Damaged, DeadDrive].into_iter().filter_map(runbook_of);
        for alert in of_nodes.chain([LEADERLESS, UNDER_REPLICATED, REFUSING, NO_CONTROLLER]) {
            let parts = runbooks::parts(alert).unwrap_or_else(|| panic!("{alert}"));
            assert!(parts.iter().all(|part| part.len() > 20 && !part.contains(['[', ']', '\n'])), "{parts:?}");
        }
    }
}
