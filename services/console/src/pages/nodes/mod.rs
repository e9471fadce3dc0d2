//! The nodes, their drives and cores, and the moves in progress.

mod absence;
mod changes;

use std::collections::BTreeMap;

use thalweg_admin::health::Health;
use thalweg_admin::{nodes, reassign};
use thalweg_client::metadata::join;
use thalweg_messages::admin::NodeState;
use thalweg_model::security::acl::Operation;

pub(crate) use self::changes::{activate, balance, decommission, forget, maintenance};
use super::topics;
use crate::figures::{self, Latest, Row, Sheet};
use crate::http::Reply;
use crate::problem::{Problem, Result};
use crate::ui::{Cell, Figure, Html, Link, Page, Table, Tone, facts, format};
use crate::visit::{On, Visit};

struct Node {
    id: i32,
    address: String,
    rack: Option<String>,
    is_up: bool,
    state: NodeState,
    replicas: usize,
    /// Unknown while the controller has no leader.
    votes: Option<bool>,
    leads_controller: bool,
}

async fn all(visit: &Visit) -> Result<Vec<Node>> {
    visit.require(Operation::Describe, On::Cluster)?;
    let (mut client, image) = (visit.client(), visit.image());
    let quorum = figures::quorum(&client).await;
    let (_, described) = nodes::all(&mut client).await?;
    let mut replicas = BTreeMap::<i32, usize>::new();
    for node in image.topics.values().flat_map(|topic| &topic.partitions).flat_map(|partition| &partition.replicas) {
        *replicas.entry(*node).or_default() += 1;
    }
    let nodes = described.into_iter().map(|node| {
        let id = node.broker_id.0;
        Node {
            id,
            address: join(&node.host, node.port),
            rack: node.rack.map(|rack| rack.to_string()),
            is_up: !node.is_fenced,
            state: image.brokers.get(&id).map(|broker| broker.state).unwrap_or_default(),
            replicas: replicas.get(&id).copied().unwrap_or(0),
            votes: quorum.as_ref().map(|quorum| thalweg_admin::voters::voter(quorum, id).is_some()),
            leads_controller: quorum.iter().any(|quorum| quorum.leader_id.0 == id),
        }
    });
    Ok(nodes.collect())
}

async fn named(visit: &Visit) -> Result<Node> {
    let found = all(visit).await?.into_iter().find(|node| node.id.to_string() == visit.name());
    found.ok_or_else(|| Problem::missing(format!("No node has the id `{}`.", visit.name())))
}

impl Node {
    fn link(&self) -> Link {
        Link::new(&format!("Node {}", self.id), self.path(""))
    }

    fn path(&self, rest: &str) -> String {
        format!("nodes/{}{rest}", self.id)
    }

    fn status(&self, health: &Latest<Health>) -> Cell {
        let mut conditions = health.value.iter().flat_map(|health| health.conditions());
        let ailment = conditions.find(|(condition, nodes)| condition.is_ailment() && nodes.contains(&self.id));
        match (self.is_up, self.state, ailment) {
            (false, ..) => Cell::badge("Down", Tone::Bad),
            (_, NodeState::Maintenance, _) => Cell::badge("In maintenance", Tone::Warn),
            (_, NodeState::Decommissioning, _) => Cell::badge("Decommissioning", Tone::Warn),
            (_, _, Some((condition, _))) => Cell::badge(format!("Up, {}", condition.words()), Tone::Bad),
            _ => Cell::badge("Up", Tone::Good),
        }
    }

