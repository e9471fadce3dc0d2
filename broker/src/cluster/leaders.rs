//! Leader notices: a partition's leader reports each change directly to every node.
//!
//! Notices are neither durable nor ordered. Each carries an epoch, and the highest wins. A returning node receives
//! notices for all partitions.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Instant;

use thalweg_model::limits::{
    LEADER_NEWS_INTERVAL, LEADER_NOTICES_MAX, LEADERS_KNOWN_INTERVAL, LEADERS_KNOWN_TIME_MAX, PEER_ANSWER_TIME_MAX,
};
use thalweg_model::metadata::{ClusterImage, Leader, Topic};
use thalweg_protocol::{KafkaOffset, LeaderEpoch, NodeId};
use thalweg_raft_types::GroupId;
use thalweg_reactor::{Signal, join_all};

use super::question::{LeaderNotice, Question, Reply};
use crate::cores::Core;

/// The leader id in a notice from a leader that lost its quorum and resigned.
const NOBODY: i32 = -1;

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

    /// Waits briefly until this node knows the leaders of the selected topics.
    pub(crate) async fn await_known_leaders(&self, wanted: impl Fn(&Topic) -> bool) {
        let known = || {
            let image = self.image();
            let topics = image.topics.values().filter(|topic| wanted(topic));
            topics.flat_map(|topic| &topic.partitions).all(|info| info.leadership.leader().node.is_some())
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
        let notices: Vec<LeaderNotice> = groups.iter().filter_map(|group| self.notice(*group)).collect();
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

    fn notice(&self, group: GroupId) -> Option<LeaderNotice> {
        let partition = self.partition(group)?;
        let partition = partition.borrow();
        if let Some(epoch) = partition.resigned() {
            return Some(LeaderNotice {
                group: group.0,
                leader: NOBODY,
                epoch: epoch.0,
                in_sync: Vec::new(),
                log_start: 0,
            });
        }
        partition.leads().then(|| LeaderNotice {
            group: group.0,
            leader: self.shared.config.node_id.0,
            epoch: partition.leader_epoch().0,
            in_sync: partition.in_sync(),
            log_start: partition.log_start_offset().0,
        })
    }

    /// Applies a peer's notices. Returns the groups that are missing from this node's image.
    pub(crate) fn learn_leaders(self: &Rc<Self>, notices: &[LeaderNotice]) -> Vec<u64> {
        let image = self.image();
        for notice in notices.iter().filter(|notice| notice.log_start > 0) {
            let (group, log_start) = (notice.group(), KafkaOffset(notice.log_start));
            self.tell(self.owner(group), move |core| core.follow_log_start(group, log_start));
        }
        notices.iter().filter(|notice| !learn(&image, notice)).map(|notice| notice.group).collect()
    }
}

fn learn(image: &ClusterImage, notice: &LeaderNotice) -> bool {
    let Some(info) = image.partition_of_group(notice.group()) else { return false };
    if notice.leader == NOBODY {
        let known = info.leadership.leader();
        known.node.filter(|_| known.epoch.0 == notice.epoch).map(|node| info.leadership.lose(node));
        return true;
    }
    let told = Leader { node: Some(NodeId(notice.leader)), epoch: LeaderEpoch(notice.epoch) };
    info.leadership.learn(told);
    if info.leadership.leader() == told {
        info.leadership.set_in_sync(&notice.in_sync);
    }
    true
}
