//! Lowers a commit whose position belongs to a history that a fork has ended (ADR 0078).
//!
//! A mirror's records keep their source's epochs, and a restored log knows nothing of other restores. So the metadata
//! cannot tell every such position, and the partition's leader decides from its log.

use thalweg_cluster::peer::ask_peer;
use thalweg_cluster::requests::{DoubtfulCommit, PeerRequest, PeerResponse};
use thalweg_coordinator::group::FENCED_MS;
use thalweg_model::limits::PEER_ANSWER_TIME_MAX;
use thalweg_model::metadata::{ClusterImage, Fork, ForkCause, ForkNumber, Forks};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::{LeaderEpoch, NodeId, PartitionIndex, StrBytes, TimestampMs};
use thalweg_raft_types::GroupId;
use thalweg_reactor::{join_all, join_bounded};
use thalweg_replica::collections::Grouped;
use thalweg_replica::partition::Partition;

use crate::cores::Core;

/// For this long after a fork, an offset beyond the end of the log counts as one of the other history.
const RECENT_FORK_MS: i64 = 24 * 60 * 60 * 1000;

/// One partition's fields in an OffsetCommit or a TxnOffsetCommit.
pub struct Commit<'a> {
    pub topic: &'a str,
    pub partition: i32,
    pub offset: &'a mut i64,
    pub leader_epoch: &'a mut i32,
    pub metadata: &'a mut Option<StrBytes>,
}

/// The reason to ask a partition's leader about a commit.
#[derive(Clone, Copy)]
struct Doubt {
    /// The lowest offset of the recent forks, if the commit lies beyond it.
    recent_fork: Option<i64>,
    /// The coordinator cannot judge the commit either, so it must wait for the leader.
    needs_answer: bool,
}

struct Asked<'a> {
    commit: Commit<'a>,
    doubt: Doubt,
    question: DoubtfulCommit,
}

/// Lowers the stale ones of a request's commits. Fails with an error that clients retry if a leader must be heard, and
/// does not answer.
pub async fn lower<'a>(
    core: &Core,
    image: &ClusterImage,
    member_epoch: i32,
    commits: impl Iterator<Item = Commit<'a>>,
) -> Result<(), ErrorCode> {
    if image.last_fork() == ForkNumber::NONE {
        return Ok(());
    }

    let now = core.wall_clock();
    let mut by_leader = Grouped::<Option<NodeId>, Asked<'_>>::default();
    for commit in commits {
        let found = image.topic(commit.topic).and_then(|topic| topic.partition(PartitionIndex(commit.partition)));
        let Some(info) = found else { continue };
        let epoch = (*commit.leader_epoch >= 0).then_some(*commit.leader_epoch);
        let Some(doubt) = doubt(&info.forks, *commit.offset, epoch, member_epoch >= 0, now) else { continue };

        let question = DoubtfulCommit {
            group: info.group.0,
            fork: info.forks.last_number().0,
            offset: *commit.offset,
            epoch,
            recent_fork: doubt.recent_fork,
        };
        by_leader.push(core.peers.leader_of(info).node, Asked { commit, doubt, question });
    }

    let settled = by_leader.into_iter().map(async |(leader, asked)| {
        let questions = asked.iter().map(|asked| asked.question).collect();
        let mut limits = limits_at(core, leader, questions).await.into_iter();
        asked.into_iter().try_for_each(|asked| asked.settle(limits.next().flatten()))
    });
    join_all(settled).await.into_iter().collect()
}

fn doubt(forks: &Forks, offset: i64, epoch: Option<i32>, is_member: bool, now: TimestampMs) -> Option<Doubt> {
    let last = forks.last()?;
    let recent = || forks.iter().filter(|fork| fork.date.0 >= now.0 - RECENT_FORK_MS && fork.offset.0 < offset);
    let recent_fork = recent().map(|fork| fork.offset.0).min();

    let is_doubtful = match epoch {
        // A member has fetched its positions after the fence, and may repeat the epoch that it got with them.
        Some(_) if is_member && last.date.0 < now.0 - i64::from(FENCED_MS) => false,
        Some(epoch) => epoch < last.epoch.0,
        None => !is_member && recent_fork.is_some(),
    };
    // Only the log can tell whether these records are of the commit's epoch.
    let may_be_other = |fork: &Fork| {
        let is_in_kept_log = fork.offset < fork.kept_end && fork.offset.0 < offset;
        is_in_kept_log || fork.source_left_at.is_some_and(|left_at| left_at.0 < offset)
    };
    let needs_answer = recent().any(|fork| fork.cause == ForkCause::Failback)
        || epoch.is_some_and(|epoch| forks.above(LeaderEpoch(epoch)).any(may_be_other));
    is_doubtful.then_some(Doubt { recent_fork, needs_answer })
}

impl Asked<'_> {
    fn settle(self, limit: Option<i64>) -> Result<(), ErrorCode> {
        let Some(limit) = limit else {
            return if self.doubt.needs_answer { Err(ErrorCode::CoordinatorLoadInProgress) } else { Ok(()) };
        };
        if *self.commit.offset <= limit {
            return Ok(());
        }

        *self.commit.offset = limit;
        *self.commit.leader_epoch = LeaderEpoch::NONE.0;
        *self.commit.metadata = None;
        Ok(())
    }
}

/// Empty if the leader does not answer.
async fn limits_at(core: &Core, leader: Option<NodeId>, commits: Vec<DoubtfulCommit>) -> Vec<Option<i64>> {
    let Some(leader) = leader else { return Vec::new() };
    if leader == core.shared.config.node_id {
        return limits_here(core, &commits).await;
    }

    match ask_peer(core, leader, PeerRequest::CommitLimits(commits), PEER_ANSWER_TIME_MAX).await {
        Ok(PeerResponse::CommitLimits(limits)) => limits,
        _ => Vec::new(),
    }
}

/// The answer to [`PeerRequest::CommitLimits`].
pub async fn limits_here(core: &Core, commits: &[DoubtfulCommit]) -> Vec<Option<i64>> {
    let limits = commits.iter().copied().map(|commit| async move {
        let group = GroupId(commit.group);
        let limit = core.on(core.owner(group), move |core: Core| async move {
            core.replicas.prove_leadership(group).await.ok()?;
            core.with_partition(group, |partition| limit_in(partition, commit)).flatten()
        });
        limit.await.ok().flatten()
    });
    join_bounded(limits).await
}

fn limit_in(partition: &Partition, commit: DoubtfulCommit) -> Option<i64> {
    if !partition.serves() || partition.last_fork() < ForkNumber(commit.fork) {
        return None;
    }

    Some(match commit.epoch {
        Some(epoch) => partition.commit_limit(LeaderEpoch(epoch)).map_or(i64::MAX, |limit| limit.0),
        // The log's end shows only that the position has missed a fork. One before the log's start would be reset.
        None => match commit.recent_fork.filter(|_| commit.offset > partition.high_watermark().0) {
            Some(fork) => fork.max(partition.log_start_offset().0),
            None => partition.high_watermark().0,
        },
    })
}
