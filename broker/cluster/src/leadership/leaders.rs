//! Sends and receives [leader notices](thalweg_replica::replication::notices). A returning node gets one for each
//! partition.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use thalweg_model::limits::{
    LEADER_NEWS_INTERVAL, LEADER_NOTICES_MAX, LEADERS_KNOWN_INTERVAL, LEADERS_KNOWN_TIME_MAX, PEER_ANSWER_TIME_MAX,
};
use thalweg_model::metadata::PartitionInfo;
use thalweg_protocol::NodeId;
use thalweg_raft_types::GroupId;
use thalweg_reactor::{Signal, yield_if_due};
use thalweg_replica::replication::notices::LeaderNotice;
use uuid::Uuid;

use crate::controller::ClusterHost;
use crate::leadership::LeadershipHost;
use crate::peer::ask_peer;
use crate::requests::{PeerRequest, PeerResponse};

/// One core's unsent notices, by destination node.
#[derive(Default)]
pub(crate) struct LeaderNews {
    untold: RefCell<BTreeMap<NodeId, BTreeSet<GroupId>>>,
    /// The nodes with a message in flight. Each has one at a time, so its notices arrive in order.
    busy: RefCell<BTreeSet<NodeId>>,
    pub(crate) raised: Signal,
}

impl LeaderNews {
    fn add(&self, node: NodeId, groups: impl IntoIterator<Item = GroupId>) {
        self.untold.borrow_mut().entry(node).or_default().extend(groups);
        self.raised.raise();
    }

    /// Up to a message's worth for each node that is not busy. Those are then busy until [`Self::note_sent`].
    fn take(&self) -> Vec<(NodeId, Vec<GroupId>)> {
        let mut taken = Vec::new();
        self.untold.borrow_mut().retain(|node, groups| {
            if !groups.is_empty() && self.busy.borrow_mut().insert(*node) {
                taken.push((*node, std::iter::from_fn(|| groups.pop_first()).take(LEADER_NOTICES_MAX).collect()));
            }
            !groups.is_empty()
        });
        taken
    }

    /// The node's other notices cause another round.
    fn note_sent(&self, node: NodeId) {
        self.busy.borrow_mut().remove(&node);
        if self.untold.borrow().contains_key(&node) {
            self.raised.raise();
        }
    }
}

/// Queues a notice for every peer after this core's replica became leader or its followers changed.
pub fn leader_changed(host: &impl LeadershipHost, group: GroupId) {
    for node in other_nodes(host) {
        host.leadership().news.add(node, [group]);
    }
}

/// Queues notices of all partitions that this core leads, for a node that came up.
pub fn tell_all_leaders(host: &impl LeadershipHost, node: NodeId) {
    let partitions = host.replicas().partitions.borrow();
    let led = partitions.iter().filter(|(_, partition)| partition.borrow().leads()).map(|(group, _)| *group);
    host.leadership().news.add(node, led.filter(|group| *group != crate::controller::GROUP));
}

/// Waits briefly until this node knows the leaders of all partitions.
pub async fn await_known_leaders(host: &impl ClusterHost) {
    let is_led = |info: &PartitionInfo| info.leadership.leader().node.is_some();
    let topics: Vec<Uuid> = host.metadata().names.keys().copied().collect();
    await_briefly(host, &topics, &is_led).await;
}

/// Waits briefly until these topics have leaders, with all live replicas in sync.
pub async fn await_in_sync(host: &impl ClusterHost, topics: &[Uuid]) {
    let is_ready = |info: &PartitionInfo| {
        let in_sync = info.leadership.in_sync(&info.replicas);
        let is_awaited = |node: &i32| !in_sync.contains(node) && host.is_node_up(NodeId(*node));
        info.leadership.leader().node.is_some() && !info.replicas.iter().any(is_awaited)
    };
    await_briefly(host, topics, &is_ready).await;
}

