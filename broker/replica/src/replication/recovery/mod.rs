//! Recovery from a lost majority: `cluster recover` and unclean elections. A partition continues from one surviving
//! replica, and the records that this replica and the remote store lack are lost.
//!
//! The controller's log starts an incarnation of the partition and names the survivor. Reconciliation then makes that
//! replica the only voter, and fences the others. It opens once its node has recorded the fork, and its leader restores
//! the replication factor.

mod choice;
pub mod forced;
pub(super) mod fork;
mod restore;
pub(super) mod stored;
mod unclean_topics;

use std::collections::BTreeSet;
use std::time::Duration;

use thalweg_model::internal_topics::{OFFSETS_TOPIC, SHARE_STATE_TOPIC};
use thalweg_model::limits::{ELECTION_TIME_MAX, ELECTIONS_SETTLE_INTERVAL, MEMBER_COMMANDS_MAX};
use thalweg_model::metadata::{ClusterImage, Command, PartitionInfo};
use thalweg_protocol::NodeId;
use thalweg_raft_types::{GroupId, Incarnation, Limit, Term};
use thalweg_reactor::join_all;

pub use self::choice::{Holding, LogEnd, Refusal, Sources};
use self::choice::{Kept, UncleanElections};
use self::restore::Restoration;
use self::unclean_topics::UncleanTopics;
use super::screening::Foreign;
use super::{ReplicaHost, reconcile};

/// The interval between checks of the recoveries in progress.
const RESTORE_INTERVAL: Duration = Duration::from_secs(1);

/// The interval between checks for `unclean.leader.election.enable`.
const UNCLEAN_INTERVAL: Duration = Duration::from_secs(5);

/// A caller waits this long for the comparison with the remote store, which then goes on without it.
const STORE_TIME_MAX: Duration = Duration::from_secs(8);

/// A replica whose drive needs longer for its pending writes counts as on a dead drive.
const SYNC_TIME_MAX: Duration = Duration::from_secs(1);

/// What this core has of a group. A fenced replica counts.
pub fn holding(host: &impl ReplicaHost, group: GroupId) -> Holding {
    let Some(log) = host.store().log(group) else {
        // Its segments may have more records than any other replica.
        return if reconcile::is_reclaiming(host, group) { Holding::Unknown } else { Holding::Nothing };
    };
    if host.replicas().screening.foreign(group) == Some(Foreign::Partition) {
        // The log is about to be set aside.
        return Holding::Unknown;
    }
    let log = log.borrow();
    Holding::Log(LogEnd {
        term: log.term_at(log.last_index()).unwrap_or_default().0,
        index: log.last_index().0,
        offset: log.next_offset().0,
        incarnation: log.descriptor().incarnation.0,
        current_term: log.hard_state().term.0,
        leads: host.replicas().leads(group),
        is_damaged: host.store().is_damaged(group),
        is_on_dead_drive: log.is_on_dead_drive(),
        has_forgotten: log.descriptor().has_forgotten(),
        is_segments: false,
    })
}

/// What a recovery that keeps this core's replica would continue from, even after a crash.
pub async fn durable_holding(host: &impl ReplicaHost, group: GroupId) -> Holding {
    let own = match holding(host, group) {
        Holding::Log(end) if !end.leads => Some(end),
        Holding::Nothing => None,
        other => return other,
    };
    if let Some(end) = own
        && !matches!(host.within(SYNC_TIME_MAX, host.store().sync()).await, Some(Ok(())))
    {
        return Holding::Log(LogEnd { is_on_dead_drive: true, ..end });
    }

    let image = host.metadata();
    let span = match reconcile::spare_segments(host, &image, group).await {
        Ok(Some(span)) => span,
        Err(_) if own.is_none() => return Holding::Unknown,
        Ok(None) | Err(_) => return own.map_or(Holding::Nothing, Holding::Log),
    };
    let term = Term::from(span.epoch);
    let recovery = image.partition_of_group(group).map(|info| info.recovery).unwrap_or_default();
    let incarnation = if term >= recovery.term { recovery.incarnation } else { Incarnation::ZERO };
    Holding::Log(LogEnd {
        term: term.0,
        offset: span.end.0,
        incarnation: incarnation.0,
        current_term: own.map_or(term.0, |end| end.current_term.max(term.0)),
        is_segments: true,
        ..LogEnd::default()
    })
}

