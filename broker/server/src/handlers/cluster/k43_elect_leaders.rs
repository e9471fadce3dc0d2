//! ElectLeaders
//!
//! Behaviour: a Raft leadership transfer makes the preferred replica, the first in the list, the leader. The response
//! is sent once this node knows the new leader. A request for all partitions omits those that need no election, as
//! Kafka's controller does.
//!
//! An unclean election applies to a leaderless partition that has lost a majority of its replicas. The live replica
//! with the most advanced log then leads alone (`leadership/last_resort.rs`).
//!
//! Version notes:
//! - v1 the election type (KIP-460) and a top-level error

use std::time::{Duration, Instant};

use thalweg_cluster::leadership::elections::ask_to_elect;
use thalweg_cluster::question::Election;
use thalweg_model::limits::{ELECTIONS_PER_QUESTION_MAX, ELECTIONS_SETTLE_INTERVAL, ELECTIONS_TIME_MAX};
use thalweg_model::metadata::{ClusterImage, PartitionInfo, Topic};
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use thalweg_protocol::messages::{ElectLeadersRequest, ElectLeadersResponse, TopicName};
use thalweg_protocol::{NodeId, PartitionIndex, StrBytes, VersionRange};
use thalweg_raft_types::GroupId;
use thalweg_reactor::join_all;
use thalweg_replica::collections::Grouped;
use thalweg_replica::replication::recovery::{Refusal, recover};

use crate::cores::Core;
use crate::handlers::topics;
use crate::refused::Refused;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 2 };

/// Kafka's `ElectionType`.
#[derive(Clone, Copy)]
enum Kind {
    Preferred,
    Unclean,
}

impl Kind {
    fn from_wire(kind: i8) -> Result<Self, Refused> {
        match kind {
            0 => Ok(Self::Preferred),
            1 => Ok(Self::Unclean),
            other => Err(Refused::new(ErrorCode::InvalidRequest, format!("Unknown election type {other}"))),
        }
    }
}

/// The result of one election.
type Elected = Result<(), Refused>;

pub(crate) async fn handle(context: Context, request: ElectLeadersRequest) -> ElectLeadersResponse {
    let checked = context.check_cluster(Operation::Alter).map_err(Refused::from);
    let kind = match checked.and_then(|()| Kind::from_wire(request.election_type)) {
        Ok(kind) => kind,
        Err(refused) => return refuse(&context, &request, &refused),
    };
    let is_about_all = request.topic_partitions.is_none();
    let wanted = wanted(&context.core.image(), &request);
    let time_max = Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0)).min(ELECTIONS_TIME_MAX);
    let outcomes = elect_all(&context, kind, &wanted, Instant::now() + time_max).await;

    let mut results: indexmap::IndexMap<TopicName, Vec<PartitionResult>> = indexmap::IndexMap::new();
    for ((topic, index), outcome) in wanted.into_iter().zip(outcomes) {
        let topic = results.entry(topic).or_default();
        let needless = matches!(&outcome, Err(refused) if refused.code == ErrorCode::ElectionNotNeeded);
        if !(is_about_all && needless) {
            topic.push(result(index, &outcome));
        }
    }
    let results = results
        .into_iter()
        .map(|(topic, results)| ReplicaElectionResult::default().with_topic(topic).with_partition_result(results));
    ElectLeadersResponse::default().with_replica_election_results(results.collect())
}

/// The partitions that the request selects.
fn wanted(image: &ClusterImage, request: &ElectLeadersRequest) -> Vec<(TopicName, i32)> {
    match &request.topic_partitions {
        None => {
            let all = image.topics.values().flat_map(|topic| {
                let indexes = (0..).zip(&topic.partitions).map(|(index, _)| index);
                indexes.map(|index| (topics::wire(&topic.name), index))
            });
            all.collect()
        }
        Some(asked) => {
            let each = |asked: &thalweg_protocol::messages::elect_leaders_request::TopicPartitions| {
                let topic = asked.topic.clone();
                asked.partitions.clone().into_iter().map(move |index| (topic.clone(), index))
            };
            asked.iter().flat_map(each).collect()
        }
    }
}

/// Repeats a request-level error for every partition, because v0 has no top-level error.
fn refuse(context: &Context, request: &ElectLeadersRequest, refused: &Refused) -> ElectLeadersResponse {
    let topics = request.topic_partitions.iter().flatten().map(|asked| {
        let results = asked.partitions.iter().map(|index| result(*index, &Err(refused.clone())));
        ReplicaElectionResult::default().with_topic(asked.topic.clone()).with_partition_result(results.collect())
    });
    let response = ElectLeadersResponse::default().with_replica_election_results(topics.collect());
    if context.version == 0 { response } else { response.with_error_code(refused.code.code()) }
}

/// The next action for a partition.
enum Step {
    Done(Elected),
    Move {
        from: NodeId,
        election: Election,
    },
    /// Force a surviving replica to lead.
    Force(GroupId),
    /// Raft is already running an election.
    Wait,
}

