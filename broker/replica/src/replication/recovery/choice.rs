//! Decides whether a partition is recovered, and from which replica. Sans-IO.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use thalweg_model::config::Config;
use thalweg_model::metadata::{ClusterImage, Command, Forks, PartitionInfo, Vintage};
use thalweg_protocol::{KafkaOffset, NodeId};
use thalweg_raft_types::{GroupId, Incarnation, Term};
use thalweg_storage::io::PlantedBug;

use crate::orders::remote::may_be_uploaded;

/// What a node has of a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Holding {
    /// The node did not respond, or cannot tell yet.
    Unknown,
    Nothing,
    Log(LogEnd),
}

/// A replica's report on its log.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct LogEnd {
    /// The term of the last entry.
    pub term: u64,
    pub index: u64,
    pub offset: i64,
    pub incarnation: u64,
    /// The highest term that the replica has seen.
    pub current_term: u64,
    pub leads: bool,
    pub is_damaged: bool,
    /// Its drive is dead, or does not complete writes.
    pub is_on_dead_drive: bool,
    /// Its node has missing or older files, so the log may lack records that it has acknowledged.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_forgotten: bool,
    /// The node has no log, or a worse one, and would continue from segments. They have no index.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_segments: bool,
}

impl LogEnd {
    /// The offset from which the log has records that a failback has removed. Its link would take them for the source's.
    fn missed_failback(self, forks: &Forks) -> Option<KafkaOffset> {
        let term = Term(self.term);
        let end = KafkaOffset(self.offset);
        let vintage = if self.is_segments { Vintage::LastBatch(term.leader_epoch(), end) } else { Vintage::Term(term) };
        let missed = forks.failbacks_since(vintage)?;
        // A new copy has undone a deletion or a compaction, which this log may still have.
        let offset = if missed.stable.is_some() { missed.offset } else { KafkaOffset::ZERO };
        (offset < end).then_some(offset)
    }
}

/// The reason why a partition is not recovered.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Refusal {
    #[error("there is no such partition")]
    UnknownPartition,
    #[error("the partition already has a leader")]
    HasLeader,
    #[error("node {0} has no replica of the partition")]
    NoReplicaOn(i32),
    #[error("node {0} does not respond, or is still copying this replica back: wait, or choose a node that is up")]
    Unreachable(i32),
    #[error(
        "the replica on node {0} has missed a failback or `link follow`, which has replaced its records from offset {1} on: \
         keep another node, or save its records with `thalweg log dump` and delete the topic"
    )]
    MissedFailback(i32, KafkaOffset),
    #[error("no replica of the partition is reachable")]
    NoReplica,
    #[error("the controller did not confirm the recovery: {0}")]
    Unconfirmed(String),
    #[error(
        "another recovery or a move has overtaken this one, which was to keep node {0}: look at the partition again"
    )]
    Overtaken(i32),
    #[error("the replica did not become leader; check its node's log")]
    NotElected,
    #[error(
        "the recovery has begun, and waits for the remote store; `thalweg remote status` shows any problem, and \
         `thalweg cluster recover` with --without-store gives up the records that only the store has"
    )]
    AwaitsStore,
    #[error(
        "a cut may have later offsets of this partition's groups, which an unclean election would lose; \
         `thalweg cluster recover` with --keep compares them"
    )]
    OffsetsInCuts,
}

/// The places from which a recovered partition takes its records.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Sources {
    Replica,
    ReplicaAndStore,
}

impl Sources {
    /// Includes the store wherever it may have records of the partition.
    pub fn of(image: &ClusterImage, settings: &Config, group: GroupId) -> Self {
        let has_store = image.remote.owner.is_some();
        let Some(topic) = image.groups.get(&group).and_then(|(name, _)| image.topic(name)) else {
            return Self::Replica;
        };
        if !has_store || !may_be_uploaded(topic) || PlantedBug::RecoveryWithoutStore.is_planted() {
            return Self::Replica;
        }

        // This node may lack the store's settings, while the others take cuts or a tiered topic has its last copies there.
        let is_used = settings.remote.is_enabled || image.remote.cut_interval_ms().is_some();
        let config = settings.topic_config(&topic.configs);
        let has_copies = is_used && (config.backup_enable || topic.origin.is_some());
        if config.remote_storage_enable || has_copies { Self::ReplicaAndStore } else { Self::Replica }
    }
}

