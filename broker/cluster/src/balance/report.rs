//! Admin requests to the balancer. Any node accepts them and forwards them to the controller's leader.

use std::rc::Rc;
use std::time::Instant;

use thalweg_model::CoreId;
use thalweg_model::limits::{
    BALANCE_PLANNED_MAX, CONTROLLER_SEARCH_INTERVAL, CONTROLLER_SEARCH_TIME_MAX, PEER_ANSWER_TIME_MAX,
};
use thalweg_model::metadata::ClusterImage;
use thalweg_protocol::NodeId;
use thalweg_protocol::admin::{AdminReply, AdminRequest, BalanceReport, NodeShare, NodeState, PlannedMove};

use super::plan::{Aims, Situation, plan};
use crate::cluster::question::{Question, Reply};
use crate::controller::GROUP;
use crate::cores::Core;

impl Core {
    /// Returns `None` while the controller has no leader.
    pub(crate) async fn ask_balancer(self: &Rc<Self>, request: AdminRequest) -> Option<AdminReply> {
        self.on(CoreId::FIRST, move |core| async move { core.find_balancer(request).await }).await.ok().flatten()
    }

    async fn find_balancer(self: &Rc<Self>, request: AdminRequest) -> Option<AdminReply> {
        let until = Instant::now() + CONTROLLER_SEARCH_TIME_MAX;
        loop {
            let leader = self.with_partition(GROUP, |partition| partition.leader().node).flatten();
            let reply = match leader {
                Some(node) if node == self.shared.config.node_id => self.answer_as_balancer(&request),
                Some(node) => {
                    match self.ask_question(node, Question::Admin(request.clone()), PEER_ANSWER_TIME_MAX).await {
                        Ok(Reply::Admin(reply)) => Some(reply),
                        _ => None,
                    }
                }
                None => None,
            };
            if reply.is_some() || Instant::now() > until || self.shared.is_stopping() {
                return reply;
            }
            thalweg_reactor::sleep(CONTROLLER_SEARCH_INTERVAL).await;
        }
    }

    /// Runs on the first core. Returns `None` unless this node leads the controller and the request is for the
    /// balancer.
    pub(crate) fn answer_as_balancer(&self, request: &AdminRequest) -> Option<AdminReply> {
        self.with_partition(GROUP, |partition| partition.serves()).filter(|serves| *serves)?;
        let image = self.image();
        match request {
            AdminRequest::Balance => Some(AdminReply::Balance(self.balance_report(&image))),
            AdminRequest::Plan { without } => Some(AdminReply::Plan(self.planned(&image, *without))),
            AdminRequest::Rebalance => {
                self.leadership.balancer.asked.set(true);
                self.leadership.balancer.wake.raise();
                Some(AdminReply::Done)
            }
            AdminRequest::Nodes
            | AdminRequest::SetNodeState { .. }
            | AdminRequest::Pinned
            | AdminRequest::Release { .. }
            | AdminRequest::Refusing
            | AdminRequest::Leftovers
            | AdminRequest::Diagnostics(_)
            | AdminRequest::Keep { .. }
            | AdminRequest::Metadata
            | AdminRequest::Audit(_)
            | AdminRequest::Link(_)
            | AdminRequest::Store(_)
            | AdminRequest::Metrics { .. }
            | AdminRequest::KeepMetadata { .. } => None,
        }
    }

    fn planned(&self, image: &ClusterImage, without: Option<i32>) -> Vec<PlannedMove> {
        let mut situation = self.situation(image);
        let leaving = without.and_then(|node| situation.nodes.get_mut(&node));
        leaving.into_iter().for_each(|host| host.state = NodeState::Decommissioning);
        let aims = Aims { leader_moves_max: BALANCE_PLANNED_MAX, ..self.aims(without.is_none(), BALANCE_PLANNED_MAX) };
        let moves = plan(situation, aims).into_iter().filter(|one| without.is_none_or(|node| one.from == node));
        let named = moves.filter_map(|one| {
            let (topic, index) = image.groups.get(&one.group)?;
            Some(PlannedMove {
                topic: topic.to_string(),
                partition: index.0,
                reason: one.reason,
                from: one.from,
                to: one.to,
                replicas: one.replicas,
            })
        });
        named.collect()
    }

    fn balance_report(&self, image: &ClusterImage) -> BalanceReport {
        let settings = self.config().balance;
        let situation = self.situation(image);
        BalanceReport {
            enabled: settings.enable,
            asked: self.leadership.balancer.asked.get(),
            moving: situation.partitions.iter().filter(|placed| placed.is_moving).count(),
            moving_max: settings.moves_max,
            nodes: image.brokers.keys().filter_map(|node| self.share(&situation, *node)).collect(),
        }
    }

    fn share(&self, situation: &Situation, node: i32) -> Option<NodeShare> {
        let host = situation.nodes.get(&node)?;
        let loads = self.leadership.balancer.loads.borrow();
        let hosted = situation.partitions.iter().filter(|placed| placed.replicas.contains(&node));
        let preferred = hosted.clone().filter(|placed| placed.replicas.first() == Some(&node));
        let rates = preferred.clone().map(|placed| loads.of(placed.group).1);
        let (bytes, requests) = rates.fold((0.0, 0.0), |sum, rate| (sum.0 + rate.bytes, sum.1 + rate.requests));
        Some(NodeShare {
            node,
            up: self.is_up(NodeId(node)),
            state: host.state,
            rack: host.rack.clone(),
            replicas: hosted.clone().count(),
            preferred: preferred.count(),
            size_bytes: hosted.map(|placed| placed.size_bytes).sum(),
            free_bytes: loads.space(node).free_bytes,
            capacity_bytes: host.capacity_bytes,
            bytes_per_second: whole(bytes),
            requests_per_second: whole(requests),
        })
    }
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a rate to show, never negative")]
fn whole(rate: f64) -> u64 {
    rate.round() as u64
}
