//! Aligns the membership of the Raft groups that this core leads with the image. `cluster/members.rs` decides the
//! steps.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use thalweg_model::limits::{
    MEMBER_COMMANDS_MAX, MEMBER_LOOK_INTERVAL_MAX, MEMBER_LOOK_INTERVAL_MIN, METADATA_SETTLE_TIME_MAX,
};
use thalweg_model::metadata::{ClusterImage, Command};
use thalweg_raft_types::{GroupId, RaftIndex};
use thalweg_reactor::Signal;

use crate::cluster::members::{Step, next_step};
use crate::controller::GROUP;
use crate::cores::Core;

/// Raft groups whose membership may differ from the image. Owned by one core.
#[derive(Default)]
pub(crate) struct MemberWork {
    /// Each group with its commit index at the last check.
    groups: RefCell<BTreeMap<GroupId, RaftIndex>>,
    raised: Signal,
}

impl MemberWork {
    fn note(&self, group: GroupId) {
        self.groups.borrow_mut().entry(group).or_insert(RaftIndex(u64::MAX));
        self.raised.raise();
    }
}

impl Core {
    /// Schedules a check after a group's members, leader or target replicas have changed.
    pub(super) fn note_members(&self, group: GroupId) {
        if group != GROUP && self.with_partition(group, |partition| partition.leads()) == Some(true) {
            self.replicas.member_work.note(group);
        }
    }

    /// Schedules a check of all groups that this core leads.
    pub(super) fn note_all_members(&self) {
        let groups: Vec<GroupId> = self.replicas.partitions.borrow().keys().copied().collect();
        groups.into_iter().for_each(|group| self.note_members(group));
    }

    /// Executes membership steps, with exponential backoff while no group makes progress.
    pub(crate) async fn run_member_changes(self: Rc<Self>) {
        let work = &self.replicas.member_work;
        let (mut seen, mut pause) = (0, MEMBER_LOOK_INTERVAL_MIN);
        loop {
            if work.groups.borrow().is_empty() {
                seen = work.raised.wait(seen).await;
            }
            let moved = self.advance_members().await;
            pause = if moved { MEMBER_LOOK_INTERVAL_MIN } else { (pause * 2).min(MEMBER_LOOK_INTERVAL_MAX) };
            self.pause_members(&mut seen, pause).await;
        }
    }

    /// Sleeps for `pause` or until new work arrives, but at least long enough for a follower to respond.
    async fn pause_members(&self, seen: &mut u64, pause: Duration) {
        thalweg_reactor::sleep(MEMBER_LOOK_INTERVAL_MIN).await;
        let rest = pause.saturating_sub(MEMBER_LOOK_INTERVAL_MIN);
        if let Some(news) = thalweg_reactor::within(rest, self.replicas.member_work.raised.wait(*seen)).await {
            *seen = news;
        }
    }

    /// Executes one step per group. Returns whether any group made progress.
    async fn advance_members(self: &Rc<Self>) -> bool {
        let looked_at: Vec<_> =
            self.replicas.member_work.groups.borrow().iter().map(|(group, goal)| (*group, *goal)).collect();
        let image = self.image();
        let (mut moved, mut commands) = (false, Vec::new());
        for (group, goal) in looked_at {
            let step = self.next_member_step(&image, group, goal);
            let committed = self.replicas.raft.borrow().status(group).map(|status| status.commit).unwrap_or_default();
            match step {
                None | Some(Step::Agreed) => drop(self.replicas.member_work.groups.borrow_mut().remove(&group)),
                Some(step) => {
                    self.replicas.member_work.groups.borrow_mut().insert(group, committed);
                    moved |= step != Step::Wait;
                    commands
                        .extend(self.carry_out(&image, group, step).filter(|_| commands.len() < MEMBER_COMMANDS_MAX));
                }
            }
        }
        if !commands.is_empty() {
            self.tell_controller(commands).await;
        }
        moved
    }

    /// `None` if this core does not lead the group, or the image lacks it.
    fn next_member_step(&self, image: &ClusterImage, group: GroupId, goal: RaftIndex) -> Option<Step> {
        let partition = self.partition(group)?;
        let me = self.shared.config.node_id.0;
        next_step(&partition.borrow(), &self.replicas.raft.borrow(), image, me, goal, |node| self.is_up(node))
    }

    /// Executes a step, and returns its command for the controller, if any.
    fn carry_out(&self, image: &ClusterImage, group: GroupId, step: Step) -> Option<Command> {
        let command = step.carry_out(&mut self.replicas.raft.borrow_mut(), &self.store, image, group);
        self.replicas.turn.raise();
        command
    }

    /// The outcome arrives with the image. The next round repeats any command that had no effect.
    async fn tell_controller(self: &Rc<Self>, commands: Vec<Command>) {
        match self.command(commands).await {
            Ok((_, version)) => {
                // This fails only on a timeout or during a shutdown.
                let _ = thalweg_reactor::within(METADATA_SETTLE_TIME_MAX, self.settle(version)).await;
            }
            Err(error) => tracing::info!(%error, "cannot report membership changes to the controller; retrying"),
        }
    }
}