/// The node to keep: `wanted`, or else the one with the most recent log. `holdings` has one entry for each holder.
///
/// # Errors
/// When the recovery is unnecessary, or would discard replicas for one that does not exist.
pub(super) fn choose(info: &PartitionInfo, holdings: &[(i32, Holding)], wanted: Option<i32>) -> Result<i32, Refusal> {
    if logs(holdings).any(|(_, end)| end.leads && end.incarnation >= info.recovery.incarnation.0) {
        return Err(Refusal::HasLeader);
    }
    let is_usable = |end: LogEnd| end.missed_failback(&info.forks).is_none();
    let Some(node) = wanted else {
        // A replica that is still copying the records from before the recovery may have fewer than a fenced one.
        // A higher incarnation belongs to a lost line of the metadata.
        let is_current =
            |end: LogEnd| end.incarnation == info.recovery.incarnation.0 && end.term >= info.recovery.term.0;
        let rank = |end: LogEnd| {
            (is_usable(end), !end.is_on_dead_drive, is_current(end), end.term, end.offset, end.index, !end.is_damaged)
        };
        // Ties go to the first in the replica list.
        let best = logs(holdings).min_by_key(|(_, end)| Reverse(rank(*end)));
        return best.map(|(node, _)| node).ok_or(Refusal::NoReplica);
    };
    let is_all_lost = holdings.iter().all(|(_, holding)| match holding {
        Holding::Unknown => false,
        Holding::Nothing => true,
        Holding::Log(end) => !is_usable(*end),
    });
    match holdings.iter().find(|(holder, _)| *holder == node).map(|(_, holding)| holding) {
        Some(Holding::Log(_)) => Ok(node),
        Some(Holding::Nothing) if is_all_lost => Ok(node),
        Some(Holding::Unknown) => Err(Refusal::Unreachable(node)),
        Some(Holding::Nothing) | None => Err(Refusal::NoReplicaOn(node)),
    }
}

/// The command that keeps the replica on `node_id`.
///
/// # Errors
/// When the image lacks the partition or the node, or the replica has missed a failback.
pub(super) fn command(
    image: &ClusterImage,
    group: GroupId,
    node_id: i32,
    holdings: &[(i32, Holding)],
    sources: Sources,
) -> Result<Command, Refusal> {
    let (name, index) = image.groups.get(&group).ok_or(Refusal::UnknownPartition)?;
    let (topic, info) = image.topic(name).zip(image.partition_of_group(group)).ok_or(Refusal::UnknownPartition)?;
    let (id, partition, assigned) = (topic.id, index.0, info.assigned);
    let directory_id = image.brokers.get(&node_id).ok_or(Refusal::NoReplicaOn(node_id))?.directory_id;

    let kept = logs(holdings).find(|(node, _)| *node == node_id);
    if let Some(offset) = kept.and_then(|(_, end)| end.missed_failback(&info.forks)) {
        return Err(Refusal::MissedFailback(node_id, offset));
    }

    let terms = logs(holdings).map(|(_, end)| end.current_term);
    let term = terms.fold(Term::from(info.leadership.epoch()).0, u64::max);
    let from_store = sources == Sources::ReplicaAndStore;
    Ok(Command::RecoverPartition { id, partition, node_id, directory_id, assigned, term, from_store })
}

/// A recovery that has begun.
pub(super) struct Kept {
    group: GroupId,
    node: i32,
    incarnation: Incarnation,
}

impl Kept {
    /// Fails unless an incarnation has begun from the replica on `node` between the two images.
    pub(super) fn between(
        before: &ClusterImage,
        after: &ClusterImage,
        group: GroupId,
        node: i32,
    ) -> Result<Self, Refusal> {
        let infos = before.partition_of_group(group).zip(after.partition_of_group(group));
        let (earlier, later) = infos.ok_or(Refusal::UnknownPartition)?;
        let directory = before.brokers.get(&node).ok_or(Refusal::NoReplicaOn(node))?.directory_id;

        let incarnation = later.recovery.incarnation;
        let has_begun = incarnation > earlier.recovery.incarnation && later.is_recovered_from(node, directory);
        if has_begun { Ok(Self { group, node, incarnation }) } else { Err(Refusal::Overtaken(node)) }
    }

    /// Fails if another recovery has followed.
    pub(super) fn check(&self, image: &ClusterImage) -> Result<(), Refusal> {
        let info = image.partition_of_group(self.group).ok_or(Refusal::UnknownPartition)?;
        if info.recovery.incarnation == self.incarnation { Ok(()) } else { Err(Refusal::Overtaken(self.node)) }
    }
}

fn logs(holdings: &[(i32, Holding)]) -> impl Iterator<Item = (i32, LogEnd)> {
    holdings
        .iter()
        .filter_map(|(node, holding)| if let Holding::Log(end) = holding { Some((*node, *end)) } else { None })
}

/// Whether a partition's replicas, before or after its reassignment, lack a live majority, while some holder is up.
pub(super) fn lacks_majority(image: &ClusterImage, info: &PartitionInfo, is_up: impl Fn(NodeId) -> bool) -> bool {
    let is_live = |node: &i32| is_up(NodeId(*node)) && !image.is_lost(info, NodeId(*node));
    let lacks = |voters: Vec<i32>| voters.iter().filter(|node| is_live(node)).count() * 2 <= voters.len();
    let complete = info.replicas.iter().filter(|node| !info.adding.contains(node)).copied().collect();
    (lacks(complete) || lacks(info.target())) && info.holders().iter().any(is_live)
}

/// The timing of `unclean.leader.election.enable`.
#[derive(Default)]
pub(super) struct UncleanElections {
    suspects: BTreeSet<GroupId>,
}

