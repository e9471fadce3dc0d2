//! The list of topics, and a topic's partitions and consumers.

mod changes;

use std::sync::Arc;

use thalweg_admin::sizes::Sizes;
use thalweg_client::Brokers as _;
use thalweg_client::metadata::Partition;
use thalweg_client::offsets::Moment;
use thalweg_messages::admin::is_under_replicated;
use thalweg_model::metadata::Topic;
use thalweg_model::own_topics::OwnTopic;
use thalweg_model::security::acl::{Operation, ResourceType};

pub(crate) use self::changes::{add_partitions, create, delete, trim};
use super::{groups, store};
use crate::figures::{Latest, Row, Sheet};
use crate::http::Reply;
use crate::params;
use crate::problem::{Problem, Result};
use crate::ui::{Cell, Figure, Html, Link, Notice, Page, Table, Tone, facts, format};
use crate::visit::{On, Visit};

pub(crate) fn path(topic: &str, rest: &str) -> String {
    params::path("topics", topic) + rest
}

pub(crate) fn link(topic: &str) -> Link {
    Link::new(topic, path(topic, ""))
}

/// The records, if the visitor may read them.
pub(crate) fn landing(visit: &Visit, topic: &str) -> String {
    path(topic, if visit.may(Operation::Read, On::Topic(topic)) { "/records" } else { "" })
}

pub(super) fn cell(visit: &Visit, topic: &str) -> Cell {
    Cell::link(topic, landing(visit, topic))
}

pub(super) fn may_create(visit: &Visit) -> bool {
    visit.may_change(Operation::Create, On::Cluster)
        || !visit.console.settings.is_read_only && visit.rights.allow_some(Operation::Create, ResourceType::Topic)
}

pub(crate) fn is_internal(topic: &Topic) -> bool {
    OwnTopic::of(topic).is_some()
}

/// By name.
pub(super) fn visible(visit: &Visit, with_internal: bool) -> Vec<Arc<Topic>> {
    let is_shown =
        |topic: &&Arc<Topic>| (with_internal || !is_internal(topic)) && visit.may_see(On::Topic(&topic.name));
    visit.image().topics.values().filter(is_shown).cloned().collect()
}

/// The heading and the tabs that a topic's pages share.
pub(crate) fn page(visit: &Visit, topic: &Topic) -> Page {
    let (name, on) = (&*topic.name, On::Topic(&topic.name));
    Page::new(name)
        .under(Link::new("Topics", "topics"))
        .badge(is_internal(topic).then(|| Cell::badge("Internal", Tone::Plain)))
        .tab(visit.may(Operation::Read, on), Link::new("Records", path(name, "/records")))
        .tab(true, Link::new("Partitions", path(name, "")))
        .tab(true, Link::new("Consumers", path(name, "/consumers")))
        .tab(true, Link::new("Users", path(name, "/users")))
        .tab(visit.image().tables.named.contains_key(name), Link::new("Table", super::tables::path(name)))
        .tab(visit.may(Operation::DescribeConfigs, on), Link::new("Settings", path(name, "/settings")))
}

/// The replicas of a node that is down or silent are missing from it.
pub(super) fn size(figures: &Latest<Sheet>, bytes: Figure) -> Cell {
    Cell::bytes(bytes.at_least_unless(figures.has_all_replicas()))
}

fn status(figures: &Latest<Sheet>, row: Row<'_>) -> Cell {
    let count = |metric| row.get(metric).filter(|count| *count > 0.0);
    match (
        count("topic_leaderless_partitions"),
        count("topic_under_replicated_partitions"),
        row.get("topic_size_bytes"),
    ) {
        (Some(count), ..) => Cell::badge(format!("{count} without leader"), Tone::Bad),
        (_, Some(count), _) => Cell::badge(format!("{count} under-replicated"), Tone::Warn),
        _ if !figures.is_whole() && !figures.is_pending() => Cell::unknown(),
        (_, _, Some(_)) => Cell::badge("In sync", Tone::Good),
        _ => Cell::none(),
    }
}

