//! The Raft and log state of a node's replicas, as JSON lines.

use std::time::Duration;

use serde_json::{Value, json};
use thalweg_raft::node_id;
use thalweg_raft_types::GroupId;
use thalweg_reactor::{join_all, within, yield_now};

use crate::cores::Core;

const REPLICAS_PER_YIELD: usize = 32;
/// A stuck core must not hide the state of the others.
const CORE_TIME_MAX: Duration = Duration::from_secs(5);

pub(super) async fn replicas(core: &Core) -> String {
    let asked = core.cores().map(|owner| async move {
        let lines = within(CORE_TIME_MAX, core.on(owner, replicas_of_core)).await.and_then(Result::ok);
        lines.unwrap_or_else(|| format!("{}\n", json!({ "core": owner.0, "error": "the core did not respond" })))
    });
    join_all(asked).await.concat()
}

async fn replicas_of_core(core: Core) -> String {
    let groups: Vec<GroupId> = core.replicas.raft.borrow().groups().collect();
    let mut lines = String::new();
    for chunk in groups.chunks(REPLICAS_PER_YIELD) {
        lines.extend(chunk.iter().filter_map(|group| replica(&core, *group)).map(|state| format!("{state}\n")));
        yield_now().await;
    }
    lines
}

fn replica(core: &Core, group: GroupId) -> Option<Value> {
    let raft = core.replicas.raft.borrow();
    let (status, members, partition) = (raft.status(group)?, raft.membership(group)?, core.partition(group)?);
    let partition = partition.borrow();
    let log = partition.log.borrow();
    let node = |raft_id: u64| node_id(raft_id).map(|node| node.0);
    let nodes = |raft_ids: &[u64]| raft_ids.iter().copied().map(node).collect::<Vec<_>>();
    let matched: Vec<_> =
        raft.matched(group).iter().map(|(id, index)| json!({ "node": node(*id), "index": index.0 })).collect();
    Some(json!({
        "raft_group": group.0,
        "topic": log.descriptor().topic,
        "partition": log.descriptor().partition.0,
        "core": core.id.0,
        "dir": log.descriptor().dir.to_string_lossy(),
        "role": format!("{:?}", status.role),
        "term": status.term.0,
        "leader": status.leader.and_then(node),
        "resting": raft.is_quiescent(group),
        "voters": nodes(&members.voters),
        "voters_outgoing": nodes(&members.voters_outgoing),
        "learners": nodes(&members.learners),
        // The controller tracks no in-sync set.
        "in_sync": (group != GroupId::CONTROLLER).then(|| partition.in_sync()),
        "matched": matched,
        "first_index": log.first_index().0,
        "applied_index": status.applied.0,
        "commit_index": status.commit.0,
        "persisted_index": status.persisted.0,
        "last_index": status.last.0,
        "log_start_offset": log.log_start_offset().0,
        "last_stable_offset": log.last_stable_offset().0,
        "high_watermark": log.high_watermark().0,
        "log_end_offset": log.next_offset().0,
        "size_bytes": log.size_bytes(),
    }))
}
