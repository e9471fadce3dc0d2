//! Reassignments (KIP-455): planning, starting, listing and cancelling them.

mod goal;
mod planner;

use std::collections::BTreeMap;

use serde::Serialize;
use thalweg_client::{Brokers, To, check_with_message, topic_name};
use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use thalweg_protocol::messages::{AlterPartitionReassignmentsRequest, BrokerId, ListPartitionReassignmentsRequest};

pub use self::goal::Goal;
use crate::scope::{self, Scope};
use crate::sizes::Sizes;
use crate::{Error, Result};

/// A broker with the least memory accepts such a request.
const MOVES_PER_REQUEST_MAX: usize = 5000;

/// By topic and partition.
pub type Ongoing = BTreeMap<(String, i32), Move>;

#[derive(Debug, Clone, Serialize)]
pub struct Move {
    pub topic: String,
    pub partition: i32,
    pub from: Vec<i32>,
    pub to: Vec<i32>,
    /// On the leader's drive.
    pub size_bytes: Option<u64>,
}

impl Move {
    pub fn added(&self) -> impl Iterator<Item = i32> {
        self.to.iter().copied().filter(|node| !self.from.contains(node))
    }

    pub fn bytes_to_copy(&self) -> u64 {
        self.size_bytes.unwrap_or(0) * self.added().count() as u64
    }

    pub fn name(&self) -> String {
        format!("{}-{}", self.topic, self.partition)
    }

    pub fn key(&self) -> (String, i32) {
        (self.topic.clone(), self.partition)
    }
}

/// The moves in progress, without sizes.
pub async fn ongoing(brokers: &mut impl Brokers) -> Result<Ongoing> {
    let response = brokers.call(To::Any, &ListPartitionReassignmentsRequest::default().with_topics(None)).await?;
    check_with_message(
        "cannot list the reassignments in progress",
        response.error_code,
        response.error_message.as_deref(),
    )?;
    let partitions = response.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |it| (topic, it)));
    let moves = partitions.map(|(topic, it)| {
        let without = |other: &[BrokerId]| it.replicas.iter().filter(|id| !other.contains(id)).map(|id| id.0).collect();
        let (from, to) = (without(&it.adding_replicas), without(&it.removing_replicas));
        Move { topic: topic.name.to_string(), partition: it.partition_index, from, to, size_bytes: None }
    });
    Ok(moves.map(|it| (it.key(), it)).collect())
}

/// The moves in progress within `scopes`, with their sizes.
pub async fn in_progress(brokers: &mut impl Brokers, scopes: &[Scope]) -> Result<Vec<Move>> {
    let (mut ongoing, topics) = (ongoing(brokers).await?, brokers.topics().await?);
    let mut moving = scope::select(&topics, scopes)?;
    moving.retain(|(topic, it)| ongoing.contains_key(&((*topic).to_owned(), it.index)));
    // A leader that has just failed must not prevent a cancellation.
    let sizes = Sizes::of_leaders(brokers, &moving).await.unwrap_or_default();
    let sized = moving.into_iter().filter_map(|(topic, it)| {
        Some(Move { size_bytes: sizes.on_leader(topic, it), ..ongoing.remove(&(topic.to_owned(), it.index))? })
    });
    Ok(sized.collect())
}

/// Fails with the first refusal, and then sends no further request.
pub async fn start(brokers: &mut impl Brokers, moves: &[Move]) -> Result<()> {
    alter(brokers, moves, destination).await
}

/// Like [`start`], with an outcome for each move.
pub async fn start_each(brokers: &mut impl Brokers, moves: &[Move]) -> Vec<Result<()>> {
    let mut outcomes = Vec::new();
    for some in moves.chunks(MOVES_PER_REQUEST_MAX) {
        match alter_together(brokers, some, destination).await {
            Ok(answered) => outcomes.extend(answered),
            Err(error) => {
                outcomes.resize(moves.len(), Err(error));
                break;
            }
        }
    }
    outcomes
}

pub async fn cancel(brokers: &mut impl Brokers, moves: &[Move]) -> Result<()> {
    alter(brokers, moves, |_| None).await
}

fn destination(moved: &Move) -> Option<Vec<BrokerId>> {
    Some(moved.to.iter().copied().map(BrokerId).collect())
}

async fn alter(brokers: &mut impl Brokers, moves: &[Move], replicas: fn(&Move) -> Option<Vec<BrokerId>>) -> Result<()> {
    for some in moves.chunks(MOVES_PER_REQUEST_MAX) {
        alter_together(brokers, some, replicas).await?.into_iter().collect::<Result<()>>()?;
    }
    Ok(())
}

async fn alter_together(
    brokers: &mut impl Brokers,
    moves: &[Move],
    replicas: fn(&Move) -> Option<Vec<BrokerId>>,
) -> Result<Vec<Result<()>>> {
    let topics = moves.chunk_by(|a, b| a.topic == b.topic).filter_map(|moves| {
        let partition =
            |it: &Move| ReassignablePartition::default().with_partition_index(it.partition).with_replicas(replicas(it));
        let topic = ReassignableTopic::default().with_name(topic_name(&moves.first()?.topic));
        Some(topic.with_partitions(moves.iter().map(partition).collect()))
    });
    let request = AlterPartitionReassignmentsRequest::default().with_topics(topics.collect());
    // The node that accepts the change is the one that `ongoing` asks next.
    let response = brokers.call(To::Any, &request).await?;
    check_with_message("cannot reassign", response.error_code, response.error_message.as_deref())?;

    let mut outcomes = BTreeMap::new();
    for (topic, it) in response.responses.iter().flat_map(|topic| topic.partitions.iter().map(move |it| (topic, it))) {
        if it.error_code != ErrorCode::NoReassignmentInProgress.code() {
            let what = format!("cannot reassign {}-{}", topic.name.0, it.partition_index);
            let outcome = check_with_message(&what, it.error_code, it.error_message.as_deref());
            outcomes.insert((topic.name.to_string(), it.partition_index), outcome.map_err(Error::MoveRefused));
        }
    }
    Ok(moves.iter().map(|moved| outcomes.remove(&moved.key()).unwrap_or(Ok(()))).collect())
}
