//! Creating, widening, trimming and deleting a topic. The broker validates a request before its review.

use std::ops::RangeBounds;
use std::time::{Duration, Instant};

use thalweg_admin::{scope, trim};
use thalweg_client::consumer::Until;
use thalweg_client::{Brokers as _, To, check_with_message, metadata, text, topic_name};
use thalweg_model::security::acl::Operation;
use thalweg_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use thalweg_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use thalweg_protocol::messages::create_topics_response::CreatableTopicResult;
use thalweg_protocol::messages::delete_topics_request::DeleteTopicState;
use thalweg_protocol::messages::{CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest};
use thalweg_text::time::format_ms;

use super::{link, path};
use crate::http::Reply;
use crate::pages::groups::has_all_readers;
use crate::pages::settings::{in_base_unit, with_suggestion};
use crate::problem::{Problem, Result};
use crate::ui::format::{self, count};
use crate::ui::{Cell, Command, Done, Field, Form, Link, Notice, Plan, Table, Tone};
use crate::visit::{On, Visit};

const TIMEOUT_MS: i32 = 25_000;
const ELECTION_WAIT_MAX: Duration = Duration::from_secs(3);

pub(crate) async fn create(visit: &Visit) -> Result<Reply> {
    let plan = async {
        let (name, settings) = (visit.form.required("name")?, visit.form.pairs("settings")?);
        let settings: Vec<_> = settings.into_iter().map(|(key, value)| (key, in_base_unit(key, value))).collect();
        let (partitions, replicas) = (visit.form.number::<i32>("partitions")?, visit.form.number::<i16>("replicas")?);
        let config = |(key, value): &(&str, String)| {
            CreatableTopicConfig::default().with_name(text(key)).with_value(Some(text(value)))
        };
        let topic = CreatableTopic::default()
            .with_name(topic_name(name))
            .with_num_partitions(partitions.unwrap_or(-1))
            .with_replication_factor(replicas.unwrap_or(-1))
            .with_configs(settings.iter().map(config).collect());
        let checked = send_creation(visit, topic.clone(), true).await;
        let checked = checked.map_err(|problem| with_suggestion(problem, settings.iter().map(|(key, _)| *key)))?;
        let command = Command::new("topic create")
            .operand(name)
            .option("-p", partitions)
            .option("-r", replicas)
            .option("-c", settings.iter().map(|(key, value)| format!("{key}={value}")));
        let apply = async move {
            send_creation(visit, topic, false).await?;
            await_leaders(visit, name, ..).await;
            Ok(Done::new(format!("Topic `{name}` is created.")).then(path(name, "")))
        };
        let shape = match (checked.num_partitions, checked.replication_factor) {
            (partitions @ 1.., replicas @ 1..) => {
                format!(" with {} of {} each", count(partitions, "partition"), count(replicas, "replica"))
            }
            _ => String::new(),
        };
        Ok(Plan::new(command, apply)
            .effect(format!("Topic `{name}` is created{shape}."))
            .effects(settings.iter().map(|(key, value)| format!("`{key}` is `{value}`."))))
    };
    Form::new("Create a topic", "Create topic", Link::new("Topics", "topics"))
        .field(Field::text("name", "Name").required().hint("Letters, digits, `.`, `_` and `-`."))
        .field(
            Field::number("partitions", "Partitions")
                .hint("Empty for the cluster's default. The number can only grow later."),
        )
        .field(Field::number("replicas", "Replicas").hint("Of each partition. Empty for the cluster's default."))
        .field(
            Field::area("settings", "Settings")
                .hint("One on each line, such as `retention.ms=1d` or `cleanup.policy=compact`."),
        )
        .run(visit, plan)
        .await
}

