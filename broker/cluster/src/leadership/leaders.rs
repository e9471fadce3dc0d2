//! Sends and receives [leader notices](crate::replication::notices). A returning node gets one for each partition.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Instant;

use thalweg_model::limits::{
    LEADER_NEWS_INTERVAL, LEADER_NOTICES_MAX, LEADERS_KNOWN_INTERVAL, LEADERS_KNOWN_TIME_MAX, PEER_ANSWER_TIME_MAX,
};
use thalweg_model::metadata::{PartitionInfo, Topic};
use thalweg_protocol::NodeId;
use thalweg_raft_types::GroupId;
use thalweg_reactor::{Signal, join_all};

use super::question::{Question, Reply};
use crate::cores::Core;
use crate::replication::notices::LeaderNotice;

/// One core's unsent notices, by destination node.
#[derive(Default)]
pub(crate) struct LeaderNews {
    untold: RefCell<BTreeMap<NodeId, BTreeSet<GroupId>>>,
    pub(crate) raised: Signal,
}

impl LeaderNews {
    fn add(&self, node: NodeId, groups: impl IntoIterator<Item = GroupId>) {
        self.untold.borrow_mut().entry(node).or_default().extend(groups);
        self.raised.raise();
    }

    /// Up to a message's worth for each node.
    fn take(&self) -> Vec<(NodeId, Vec<GroupId>)> {
        let mut untold = self.untold.borrow_mut();
        let taken = untold.iter_mut().map(|(node, groups)| {
            let part: Vec<GroupId> = groups.iter().take(LEADER_NOTICES_MAX).copied().collect();
            groups.retain(|group| !part.contains(group));
            (*node, part)
        });
        let taken = taken.filter(|(_, groups)| !groups.is_empty()).collect();
        untold.retain(|_, groups| !groups.is_empty());
        taken
    }
}

impl Core {
    /// Queues a notice for every peer after this core's replica became leader or its followers changed.
    pub(crate) fn leader_changed(&self, group: GroupId) {
        for node in self.other_nodes() {
            self.leadership.news.add(node, [group]);
        }
    }

    /// Queues notices of all partitions that this core leads, for a node that came up.
    pub(crate) fn tell_all_leaders(&self, node: NodeId) {
        let partitions = self.replicas.partitions.borrow();
        let led = partitions.iter().filter(|(_, partition)| partition.borrow().leads()).map(|(group, _)| *group);
        self.leadership.news.add(node, led.filter(|group| *group != crate::controller::GROUP));
    }

    /// Forgets a restarted node's leaderships until it reports them again. It may have lost those replicas.
    pub(crate) fn forget_leader(&self, node: NodeId) {
        for info in self.image().topics.values().flat_map(|topic| &topic.partitions) {
            info.leadership.lose(node);
        }
    }

    /// Waits briefly until this node knows the leaders of all partitions.
    pub(crate) async fn await_known_leaders(&self) {
        self.await_partitions(|_| true, |info| info.leadership.leader().node.is_some()).await;
    }

    /// Waits briefly until the selected topics have leaders, with all live replicas in sync.
    pub(crate) async fn await_in_sync(&self, wanted: impl Fn(&Topic) -> bool) {
        let is_ready = |info: &PartitionInfo| {
            let in_sync = info.leadership.in_sync(&info.replicas);
            let is_awaited = |node: &i32| !in_sync.contains(node) && self.is_up(NodeId(*node));
            info.leadership.leader().node.is_some() && !info.replicas.iter().any(is_awaited)
        };
        self.await_partitions(wanted, is_ready).await;
    }

    async fn await_partitions(&self, wanted: impl Fn(&Topic) -> bool, is_ready: impl Fn(&PartitionInfo) -> bool) {
        let known = || {
            let image = self.image();
            image.topics.values().filter(|topic| wanted(topic)).flat_map(|topic| &topic.partitions).all(&is_ready)
        };
        let until = Instant::now() + LEADERS_KNOWN_TIME_MAX;
        while !known() && Instant::now() < until && !self.shared.is_stopping() {
            thalweg_reactor::sleep(LEADERS_KNOWN_INTERVAL).await;
        }
    }

    /// The other registered nodes that have a peer listener.
    pub(crate) fn other_nodes(&self) -> Vec<NodeId> {
        let me = self.shared.config.node_id;
        let image = self.image();
        let others = image.brokers.values().filter(|broker| broker.rpc.is_some()).map(|broker| NodeId(broker.node_id));
        others.filter(|node| *node != me).collect()
    }

    /// Sends the queued notices, after a short delay to batch them.
    pub(crate) async fn run_leader_news(self: Rc<Self>) {
        let mut seen = 0;
        loop {
            seen = self.leadership.news.raised.wait(seen).await;
            thalweg_reactor::sleep(LEADER_NEWS_INTERVAL).await;
            let told = self.leadership.news.take().into_iter().map(|(node, groups)| {
                let core = Rc::clone(&self);
                async move { core.tell_leaders(node, groups).await }
            });
            join_all(told).await;
        }
    }

    async fn tell_leaders(self: Rc<Self>, node: NodeId, groups: Vec<GroupId>) {
        let notices: Vec<LeaderNotice> = groups.iter().filter_map(|group| LeaderNotice::of(&self, *group)).collect();
        if notices.is_empty() {
            return;
        }
        match self.ask_question(node, Question::Leaders(notices), PEER_ANSWER_TIME_MAX).await {
            Ok(Reply::Unknown(unknown)) if unknown.is_empty() => {}
            // The peer's image does not have these groups yet.
            Ok(Reply::Unknown(unknown)) => self.leadership.news.add(node, unknown.into_iter().map(GroupId)),
            // The notices may be lost, and nothing else resends them to a live node. It could miss its own return to
            // the ISR.
            Err(_) if self.is_up(node) => {
                thalweg_reactor::sleep(LEADERS_KNOWN_INTERVAL * 10).await;
                self.leadership.news.add(node, groups);
            }
            // The node receives all notices when it is reachable again.
            Ok(_) | Err(_) => {}
        }
    }

    /// Applies a peer's notices. Returns the groups whose notices this node's image cannot take yet.
    pub(crate) fn learn_leaders(self: &Rc<Self>, notices: &[LeaderNotice]) -> Vec<u64> {
        for notice in notices.iter().filter(|notice| notice.concerns_replica()) {
            let notice = notice.clone();
            self.tell(self.owner(notice.group()), move |core| notice.update_replica(&core));
        }
        let image = self.image();
        notices.iter().filter(|notice| !notice.update_view(&image)).map(|notice| notice.group).collect()
    }
}
