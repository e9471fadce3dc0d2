//! Aligns the membership of the Raft groups that this core leads with the image. `steps` decides each change.
//!
//! A removed replica goes on acknowledging entries until its node learns of the removal.

mod steps;

use std::cell::RefCell;
use std::collections::BTreeMap;

use thalweg_model::limits::{MEMBER_COMMANDS_MAX, MEMBER_LOOK_INTERVAL_MAX, MEMBER_LOOK_INTERVAL_MIN};
use thalweg_model::metadata::ClusterImage;
use thalweg_raft_types::{GroupId, Limit, RaftIndex};
use thalweg_reactor::Signal;
use thalweg_storage::Stride;

use self::steps::{Step, next_step};
use super::ReplicaHost;

/// Raft groups whose membership may differ from the image.
#[derive(Default)]
pub(super) struct MemberWork {
    /// Each group with its commit index at the last check.
    groups: RefCell<BTreeMap<GroupId, RaftIndex>>,
    raised: Signal,
}

/// The goal of a group's first check, which no follower has reached.
const NO_GOAL: RaftIndex = RaftIndex(u64::MAX);

/// Schedules a check after a group's members, leader or target replicas have changed.
pub(super) fn note(host: &impl ReplicaHost, group: GroupId) {
    let replicas = host.replicas();
    // A group that the image lacks is noted when it is configured.
    if host.metadata().groups.contains_key(&group) && replicas.leads(group) {
        replicas.member_work.groups.borrow_mut().entry(group).or_insert(NO_GOAL);
        replicas.member_work.raised.raise();
    }
}

/// Like [`note`], but it looks at once. Nearly all groups of a walk agree, and a later look would miss the CPU's cache.
pub(super) fn note_unless_agreed(host: &impl ReplicaHost, image: &ClusterImage, group: GroupId) {
    let replicas = host.replicas();
    let is_up = |node| host.is_node_up(node);
    let step = replicas
        .with(group, |partition| next_step(partition, &replicas.raft.borrow(), image, replicas.node.0, NO_GOAL, is_up));
    if step.flatten() != Some(Step::Agreed) {
        note(host, group);
    }
}

/// Executes membership steps, with exponential backoff while no group makes progress.
pub async fn run(host: impl ReplicaHost) {
    let work = &host.replicas().member_work;
    let (mut seen, mut pause) = (0, MEMBER_LOOK_INTERVAL_MIN);
    loop {
        if work.groups.borrow().is_empty() {
            seen = work.raised.wait(seen).await;
        }
        let moved = advance(&host).await;
        pause = if moved { MEMBER_LOOK_INTERVAL_MIN } else { (pause * 2).min(MEMBER_LOOK_INTERVAL_MAX) };
        // New work ends the pause, but not before a follower could respond.
        host.sleep(MEMBER_LOOK_INTERVAL_MIN).await;
        let rest = pause.saturating_sub(MEMBER_LOOK_INTERVAL_MIN);
        seen = host.within(rest, work.raised.wait(seen)).await.unwrap_or(seen);
    }
}

/// Executes one step per group. Returns whether any group made progress.
async fn advance(host: &impl ReplicaHost) -> bool {
    let replicas = host.replicas();
    let mut stride = Stride::default();
    let (mut moved, mut commands) = (false, Vec::new());
    for (group, goal) in replicas.member_work.groups.take() {
        stride.advance().await;
        let image = host.metadata();
        let Some(partition) = replicas.get(group) else { continue };
        let mut raft = replicas.raft.borrow_mut();
        let step = next_step(&partition.borrow(), &raft, &image, replicas.node.0, goal, |node| host.is_node_up(node));
        let Some(step) = step.filter(|step| *step != Step::Agreed) else { continue };
        let committed = raft.status(group).map(|status| status.commit).unwrap_or_default();
        replicas.member_work.groups.borrow_mut().insert(group, committed);
        moved |= step != Step::Wait;
        let command = step.carry_out(&mut raft, host.store(), &image, group);
        commands.extend(command.filter(|_| !Limit::MemberCommands.is_reached(commands.len(), MEMBER_COMMANDS_MAX)));
        replicas.turn.raise();
    }
    // The outcome arrives with the image. The next round repeats any command that had no effect.
    if !commands.is_empty()
        && let Err(error) = host.submit(commands).await
    {
        tracing::info!(%error, "cannot report membership changes to the controller; retrying");
    }
    moved
}
