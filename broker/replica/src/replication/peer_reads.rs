//! The memory of a core's reads for other replicas: entries for followers, pieces of segment transfers, and ranges for
//! repairs.
//!
//! A read reserves its memory first, and keeps it while it waits for a rate limit. Each rate limit therefore has its own
//! part, so that a throttled move holds up no other follower.

use std::pin::pin;
use std::time::Duration;

use thalweg_raft_types::GroupId;
use thalweg_reactor::{Budget, Permit};

use super::ReplicaHost;

/// Each part is the budget of the unwritten records, divided by this.
const PART_SHARE: usize = 8;
/// A read that takes longer gives its reservation back, so that a hanging drive does not stop the reads of the others.
const READ_TIME_MAX: Duration = Duration::from_secs(5);

/// The replica that a read is for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Receiver {
    InSync,
    /// Rate limits apply to it.
    Lagging,
}

/// Owned by one core.
pub struct PeerReads {
    in_sync: Budget,
    lagging: Budget,
    /// For lagging replicas that `leader.replication.throttled.replicas` lists.
    throttled: Budget,
}

impl PeerReads {
    pub(super) fn new(unwritten_bytes: usize) -> Self {
        let part = || Budget::new((unwritten_bytes / PART_SHARE).max(1));
        Self { in_sync: part(), lagging: part(), throttled: part() }
    }

    pub fn used_bytes(&self) -> usize {
        self.parts().map(Budget::used_bytes).sum()
    }

    pub fn total_bytes(&self) -> usize {
        self.parts().map(Budget::total_bytes).sum()
    }

    fn parts(&self) -> impl Iterator<Item = &Budget> {
        [&self.in_sync, &self.lagging, &self.throttled].into_iter()
    }
}

/// Runs `read` once `size_bytes` are free. The caller keeps the permit until it passes the result on.
pub(super) async fn reserved<T>(
    host: &impl ReplicaHost,
    group: GroupId,
    receiver: Receiver,
    size_bytes: usize,
    read: impl Future<Output = T>,
) -> (T, Option<Permit>) {
    let reads = &host.replicas().peer_reads;
    let is_throttled = host.replicas().with(group, |partition| partition.is_leader_throttled()) == Some(true);
    let is_within_ingest =
        || host.replicas().with(group, |partition| partition.is_within_ingest(size_bytes)) == Some(true);
    let part = match receiver {
        Receiver::InSync => &reads.in_sync,
        Receiver::Lagging if is_throttled => &reads.throttled,
        // It waits for no rate, so it must not queue behind the reads that do.
        Receiver::Lagging if is_within_ingest() => &reads.in_sync,
        Receiver::Lagging => &reads.lagging,
    };
    let permit = part.take(size_bytes).await;

    let mut read = pin!(read);
    if let Some(result) = host.within(READ_TIME_MAX, &mut read).await {
        return (result, Some(permit));
    }
    drop(permit);
    (read.await, None)
}
