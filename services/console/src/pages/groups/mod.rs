//! The list of groups, and a group's members and lag.

mod changes;
mod diagnosis;
mod observations;
mod totals;

use std::collections::BTreeMap;

use futures::future::join_all;
use thalweg_admin::groups::lag::{GroupLag, PartitionLag, of_described};
use thalweg_admin::groups::members::{self, Described, Member};
use thalweg_admin::groups::{self, Listed};
use thalweg_admin::lists::only;
use thalweg_client::Brokers as _;
use thalweg_client::coordinator::Key;
use thalweg_coordinator::group::OFFSETS_TOPIC;
use thalweg_model::security::acl::Operation;

pub(crate) use self::changes::{delete, reset};
pub(crate) use self::observations::Observations;
pub(super) use self::totals::{Total, has_all_readers, totals};
use super::topics;
use crate::figures::{Latest, Sheet, missing_groups};
use crate::http::Reply;
use crate::params;
use crate::problem::{Problem, Result};
use crate::ui::{Cell, Figure, Html, Link, Notice, Page, Table, Tone, facts, format};
use crate::visit::{On, Visit};

pub(crate) fn path(group: &str, rest: &str) -> String {
    params::path("groups", group) + rest
}

pub(super) fn cell(group: &str) -> Cell {
    Cell::link(group, path(group, ""))
}

fn state(state: &str) -> Cell {
    match state {
        "Stable" => Cell::badge(state, Tone::Good),
        _ if diagnosis::is_rebalancing(state) => Cell::badge(state, Tone::Warn),
        _ => Cell::badge(state, Tone::Plain),
    }
}

pub(crate) async fn list(visit: &Visit) -> Result<Reply> {
    let mut client = visit.client();
    let asked = client.running_nodes().await?.into_iter().map(|node| {
        let mut client = client.clone();
        async move { groups::of_node(&mut client, node).await.map_err(Problem::from) }
    });
    let shared = &visit.console.figures;
    let ((answers, has_coordinators), figures) =
        tokio::join!(shared.list_at_coordinators(OFFSETS_TOPIC, join_all(asked)), shared.groups.latest());
    let totals = totals(visit, &figures);
    // The right to describe the cluster lists all groups, but describes none.
    let listed = answers.iter().flatten().flatten().filter(|it| visit.may_see(On::Group(&it.group)));
    let total = |group: &str| totals.get(group).copied().unwrap_or_else(|| Total::without_topics(&figures, group));
    let rows: Vec<_> = listed.map(|it| (it, total(&it.group))).collect();
    let table = Table::new("Groups", &rows)
        .text("Group", |(it, _)| cell(&it.group))
        .text("State", |(it, _)| state(it.state.as_deref().unwrap_or_default()))
        .text("Kind", |(it, _)| Cell::text(&it.kind))
        .number("Members", |(_, total)| Cell::count(total.members))
        .number("Topics", |(_, total)| total.topics())
        .number("Lag", |(_, total)| total.lag())
        .number("Behind by", |(_, total)| total.age())
        .searchable()
        .sorted("group")
        .empty("No groups yet", "A group appears when a consumer joins it: `thalweg consume TOPIC --group NAME`.")
        .filtered(!visit.sees_all(On::Group))
        .whole(has_coordinators && answers.iter().all(Result::is_ok));
    let failures = answers.iter().filter_map(|answer| answer.as_ref().err());
    let failures =
        failures.map(|problem| Notice::new(Tone::Warn, "The groups of one node are missing.").says(&problem.message));
    let gap = if has_coordinators { figures.gaps() } else { Some(missing_groups()) };
    let page = Page::new("Groups").notices(failures).notices(gap).block(table.html(visit));
    Ok(page.live(figures.is_complete()).reply(visit))
}