/// What each node that may hold a replica has.
pub async fn survey(host: &impl ReplicaHost, image: &ClusterImage, info: &PartitionInfo) -> Vec<(i32, Holding)> {
    let ask = async |node: i32| match (image.brokers.contains_key(&node), host.is_node_up(NodeId(node))) {
        (false, _) => (node, Holding::Nothing),
        (true, false) => (node, Holding::Unknown),
        (true, true) => (node, host.ask_holding(NodeId(node), info.group).await),
    };
    join_all(info.holders().into_iter().map(ask)).await
}

/// Whether this node knows a leader of the partition that is not down.
pub fn has_leader(host: &impl ReplicaHost, info: &PartitionInfo) -> bool {
    !info.recovery.is_closed() && info.leadership.leader().node.is_some_and(|node| !host.is_node_down(node))
}

/// Continues a partition from the replica on `node`, or else from the most recent one. Returns once it has a leader.
///
/// # Errors
/// When the recovery is refused, or no leader is known after `time_max`.
pub async fn recover(
    host: &impl ReplicaHost,
    group: GroupId,
    node: Option<i32>,
    time_max: Duration,
) -> Result<(), Refusal> {
    let sources = Sources::of(&host.metadata(), &host.settings(), group);
    let kept = begin(host, group, node, sources).await?;
    await_partition(host, group, STORE_TIME_MAX, &|info| !info.recovery.awaits_store)
        .await
        .ok_or(Refusal::AwaitsStore)?;
    await_leader(host, group, time_max).await?;
    kept.check(&host.metadata())
}

/// Like [`recover`], and gives up the records that only the remote store has.
///
/// # Errors
/// As [`recover`].
pub async fn recover_without_store(
    host: &impl ReplicaHost,
    group: GroupId,
    node: Option<i32>,
    time_max: Duration,
) -> Result<(), Refusal> {
    let kept = begin(host, group, node, Sources::Replica).await?;
    await_leader(host, group, time_max).await?;
    kept.check(&host.metadata())
}

async fn begin(host: &impl ReplicaHost, group: GroupId, node: Option<i32>, sources: Sources) -> Result<Kept, Refusal> {
    let image = host.metadata();
    let ((topic, index), info) =
        image.groups.get(&group).zip(image.partition_of_group(group)).ok_or(Refusal::UnknownPartition)?;
    let holdings = survey(host, &image, info).await;
    // A node that runs may have the most recent replica, so only an operator can choose without its report.
    let is_awaited =
        |(holder, holding): &&(i32, Holding)| *holding == Holding::Unknown && host.is_node_up(NodeId(*holder));
    if let Some((silent, _)) = holdings.iter().find(is_awaited)
        && node.is_none()
    {
        return Err(Refusal::Unreachable(*silent));
    }

    let is_election = node.is_none();
    let node = choice::choose(info, &holdings, node)?;
    // These logs cannot continue from the store, so only an operator can bring a cut's offsets back.
    let has_offsets = matches!(&**topic, OFFSETS_TOPIC | SHARE_STATE_TOPIC);
    if is_election && has_offsets && image.remote.cut_interval_ms().is_some() {
        return Err(Refusal::OffsetsInCuts);
    }

    let command = choice::command(&image, group, node, &holdings, sources)?;
    tracing::warn!(%topic, partition = index.0, node, replicas = ?info.replicas, "unclean election: keeping only this replica; records that it lacks are lost");
    host.submit(vec![command]).await.map_err(Refusal::Unconfirmed)?;

    // The command does nothing after another change of the replicas.
    let changed = await_partition(host, group, ELECTION_TIME_MAX, &|later| later.assigned != info.assigned).await;
    changed.ok_or_else(|| Refusal::Unconfirmed("this node's metadata does not show it".to_owned()))?;
    Kept::between(&image, &host.metadata(), group, node)
}