async fn await_briefly(host: &impl ClusterHost, topics: &[Uuid], is_ready: &dyn Fn(&PartitionInfo) -> bool) {
    let until = Instant::now() + LEADERS_KNOWN_TIME_MAX;
    for id in topics {
        yield_if_due().await;
        while host.metadata().topic_by_id(*id).is_some_and(|topic| !topic.partitions.iter().all(is_ready)) {
            if Instant::now() >= until || host.is_stopping() {
                return;
            }
            thalweg_reactor::sleep(LEADERS_KNOWN_INTERVAL).await;
        }
    }
}

/// The other registered nodes that have a peer listener.
pub fn other_nodes(host: &impl ClusterHost) -> Vec<NodeId> {
    let me = host.node().config.node_id;
    let image = host.metadata();
    let others = image.brokers.values().filter(|broker| broker.rpc.is_some()).map(|broker| NodeId(broker.node_id));
    others.filter(|node| *node != me).collect()
}

/// Sends the queued notices, after a short delay to batch them. A slow node holds up no other.
pub async fn run_leader_news(host: impl LeadershipHost) {
    let mut seen = 0;
    loop {
        seen = host.leadership().news.raised.wait(seen).await;
        thalweg_reactor::sleep(LEADER_NEWS_INTERVAL).await;
        for (node, groups) in host.leadership().news.take() {
            let task_host = host.clone();
            host.spawn(async move {
                tell_leaders(&task_host, node, groups).await;
                task_host.leadership().news.note_sent(node);
            });
            yield_if_due().await;
        }
    }
}

async fn tell_leaders(host: &impl LeadershipHost, node: NodeId, groups: Vec<GroupId>) {
    let notices: Vec<LeaderNotice> = groups.iter().filter_map(|group| LeaderNotice::of(host, *group)).collect();
    if notices.is_empty() {
        return;
    }
    match ask_peer(host, node, PeerRequest::Leaders(notices), PEER_ANSWER_TIME_MAX).await {
        Ok(PeerResponse::Unknown(unknown)) if unknown.is_empty() => {}
        // The peer's image does not have these groups yet.
        Ok(PeerResponse::Unknown(unknown)) => host.leadership().news.add(node, unknown.into_iter().map(GroupId)),
        // The notices may be lost, and nothing else resends them to a live node. It could miss its own return to
        // the ISR.
        Err(_) if host.is_node_up(node) => {
            thalweg_reactor::sleep(LEADERS_KNOWN_INTERVAL * 10).await;
            host.leadership().news.add(node, groups);
        }
        // The node receives all notices when it is reachable again.
        Ok(_) | Err(_) => {}
    }
}

/// Applies a peer's notices. Returns the groups whose notices this node's image cannot take yet.
pub fn learn_leaders(host: &impl ClusterHost, notices: &[LeaderNotice]) -> Vec<u64> {
    for notice in notices.iter().filter(|notice| notice.concerns_replica()) {
        let notice = notice.clone();
        host.tell(host.owner(notice.group()), move |host| notice.update_replica(&host));
    }
    let image = host.metadata();
    notices.iter().filter(|notice| !notice.update_view(&image)).map(|notice| notice.group).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_node_holds_up_no_other() {
        let news = LeaderNews::default();
        news.add(NodeId(2), [GroupId(1)]);
        news.take();

        news.add(NodeId(2), [GroupId(2)]);
        news.add(NodeId(3), [GroupId(2)]);
        assert_eq!(news.take(), [(NodeId(3), vec![GroupId(2)])]);
    }

    #[test]
    fn notices_beyond_one_message_get_further_rounds() {
        let news = LeaderNews::default();
        news.add(NodeId(2), (0..=2 * LEADER_NOTICES_MAX as u64).map(GroupId));

        let mut sizes = Vec::new();
        let mut seen = 0;
        while seen < news.raised.count() && sizes.len() < 5 {
            seen = news.raised.count();
            sizes.push(news.take().iter().map(|(_, groups)| groups.len()).sum::<usize>());
            assert_eq!(news.take(), [], "a message is in flight");
            news.note_sent(NodeId(2));
        }
        assert_eq!(sizes, [LEADER_NOTICES_MAX, LEADER_NOTICES_MAX, 1]);
    }
}