pub(super) fn replication_factor(topic: &Topic) -> usize {
    topic.partitions.first().map_or(0, |partition| partition.replicas.len() - partition.removing.len())
}

pub(crate) async fn list(visit: &Visit) -> Result<Reply> {
    let with_internal = visit.query.get("internal").is_some();
    let (figures, topics) = (visit.console.figures.topics.latest().await, visible(visit, with_internal));
    let rows: Vec<_> = topics.iter().map(|topic| (topic, figures.row(&[&topic.name]))).collect();
    let (label, toggled) = if with_internal { ("Hide internal topics", "") } else { ("Show internal topics", "1") };
    let table = Table::new("Topics", &rows)
        .text("Topic", |(topic, _)| cell(visit, &topic.name))
        .sortable("State", |(_, row)| status(&figures, *row))
        .number("Partitions", |(topic, _)| Cell::count(Figure::count(topic.partitions.len())))
        .number("Replicas", |(topic, _)| Cell::count(Figure::count(replication_factor(topic))))
        .number("Size", |(_, row)| size(&figures, row.figure("topic_size_bytes")))
        .number("Records/s", |(_, row)| Cell::count(row.figure("topic_produced_records_total")))
        .number("In", |(_, row)| Cell::byte_rate(row.figure("topic_produced_bytes_total")))
        .number("Out", |(_, row)| Cell::byte_rate(row.figure("topic_fetched_bytes_total")))
        .searchable()
        .sorted("topic")
        .link(Some(Link::new(label, visit.query.with(&[("internal", toggled), ("page", "")]).at("topics"))))
        .empty("No topics yet", "Choose Create topic, or run `thalweg topic create greetings`.")
        .filtered(!visit.sees_all_topics());
    let page = Page::new("Topics")
        .action(visit.console.broker.host().config().has_tables(), Link::new("Tables", "tables"))
        .action(may_create(visit), Link::new("Create topic", "create-topic").primary());
    Ok(page.notices(figures.gaps()).block(table.html(visit)).live(figures.is_complete()).reply(visit))
}

pub(crate) async fn show(visit: &Visit) -> Result<Reply> {
    let topic = visit.topic(visit.name())?;
    let (name, on) = (&*topic.name, On::Topic(&topic.name));
    let (figures, partitions) = tokio::join!(visit.console.figures.topics.latest(), partitions(visit, &topic));
    let row = figures.row(&[name]);
    let summary = facts([
        ("State", status(&figures, row)),
        ("Partitions", Cell::count(Figure::count(topic.partitions.len()))),
        ("Replicas", Cell::count(Figure::count(replication_factor(&topic)))),
        ("Size", size(&figures, row.figure("topic_size_bytes")).note("in all replicas")),
        ("In", Cell::byte_rate(row.figure("topic_produced_bytes_total"))),
        ("Records/s", Cell::count(row.figure("topic_produced_records_total"))),
        ("Out", Cell::byte_rate(row.figure("topic_fetched_bytes_total"))),
    ]);
    let may = |operation| !is_internal(&topic) && visit.may_change(operation, on);
    let page = page(visit, &topic)
        .action(may(Operation::Alter), Link::new("Add partitions", path(name, "/add-partitions")))
        .action(may(Operation::Delete), Link::new("Trim", path(name, "/trim")).danger())
        .action(may(Operation::Delete), Link::new("Delete", path(name, "/delete")).danger())
        .notices(figures.gaps())
        .block(summary)
        .attempt(partitions.map(Html::joined));
    Ok(page.live(figures.is_complete()).reply(visit))
}