async fn send_creation(visit: &Visit, topic: CreatableTopic, only_validates: bool) -> Result<CreatableTopicResult> {
    let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(TIMEOUT_MS);
    let result = visit
        .client()
        .call(To::Any, &request.with_validate_only(only_validates))
        .await?
        .topics
        .pop()
        .unwrap_or_default();
    check_with_message("cannot create the topic", result.error_code, result.error_message.as_deref())?;
    Ok(result)
}

/// The next page would otherwise show the first elections as a failure.
async fn await_leaders(visit: &Visit, topic: &str, partitions: impl RangeBounds<i32> + Copy) {
    let (mut client, began) = (visit.client(), Instant::now());
    while began.elapsed() < ELECTION_WAIT_MAX
        && client
            .metadata(Some(&[topic]))
            .await
            .is_ok_and(|it| !it.topics.iter().any(|it| metadata::is_ready(it, partitions)))
    {
        tokio::time::sleep(Duration::from_millis(25)).await;
    }
}

pub(crate) async fn add_partitions(visit: &Visit) -> Result<Reply> {
    let topic = visit.topic(visit.name())?;
    let (name, before) = (&*topic.name, topic.partitions.len());
    let send = async |total: i32, only_validates| {
        let wanted =
            CreatePartitionsTopic::default().with_name(topic_name(name)).with_count(total).with_assignments(None);
        let request = CreatePartitionsRequest::default().with_topics(vec![wanted]).with_timeout_ms(TIMEOUT_MS);
        for result in visit.client().call(To::Any, &request.with_validate_only(only_validates)).await?.results {
            check_with_message("cannot add partitions", result.error_code, result.error_message.as_deref())?;
        }
        Ok::<_, Problem>(())
    };
    let send = &send;
    let plan = async move {
        let total = visit.form.number::<i32>("total")?.unwrap_or(0);
        send(total, true).await?;
        let apply = async move {
            send(total, false).await?;
            await_leaders(visit, name, ..total).await;
            Ok(Done::new(format!("Topic `{name}` has {}.", count(total, "partition"))))
        };
        Ok(Plan::new(Command::new("topic add-partitions").operand(name).option("--to", [total]), apply)
            .effect(format!(
                "Topic `{name}` grows from {before} to {}. It cannot shrink again.",
                count(total, "partition")
            ))
            .effect(
                "Most keys then belong to another partition, so their order holds only before and after the change.",
            ))
    };
    Form::new("Add partitions", "Add partitions", link(name))
        .field(
            Field::number("total", "Partitions afterwards")
                .required()
                .value(before + 1)
                .hint(&format!("It has {before} now.")),
        )
        .run(visit, plan)
        .await
}

