//! ElectLeaders
//!
//! Behaviour: a Raft leadership transfer makes the preferred replica, the first in the list, the leader. The response
//! is sent once this node knows the new leader. A request for all partitions omits those that need no election, as
//! Kafka's controller does. A partition that a request repeats has one election and one result.
//!
//! An unclean election applies to a leaderless partition that has lost a majority of its replicas. The live replica
//! with the most advanced log then leads alone (`leadership/last_resort.rs`).
//!
//! Version notes:
//! - v1 the election type (KIP-460) and a top-level error

use std::time::{Duration, Instant};

use indexmap::{IndexMap, IndexSet};
use thalweg_cluster::leadership::elections::ask_to_elect;
use thalweg_cluster::requests::Election;
use thalweg_model::limits::{ELECTIONS_PER_REQUEST_MAX, ELECTIONS_SETTLE_INTERVAL, ELECTIONS_TIME_MAX};
use thalweg_model::metadata::{ClusterImage, PartitionInfo, Topic};
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use thalweg_protocol::messages::{ElectLeadersRequest, ElectLeadersResponse, TopicName};
use thalweg_protocol::{NodeId, PartitionIndex, Quoted, VersionRange};
use thalweg_raft_types::GroupId;
use thalweg_reactor::{join_all, join_bounded, yield_if_due};
use thalweg_replica::collections::Grouped;
use thalweg_replica::replication::recovery::{Refusal, recover};

use super::PartitionSlot;
use crate::cores::Core;
use crate::handlers::topics;
use crate::refused::Refused;
use crate::request::{Context, View};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 2 };

/// The memory of one partition in an election of all: its state, and its result.
const PARTITION_PRICE_BYTES: usize = 256;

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
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    /// The preferred replica has taken over.
    Moved,
    Forced,
    NotNeeded,
    UnknownTopic,
    UnknownPartition,
    NoPreferred(ErrorCode),
    NoEligible(ErrorCode),
}

impl Outcome {
    const PREFERRED_NOT_AVAILABLE: Self = Self::NoPreferred(ErrorCode::PreferredLeaderNotAvailable);

    fn refusal(self, topic: &str, index: i32) -> Option<Refused> {
        let unknown = ErrorCode::UnknownTopicOrPartition;
        Some(match self {
            Self::Moved | Self::Forced => return None,
            Self::NotNeeded => {
                Refused::new(ErrorCode::ElectionNotNeeded, "Leader election not needed for topic partition.")
            }
            Self::UnknownTopic => Refused::new(unknown, format!("No such topic as {}", Quoted(topic))),
            Self::UnknownPartition => Refused::new(unknown, format!("No such partition as {topic}-{index}")),
            Self::NoPreferred(code) => Refused::new(code, "The preferred leader was not available."),
            Self::NoEligible(code) => Refused::new(code, "Eligible topic partition leaders are not available."),
        })
    }
}

/// The elections of one request.
struct Elections {
    kind: Kind,
    topics: Vec<OfTopic>,
}

struct OfTopic {
    name: TopicName,
    partitions: Vec<OfPartition>,
}

struct OfPartition {
    index: i32,
    /// `None` while the election runs.
    outcome: Option<Outcome>,
}

pub(crate) async fn handle(context: Context, request: ElectLeadersRequest) -> ElectLeadersResponse {
    let is_about_all = request.topic_partitions.is_none();
    let items = if is_about_all { context.core.image().partition_count() } else { 0 };
    if context.is_allowed_to_cluster(Operation::Alter) {
        context.expect_response(items * PARTITION_PRICE_BYTES).await;
    }
    let time_max = Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0)).min(ELECTIONS_TIME_MAX);

    let planning =
        move |view: &View| plan(view, &request).map_err(|refused| Box::new(refuse(view, &request, &refused)));
    let mut elections = match context.compute(items, planning).await {
        Ok(elections) => elections,
        Err(refusal) => return *refusal,
    };
    elections.run(&context.core, Instant::now() + time_max).await;
    context.compute(items, move |view| elections.into_response(view, is_about_all)).await
}

fn plan(view: &View, request: &ElectLeadersRequest) -> Result<Elections, Refused> {
    view.check_cluster(Operation::Alter)?;
    let kind = Kind::from_wire(request.election_type)?;
    let undecided = |index| OfPartition { index, outcome: None };

    let Some(asked) = &request.topic_partitions else {
        let all = view.image.topics.values().map(|topic| OfTopic {
            name: topics::wire(&topic.name),
            partitions: (0..).take(topic.partitions.len()).map(undecided).collect(),
        });
        return Ok(Elections { kind, topics: all.collect() });
    };

    let mut named: IndexMap<&TopicName, IndexSet<i32>> = IndexMap::new();
    for topic in asked.iter().filter(|topic| !topic.partitions.is_empty()) {
        named.entry(&topic.topic).or_default().extend(topic.partitions.iter().copied());
    }
    let named = named.into_iter().map(|(name, indexes)| OfTopic {
        name: name.clone(),
        partitions: indexes.into_iter().map(undecided).collect(),
    });
    Ok(Elections { kind, topics: named.collect() })
}