async fn await_leader(host: &impl ReplicaHost, group: GroupId, time_max: Duration) -> Result<(), Refusal> {
    await_partition(host, group, time_max, &|info| has_leader(host, info)).await.ok_or(Refusal::NotElected)
}

/// `None` unless the partition is ready, or deleted, in time.
async fn await_partition(
    host: &impl ReplicaHost,
    group: GroupId,
    time_max: Duration,
    is_ready: &dyn Fn(&PartitionInfo) -> bool,
) -> Option<()> {
    let ready = async {
        while host.metadata().partition_of_group(group).is_some_and(|info| !is_ready(info)) {
            host.sleep(ELECTIONS_SETTLE_INTERVAL).await;
        }
    };
    host.within(time_max, ready).await
}

/// The command that continues a partition from what this core has of it, which may be nothing.
pub(super) async fn keep_here(
    host: &impl ReplicaHost,
    image: &ClusterImage,
    group: GroupId,
) -> Result<Command, Refusal> {
    let kept = match holding(host, group) {
        Holding::Nothing => durable_holding(host, group).await,
        other => other,
    };
    let me = host.replicas().node.0;
    let sources = Sources::of(image, &host.settings(), group);
    choice::command(image, group, me, &[(me, kept)], sources)
}

/// Runs the unclean elections while this core leads the controller's group.
pub async fn run_unclean_elections(host: impl ReplicaHost) {
    let mut elections = UncleanElections::default();
    let mut allowed = UncleanTopics::default();
    loop {
        host.sleep(UNCLEAN_INTERVAL).await;
        let mut leaderless = BTreeSet::new();
        if host.replicas().serves(GroupId::CONTROLLER) {
            allowed.refresh(&host).await;
            leaderless = allowed.without_majority(&host);
        }

        for group in elections.check(leaderless) {
            if let Err(refusal) = elect_uncleanly(&host, group).await {
                tracing::warn!(%group, %refusal, "an unclean election failed");
            }
        }
    }
}

async fn elect_uncleanly(host: &impl ReplicaHost, group: GroupId) -> Result<(), Refusal> {
    let sources = Sources::of(&host.metadata(), &host.settings(), group);
    begin(host, group, None, sources).await?;
    match sources {
        Sources::Replica => await_leader(host, group, ELECTION_TIME_MAX).await,
        // A slow store must not delay the elections of other partitions.
        Sources::ReplicaAndStore => Ok(()),
    }
}

/// Completes the recoveries of this core's partitions, and follows their forks.
pub async fn run(host: impl ReplicaHost) {
    host.spawn(fork::run(host.clone()));
    host.spawn(super::forks::run(host.clone()));

    let mut restoration = Restoration::default();
    loop {
        host.sleep(RESTORE_INTERVAL).await;
        let mut recovering = Vec::new();
        super::walk(host.replicas().roster.active(), &mut |group| {
            if host.replicas().with(group, |partition| partition.is_recovering()) == Some(true) {
                recovering.push(group);
            }
        })
        .await;

        let (image, balance) = (host.metadata(), host.settings().balance);
        let down_max = balance.enable.then_some(balance.down_max);
        restoration.check_nodes(&image, |node| host.is_node_up(node), down_max, host.instant());
        let mut commands = reconcile::report_distrusted(&host);
        for group in recovering {
            let Some(info) = image.partition_of_group(group) else { continue };
            if info.recovery.incarnation == Incarnation::ZERO && !forced::keep_replica(&host, info).await {
                continue;
            }
            commands.extend(next_command(&host, &restoration, &image, info));
        }
        commands.truncate(Limit::MemberCommands.for_demand(commands.len(), MEMBER_COMMANDS_MAX));
        if !commands.is_empty()
            && let Err(error) = host.submit(commands).await
        {
            tracing::debug!(%error, "cannot restore the replicas of a recovered partition; retrying");
        }
    }
}

