//! Commits groups' new offsets without a member id. Brokers allow this while a group is empty.

use std::collections::BTreeMap;
use std::time::Instant;

use thalweg_client::coordinator::{KEYS_PER_REQUEST_MAX, Key, is_moving};
use thalweg_client::{Brokers, Error, Result, To, check, text, topic_name};
use thalweg_protocol::Request;
use thalweg_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use thalweg_protocol::messages::{GroupId, OffsetCommitRequest, OffsetCommitResponse};

use super::reset::Change;
use crate::coordinators::{Routing, pick};
use crate::lists::{Limits, Pieces};

/// One group's new offsets.
#[derive(Clone, Copy)]
pub(super) struct Commit<'a> {
    pub(super) group: &'a str,
    pub(super) changes: &'a [Change],
}

/// The partitions that a coordinator has refused, by topic and index. It has taken the others.
pub(super) type Refusals = BTreeMap<(String, i32), Error>;

/// A request that sets the offsets of a single group.
pub(super) trait CommitRequest: Request {
    fn of(group: &str, changes: &[Change]) -> Self;

    fn refusals(group: &str, answer: &Self::Response) -> Result<Refusals>;
}

/// The requests take no list of groups, so those for one coordinator are in flight together.
pub(super) async fn send<Q: CommitRequest>(
    brokers: &mut impl Brokers,
    commits: &[Commit<'_>],
) -> Vec<Result<Refusals>> {
    let keys: Vec<Key<'_>> = commits.iter().map(|commit| Key::Group(commit.group)).collect();
    let mut routing = Routing::new(keys, Instant::now() + brokers.timeout());
    while let Some(by_node) = routing.next_round(brokers).await {
        for (node, positions) in by_node {
            let own: Vec<Commit<'_>> = pick(commits, &positions).into_iter().copied().collect();
            let mut pieces = Pieces::new(&own, Limits::of_items(KEYS_PER_REQUEST_MAX));
            while let Some(piece) = pieces.next_piece() {
                pieces.record(send_piece::<Q>(brokers, To::Node(node), &piece).await);
            }
            routing.record(&positions, pieces.into_outcomes());
        }
    }
    routing.into_outcomes()
}

async fn send_piece<Q: CommitRequest>(
    brokers: &mut impl Brokers,
    to: To,
    commits: &[&Commit<'_>],
) -> Result<Vec<Result<Refusals>>> {
    let requests: Vec<Q> = commits.iter().map(|commit| Q::of(commit.group, commit.changes)).collect();
    let answers = brokers.call_all(to, &requests).await?;
    Ok(commits.iter().zip(&answers).map(|(commit, answer)| judge(commit, Q::refusals(commit.group, answer)?)).collect())
}

/// Fails if nothing was committed, or if the whole commit must be repeated.
fn judge(commit: &Commit<'_>, refusals: Refusals) -> Result<Refusals> {
    let is_total = refusals.len() >= commit.changes.len();
    let is_passing = |error: &Error| error.code().is_some_and(|code| is_moving(code.code()));
    match refusals.values().find(|error| is_total || is_passing(error)) {
        Some(error) => Err(error.clone()),
        None => Ok(refusals),
    }
}

impl CommitRequest for OffsetCommitRequest {
    fn of(group: &str, changes: &[Change]) -> Self {
        let mut topics: BTreeMap<&str, Vec<OffsetCommitRequestPartition>> = BTreeMap::new();
        for change in changes {
            let partition = OffsetCommitRequestPartition::default()
                .with_partition_index(change.partition)
                .with_committed_offset(change.after)
                .with_committed_leader_epoch(-1)
                .with_committed_metadata(Some(text("")));
            topics.entry(&change.topic).or_default().push(partition);
        }
        let topics = topics.into_iter().map(|(topic, partitions)| {
            OffsetCommitRequestTopic::default().with_name(topic_name(topic)).with_partitions(partitions)
        });
        Self::default()
            .with_group_id(GroupId(text(group)))
            .with_generation_id_or_member_epoch(-1)
            .with_topics(topics.collect())
    }

    /// An error of the whole group is repeated for every partition.
    fn refusals(group: &str, answer: &OffsetCommitResponse) -> Result<Refusals> {
        let mut refusals = Refusals::new();
        for topic in &answer.topics {
            for partition in &topic.partitions {
                let index = partition.partition_index;
                let what = format!("cannot reset group `{group}` in partition {index} of topic `{}`", topic.name.0);
                if let Err(error) = check(&what, partition.error_code) {
                    refusals.insert((topic.name.0.to_string(), index), error);
                }
            }
        }
        Ok(refusals)
    }
}
