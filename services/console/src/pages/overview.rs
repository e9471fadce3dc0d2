//! The first page: health, the last hour, and the topics and groups that stand out.

use std::collections::BTreeMap;

use thalweg_admin::health::{Condition, Health};
use thalweg_messages::admin::Redundancy;
use thalweg_model::security::acl::Operation;

use super::partitions::{self, Trouble};
use super::{groups, links, runbooks, store, topics};
use crate::figures::{Latest, Point, Sheet};
use crate::http::Reply;
use crate::problem::{Problem, Result};
use crate::ui::format::{count, some};
use crate::ui::{Cell, Chart, Figure, Html, Line, Link, Notice, Page, Table, Tone, Unit, facts, side_by_side};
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
    let services = Services::ask(visit).await;
    let points = figures.history.points();
    let down = nodes.as_ref().map_or(&[][..], |nodes| &nodes.down);
    let unchecked =
        |problem: &Problem| Notice::new(Tone::Warn, "The health of the partitions is unknown.").says(&problem.message);
    let page = Page::new("Overview")
        .badge(Some(verdict(&health, down, &services)))
        .notices((!down.is_empty()).then(|| of_nodes(Condition::Down, down)))
        .notices(health.problem.iter().map(unchecked))
        .notices(health.value.iter().flat_map(|health| findings(visit, health)))
        .notices(services.troubles)
        .notices(groups.gaps().or_else(|| topics.gaps()))
        .block(summary(visit, nodes.as_ref(), &health, &topics))
        .blocks(visit.may(Operation::DescribeConfigs, On::Cluster).then(|| charts(&points)))
        .block(side_by_side([busiest(visit, &topics), lagging(visit, &groups)]));
    let has_health = !health.is_pending() && !services.is_pending;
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

/// The links and the remote store, which `thalweg cluster health` leaves out.
#[derive(Default)]
struct Services {
    troubles: Vec<Notice>,
    is_pending: bool,
}

impl Services {
    async fn ask(visit: &Visit) -> Self {
        let figures = &visit.console.figures;
        let mut found = Self::default();
        if !visit.image().links.is_empty() {
            let latest = figures.links.latest().await;
            found.add("the links", &latest, |all| all.iter().filter_map(links::trouble).collect());
        }
        if visit.console.broker.host().config().remote.is_enabled {
            found.add("the remote store", &figures.store.latest().await, |store| store::troubles(visit, store));
        }
        found
    }

    fn add<T>(&mut self, name: &str, latest: &Latest<T>, troubles: impl Fn(&T) -> Vec<Notice>) {
        self.is_pending |= latest.is_pending();
        self.troubles.extend(latest.value.as_deref().map(troubles).unwrap_or_default());
        if let Some(problem) = &latest.problem {
            self.troubles
                .push(Notice::new(Tone::Warn, &format!("The state of {name} is unknown.")).says(&problem.message));
        }
    }
}

fn verdict(health: &Latest<Health>, nodes_down: &[i32], services: &Services) -> Cell {
    match (&health.value, &health.problem, nodes_down) {
        (Some(health), _, []) if health.healthy && !services.troubles.is_empty() => {
            Cell::badge("Needs attention", Tone::Warn)
        }
        (Some(health), _, []) if health.healthy && services.is_pending => Cell::badge("Checking…", Tone::Plain),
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
    let partitions = |trouble: Trouble, names: &[String], alert| {
        (!names.is_empty()).then(|| runbooks::explained(of_partitions(visit, trouble, names), alert))
    };
    findings.extend(partitions(Trouble::Leaderless, &health.without_leader, LEADERLESS));
    let mut refusing = BTreeMap::<_, Vec<_>>::new();
    for it in &health.refusing_writes {
        let reason = if visit.may_see(On::Topic(&it.topic)) { it.reason.as_str() } else { "" };
        refusing.entry(reason).or_default().push(format!("{}-{}", it.topic, it.partition));
    }
    for (reason, names) in refusing.into_iter().take(10) {
        findings.extend(partitions(Trouble::Refusing, &names, REFUSING).map(|notice| notice.says(reason)));
    }
    findings.extend(partitions(Trouble::UnderReplicated, &health.under_replicated, UNDER_REPLICATED));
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
        notices.push(Notice::new(Tone::Warn, &title).says(&names).says(remedy).link(Trouble::SingleCopy.link()));
    }
    if !found.sharing_racks.is_empty() {
        let remedy = "The balancer spreads them if they are not pinned, and another rack's node is up and keeps 10 % \
                      of free space.";
        notices.push(of_partitions(visit, Trouble::SharingRack, &found.sharing_racks).says(remedy));
    }
    notices
}

/// Names some of the partitions that the user may see, and links to all of them.
fn of_partitions(visit: &Visit, trouble: Trouble, names: &[String]) -> Notice {
    let title = format!("{} {}", count(names.len(), "partition"), trouble.words());
    let visible = names.iter().filter(|name| visit.may_see(On::Topic(partitions::split(name).0)));
    Notice::new(trouble.tone(), &title).says(&some(visible)).link(trouble.link())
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

fn summary(visit: &Visit, nodes: Option<&Nodes>, health: &Latest<Health>, figures: &Latest<Sheet>) -> Html {
    let visible = topics::visible(visit, false);
    let nodes = nodes.map_or_else(Cell::unknown, |nodes| {
        let note = if nodes.down.is_empty() { "all up".to_owned() } else { format!("{} down", nodes.down.len()) };
        Cell::count(Figure::count(nodes.count)).note(note).linked(Some("nodes".to_owned()))
    });
    let controller = match &health.value {
        Some(health) => health.controller.map_or_else(|| Cell::text("None"), |node| Cell::text(format!("Node {node}"))),
        None if health.is_pending() => Cell::none(),
        None => Cell::unknown(),
    };
    let of_visible = |figure: Figure| figure.with_hidden(!visit.sees_all_topics());
    let partitions: usize = visible.iter().map(|topic| topic.partitions.len()).sum();
    let sizes = visible.iter().map(|topic| figures.row(&[&topic.name]).figure("topic_size_bytes"));
    let stored = Figure::sum(sizes.chain([Figure::Known(0.0)]));
    facts([
        ("Nodes", nodes),
        ("Controller", controller),
        ("Topics", Cell::count(of_visible(Figure::count(visible.len()))).linked(Some("topics".to_owned()))),
        ("Partitions", Cell::count(of_visible(Figure::count(partitions)))),
        ("Stored", topics::size(figures, of_visible(stored)).note("in all replicas")),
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
        .number("In", |(_, row)| Cell::byte_rate(row.figure("topic_produced_bytes_total")))
        .number("Out", |(_, row)| Cell::byte_rate(row.figure("topic_fetched_bytes_total")))
        .sorted("-in")
        .top(TOP_ROWS)
        .link(topics::may_create(visit).then(|| Link::new("Create topic", "create-topic")).filter(|_| rows.is_empty()))
        .empty("No topics yet", "Create one here, or with `thalweg topic create greetings`.")
        .filtered(!visit.sees_all_topics())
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
        .filtered(!visit.sees_all(On::Group))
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
