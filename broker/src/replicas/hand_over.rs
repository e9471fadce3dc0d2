//! Giving leadership away before this node stops, so that nobody has to find out by silence.
//!
//! Meanwhile everything is served as before: a partition takes no records for as long as its own change takes, a client that comes for one
//! that has gone is told where it went, and only when nothing is left here that others could lead are connections closed.

use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use futures::{StreamExt as _, stream};
use thalweg_model::limits::ELECTIONS_AT_ONCE_MAX;
use thalweg_protocol::NodeId;
use thalweg_raft::{node_id, raft_id};
use thalweg_raft_types::{GroupId, RaftIndex};

use crate::cores::Core;

/// How long the successors get; whoever has not taken over by then is elected after this node fell silent.
const HAND_OVER_TIME_MAX: Duration = Duration::from_secs(3);

/// How long one of them gets before another is looked for.
const SUCCESSION_TIME_MAX: Duration = Duration::from_millis(500);

/// How often it is looked whether other cores are done, and between two attempts.
const LOOK_INTERVAL: Duration = Duration::from_millis(10);

impl Core {
    /// Gives away what this core leads, waits until all cores have, and has the process stop.
    pub(crate) async fn leave(self: &Rc<Self>) {
        let began = Instant::now();
        self.hand_over(began).await;
        self.shared.left_cores.fetch_add(1, Ordering::AcqRel);
        let others_lead = || self.shared.left_cores.load(Ordering::Acquire) < self.shared.cores;
        while others_lead() && !self.shared.is_stopping() && began.elapsed() < HAND_OVER_TIME_MAX * 2 {
            thalweg_reactor::sleep(LOOK_INTERVAL).await;
        }
        self.shared.stopping.store(true, Ordering::Release);
    }

    async fn hand_over(self: &Rc<Self>, began: Instant) {
        loop {
            let led = self.led_with_others();
            if led.is_empty() || began.elapsed() > HAND_OVER_TIME_MAX {
                return;
            }
            // A few at a time: each is without a leader only for its own election, however many there are.
            let given = stream::iter(led).map(|(group, to)| self.hand_over_group(group, to));
            given.buffer_unordered(ELECTIONS_AT_ONCE_MAX).collect::<()>().await;
            thalweg_reactor::sleep(LOOK_INTERVAL).await;
        }
    }

    /// Groups that this core leads, and who shall lead them instead.
    fn led_with_others(&self) -> Vec<(GroupId, NodeId)> {
        let partitions = self.replicas.partitions.borrow();
        let led = partitions.iter().filter(|(_, partition)| partition.borrow().leads()).map(|(group, _)| *group);
        led.filter_map(|group| Some((group, self.successor(group)?))).collect()
    }

    pub(super) async fn hand_over_group(self: &Rc<Self>, group: GroupId, to: NodeId) {
        if let Err(error) = self.replicas.raft.borrow_mut().transfer_leader(group, raft_id(to)) {
            tracing::debug!(%group, %error, "leadership stays here");
            return;
        }
        self.replicas.turn.raise();
        // If it came to nothing, the next look finds it here.
        let _ = thalweg_reactor::within(SUCCESSION_TIME_MAX, self.await_leader(group, to)).await;
    }

    /// The voter whose log goes farthest, of those that are up, this node left out. Of those that have all that is committed, one that
    /// may lead.
    pub(super) fn successor(&self, group: GroupId) -> Option<NodeId> {
        let raft = self.replicas.raft.borrow();
        let (voters, committed) = (raft.membership(group)?.voters, raft.status(group)?.commit);
        let (me, image) = (self.shared.config.node_id, self.image());
        let others = raft.matched(group).into_iter().filter(|(id, _)| voters.contains(id));
        let others = others.filter_map(|(id, matched)| Some((node_id(id)?, matched)));
        let others = others.filter(|(node, _)| *node != me && self.is_up(*node));
        let rank = |(node, matched): &(NodeId, RaftIndex)| (*matched >= committed && image.may_lead(*node), *matched);
        others.max_by_key(rank).map(|(node, _)| node)
    }
}
