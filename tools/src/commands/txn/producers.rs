//! Fetches the producer state of partitions from their leaders.

use std::collections::{BTreeMap, HashMap};

use thalweg_admin::lists::{Limits, Pieces};
use thalweg_client::metadata::Topic;
use thalweg_client::{Connection, check_with_message, topic_name};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::DescribeProducersRequest;
use thalweg_protocol::messages::describe_producers_request::TopicRequest;
use thalweg_protocol::messages::describe_producers_response::ProducerState;

use crate::cluster::Cluster;
use crate::failure::Failure;

/// The partitions that do not fit a response get POLICY_VIOLATION.
const LIMITS: Limits = Limits { excess_codes: &[ErrorCode::PolicyViolation], ..Limits::of_items(500) };

/// A partition to ask for.
struct Wanted<'a> {
    /// In the caller's list.
    position: usize,
    topic: &'a str,
    partition: i32,
}

/// The leader of a partition.
pub(crate) fn leader(topic: &Topic, partition: i32) -> Result<i32, Failure> {
    let name = &topic.name;
    let position = topic.partitions.binary_search_by_key(&partition, |known| known.index);
    let known = position.ok().and_then(|position| topic.partitions.get(position)).ok_or_else(|| {
        Failure::new(format!("topic `{name}` has no partition {partition}"))
            .with_code(ErrorCode::UnknownTopicOrPartition)
            .hint(format!("it has {} partitions, numbered from 0", topic.partitions.len()))
    })?;
    known
        .leader
        .ok_or_else(|| Failure::new(format!("{name}-{partition} has no leader now")).hint("try again in a moment"))
}

/// The wanted producers of each partition, in the order of `partitions`.
pub(crate) fn of(
    cluster: &mut Cluster,
    partitions: &[(&Topic, i32)],
    is_wanted: impl Fn(&ProducerState) -> bool,
) -> Result<Vec<Vec<ProducerState>>, Failure> {
    let mut by_leader = BTreeMap::<i32, Vec<Wanted<'_>>>::new();
    for (position, &(topic, partition)) in partitions.iter().enumerate() {
        let wanted = Wanted { position, topic: &topic.name, partition };
        by_leader.entry(leader(topic, partition)?).or_default().push(wanted);
    }

    let mut by_position = BTreeMap::new();
    for (leader, led) in by_leader {
        let connection = cluster.node(leader)?;
        let outcomes = Pieces::new(&led, LIMITS).send_with(|piece| ask(connection, piece, &is_wanted));
        for (Wanted { position, topic, partition }, outcome) in led.into_iter().zip(outcomes) {
            let omitted = || Failure::new(format!("the response of broker {leader} omits {topic}-{partition}"));
            by_position.insert(position, outcome?.ok_or_else(omitted)?);
        }
    }
    Ok(by_position.into_values().collect())
}

/// A partition has no list if the response omits it.
fn ask(
    leader: &mut Connection,
    partitions: &[&Wanted<'_>],
    is_wanted: &impl Fn(&ProducerState) -> bool,
) -> thalweg_client::Result<Vec<thalweg_client::Result<Option<Vec<ProducerState>>>>> {
    let topics = partitions.chunk_by(|a, b| a.topic == b.topic).filter_map(|of_topic| {
        let indexes = of_topic.iter().map(|wanted| wanted.partition).collect();
        Some(TopicRequest::default().with_name(topic_name(of_topic.first()?.topic)).with_partition_indexes(indexes))
    });
    let answer = leader.call(&DescribeProducersRequest::default().with_topics(topics.collect()))?;

    let mut by_partition = HashMap::new();
    for topic in &answer.topics {
        by_partition.extend(topic.partitions.iter().map(|found| ((topic.name.as_str(), found.partition_index), found)));
    }
    let outcomes = partitions.iter().map(|Wanted { topic, partition, .. }| {
        let Some(found) = by_partition.get(&(*topic, *partition)) else { return Ok(None) };
        let what = format!("cannot describe the producers of {topic}-{partition}");
        check_with_message(&what, found.error_code, found.error_message.as_deref())?;
        Ok(Some(found.active_producers.iter().filter(|producer| is_wanted(producer)).cloned().collect()))
    });
    Ok(outcomes.collect())
}
