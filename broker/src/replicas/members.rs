//! Bringing the members of the groups that this core leads to what the image says. `cluster/members.rs` decides the steps.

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

/// Groups whose members may not be what they should be. Owned by one core.
#[derive(Default)]
pub(crate) struct MemberWork {
    /// With what was committed at the last look.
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
    /// A group's members, its leader or its target are others now.
    pub(super) fn note_members(&self, group: GroupId) {
        if group != GROUP && self.with_partition(group, |partition| partition.leads()) == Some(true) {
            self.replicas.member_work.note(group);
        }
    }

    /// The same for all groups that this core leads.
    pub(super) fn note_all_members(&self) {
        let groups: Vec<GroupId> = self.replicas.partitions.borrow().keys().copied().collect();
        groups.into_iter().for_each(|group| self.note_members(group));
    }

    /// Takes step after step wherever there is one to take. Who waits for others is looked at less and less often.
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

    /// Not longer than until there is news, and not shorter than it takes a follower to answer.
    async fn pause_members(&self, seen: &mut u64, pause: Duration) {
        thalweg_reactor::sleep(MEMBER_LOOK_INTERVAL_MIN).await;
        let rest = pause.saturating_sub(MEMBER_LOOK_INTERVAL_MIN);
        if let Some(news) = thalweg_reactor::within(rest, self.replicas.member_work.raised.wait(*seen)).await {
            *seen = news;
        }
    }

    /// One step of each group; whether there was any.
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

    /// `None` where it is not this core's to decide.
    fn next_member_step(&self, image: &ClusterImage, group: GroupId, goal: RaftIndex) -> Option<Step> {
        let partition = self.partition(group)?;
        let me = self.shared.config.node_id.0;
        next_step(&partition.borrow(), &self.replicas.raft.borrow(), image, me, goal, |node| self.is_up(node))
    }

    /// What the controller is to be told, if that is the step.
    fn carry_out(&self, image: &ClusterImage, group: GroupId, step: Step) -> Option<Command> {
        let command = step.carry_out(&mut self.replicas.raft.borrow_mut(), &self.store, image, group);
        self.replicas.turn.raise();
        command
    }

    /// What comes of it is in the image: whatever is not there yet is found out again.
    async fn tell_controller(self: &Rc<Self>, commands: Vec<Command>) {
        match self.command(commands).await {
            Ok((_, version)) => {
                // Only a core that stops does not get there.
                let _ = thalweg_reactor::within(METADATA_SETTLE_TIME_MAX, self.settle(version)).await;
            }
            Err(error) => tracing::info!(%error, "the controller did not hear of members that changed"),
        }
    }
}