/// The group in the path.
async fn named(visit: &Visit) -> Result<Listed> {
    let (name, mut client) = (visit.name(), visit.client());
    let unknown = || Problem::unknown("group", name, []).hint("An empty group expires with its offsets.");
    visit.require(Operation::Describe, On::Group(name)).map_err(|_| unknown())?;
    let coordinator = client.find_coordinator(Key::Group(name)).await?;
    groups::of_node(&mut client, coordinator.node).await?.into_iter().find(|it| it.group == name).ok_or_else(unknown)
}

pub(crate) async fn show(visit: &Visit) -> Result<Reply> {
    let (listed, mut client) = (named(visit).await?, visit.client());
    let measured = async {
        let mut described = only(members::describe(&mut client, &[&listed]).await)?;
        // The members of a classic group name their topics themselves, whatever the visitor may see.
        described.members.iter_mut().for_each(|it| it.assigned.retain(|it| visit.may_see(On::Topic(&it.topic))));
        let lag = only(of_described(&mut client, &[&described], &[]).await);
        Ok::<_, Problem>((described, lag.map_err(Problem::from)))
    };
    let (measured, figures) = tokio::join!(measured, visit.console.figures.groups.latest());
    let ((described, lag), name) = (measured?, listed.group.as_str());
    let on = On::Group(name);
    let has_hidden = totals::has_hidden_topics(visit, &figures, name);
    let page = Page::new(name)
        .under(Link::new("Groups", "groups"))
        .badge(Some(state(&described.state)))
        .action(has_queue(visit, &listed), Link::new("Dead letters", path(name, "/letters")))
        .action(visit.may_change(Operation::Read, on), Link::new("Reset offsets", path(name, "/reset")))
        .action(visit.may_change(Operation::Delete, on), Link::new("Delete", path(name, "/delete")).danger())
        .attempt(lag.map(|lag| Html::joined(lag_blocks(visit, &described, &lag, &figures, has_hidden))))
        .block(member_table(visit, &described, has_hidden));
    Ok(page.live(figures.is_complete()).reply(visit))
}

fn has_queue(visit: &Visit, group: &Listed) -> bool {
    let image = visit.image();
    let settings = image.group_configs.get(group.group.as_str());
    let is_set = settings.is_some_and(|settings| settings.contains_key(thalweg_messages::dead_letters::QUEUE_SETTING));
    is_set && visit.may(Operation::DescribeConfigs, On::Group(&group.group))
}

fn lag_blocks(
    visit: &Visit,
    group: &Described,
    lag: &GroupLag,
    figures: &Latest<Sheet>,
    has_hidden: bool,
) -> Vec<Html> {
    let by_topic = lags_by_topic(lag, figures);
    let progress = visit.console.progress.compare(group, lag);
    let diagnoses = diagnosis::diagnose(group, lag, progress.as_ref(), has_hidden);
    let whole = |of_topics: Figure| match of_topics.with_hidden(has_hidden) {
        Figure::Absent => Figure::Unknown,
        figure => figure.at_least_unless(lag.is_exact()),
    };
    let summary = facts([
        ("Lag", Cell::count(whole(Figure::sum(by_topic.iter().map(|(_, records, _)| *records)))).note("records")),
        (
            "Behind by",
            Cell::seconds(whole(Figure::max(by_topic.iter().map(|(.., age)| *age)))).note("oldest unread record"),
        ),
        ("Members", Cell::count(Figure::count(group.members.len()))),
        ("Kind", Cell::text(&group.kind).note(group.assignor.clone().unwrap_or_default())),
        ("Coordinator", Cell::text(format!("Node {}", group.coordinator))),
    ]);
    let topics = Table::new("Topics", &by_topic)
        .text("Topic", |(topic, ..)| topics::cell(visit, topic))
        .number("Lag", |(_, records, _)| Cell::count(*records))
        .number("Behind by", |(.., age)| Cell::seconds(*age))
        .section();
    let topics = (by_topic.len() > 1).then(|| topics.html(visit));
    diagnoses
        .into_iter()
        .map(|(tone, cause, advice)| Notice::new(tone, &cause).says(&advice).html())
        .chain([summary])
        .chain(topics)
        .chain([partition_table(visit, lag, has_hidden)])
        .collect()
}

