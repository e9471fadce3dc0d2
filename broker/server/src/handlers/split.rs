//! Splits a request's partitions by owner, and merges the owners' results in request order.

use std::sync::Arc;

use futures::FutureExt as _;
use thalweg_model::CoreId;
use thalweg_model::metadata::Topic;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::PartitionIndex;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::TopicName;
use thalweg_raft_types::GroupId;
use thalweg_reactor::{join_all, join_bounded};
use thalweg_replica::collections::Grouped;

use super::stepwise::{self, Pace};
use super::topics;
use crate::cores::Core;
use crate::request::Context;

/// One partition of a request, with its query.
pub struct Asked<Q> {
    pub topic: TopicName,
    pub partition: i32,
    pub question: Q,
}

/// The Raft group of a partition, from the result of its topic's lookup.
pub fn group_of(topic: &Result<Arc<Topic>, ErrorCode>, index: i32) -> Result<GroupId, ErrorCode> {
    let topic = topic.as_ref().map_err(|code| *code)?;
    topic.partition(PartitionIndex(index)).map(|info| info.group).ok_or(ErrorCode::UnknownTopicOrPartition)
}

/// Sends each owner its partitions in one hop, and returns the results in the order of `asked`. A partition gets an
/// error if it does not exist, its owner is stopping, or the operation `needed` is denied on its topic.
///
/// `execute` runs only after the partition's leader has proven that it has no successor.
/// That takes a round trip between nodes, so join several such calls.
pub async fn ask_owners<Q, A, F, Fut>(
    context: &Context,
    needed: Option<Operation>,
    asked: &[Asked<Q>],
    execute: F,
) -> Vec<Result<A, ErrorCode>>
where
    Q: Clone + Send + 'static,
    A: Send + 'static,
    F: Fn(Core, GroupId, Q) -> Fut + Copy + Send + 'static,
    Fut: Future<Output = Result<A, ErrorCode>> + 'static,
{
    let mut answers: Vec<Option<Result<A, ErrorCode>>> = Vec::with_capacity(asked.len());
    let mut by_owner: Grouped<CoreId, (usize, GroupId, Q)> = Grouped::default();
    let mut pace = Pace::default();
    let mut last: Option<(&TopicName, Result<Arc<Topic>, ErrorCode>)> = None;
    for (slot, Asked { topic, partition, question }) in asked.iter().enumerate() {
        pace.advance().await;
        // Consecutive partitions of a topic share one lookup, and one denial.
        let known = last.take().filter(|(name, _)| *name == topic);
        let found = known.unwrap_or_else(|| (topic, topics::find(context, needed, false, topic, uuid::Uuid::nil())));
        let (_, found) = last.insert(found);
        let info = group_of(found, *partition);
        answers.push(match info {
            Ok(group) => {
                by_owner.push(context.core.owner(group), (slot, group, question.clone()));
                None
            }
            Err(code) => Some(Err(code)),
        });
    }
    let parts = by_owner.into_iter().map(|(owner, items)| {
        context.core.on(owner, move |core| async move {
            let running = items.into_iter().map(|(slot, group, question)| {
                execute_as_leader(core.clone(), group, question, execute).map(move |answer| (slot, answer))
            });
            join_bounded(running).await
        })
    });
    for (slot, answer) in join_all(parts).await.into_iter().flatten().flatten() {
        pace.advance().await;
        if let Some(place) = answers.get_mut(slot) {
            *place = Some(answer);
        }
    }
    stepwise::map(answers, |answer| answer.unwrap_or(Err(ErrorCode::NotLeaderOrFollower))).await
}

async fn execute_as_leader<Q, A, Fut: Future<Output = Result<A, ErrorCode>>>(
    core: Core,
    group: GroupId,
    question: Q,
    execute: impl Fn(Core, GroupId, Q) -> Fut,
) -> Result<A, ErrorCode> {
    core.replicas.prove_leadership(group).await.map_err(|_| core.why_missing(group))?;
    execute(core, group, question).await
}