/// Runs the elections. A transfer is retried if the leader changed in the meantime.
async fn elect_all(context: &Context, kind: Kind, wanted: &[(TopicName, i32)], until: Instant) -> Vec<Elected> {
    let core = &context.core;
    let mut outcomes: Vec<Option<Elected>> = vec![None; wanted.len()];
    let mut moved = Vec::new();
    loop {
        let image = core.image();
        let mut moves = Grouped::<NodeId, (usize, Election)>::default();
        let mut forced = Vec::new();
        for (slot, (outcome, (topic, index))) in outcomes.iter_mut().zip(wanted).enumerate() {
            if outcome.is_none() {
                match step(core, &image, kind, &topic.0, *index) {
                    Step::Done(done) => *outcome = Some(done),
                    Step::Move { from, election } => moves.push(from, (slot, election)),
                    Step::Force(group) => forced.push((slot, group)),
                    Step::Wait => {}
                }
            }
        }
        let time_max = until.saturating_duration_since(Instant::now());
        let elected =
            forced.into_iter().map(|(slot, group)| async move { (slot, recover(core, group, None, time_max).await) });
        for (slot, elected) in join_all(elected).await {
            let unavailable = "Eligible topic partition leaders are not available.";
            let elected = match elected {
                // The leader's notice is on its way, or it is about to resign.
                Err(Refusal::HasLeader) => continue,
                elected => elected.map_err(|refusal| Refused::new(Refused::from(refusal).code, unavailable)),
            };
            if let Some(outcome) = outcomes.get_mut(slot) {
                *outcome = Some(elected);
            }
        }
        for (slot, code) in move_all(core, moves).await {
            if let Some(outcome) = outcomes.get_mut(slot) {
                match code {
                    ErrorCode::NotLeaderOrFollower | ErrorCode::ElectionNotNeeded => {}
                    ErrorCode::None => {
                        moved.push(slot);
                        *outcome = Some(Ok(()));
                    }
                    code => *outcome = Some(Err(preferred_not_available(code))),
                }
            }
        }
        if outcomes.iter().all(Option::is_some) || Instant::now() >= until || core.shared.is_stopping() {
            break;
        }
        thalweg_reactor::sleep(ELECTIONS_SETTLE_INTERVAL).await;
    }
    await_known(core, moved.into_iter().filter_map(|slot| wanted.get(slot)).collect(), until).await;
    let unsettled = || Err(preferred_not_available(ErrorCode::PreferredLeaderNotAvailable));
    outcomes.into_iter().map(|outcome| outcome.unwrap_or_else(unsettled)).collect()
}

fn step(core: &Core, image: &ClusterImage, kind: Kind, topic: &str, index: i32) -> Step {
    let unknown = |what: String| Step::Done(Err(Refused::new(ErrorCode::UnknownTopicOrPartition, what)));
    let Some(found) = image.topic(topic) else { return unknown(format!("No such topic as {topic}")) };
    let Some(info) = found.partition(PartitionIndex(index)) else {
        return unknown(format!("No such partition as {topic}-{index}"));
    };
    let seen = core.peers.seen(image, info);
    let not_needed = || {
        Step::Done(Err(Refused::new(ErrorCode::ElectionNotNeeded, "Leader election not needed for topic partition.")))
    };
    let not_available = || Step::Done(Err(preferred_not_available(ErrorCode::PreferredLeaderNotAvailable)));
    match (kind, preferred(core, image, found, info), seen.leader.node) {
        (Kind::Unclean, _, Some(_)) => not_needed(),
        (Kind::Unclean, _, None) => Step::Force(info.group),
        (Kind::Preferred, Some(preferred), Some(leader)) if preferred == leader => not_needed(),
        (Kind::Preferred, Some(preferred), _) if seen.offline.contains(&preferred.0) => not_available(),
        (Kind::Preferred, Some(preferred), Some(_)) if !seen.in_sync.contains(&preferred.0) => not_available(),
        (Kind::Preferred, Some(preferred), Some(from)) => {
            Step::Move { from, election: Election { group: info.group.0, to: preferred.0 } }
        }
        (Kind::Preferred, Some(_), None) => Step::Wait,
        (Kind::Preferred, None, _) => not_available(),
    }
}

fn preferred(core: &Core, image: &ClusterImage, topic: &Topic, info: &PartitionInfo) -> Option<NodeId> {
    image.preferred_leaders(&info.replicas, &core.config().topic_config(&topic.configs).leader_racks).first().copied()
}

/// Sends the transfer requests to all current leaders concurrently.
async fn move_all(core: &Core, moves: Grouped<NodeId, (usize, Election)>) -> Vec<(usize, ErrorCode)> {
    let asked = moves.into_iter().map(|(node, moves)| async move {
        let mut codes = Vec::with_capacity(moves.len());
        for part in moves.chunks(ELECTIONS_PER_QUESTION_MAX) {
            let elections = part.iter().map(|(_, election)| *election).collect();
            let answered = ask_to_elect(core, node, elections).await;
            codes.extend(part.iter().map(|(slot, _)| *slot).zip(answered));
        }
        codes
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// Waits until this node knows the new leaders, because clients look them up next.
async fn await_known(core: &Core, moved: Vec<&(TopicName, i32)>, until: Instant) {
    let is_known = |(topic, index): &(TopicName, i32)| {
        let image = core.image();
        let found = image.topic(&topic.0).and_then(|topic| Some((topic, topic.partition(PartitionIndex(*index))?)));
        found.is_none_or(|(topic, info)| info.leadership.leader().node == preferred(core, &image, topic, info))
    };
    while !moved.iter().all(|moved| is_known(moved)) && Instant::now() < until && !core.shared.is_stopping() {
        thalweg_reactor::sleep(ELECTIONS_SETTLE_INTERVAL).await;
    }
}

fn preferred_not_available(code: ErrorCode) -> Refused {
    Refused::new(code, "The preferred leader was not available.")
}

fn result(index: i32, elected: &Elected) -> PartitionResult {
    let (code, message) = match elected {
        Ok(()) => (ErrorCode::None, None),
        Err(refused) => (refused.code, Some(StrBytes::from_string(refused.message.clone()))),
    };
    PartitionResult::default().with_partition_id(index).with_error_code(code.code()).with_error_message(message)
}