/// Repeats a request-level error for every partition, because v0 has no top-level error.
fn refuse(view: &View, request: &ElectLeadersRequest, refused: &Refused) -> ElectLeadersResponse {
    let topics = request.topic_partitions.iter().flatten().map(|asked| {
        let results = asked.partitions.iter().map(|index| result(*index, Some(refused.clone())));
        ReplicaElectionResult::default().with_topic(asked.topic.clone()).with_partition_result(results.collect())
    });
    let response = ElectLeadersResponse::default().with_replica_election_results(topics.collect());
    if view.version == 0 { response } else { response.with_error_code(refused.code.code()) }
}

/// The next action for a partition.
enum Step {
    Done(Outcome),
    Move {
        from: NodeId,
        election: Election,
    },
    /// Force a surviving replica to lead.
    Force(GroupId),
    /// Raft is already running an election.
    Wait,
}

/// The actions for all undecided partitions.
#[derive(Default)]
struct Round {
    moves: Grouped<NodeId, (PartitionSlot, Election)>,
    forced: Vec<(PartitionSlot, GroupId)>,
    undecided: usize,
}

impl Elections {
    /// A transfer is retried if the leader changed in the meantime.
    async fn run(&mut self, core: &Core, until: Instant) {
        loop {
            let Round { moves, forced, mut undecided } = self.plan_round(core).await;
            let forced = force_all(core, forced, until).await;
            for (slot, outcome) in forced.into_iter().chain(move_all(core, moves).await) {
                yield_if_due().await;
                let partition =
                    self.topics.get_mut(slot.topic).and_then(|topic| topic.partitions.get_mut(slot.partition));
                if let Some(partition) = partition.filter(|_| outcome.is_some()) {
                    partition.outcome = outcome;
                    undecided -= 1;
                }
            }
            if undecided == 0 || Instant::now() >= until || core.shared.is_stopping() {
                break;
            }
            thalweg_reactor::sleep(ELECTIONS_SETTLE_INTERVAL).await;
        }

        // Clients look the new leaders up next.
        while !self.are_leaders_known(core).await && Instant::now() < until && !core.shared.is_stopping() {
            thalweg_reactor::sleep(ELECTIONS_SETTLE_INTERVAL).await;
        }
    }

    async fn plan_round(&mut self, core: &Core) -> Round {
        let image = core.image();
        let mut round = Round::default();
        for (topic_slot, OfTopic { name, partitions }) in self.topics.iter_mut().enumerate() {
            yield_if_due().await;
            let topic = image.topic(name).map(|topic| Preferences::of(core, &image, topic));
            for (at, partition) in partitions.iter_mut().enumerate() {
                yield_if_due().await;
                if partition.outcome.is_some() {
                    continue;
                }
                let slot = PartitionSlot { topic: topic_slot, partition: at };
                let unknown = Step::Done(Outcome::UnknownTopic);
                match topic.as_ref().map_or(unknown, |topic| topic.step(core, self.kind, partition.index)) {
                    Step::Done(outcome) => partition.outcome = Some(outcome),
                    Step::Move { from, election } => round.moves.push(from, (slot, election)),
                    Step::Force(group) => round.forced.push((slot, group)),
                    Step::Wait => {}
                }
                round.undecided += usize::from(partition.outcome.is_none());
            }
        }
        round
    }

    /// Whether this node has learnt of every transfer.
    async fn are_leaders_known(&self, core: &Core) -> bool {
        let image = core.image();
        for OfTopic { name, partitions } in &self.topics {
            yield_if_due().await;
            let Some(topic) = image.topic(name) else { continue };
            let preferences = Preferences::of(core, &image, topic);
            for partition in partitions {
                yield_if_due().await;
                if partition.outcome == Some(Outcome::Moved)
                    && let Some(info) = topic.partition(PartitionIndex(partition.index))
                    && info.leadership.leader().node != preferences.leader_of(info)
                {
                    return false;
                }
            }
        }
        true
    }