    const fn role(&self) -> &'static str {
        match (self.leads_controller, self.votes) {
            (true, _) => "leads the controller",
            (_, Some(true)) => "votes",
            _ => "",
        }
    }

    fn version(&self, health: &Latest<Health>) -> Cell {
        let mut versions = health.value.iter().flat_map(|health| &health.versions);
        versions.find(|(_, nodes)| nodes.contains(&self.id)).map_or_else(
            || if health.is_pending() { Cell::none() } else { Cell::unknown() },
            |(version, _)| Cell::text(version),
        )
    }

    fn rows<'a>(&self, figures: &'a Latest<Sheet>, label: &str) -> Vec<Row<'a>> {
        let id = self.id.to_string();
        figures.rows().filter(|row| row.node() == id && (label.is_empty() || !row.label(label).is_empty())).collect()
    }

    fn total(&self, figures: &Latest<Sheet>, metric: &str) -> Figure {
        match Figure::sum(self.rows(figures, "").iter().map(|row| row.figure(metric))) {
            Figure::Absent => figures.missing(),
            total => total,
        }
    }

    /// The metric counts the controller's Raft group too.
    fn leaders(&self, figures: &Latest<Sheet>) -> Figure {
        self.total(figures, "leaders").map(|groups| (groups - f64::from(u8::from(self.leads_controller))).max(0.0))
    }

    fn drive_use(&self, figures: &Latest<Sheet>) -> Cell {
        drive_use(self.total(figures, "drive_size_bytes"), self.total(figures, "drive_free_bytes"))
    }

    fn load(&self, figures: &Latest<Sheet>) -> Cell {
        let cores = self.rows(figures, "core").len();
        let busy = self.total(figures, "core_busy_seconds_total").map(|busy| busy / cores.max(1) as f64);
        Cell::share(busy).note(if cores == 0 { String::new() } else { format::count(cores, "core") })
    }
}

fn drive_use(size: Figure, free: Figure) -> Cell {
    let note = free.value().map(|free| format!("{} free", format::bytes(free as u64)));
    let used = free.value().map_or(free, |free| size.map(|size| 1.0 - free / size.max(1.0)));
    Cell::share(used).note(note.unwrap_or_default())
}

pub(crate) async fn list(visit: &Visit) -> Result<Reply> {
    let (nodes, figures) = (all(visit).await?, &visit.console.figures);
    let (health, figures, moves) = tokio::join!(figures.health.latest(), figures.nodes.latest(), moves(visit, None));
    let table = Table::new("Nodes", &nodes)
        .text("Node", |it| Cell::link(&format!("Node {}", it.id), it.path("")).note(&it.address).ranked(it.id.into()))
        .text("State", |it| it.status(&health).note(it.role()))
        .text("Version", |it| it.version(&health))
        .text("Rack", |it| Cell::text(it.rack.clone().unwrap_or_default()))
        .number("Cores", |it| it.load(&figures))
        .number("Drives", |it| it.drive_use(&figures))
        .number("Replicas", |it| Cell::count(Figure::count(it.replicas)))
        .number("Leaders", |it| Cell::count(it.leaders(&figures)))
        .number("In", |it| Cell::byte_rate(it.total(&figures, "produced_bytes_total")))
        .number("Out", |it| Cell::byte_rate(it.total(&figures, "fetched_bytes_total")));
    let page = Page::new("Nodes")
        .action(visit.may_change(Operation::Alter, On::Cluster), Link::new("Balance", "balance"))
        .notices(figures.gaps())
        .block(table.html(visit))
        .attempt(moves);
    Ok(page.live(figures.is_complete()).reply(visit))
}

