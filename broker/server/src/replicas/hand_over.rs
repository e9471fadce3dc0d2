//! Transfers leaderships before a shutdown, so that followers need not wait for a timeout.
//!
//! The node keeps serving meanwhile. A partition rejects records only during its own transfer, and then refers clients
//! to the new leader. Connections close after all possible transfers have finished or timed out.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use futures::{StreamExt as _, stream};
use thalweg_cluster::leadership::elections;
use thalweg_model::limits::ELECTIONS_AT_ONCE_MAX;
use thalweg_protocol::NodeId;
use thalweg_raft_types::GroupId;
use thalweg_replica::replication::{in_sync, walk};

use crate::cores::Core;

/// The time limit for all transfers. The remaining groups elect their leaders after this node has stopped.
const HAND_OVER_TIME_MAX: Duration = Duration::from_secs(3);

/// The time limit for one transfer, after which the successor is chosen again.
const SUCCESSION_TIME_MAX: Duration = Duration::from_millis(500);

/// The pause between rounds of transfers, and between checks on the other cores.
/// The time limit for the last commits of the HTTP proxy's instances.
const PROXY_STOP_TIME_MAX: Duration = Duration::from_secs(3);
const LOOK_INTERVAL: Duration = Duration::from_millis(10);

impl Core {
    /// Transfers this core's leaderships, waits for the other cores, and sets `stopping`.
    pub(crate) async fn leave(&self) {
        // The commits need this node's connections, and may need its coordinators.
        if let Some(proxy) = self.shared.services.hooks.proxy.get() {
            let _ = thalweg_reactor::within(PROXY_STOP_TIME_MAX, proxy.stop()).await;
        }

        let began = Instant::now();
        self.hand_over(began).await;
        self.shared.left_cores.fetch_add(1, Ordering::AcqRel);
        let others_lead = || self.shared.left_cores.load(Ordering::Acquire) < self.shared.cores;
        while others_lead() && !self.shared.is_stopping() && began.elapsed() < HAND_OVER_TIME_MAX * 2 {
            thalweg_reactor::sleep(LOOK_INTERVAL).await;
        }
        self.shared.stopping.store(true, Ordering::Release);
    }

    async fn hand_over(&self, began: Instant) {
        loop {
            let led = self.led_with_others().await;
            if led.is_empty() || began.elapsed() > HAND_OVER_TIME_MAX {
                return;
            }
            // With limited concurrency, each group is leaderless only during its own election.
            let given = stream::iter(led).map(|(group, to)| self.hand_over_group(group, to));
            given.buffer_unordered(ELECTIONS_AT_ONCE_MAX).collect::<()>().await;
            thalweg_reactor::sleep(LOOK_INTERVAL).await;
        }
    }

    /// The groups that this core leads, each with its successor.
    async fn led_with_others(&self) -> Vec<(GroupId, NodeId)> {
        let mut led = Vec::new();
        walk(self.replicas.groups(), &mut |group| {
            if self.replicas.leads(group) {
                led.extend(in_sync::successor(self, group).map(|to| (group, to)));
            }
        })
        .await;
        led
    }

    async fn hand_over_group(&self, group: GroupId, to: NodeId) {
        if in_sync::transfer(self, group, to) {
            // The next round retries a failed transfer.
            let _ = thalweg_reactor::within(SUCCESSION_TIME_MAX, elections::await_leader(self, group, to)).await;
        }
    }
}
