//! Two lines of the metadata that give out the same numbers. Random faults seldom reach that state, so some runs start
//! from it. The lost hosts then return among the usual faults.

use thalweg_cluster::controller::GROUP;
use thalweg_model::metadata::Command;
use thalweg_protocol::NodeId;
use thalweg_replica::replication::ReplicaHost as _;
use thalweg_storage::io::sim::SimRandom;

use crate::draw::choices::Choose as _;
use crate::faults::Fault;
use crate::links::is_unlinked;
use crate::model::Verdict;
use crate::process::SimCore;
use crate::run::{FOUNDERS, HOSTS, Run, current_history, unlinked_groups};
use crate::seen::Count;

/// Separates this file's draws from the run's.
const STREAM: u64 = 0x7370_6c69;
/// The limit for each stage, in calm rounds.
const ROUNDS_MAX: usize = 300;
/// Enough for a line's partitions to elect leaders and take records.
const WORK_ROUNDS: usize = 24;

#[derive(Clone, Copy)]
enum Change {
    CreateTopic,
    AddPartition,
    DeleteTopic,
    RecoverPartition,
}

impl Run {
    /// Cuts the controller's leader off from the other voters, changes the metadata on both sides, and keeps the
    /// leader's uncommitted changes.
    pub(crate) fn split_metadata(&mut self, seed: u64, fault: Fault) -> Verdict {
        let mut random = SimRandom::new(seed ^ STREAM);
        let is_drawn = self.hazards.loses_controller && !random.one_in(3);
        if !is_drawn && !fault.needs_two_lines() {
            return Ok(());
        }

        self.is_calm = true;
        let kept = self.await_stage("the cluster has no topics", Self::leader_with_topics)?;
        let lost_side: Vec<NodeId> = FOUNDERS.into_iter().filter(|node| *node != kept.birth.node).collect();
        let kept_side: Vec<NodeId> = HOSTS.into_iter().filter(|node| !lost_side.contains(node)).collect();
        self.network.isolate(&HOSTS, &lost_side);

        // The same kinds of change in the same order take the same numbers.
        let kinds = [
            Change::CreateTopic,
            Change::DeleteTopic,
            Change::AddPartition,
            Change::RecoverPartition,
            Change::RecoverPartition,
        ];
        let changes: Vec<Change> = (0..3).map(|_| random.pick(&kinds)).collect();
        for change in changes.iter().take(random.index_below(4)) {
            self.change_line(&kept, *change, &kept_side, &mut random);
        }

        let lost = self.await_stage("the other voters elect no leader", |run| {
            Ok(run.leader(GROUP).filter(|leader| lost_side.contains(&leader.birth.node)))
        })?;
        if fault == Fault::TrustedSeats {
            self.change_line(&lost, Change::DeleteTopic, &lost_side, &mut random);
        }
        for change in changes {
            self.change_line(&lost, change, &lost_side, &mut random);
        }
        self.write_to_line()?;

        let at = usize::try_from(kept.birth.node.0).unwrap();
        self.await_stage("the metadata is not recovered", |run| {
            run.recover_metadata(at);
            Ok((!kept.metadata().generation.is_first()).then_some(()))
        })?;
        if random.one_in(2) {
            self.recover(at);
        }
        self.write_to_line()?;

        self.model.seen.note(Count::SplitMetadata);
        self.network.heal();
        self.is_calm = false;
        Ok(())
    }

    fn leader_with_topics(&mut self) -> Result<Option<SimCore>, String> {
        if !self.is_healthy() {
            return Ok(None);
        }
        if unlinked_groups(&self.model.image()).len() < 2 {
            self.operate()?;
            self.calm_rounds(4)?;
            return Ok(None);
        }
        self.write_to_line()?;
        Ok(self.leader(GROUP))
    }

    fn await_stage<T>(
        &mut self,
        failure: &str,
        mut attempt: impl FnMut(&mut Self) -> Result<Option<T>, String>,
    ) -> Result<T, String> {
        for _ in 0..ROUNDS_MAX {
            self.calm_round()?;
            if let Some(reached) = attempt(self)? {
                return Ok(reached);
            }
        }
        Err(format!("{failure}: {}", self.standing()))
    }

    /// Writes to the partitions of the latest image, as far as they find leaders.
    fn write_to_line(&mut self) -> Verdict {
        self.calm_rounds(WORK_ROUNDS / 2)?;

        let image = self.model.image();
        let mut clients = Vec::new();
        for history in unlinked_groups(&image).into_iter().filter_map(|group| current_history(&image, group)) {
            // A transactional producer would leave its transaction open.
            self.skip_transactional_producer();
            clients.push(self.new_client(history));
        }

        for _ in 0..WORK_ROUNDS {
            self.calm_round()?;
            clients.iter_mut().try_for_each(|client| self.produce(client))?;
        }
        Ok(())
    }

    /// Proposes a change that the hosts of `side` can carry out alone.
    fn change_line(&mut self, leader: &SimCore, change: Change, side: &[NodeId], random: &mut SimRandom) {
        let image = leader.controller.image();
        let topics: Vec<_> = image.topics.values().filter(|topic| is_unlinked(topic)).collect();
        let Some(topic) = random.try_pick(&topics) else { return };

        let others: Vec<NodeId> = HOSTS.into_iter().filter(|node| !side.contains(node)).collect();
        let replicas: Vec<i32> = side.iter().chain(random.try_pick(&others)).map(|node| node.0).collect();

        let command = match change {
            Change::CreateTopic => self.operator.create(replicas, self.hazards, random),
            Change::DeleteTopic => Command::DeleteTopic { id: topic.id },
            Change::AddPartition => {
                Command::AddPartitions { id: topic.id, existing: topic.partitions.len(), assignments: vec![replicas] }
            }
            Change::RecoverPartition => {
                let info = &topic.partitions[0];
                let Some(node) = side.iter().find(|node| info.replicas.contains(&node.0)) else { return };
                Command::RecoverPartition {
                    id: topic.id,
                    partition: 0,
                    node_id: node.0,
                    directory_id: image.brokers[&node.0].directory_id,
                    assigned: info.assigned,
                    term: 1,
                    from_store: false,
                }
            }
        };
        drop(leader.propose_commands(&[command]));
    }
}