pub(crate) async fn trim(visit: &Visit) -> Result<Reply> {
    let topic = visit.topic(visit.name())?;
    let name = &*topic.name;
    let plan = async {
        visit.require(Operation::Delete, On::Topic(name))?;
        let (until, before) = match visit.form.get("before") {
            Some("offset") => {
                let offset = visit.form.number::<i64>("offset")?.filter(|offset| *offset >= 0);
                let offset = offset.ok_or_else(|| Problem::invalid("The offset is missing."))?;
                (Until { offset: Some(offset), ..Until::default() }, offset.to_string())
            }
            Some("end") => (Until { end: true, ..Until::default() }, "end".to_owned()),
            _ => {
                let unix_ms = visit.form.past_time_ms("at", visit.review.now_ms())?;
                (Until { unix_ms: Some(unix_ms), ..Until::default() }, format!("@{}", format_ms(unix_ms)))
            }
        };
        let partitions: Vec<_> = visit.form.partitions("partitions")?.iter().map(i32::to_string).collect();
        let named = if partitions.is_empty() { name.to_owned() } else { format!("{name}:{}", partitions.join(",")) };
        let mut client = visit.client();
        let found = scope::parse(&named).map_err(Problem::invalid)?.look_up(&mut client).await?;
        let mut trims = trim::plan(&mut client, &found, until).await?;
        visit.review.depends_on(&(found.id, trims.iter().map(|trim| trim.partition).collect::<Vec<_>>()));
        // Retention may move the starts meanwhile. The trim then only deletes less.
        visit.review.hold(trims.iter_mut().flat_map(|trim| [&mut trim.before, &mut trim.after]).collect());

        let offsets = count(trims.iter().map(|trim| i128::from(trim.after - trim.before)).sum::<i128>(), "offset");
        let table = Table::new("First offsets", &trims)
            .text("Partition", |trim| Cell::id(Some(trim.partition)))
            .number("Now", |trim| Cell::id(Some(trim.before)))
            .number("Afterwards", |trim| Cell::id(Some(trim.after)))
            .top(100)
            .html(visit);
        let done = Done::new(format!("Deleted {offsets} of `{name}`."));
        let apply = async move { Ok(trim::delete(&mut client, &found, &trims, TIMEOUT_MS).await.map(|()| done)?) };
        Ok(Plan::new(Command::new("topic trim").operand(named).option("--before", [before]), apply)
            .effect(format!("The records at {offsets} of `{name}` are deleted for good."))
            .effects(until.unix_ms.map(|unix_ms| format!("Those from {} UTC on stay.", format::time(unix_ms))))
            .effects(until.end.then_some("Records that arrive after this review stay."))
            .details([table])
            .confirms(name))
    };
    Form::new("Trim the topic", "Delete records", link(name))
        .field(Field::choice(
            "before",
            "Delete the records",
            [("time", "before a time"), ("offset", "before an offset"), ("end", "all of them")],
        ))
        .field(Field::text("at", "Time").hint("Such as `2026-11-20 07:00` in UTC, or `7d` for a week ago."))
        .field(Field::number("offset", "Offset").hint("The first one to keep."))
        .field(Field::text("partitions", "Partitions").hint("Such as `0,2`. Empty for all."))
        .run(visit, plan)
        .await
}

pub(crate) async fn delete(visit: &Visit) -> Result<Reply> {
    let topic = visit.topic(visit.name())?;
    let name = &*topic.name;
    let apply = async {
        // By id, so that a topic that was created again meanwhile stays.
        let wanted = DeleteTopicState::default().with_name(None).with_topic_id(topic.id);
        let request = DeleteTopicsRequest::default().with_topics(vec![wanted]).with_timeout_ms(TIMEOUT_MS);
        for result in visit.client().call(To::Any, &request).await?.responses {
            check_with_message("cannot delete the topic", result.error_code, result.error_message.as_deref())?;
        }
        Ok(Done::new(format!("Topic `{name}` is deleted.")).then("topics"))
    };
    let plan = async {
        visit.require(Operation::Delete, On::Topic(name))?;
        let groups = visit.console.figures.groups.latest().await;
        let readers = groups.rows().filter(|row| row.label("topic") == name).map(|row| row.label("group"));
        let mut readers: Vec<_> = readers.filter(|group| visit.may_see(On::Group(group))).collect();
        readers.sort();
        let loss = match format::some(readers.iter().map(|group| format!("`{group}`"))) {
            named if has_all_readers(&groups) => {
                (!named.is_empty()).then(|| format!("These groups lose their offsets in it: {named}."))
            }
            named if !named.is_empty() => Some(format!("At least these groups lose their offsets in it: {named}.")),
            _ => Some("The groups that read it are not known at the moment.".to_owned()),
        };
        visit.image().check_unprotected(&topic)?;
        Ok(Plan::new(Command::new("topic delete").operand(name), apply)
            .effect(format!(
                "Topic `{name}` and all records in its {} are deleted for good.",
                count(topic.partitions.len(), "partition")
            ))
            .forecast(loss.map(|loss| Notice::new(Tone::Warn, &loss).html()))
            .confirms(name))
    };
    Form::new("Delete the topic", "Delete topic", link(name)).run(visit, plan).await
}