pub(crate) async fn show(visit: &Visit) -> Result<Reply> {
    let (node, figures) = (named(visit).await?, &visit.console.figures);
    let (health, figures, moves) =
        tokio::join!(figures.health.latest(), figures.nodes.latest(), moves(visit, Some(node.id)));
    let total = |metric| node.total(&figures, metric);
    let uptime = total("process_start_time_seconds").map(|start| (crate::now_ms() as f64 / 1000.0 - start).round());
    let summary = facts([
        ("Address", Cell::text(&node.address).note(node.role())),
        ("Rack", Cell::text(node.rack.clone().unwrap_or_default())),
        ("Version", node.version(&health)),
        ("Up for", Cell::seconds(uptime)),
        ("Memory", Cell::bytes(total("process_resident_memory_bytes"))),
        ("Replicas", Cell::count(Figure::count(node.replicas))),
    ]);
    let next_step = absence::next_step(visit, &node).await;
    let may = visit.may_change(Operation::Alter, On::Cluster);
    let (is_leaving, is_active) = (node.state == NodeState::Decommissioning, node.state == NodeState::Active);
    let is_empty = is_leaving && node.replicas == 0;
    let page = Page::new(&format!("Node {}", node.id))
        .under(Link::new("Nodes", "nodes"))
        .badge(Some(node.status(&health)))
        .action(may && is_active, Link::new("Begin maintenance", node.path("/maintenance")))
        .action(
            may && !is_active,
            Link::new(if is_leaving { "Keep the node" } else { "End maintenance" }, node.path("/activate")),
        )
        .action(may && !is_leaving, Link::new("Decommission", node.path("/decommission")).danger())
        .action(may && is_empty && node.votes != Some(false), Link::new("Finish", node.path("/decommission")).primary())
        .action(may && is_empty && !node.is_up, Link::new("Forget", node.path("/forget")).danger())
        .tab(true, Link::new("Status", node.path("")))
        .tab(visit.may(Operation::DescribeConfigs, On::Cluster), Link::new("Settings", node.path("/settings")))
        .notices(next_step)
        .block(summary);
    let page = if node.is_up {
        page.blocks([drives(visit, &node.rows(&figures, "dir")), cores(visit, &node.rows(&figures, "core"))])
    } else {
        page.attempt(absence::partitions_of(visit, node.id).await)
    };
    Ok(page.attempt(moves).live(figures.is_complete()).reply(visit))
}

fn drives(visit: &Visit, rows: &[Row<'_>]) -> Html {
    Table::new("Drives", rows)
        .text("Directory", |row| Cell::code(row.label("dir")))
        .number("Used", |row| drive_use(row.figure("drive_size_bytes"), row.figure("drive_free_bytes")))
        .number("Size", |row| Cell::bytes(row.figure("drive_size_bytes")))
        .number("Replicas", |row| Cell::bytes(row.figure("drive_log_bytes")))
        .number("Written", |row| Cell::byte_rate(row.figure("drive_written_bytes_total")))
        .number("Read", |row| Cell::byte_rate(row.figure("drive_read_bytes_total")))
        .sorted("directory")
        .section()
        .empty("No figures", "The node has not sent any yet.")
        .html(visit)
}

fn cores(visit: &Visit, rows: &[Row<'_>]) -> Html {
    Table::new("Cores", rows)
        .text("Core", |row| Cell::id(row.label("core").parse::<i64>().ok()))
        .number("Busy", |row| Cell::share(row.figure("core_busy_seconds_total")))
        .number("Raft groups", |row| Cell::count(row.figure("partitions")))
        .number("Led", |row| Cell::count(row.figure("leaders")))
        .number("Connections", |row| Cell::count(row.figure("connections")))
        .sorted("core")
        .section()
        .empty("No figures", "The node has not sent any yet.")
        .html(visit)
}

async fn moves(visit: &Visit, node: Option<i32>) -> Result<Html> {
    let mut moves: Vec<_> = reassign::ongoing(&mut visit.client()).await?.into_values().collect();
    moves.retain(|it| {
        visit.may_see(On::Topic(&it.topic)) && node.is_none_or(|node| it.from.contains(&node) != it.to.contains(&node))
    });
    let table = Table::new("Moves in progress", &moves)
        .text("Topic", |it| topics::cell(visit, &it.topic))
        .number("Partition", |it| Cell::id(Some(it.partition)))
        .text("From", |it| Cell::text(format::some(&it.from)))
        .text("To", |it| Cell::text(format::some(&it.to)))
        .empty("No replica is moving", "Balancing, a decommission and `thalweg reassign` move replicas.");
    Ok(table.section().filtered(!visit.sees_all_topics()).html(visit))
}