/// The table, after the reason if offsets are missing from it.
async fn partitions(visit: &Visit, topic: &Topic) -> Result<Vec<Html>> {
    let mut client = visit.client();
    let described = client.topic(&topic.name).await?;
    let offsets = async {
        let starts = client.offsets(&described, Moment::Earliest).await?;
        Ok::<_, Problem>((starts, client.offsets(&described, Moment::Latest { read_committed: false }).await?))
    };
    let offsets = offsets.await;
    let named: Vec<_> = described.partitions.iter().map(|partition| (&*topic.name, partition)).collect();
    let has_sizes = offsets.is_ok() && visit.may_see(On::Cluster);
    let sizes = if has_sizes { Sizes::of_leaders(&mut client, &named).await.ok() } else { None };
    let remote = if has_sizes { store::partitions(visit, &topic.name).await } else { Vec::new() };
    let in_store = |it: &Partition| remote.iter().find(|remote| remote.partition == it.index);
    let extent = |it: &Partition| {
        offsets.as_ref().ok().and_then(|(starts, ends)| starts.get(it.index).ok().zip(ends.get(it.index).ok()))
    };
    let records =
        |it: &Partition| params::address(&path(&topic.name, "/records"), &[("partition", &it.index.to_string())]);
    let may_read = visit.may(Operation::Read, On::Topic(&topic.name));
    let mut table = Table::new("Partitions", &described.partitions)
        .text("Partition", |it| Cell::id(Some(it.index)).linked(may_read.then(|| records(it))))
        .sortable("State", |it| partition_status(topic, it))
        .sortable("Leader", |it| Cell::id(it.leader))
        .extra("Replicas", |it| Cell::text(format::some(&it.replicas)))
        .extra("In sync", |it| Cell::text(format::some(&it.in_sync)))
        .number("First offset", |it| Cell::offset(extent(it).map(|(start, _)| start)))
        .number("End offset", |it| Cell::offset(extent(it).map(|(_, end)| end)));
    if let Some(sizes) = &sizes {
        table = table
            .number("Size", |it| Cell::bytes(sizes.on_leader(&topic.name, it).map_or(Figure::Unknown, Figure::count)));
    }
    if !remote.is_empty() {
        table = table
            .number("In the store", |it| {
                Cell::bytes(in_store(it).map_or(Figure::Unknown, |it| Figure::count(it.remote_bytes)))
            })
            .number("First local offset", |it| Cell::offset(in_store(it).map(|it| it.local_start)));
    }
    let failure = offsets.as_ref().err().map(|problem| Notice::from(problem).html());
    Ok(failure.into_iter().chain([table.sorted("partition").html(visit)]).collect())
}

pub(super) fn partition_status(topic: &Topic, partition: &Partition) -> Cell {
    let info = usize::try_from(partition.index).ok().and_then(|index| topic.partitions.get(index));
    let adding = info.map_or(0, |info| info.adding.len());
    if partition.leader.is_none() {
        Cell::badge("Without leader", Tone::Bad)
    } else if is_under_replicated(partition.in_sync.len(), partition.replicas.len().saturating_sub(adding)) {
        Cell::badge("Under-replicated", Tone::Warn)
    } else if info.is_some_and(|info| info.is_reassigning()) {
        Cell::badge("Moving", Tone::Plain)
    } else {
        Cell::badge("In sync", Tone::Good)
    }
}

pub(crate) async fn consumers(visit: &Visit) -> Result<Reply> {
    let (topic, figures) = (visit.topic(visit.name())?, visit.console.figures.groups.latest().await);
    let is_shown = |row: &Row<'_>| row.label("topic") == &*topic.name && visit.may_see(On::Group(row.label("group")));
    let rows: Vec<_> = figures.rows().filter(is_shown).collect();
    let table = Table::new("Groups", &rows)
        .text("Group", |row| groups::cell(row.label("group")))
        .number("Members", |row| Cell::count(figures.row(&["", row.label("group")]).figure("group_members")))
        .number("Lag", |row| groups::Total::in_topic(&figures, row).lag())
        .number("Behind by", |row| groups::Total::in_topic(&figures, row).age())
        .searchable()
        .sorted("group")
        .empty(
            if figures.value.is_some() { "No group reads this topic" } else { "Measuring…" },
            "A group appears here once it has committed an offset.",
        )
        .filtered(!visit.sees_all(On::Group))
        .whole(figures.is_pending() || groups::has_all_readers(&figures));
    Ok(page(visit, &topic).notices(figures.gaps()).block(table.html(visit)).live(figures.is_complete()).reply(visit))
}