impl UncleanElections {
    /// Takes the partitions that qualify at this check, and returns those that also did at the previous one. An
    /// ordinary election takes less time.
    pub(super) fn check(&mut self, leaderless: BTreeSet<GroupId>) -> Vec<GroupId> {
        let due: Vec<GroupId> = leaderless.intersection(&self.suspects).copied().collect();
        self.suspects = leaderless;
        self.suspects.retain(|group| !due.contains(group));
        due
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{GROUP, TOPIC, cluster, info};
    use super::*;

    fn log(incarnation: u64, term: u64, index: u64) -> Holding {
        Holding::Log(LogEnd { incarnation, term, index, current_term: term + 1, ..LogEnd::default() })
    }

    fn chosen(holdings: [Holding; 3], wanted: Option<i32>) -> Result<i32, Refusal> {
        let (image, holdings) = (cluster(3), (1..).zip(holdings).collect::<Vec<_>>());
        choose(info(&image), &holdings, wanted)
    }

    #[test]
    fn the_most_recent_log_is_kept() {
        assert_eq!(chosen([log(0, 2, 9), log(0, 3, 5), Holding::Unknown], None), Ok(2));
        assert_eq!(chosen([log(7, 10_002, 9), log(0, 3, 5), Holding::Unknown], None), Ok(2), "not of a lost line");
        assert_eq!(chosen([Holding::Unknown, log(0, 1, 1), log(0, 1, 1)], None), Ok(2));
        assert_eq!(chosen([Holding::Nothing; 3], None), Err(Refusal::NoReplica));
    }

    #[test]
    fn a_replica_of_the_current_incarnation_is_preferred_once_it_has_caught_up_with_the_recovery() {
        let mut image = cluster(3);
        assert!(command(&image, GROUP, 1, &[], Sources::Replica).is_ok_and(|command| image.apply(command).is_ok()));
        let (incarnation, term) = (info(&image).recovery.incarnation.0, info(&image).recovery.term.0);
        let chosen = |fenced, current| choose(info(&image), &[(2, fenced), (3, current)], None);
        assert_eq!(chosen(log(0, term + 1, 90), log(incarnation, term, 50)), Ok(3));
        assert_eq!(chosen(log(0, 1, 40), log(incarnation, 1, 5)), Ok(2));
    }

    #[test]
    fn no_replica_is_discarded_for_one_that_is_missing_or_unreachable() {
        let holdings = [log(0, 1, 1), Holding::Nothing, Holding::Unknown];
        let outcomes =
            [Ok(1), Err(Refusal::NoReplicaOn(2)), Err(Refusal::Unreachable(3)), Err(Refusal::NoReplicaOn(4))];
        assert_eq!([1, 2, 3, 4].map(|node| chosen(holdings, Some(node))), outcomes);
        assert_eq!(chosen([Holding::Nothing; 3], Some(2)), Ok(2), "an operator may continue without any");
        let leader = Holding::Log(LogEnd { leads: true, ..LogEnd::default() });
        assert_eq!(chosen([log(0, 1, 1), leader, Holding::Unknown], Some(1)), Err(Refusal::HasLeader));
    }

    #[test]
    fn a_replica_that_has_missed_a_failback_is_usable_only_if_that_left_its_records_alone() {
        let missed_by = |stable: Option<i64>, term, offset| {
            let fork = serde_json::json!({
                "number": 1, "offset": 3, "epoch": 10_000, "known_epoch": 0, "cause": "failback", "date_ms": 0,
                "removal": { "epochs": null, "stable": stable },
            });
            let forks = serde_json::from_value(serde_json::json!([fork])).expect("a valid record");
            LogEnd { term, offset, ..LogEnd::default() }.missed_failback(&forks).map(|offset| offset.0)
        };
        assert_eq!([missed_by(Some(3), 5, 3), missed_by(Some(3), 5, 4)], [None, Some(3)]);
        assert_eq!([missed_by(None, 5, 3), missed_by(None, 10_001, 3)], [Some(0), None]);
    }

    #[test]
    fn the_command_names_the_highest_known_term() {
        let command = command(&cluster(3), GROUP, 1, &[(1, log(0, 2, 9)), (2, log(0, 6, 1))], Sources::Replica);
        assert!(matches!(command, Ok(Command::RecoverPartition { node_id: 1, term: 7, .. })), "{command:?}");
    }

    #[test]
    fn only_the_current_incarnation_ends_the_wait_for_the_store() {
        let mut image = cluster(3);
        let incarnations = [1, 2].map(|node| {
            let command = command(&image, GROUP, node, &[], Sources::ReplicaAndStore);
            assert!(command.is_ok_and(|command| image.apply(command).is_ok()));
            info(&image).recovery.incarnation.0
        });

        let waits = incarnations.map(|incarnation| {
            assert!(image.apply(Command::ResumePartition { id: TOPIC, partition: 0, incarnation }).is_ok());
            info(&image).recovery.awaits_store
        });
        assert_eq!(waits, [true, false]);
    }

    #[test]
    fn a_partition_must_qualify_at_two_consecutive_checks() {
        let mut elections = UncleanElections::default();
        let due =
            [true, false, true, true, true].map(|lost| elections.check(lost.then_some(GROUP).into_iter().collect()));
        assert_eq!(due.map(|due| due.len()), [0, 0, 0, 1, 0]);
    }
}