fn next_command(
    host: &impl ReplicaHost,
    restoration: &Restoration,
    image: &ClusterImage,
    info: &PartitionInfo,
) -> Option<Command> {
    let group = info.group;
    let own = host.replicas().with(group, |partition| partition.serves().then(|| partition.incarnation()))??;
    let replicas = restoration.target(image, info).filter(|_| own == info.recovery.incarnation)?;
    let (name, index) = image.groups.get(&group)?;
    let (id, partition) = (image.topic(name)?.id, index.0);
    Some(Command::ReassignPartition { id, partition, replicas: Some(replicas), assigned: Some(info.assigned) })
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use thalweg_model::metadata::KnownLevels;
    use uuid::Uuid;

    use super::*;

    pub(super) const TOPIC: Uuid = Uuid::from_u128(1);
    pub(super) const GROUP: GroupId = GroupId(1);

    fn register(node_id: i32, directory: u128) -> Command {
        let directory_id = Uuid::from_u128(directory);
        Command::RegisterBroker { node_id, endpoints: Vec::new(), rack: None, rpc: None, directory_id }
    }

    /// Nodes from 1 on, and a partition on the first three.
    pub(super) fn cluster(nodes: i32) -> ClusterImage {
        let mut image = ClusterImage::default();
        image.apply(Command::RaiseLevel { level: KnownLevels::OURS.newest }).unwrap();
        (1..=nodes).for_each(|node| _ = image.apply(register(node, 1)).unwrap());
        let (name, assignments, configs) = ("t".to_owned(), vec![vec![1, 2, 3]], Default::default());
        image.apply(Command::CreateTopic { name, id: TOPIC, internal: false, assignments, configs }).unwrap();
        image
    }

    pub(super) fn info(image: &ClusterImage) -> &PartitionInfo {
        image.partition_of_group(GROUP).unwrap()
    }

    fn keep(image: &ClusterImage, node: i32) -> Command {
        choice::command(image, GROUP, node, &[], Sources::Replica).unwrap()
    }

    #[test]
    fn of_two_recoveries_at_once_the_second_is_refused() {
        let before = cluster(3);
        let mut after = before.clone();
        after.apply(keep(&before, 1)).unwrap();
        after.apply(keep(&before, 2)).unwrap();

        assert_eq!(Kept::between(&before, &after, GROUP, 2).err(), Some(Refusal::Overtaken(2)));

        let first = Kept::between(&before, &after, GROUP, 1).unwrap();
        assert_eq!(first.check(&after), Ok(()));
        after.apply(keep(&after, 2)).unwrap();
        assert_eq!(first.check(&after), Err(Refusal::Overtaken(1)));
    }

    #[test]
    fn a_second_recovery_asks_the_nodes_of_an_interrupted_move() {
        let mut image = cluster(5);
        let reassign = |replicas, assigned| Command::ReassignPartition { id: TOPIC, partition: 0, replicas, assigned };
        image.apply(reassign(Some(vec![1, 4, 5]), None)).unwrap();
        image.apply(keep(&image, 1)).unwrap();
        assert_eq!(info(&image).holders(), [1, 2, 3, 4, 5]);

        image.apply(reassign(Some(vec![1, 2, 3]), Some(info(&image).assigned))).unwrap();
        image.apply(Command::FinishReassignment { id: TOPIC, partition: 0, assigned: info(&image).assigned }).unwrap();
        assert_eq!(info(&image).holders(), [1, 2, 3]);
    }

    #[test]
    fn an_operators_target_hides_no_replica_from_a_second_recovery() {
        let mut image = cluster(5);
        image.apply(keep(&image, 1)).unwrap();
        let replicas = Some(vec![1, 4, 5]);
        image.apply(Command::ReassignPartition { id: TOPIC, partition: 0, replicas, assigned: None }).unwrap();
        assert_eq!(info(&image).holders(), [1, 4, 5, 2, 3]);

        image.apply(keep(&image, 2)).unwrap();
        assert_eq!(info(&image).replication_factor(), 3);
    }

    #[test]
    fn a_node_that_lost_its_replica_does_not_count_towards_the_majority() {
        let mut image = cluster(3);
        let lacks =
            |image: &ClusterImage, up: &[i32]| choice::lacks_majority(image, info(image), |node| up.contains(&node.0));
        assert_eq!([&[1, 2][..], &[1], &[]].map(|up| lacks(&image, up)), [false, true, false]);
        image.apply(register(2, 2)).unwrap();
        assert!(lacks(&image, &[1, 2]));
    }
}
