//! The requests that change topics. A plan sends each once to be validated, and a failure names the file's line.

use thalweg_admin::reassign::{self, Goal};
use thalweg_admin::{nodes, scope};
use thalweg_client::metadata::{self, is_ready};
use thalweg_client::{text, topic_name};
use thalweg_messages::admin::{AdminReply, AdminRequest};
use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use thalweg_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use thalweg_protocol::messages::delete_topics_request::DeleteTopicState;
use thalweg_protocol::messages::{CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest};

use super::{Result, Site};
use crate::cluster::wait;
use crate::commands::apply::file::topics::Topic;
use crate::commands::config::{self, Change, Resource, keys};
use crate::failure::Failure;

const TOPICS_PER_REQUEST_MAX: usize = 100;
const PARTITIONS_PER_REQUEST_MAX: i64 = 2000;
/// Asks for the broker's default (KIP-464).
const DEFAULT: i16 = -1;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Validate,
    Execute,
}

#[derive(Clone, Copy)]
pub(super) struct Named<'a> {
    pub(super) name: &'a str,
    pub(super) topic: &'a Topic,
}

impl Named<'_> {
    /// A refusal gets the line of the setting that it names, or else the topic's.
    fn judge(self, outcome: Result<()>, mode: Mode) -> Result<()> {
        let Err(failure) = outcome else { return Ok(()) };
        // A user who may only read can look for a drift, and the file's own rules may give the right.
        if mode == Mode::Validate && failure.code() == Some(ErrorCode::TopicAuthorizationFailed) {
            return Ok(());
        }
        let message = failure.to_string();
        let settings = self.topic.config.iter().flatten().filter(|(key, _)| message.contains(*key));
        let place = settings.max_by_key(|(key, _)| key.len()).map_or(&self.topic.place, |(_, setting)| &setting.place);
        Err(failure.context(place))
    }
}