    fn into_response(self, view: &View, omits_needless: bool) -> ElectLeadersResponse {
        let topics = self.topics.into_iter().map(|OfTopic { name, partitions }| {
            let shown = partitions
                .into_iter()
                .filter(|partition| !(omits_needless && partition.outcome == Some(Outcome::NotNeeded)));
            let results = shown.map(|OfPartition { index, outcome }| {
                let refused = outcome.unwrap_or(Outcome::PREFERRED_NOT_AVAILABLE).refusal(&name, index);
                result(index, refused.map(|refused| view.brief(refused)))
            });
            let results = results.collect();
            ReplicaElectionResult::default().with_topic(name).with_partition_result(results)
        });
        ElectLeadersResponse::default().with_replica_election_results(topics.collect())
    }
}

/// The preferred leaders of one topic.
struct Preferences<'a> {
    image: &'a ClusterImage,
    topic: &'a Topic,
    racks: Vec<String>,
}

impl<'a> Preferences<'a> {
    fn of(core: &Core, image: &'a ClusterImage, topic: &'a Topic) -> Self {
        Self { image, topic, racks: core.config().topic_config(&topic.configs).leader_racks.to_vec() }
    }

    fn leader_of(&self, info: &PartitionInfo) -> Option<NodeId> {
        self.image.preferred_leaders(&info.replicas, &self.racks).first().copied()
    }

    fn step(&self, core: &Core, kind: Kind, index: i32) -> Step {
        let Some(info) = self.topic.partition(PartitionIndex(index)) else {
            return Step::Done(Outcome::UnknownPartition);
        };
        let seen = core.peers.seen(self.image, info);
        let not_available = Step::Done(Outcome::PREFERRED_NOT_AVAILABLE);
        match (kind, self.leader_of(info), seen.leader.node) {
            (Kind::Unclean, _, Some(_)) => Step::Done(Outcome::NotNeeded),
            (Kind::Unclean, _, None) => Step::Force(info.group),
            (Kind::Preferred, Some(preferred), Some(leader)) if preferred == leader => Step::Done(Outcome::NotNeeded),
            (Kind::Preferred, Some(preferred), _) if seen.offline.contains(&preferred.0) => not_available,
            (Kind::Preferred, Some(preferred), Some(_)) if !seen.in_sync.contains(&preferred.0) => not_available,
            (Kind::Preferred, Some(preferred), Some(from)) => {
                Step::Move { from, election: Election { group: info.group.0, to: preferred.0 } }
            }
            (Kind::Preferred, Some(_), None) => Step::Wait,
            (Kind::Preferred, None, _) => not_available,
        }
    }
}

/// An outcome is `None` if the next round must look again.
async fn force_all(
    core: &Core,
    forced: Vec<(PartitionSlot, GroupId)>,
    until: Instant,
) -> Vec<(PartitionSlot, Option<Outcome>)> {
    let time_max = until.saturating_duration_since(Instant::now());
    let forcing = forced.into_iter().map(|(slot, group)| async move {
        yield_if_due().await;
        let outcome = match recover(core, group, None, time_max).await {
            Ok(()) => Some(Outcome::Forced),
            // The leader's notice is on its way, or it is about to resign.
            Err(Refusal::HasLeader) => None,
            Err(refusal) => Some(Outcome::NoEligible(Refused::from(refusal).code)),
        };
        (slot, outcome)
    });
    join_bounded(forcing).await
}

/// Sends the transfer requests to all current leaders concurrently. The outcomes are like those of [`force_all`].
async fn move_all(
    core: &Core,
    moves: Grouped<NodeId, (PartitionSlot, Election)>,
) -> Vec<(PartitionSlot, Option<Outcome>)> {
    let outcome = |code| match code {
        ErrorCode::NotLeaderOrFollower | ErrorCode::ElectionNotNeeded => None,
        ErrorCode::None => Some(Outcome::Moved),
        code => Some(Outcome::NoPreferred(code)),
    };
    let asked = moves.into_iter().map(|(node, moves)| async move {
        let mut outcomes = Vec::with_capacity(moves.len());
        for part in moves.chunks(ELECTIONS_PER_REQUEST_MAX) {
            let elections = part.iter().map(|(_, election)| *election).collect();
            let codes = ask_to_elect(core, node, elections).await;
            outcomes.extend(part.iter().map(|(slot, _)| *slot).zip(codes.into_iter().map(outcome)));
        }
        outcomes
    });
    join_all(asked).await.into_iter().flatten().collect()
}

fn result(index: i32, refused: Option<Refused>) -> PartitionResult {
    let mut result = PartitionResult::default().with_partition_id(index).with_error_message(None);
    if let Some(refused) = refused {
        refused.write(&mut result.error_code, &mut result.error_message);
    }
    result
}