/// Each topic with its lag in records and in seconds.
fn lags_by_topic<'a>(lag: &'a GroupLag, figures: &Latest<Sheet>) -> Vec<(&'a str, Figure, Figure)> {
    let mut by_topic = BTreeMap::<&str, Figure>::new();
    for partition in &lag.partitions {
        let total = by_topic.entry(&partition.topic).or_insert(Figure::Absent);
        *total = Figure::sum([*total, records_behind(partition)]);
    }

    let with_age = |(topic, records): (&'a str, Figure)| {
        let records = records.at_least_unless(lag.without_commit.iter().all(|log| log.topic != topic));
        // The age is up to one measurement older than the lag.
        let age = match (records, figures.row(&[topic, &lag.group]).figure("group_lag_seconds")) {
            (Figure::Known(0.0) | Figure::Absent, _) => records,
            (Figure::Known(_), Figure::Absent | Figure::Known(0.0)) => Figure::Pending,
            (_, age) => age.at_least_unless(matches!(records, Figure::Known(_))),
        };
        (topic, records, age)
    };
    by_topic.into_iter().map(with_age).collect()
}

fn records_behind(partition: &PartitionLag) -> Figure {
    if partition.error.is_some() { Figure::Unknown } else { partition.lag.map_or(Figure::Absent, Figure::count) }
}

fn partition_table(visit: &Visit, lag: &GroupLag, has_hidden: bool) -> Html {
    let next_record = |topic: &str, partition: i32, offset: Option<i64>| {
        let (partition, offset) = (partition.to_string(), offset?.to_string());
        let address = params::address(
            &topics::path(topic, "/records"),
            &[("from", "offset"), ("at", &offset), ("partition", &partition)],
        );
        visit.may(Operation::Read, On::Topic(topic)).then_some(address)
    };
    Table::new("Partitions", &lag.partitions)
        .text("Topic", |it| topics::cell(visit, &it.topic))
        .number("Partition", |it| Cell::id(Some(it.partition)))
        .number("Committed", |it| Cell::id(it.committed).linked(next_record(&it.topic, it.partition, it.committed)))
        .number("End offset", |it| {
            it.error.as_ref().map_or_else(|| Cell::id(it.end_offset), |_| Cell::badge("Unknown", Tone::Bad))
        })
        .number("Lag", |it| Cell::count(records_behind(it)))
        .text("Read by", |it| {
            Cell::text(it.client_id.clone().unwrap_or_default()).note(host(it.host.as_deref().unwrap_or_default()))
        })
        .sorted("-lag")
        .section()
        .empty("No offsets", "The group has committed none, and no partition is assigned to it.")
        .filtered(has_hidden)
        .html(visit)
}

fn host(host: &str) -> &str {
    host.trim_start_matches('/')
}

fn member_table(visit: &Visit, group: &Described, has_hidden: bool) -> Html {
    let assignment = |member: &Member| {
        let topics = member.assigned.iter().map(|it| format!("{}: {}", it.topic, format::some(&it.partitions)));
        Cell::text(topics.collect::<Vec<_>>().join("; "))
    };
    Table::new("Members", &group.members)
        .text("Client", |it| Cell::text(&it.client_id).note(it.instance_id.as_ref().unwrap_or(&it.member)))
        .text("Host", |it| Cell::text(host(&it.host)))
        .number("Partitions", |it| {
            let visible: usize = it.assigned.iter().map(|it| it.partitions.len()).sum();
            Cell::count(Figure::count(visible).with_hidden(has_hidden))
        })
        .text("Assignment", assignment)
        .sorted("client")
        .section()
        .empty("No members", "A member appears here when it has joined.")
        .html(visit)
}