pub(super) fn batches(topics: Vec<Named<'_>>) -> Vec<Vec<Named<'_>>> {
    let partitions = |named: &Named<'_>| i64::from(named.topic.partitions.unwrap_or(1));
    let mut batches: Vec<Vec<Named<'_>>> = Vec::new();
    for named in topics {
        let has_room = |batch: &[Named<'_>]| {
            batch.len() < TOPICS_PER_REQUEST_MAX
                && batch.iter().chain([&named]).map(partitions).sum::<i64>() <= PARTITIONS_PER_REQUEST_MAX
        };
        match batches.last_mut() {
            Some(batch) if has_room(batch) => batch.push(named),
            _ => batches.push(vec![named]),
        }
    }
    batches
}

pub(super) fn create(site: &mut Site, batch: &[Named<'_>], mode: Mode) -> Result<()> {
    let request = CreateTopicsRequest::default()
        .with_topics(batch.iter().map(creatable).collect())
        .with_timeout_ms(site.timeout_ms)
        .with_validate_only(mode == Mode::Validate);
    let results = site.cluster.call_controller(&request)?.topics;

    // Another run may have been faster. The check after the changes compares its topic.
    for result in results.iter().filter(|result| result.error_code != ErrorCode::TopicAlreadyExists.code()) {
        let Some(named) = batch.iter().find(|named| named.name == result.name.as_str()) else { continue };
        let what = format_args!("cannot create topic `{}`", named.name);
        let outcome = Failure::check(what, result.error_code, result.error_message.as_deref());
        let given = named.topic.config.iter().flatten().map(|(key, _)| key.as_str());
        named.judge(outcome.map_err(|failure| keys::with_suggestion(failure, &mut site.cluster, given)), mode)?;
    }

    match (mode, batch.last()) {
        (Mode::Execute, Some(last)) => site.cluster.await_topic(last.name, |topic| is_ready(topic, 1)),
        _ => Ok(()),
    }
}

fn creatable(Named { name, topic }: &Named<'_>) -> CreatableTopic {
    let settings = topic.config.iter().flatten();
    let configs = settings.map(|(key, setting)| {
        CreatableTopicConfig::default().with_name(text(key)).with_value(Some(text(&setting.value)))
    });
    CreatableTopic::default()
        .with_name(topic_name(name))
        .with_num_partitions(topic.partitions.unwrap_or(DEFAULT.into()))
        .with_replication_factor(topic.replicas.unwrap_or(DEFAULT))
        .with_configs(configs.collect())
}

pub(super) fn add_partitions(site: &mut Site, named: Named<'_>, total: i32, mode: Mode) -> Result<()> {
    let topic =
        CreatePartitionsTopic::default().with_name(topic_name(named.name)).with_count(total).with_assignments(None);
    let request = CreatePartitionsRequest::default()
        .with_topics(vec![topic])
        .with_timeout_ms(site.timeout_ms)
        .with_validate_only(mode == Mode::Validate);
    for result in site.cluster.call_controller(&request)?.results {
        let what = format_args!("cannot add partitions to topic `{}`", named.name);
        named.judge(Failure::check(what, result.error_code, result.error_message.as_deref()), mode)?;
    }

    match mode {
        Mode::Validate => Ok(()),
        Mode::Execute => site.cluster.await_topic(named.name, |topic| is_ready(topic, total.unsigned_abs() as usize)),
    }
}

pub(super) fn alter(site: &mut Site, named: Named<'_>, changes: &[Change], mode: Mode) -> Result<()> {
    let resource = Resource::Topic(named.name.to_owned());
    named.judge(config::alter(&mut site.cluster, &resource, changes, mode == Mode::Validate), mode)
}

/// Starts the moves. The file chooses no nodes, so the partitions stay with the balancer.
pub(super) fn move_replicas(
    site: &mut Site,
    Named { name, topic }: Named<'_>,
    replicas: u16,
    mode: Mode,
) -> Result<()> {
    let brokers = site.cluster.brokers();
    let scopes = vec![scope::parse(name).map_err(Failure::new)?];
    let goal = Goal { scopes, replication_factor: Some(replicas), ..Goal::default() };
    let moves = wait(goal.plan(brokers)).map_err(topic.place.blame())?;
    if mode == Mode::Validate {
        return Ok(());
    }

    // Kafka pins nothing.
    let pinned_before = wait(nodes::call_admin(brokers, &AdminRequest::Pinned));
    wait(reassign::start(brokers, &moves)).map_err(topic.place.blame())?;
    let Ok(Some(AdminReply::Pinned(mut pinned))) = pinned_before else { return Ok(()) };

    let pinned = pinned.remove(name).unwrap_or_default();
    let partitions =
        moves.iter().map(|moved| moved.partition).filter(|partition| !pinned.contains(partition)).collect();
    site.cluster.admin(&AdminRequest::Release { topic: name.to_owned(), partitions }).map(drop)
}

/// By its id, so that a topic that has taken the name after the plan stays.
pub(super) fn delete(site: &mut Site, topic: &metadata::Topic) -> Result<()> {
    assert!(!topic.internal, "an internal topic is never pruned");
    let request = DeleteTopicsRequest::default().with_timeout_ms(site.timeout_ms);
    let request = match topic.id.is_nil() {
        true => request.with_topic_names(vec![topic_name(&topic.name)]),
        false => request.with_topics(vec![DeleteTopicState::default().with_name(None).with_topic_id(topic.id)]),
    };

    let results = site.cluster.call_controller(&request)?.responses;
    for result in results.iter().filter(|result| result.error_code != ErrorCode::UnknownTopicId.code()) {
        Failure::check(
            format_args!("cannot delete topic `{}`", topic.name),
            result.error_code,
            result.error_message.as_deref(),
        )?;
    }
    site.cluster.await_topic(&topic.name, |found| found.error_code != 0 || found.topic_id != topic.id)
}
