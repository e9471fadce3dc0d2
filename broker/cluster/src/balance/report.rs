//! Admin requests to the balancer. Any node accepts them and forwards them to the controller's leader.

use std::collections::BTreeSet;
use std::time::Instant;

use thalweg_messages::admin::{AdminReply, AdminRequest, BalanceReport, NodeShare, NodeState, PlannedMove};
use thalweg_model::CoreId;
use thalweg_model::limits::{
    BALANCE_PLANNED_MAX, CONTROLLER_SEARCH_INTERVAL, CONTROLLER_SEARCH_TIME_MAX, PEER_ANSWER_TIME_MAX,
};
use thalweg_reactor::unblock;

use super::BalanceHost;
use super::plan::{Aims, Situation, plan};
use super::survey::Survey;
use crate::controller::GROUP;
use crate::peer::ask_peer;
use crate::requests::{PeerRequest, PeerResponse};

/// Returns `None` while the controller has no leader.
pub async fn ask_balancer(host: &impl BalanceHost, request: AdminRequest) -> Option<AdminReply> {
    host.on(CoreId::FIRST, move |host| async move { find_balancer(&host, request).await }).await.ok().flatten()
}

async fn find_balancer(host: &impl BalanceHost, request: AdminRequest) -> Option<AdminReply> {
    let until = Instant::now() + CONTROLLER_SEARCH_TIME_MAX;
    loop {
        let leader = host.replicas().with(GROUP, |partition| partition.leader().node).flatten();
        let reply = match leader {
            Some(node) if node == host.node().config.node_id => answer_as_balancer(host, &request).await,
            Some(node) => match ask_peer(host, node, PeerRequest::Admin(request.clone()), PEER_ANSWER_TIME_MAX).await {
                Ok(PeerResponse::Admin(reply)) => Some(reply),
                _ => None,
            },
            None => None,
        };
        if reply.is_some() || Instant::now() > until || host.is_stopping() {
            return reply;
        }
        thalweg_reactor::sleep(CONTROLLER_SEARCH_INTERVAL).await;
    }
}

/// Runs on the first core. Returns `None` unless this node leads the controller and the request is for the
/// balancer.
pub async fn answer_as_balancer(host: &impl BalanceHost, request: &AdminRequest) -> Option<AdminReply> {
    host.replicas().with(GROUP, |partition| partition.serves()).filter(|serves| *serves)?;
    match request {
        AdminRequest::Balance => Some(AdminReply::Balance(balance_report(host).await)),
        AdminRequest::Plan { without } => Some(AdminReply::Plan(dry_run(host, *without).await)),
        AdminRequest::Rebalance => {
            host.balancer().asked.set(true);
            host.balancer().wake.raise();
            Some(AdminReply::Done)
        }
        AdminRequest::Nodes
        | AdminRequest::SetNodeState { .. }
        | AdminRequest::Pinned
        | AdminRequest::Redundancy
        | AdminRequest::ComparePassword { .. }
        | AdminRequest::Relay(_)
        | AdminRequest::Spared(_)
        | AdminRequest::Quarantine(_)
        | AdminRequest::DeleteSchemas
        | AdminRequest::Space(_)
        | AdminRequest::Table(_)
        | AdminRequest::Usage(_)
        | AdminRequest::Mirrors { .. }
        | AdminRequest::ResetGroup { .. }
        | AdminRequest::Release { .. }
        | AdminRequest::Refusing
        | AdminRequest::Forks { .. }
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

async fn dry_run(host: &impl BalanceHost, without: Option<i32>) -> Vec<PlannedMove> {
    let _turn = host.balancer().reporting.lock().await;
    let survey = Survey::take(host);
    let aims =
        Aims { leader_moves_max: BALANCE_PLANNED_MAX, ..super::aims(host, without.is_none(), BALANCE_PLANNED_MAX) };
    unblock(move || planned(&survey, aims, without)).await
}

fn planned(survey: &Survey, aims: Aims, without: Option<i32>) -> Vec<PlannedMove> {
    let mut situation = survey.situation();
    let leaving = without.and_then(|node| situation.nodes.get_mut(&node));
    leaving.into_iter().for_each(|member| member.state = NodeState::Decommissioning);
    let mut moves = plan(situation, aims);
    if let Some(node) = without {
        moves.retain(|one| one.from == node);
    } else {
        let moved: BTreeSet<_> = moves.iter().map(|one| one.group).collect();
        let returning = survey.returning_leaders().into_iter().filter(|one| !moved.contains(&one.group));
        moves.extend(returning.take(BALANCE_PLANNED_MAX.saturating_sub(moves.len())));
    }

    let named = moves.into_iter().filter_map(|one| {
        let (topic, index) = survey.image.groups.get(&one.group)?;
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

async fn balance_report(host: &impl BalanceHost) -> BalanceReport {
    let _turn = host.balancer().reporting.lock().await;
    let settings = host.settings().balance;
    let asked = host.balancer().asked.get();
    let survey = Survey::take(host);

    unblock(move || {
        let situation = survey.situation();
        BalanceReport {
            enabled: settings.enable,
            asked,
            moving: situation.partitions.iter().filter(|placed| placed.is_moving).count(),
            moving_max: settings.moves_among(situation.nodes.len()),
            nodes: situation.nodes.keys().filter_map(|node| share(&survey, &situation, *node)).collect(),
        }
    })
    .await
}

fn share(survey: &Survey, situation: &Situation, node: i32) -> Option<NodeShare> {
    let member = situation.nodes.get(&node)?;
    let loads = &survey.loads;
    let hosted = situation.partitions.iter().filter(|placed| placed.replicas.contains(&node));
    let preferred = hosted.clone().filter(|placed| placed.replicas.first() == Some(&node));
    let rates = preferred.clone().map(|placed| loads.of(placed.group).1);
    let (bytes, requests) = rates.fold((0.0, 0.0), |sum, rate| (sum.0 + rate.bytes, sum.1 + rate.requests));
    Some(NodeShare {
        node,
        up: member.is_up,
        state: member.state,
        rack: member.rack.clone(),
        replicas: hosted.clone().count(),
        preferred: preferred.count(),
        size_bytes: hosted.map(|placed| placed.size_bytes).sum(),
        free_bytes: loads.space(node).free_bytes,
        capacity_bytes: member.capacity_bytes,
        bytes_per_second: whole(bytes),
        requests_per_second: whole(requests),
    })
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a rate to show, never negative")]
fn whole(rate: f64) -> u64 {
    rate.round() as u64
}
