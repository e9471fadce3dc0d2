//! Rate limits for lagging replicas, which leave drive and network bandwidth for clients.
//!
//! `thalweg.recovery.bytes.per.second` applies to the sender and, for segment transfers, also to the receiver. Kafka's
//! reassignment throttles also apply to the replicas that a topic lists: `leader.replication.throttled.rate` and
//! `follower.replication.throttled.rate`. A follower enforces the latter by deferring appends whose entries are already
//! committed. In-sync replicas are not throttled.

use std::time::Duration;

use thalweg_raft::{PeerMessage, PeerMessageKind};
use thalweg_raft_types::GroupId;
use thalweg_replica::replication::messages;

use crate::cores::Core;
use crate::cores::replicas::throttle::data_bytes;

/// The deferred appends of a core get the budget of its unwritten records, divided by this.
const HELD_SHARE: usize = 2;

impl Core {
    /// Waits until `bytes` may be sent to a lagging replica.
    pub(crate) async fn pace_giving(&self, group: GroupId, bytes: usize) {
        let (config, recovery) = (self.config(), &self.shared.recovery);
        let now = recovery.begun.elapsed();
        let beyond_ingest = self.with_partition(group, |partition| partition.beyond_ingest(bytes));
        let mut wait = match beyond_ingest.unwrap_or(bytes) {
            0 => Duration::ZERO,
            counted => recovery.given.take(now, counted, config.recovery_bytes_per_second),
        };
        if self.with_partition(group, |partition| partition.is_leader_throttled()) == Some(true) {
            wait = wait.max(recovery.given_throttled.take(now, bytes, config.leader_throttled_bytes_per_second));
        }
        pause(wait).await;
    }

    /// Waits until `bytes` of a segment transfer may be requested.
    pub(crate) async fn pace_taking(&self, group: GroupId, bytes: usize) {
        let (config, recovery) = (self.config(), &self.shared.recovery);
        let beyond_ingest = self.with_partition(group, |partition| partition.beyond_ingest(bytes));
        let wait = match beyond_ingest.unwrap_or(bytes) {
            0 => Duration::ZERO,
            counted => recovery.taken.take(recovery.begun.elapsed(), counted, config.recovery_bytes_per_second),
        };
        pause(wait.max(self.follower_throttle(group, bytes))).await;
    }

    fn is_throttled_follower(&self, group: GroupId) -> bool {
        // A restarted node would otherwise catch up at full speed until it learns which replicas are listed.
        let is_unknown = group != GroupId::CONTROLLER && !self.replicas.is_reconciled();
        is_unknown || self.with_partition(group, |partition| partition.is_follower_throttled()) == Some(true)
    }

    fn follower_throttle(&self, group: GroupId, bytes: usize) -> Duration {
        if !self.is_throttled_follower(group) {
            return Duration::ZERO;
        }
        let (rate, recovery) = (self.config().follower_throttled_bytes_per_second, &self.shared.recovery);
        recovery.taken_throttled.take(recovery.begun.elapsed(), bytes, rate)
    }

    /// Defers an append while this follower is throttled. Returns any message that Raft should process now.
    pub(super) fn hold_append(&self, group: GroupId, message: PeerMessage) -> Option<PeerMessage> {
        let last = message.entries.last().filter(|_| message.kind == PeerMessageKind::Append).map(|entry| entry.index);
        let Some(last) = last else { return Some(message) };
        let held = &self.replicas.held_appends;
        let has_room = || held.size_bytes() < self.store.limits().unflushed_bytes / HELD_SHARE;
        if held.contains(group) {
            if has_room() {
                held.push(group, last, message);
            }
            return None;
        }

        // A follower that keeps up receives entries before they are committed.
        if last > message.commit {
            return Some(message);
        }
        if !has_room() && self.is_throttled_follower(group) {
            return None;
        }
        let wait = self.follower_throttle(group, data_bytes(&message));
        if wait.is_zero() {
            return Some(message);
        }

        held.begin(group, last, &message);
        let core = self.clone();
        thalweg_reactor::spawn(async move { core.deliver_deferred(group, message, wait).await }).detach();
        None
    }

    async fn deliver_deferred(&self, group: GroupId, mut message: PeerMessage, mut wait: Duration) {
        loop {
            pause(wait).await;
            if self.shared.is_stopping() {
                return;
            }
            self.replicas.held_appends.note_delivered(&message);
            if let Err(error) = messages::receive(self, group, message) {
                tracing::debug!(%group, %error, "Raft rejected a deferred append");
            }

            let Some(next) = self.replicas.held_appends.pop(group) else { return };
            wait = self.follower_throttle(group, data_bytes(&next));
            message = next;
        }
    }
}

async fn pause(wait: Duration) {
    if !wait.is_zero() {
        thalweg_reactor::sleep(wait).await;
    }
}
