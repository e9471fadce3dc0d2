//! Maintenance, decommissioning and balancing.

use thalweg_admin::{nodes, voters};
use thalweg_messages::admin::{AdminReply, AdminRequest, NodeState, PlannedMove};
use thalweg_messages::loss::{Loss, LossKind};

use super::{Node, absence, named};
use crate::http::Reply;
use crate::problem::{Problem, Result};
use crate::ui::format::{count, some};
use crate::ui::{Cell, Command, Done, Form, Html, Link, Plan, Table};
use crate::visit::{On, Visit};

const MOVES_SHOWN_MAX: usize = 50;

async fn set_state(visit: &Visit, node: &Node, state: NodeState, done: &str) -> Result<Done> {
    nodes::call_admin(&mut visit.client(), &AdminRequest::SetNodeState { node: node.id, state }).await?;
    Ok(Done::new(format!("Node {} {done}.", node.id)))
}

pub(crate) async fn maintenance(visit: &Visit) -> Result<Reply> {
    let node = named(visit).await?;
    let plan = async {
        if node.state == NodeState::Decommissioning {
            return Err(Problem::invalid(format!(
                "Node {} is being decommissioned, and leads nothing already.",
                node.id
            )));
        }
        let outage = absence::outage(visit, node.id).await?;
        let command = Command::new("node maintenance").operand(node.id).operand("on").flag("--no-wait", true);
        Ok(Plan::new(command, set_state(visit, &node, NodeState::Maintenance, "is in maintenance"))
            .effect(format!("Node {} hands its leaderships to other nodes, and keeps its replicas in sync.", node.id))
            .effects(absence::verdict(visit, &outage))
            .effect("Its replicas are not rebuilt elsewhere while it is stopped."))
    };
    Form::new(format!("Begin maintenance of node {}", node.id), "Begin maintenance", node.link()).run(visit, plan).await
}

pub(crate) async fn activate(visit: &Visit) -> Result<Reply> {
    let node = named(visit).await?;
    let (verb, command) = match node.state {
        NodeState::Decommissioning => {
            ("Keep the node", Command::new("node decommission").operand(node.id).flag("--cancel", true))
        }
        _ => ("End maintenance", Command::new("node maintenance").operand(node.id).operand("off")),
    };
    let plan = Plan::new(command, set_state(visit, &node, NodeState::Active, "is active"))
        .effect(format!("Node {} leads partitions and accepts replicas again.", node.id));
    Form::new(format!("Activate node {}", node.id), verb, node.link()).run(visit, async { Ok(plan) }).await
}

/// Like the command, it can be run again. It hands the node's vote over once the node is empty.
pub(crate) async fn decommission(visit: &Visit) -> Result<Reply> {
    let node = named(visit).await?;
    let (id, is_empty) = (node.id, node.replicas == 0);
    let apply = async {
        let done = set_state(visit, &node, NodeState::Decommissioning, "is being decommissioned").await?;
        if !is_empty {
            return Ok(done);
        }
        voters::hand_over(&mut visit.client(), id).await?;
        Ok(Done::new(format!("Node {id} has neither replicas nor a vote.")))
    };
    let plan = async {
        nodes::check_quarantine_empty(&mut visit.client(), id).await?;
        let moves = planned(visit, Some(id)).await?;
        let vote = if is_empty {
            "Its vote on the metadata goes to another node."
        } else {
            "When it is empty, choose Finish on its page. That hands its vote on the metadata to another node."
        };
        Ok(Plan::new(Command::new("node decommission").operand(id).flag("--no-wait", !is_empty), apply)
            .effects((!is_empty).then(|| {
                format!("Node {id} stops leading, and its {} move to other nodes.", count(node.replicas, "replica"))
            }))
            .effects((is_empty).then(|| format!("Node {id} gets no more replicas.")))
            .effects((node.votes != Some(false)).then_some(vote))
            .effect("At the end you stop it, and choose Forget on its page.")
            .forecast(table(visit, &moves))
            .confirms(&id.to_string()))
    };
    Form::new(format!("Decommission node {id}"), "Decommission", node.link()).run(visit, plan).await
}

pub(crate) async fn forget(visit: &Visit) -> Result<Reply> {
    let node = named(visit).await?;
    let id = node.id;
    let apply = async {
        nodes::forget(&mut visit.client(), id).await?;
        Ok(Done::new(format!("Node {id} is no longer in the cluster.")).then("nodes"))
    };
    let plan = async {
        if node.is_up || node.replicas > 0 {
            return Err(Problem::invalid(format!("Node {id} must be decommissioned and stopped first.")));
        }
        let config = visit.console.broker.host().config();
        let loses_events = config.audit.file_enable && !config.audit.topic_enable;
        let detail = "only its own files have them, so the cluster's audit log will lack them";
        let loss = Loss::new(LossKind::RemovedRecords, format!("the audit events of node {id}"), detail);
        Ok(Plan::new(Command::new("node forget").operand(id), apply)
            .effect(format!("Node {id} leaves the cluster. It can return only with empty data directories."))
            .effects(loses_events.then(|| absence::audit_advice(id)))
            .losses(loses_events.then_some(loss).into_iter().collect())
            .confirms(&id.to_string()))
    };
    Form::new(format!("Forget node {id}"), "Forget", node.link()).run(visit, plan).await
}

pub(crate) async fn balance(visit: &Visit) -> Result<Reply> {
    let apply = async {
        nodes::call_admin(&mut visit.client(), &AdminRequest::Rebalance).await?;
        Ok(Done::new("Balancing has begun."))
    };
    let plan = async {
        let moves = planned(visit, None).await?;
        let effect = match moves.len() {
            0 => "The balancer finds nothing to move, and every leader that can return to its preferred node is there."
                .to_owned(),
            moves => format!("Balancing begins with {}. Further ones may follow.", count(moves, "move")),
        };
        Ok(Plan::new(Command::new("cluster balance").flag("--no-wait", true), apply)
            .effect(effect)
            .forecast(table(visit, &moves)))
    };
    Form::new("Balance the cluster", "Balance", Link::new("Nodes", "nodes")).run(visit, plan).await
}

async fn planned(visit: &Visit, without: Option<i32>) -> Result<Vec<PlannedMove>> {
    // Without a controller this waits, and would hold up the visitor's other pages.
    match nodes::call_admin(&mut visit.client().fork(), &AdminRequest::Plan { without }).await? {
        Some(AdminReply::Plan(moves)) => Ok(moves),
        _ => Err(Problem::busy("The controller has sent no plan.")),
    }
}

fn table(visit: &Visit, moves: &[PlannedMove]) -> Option<Html> {
    let visible: Vec<_> = moves.iter().filter(|it| visit.may_see(On::Topic(&it.topic))).collect();
    let table = Table::new("First moves", &visible)
        .text("Partition", |it| Cell::text(format!("{}-{}", it.topic, it.partition)))
        .number("From", |it| Cell::id(Some(it.from)))
        .number("To", |it| Cell::id(Some(it.to)))
        .text("Reason", |it| Cell::text(it.reason.name()))
        .text("Replicas", |it| Cell::text(some(&it.replicas)));
    (!visible.is_empty()).then(|| table.top(MOVES_SHOWN_MAX).html(visit))
}
