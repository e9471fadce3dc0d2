//! The steps that the mishaps share. All concern the first site.

use thalweg_cluster::controller::GROUP;
use thalweg_model::metadata::{Command, PartitionInfo};
use thalweg_raft_types::remote::SegmentList;

use crate::joining::restore_voters;
use crate::links::sites::Sites;
use crate::links::{EAST, leader_of};
use crate::model::Verdict;
use crate::run::HOSTS;

/// The rounds between two passes of retention and compaction.
const CLEANUP_ROUNDS: usize = 10;

impl Sites {
    pub(super) fn partition(&self, topic: &str) -> PartitionInfo {
        self.runs[EAST].model.image().topic(topic).unwrap().partitions[0].clone()
    }

    /// The list of the topic's leader.
    pub(super) fn list(&self, topic: &str) -> Option<SegmentList> {
        let log = leader_of(&self.runs[EAST], topic)?.store.log(self.partition(topic).group)?;
        Some(log.borrow().remote().segments().clone())
    }

    /// Calm rounds with retention and compaction.
    pub(super) fn churn(&mut self, rounds: usize) -> Verdict {
        for _ in 0..rounds.div_ceil(CLEANUP_ROUNDS) {
            (0..HOSTS.len()).try_for_each(|at| self.runs[EAST].clean_up(at))?;
            self.calm_rounds(CLEANUP_ROUNDS)?;
        }
        Ok(())
    }

    /// Pauses the workload until the cluster can spare any host.
    pub(super) fn settle(&mut self) -> Verdict {
        let workload = self.workloads[EAST].take();
        self.until("the cluster does not become healthy", |sites| {
            let run = &sites.runs[EAST];
            let Some(controller) = run.leader(GROUP) else { return false };
            restore_voters(&controller);
            let members = controller.replicas.raft.borrow().membership(GROUP).unwrap();
            members.voters.len() >= 3 && members.voters_outgoing.is_empty() && run.is_healthy()
        })?;
        self.workloads[EAST] = workload;
        Ok(())
    }

    pub(super) fn reassign(&mut self, topic: &str, hosts: &[usize]) -> Verdict {
        let id = self.runs[EAST].model.image().topic(topic).unwrap().id;
        let replicas: Vec<i32> = hosts.iter().map(|at| HOSTS[*at].0).collect();
        self.operate(EAST, move |site| {
            let command =
                Command::ReassignPartition { id, partition: 0, replicas: Some(replicas.clone()), assigned: None };
            async move { thalweg_service::cluster::Cluster::submit(&site, vec![command]).await }
        })?;
        self.settle()
    }

    pub(super) fn take_away(&mut self, at: usize) -> Verdict {
        self.runs[EAST].machines[at].is_away = true;
        self.runs[EAST].end_process(at, false)
    }

    pub(super) fn bring_back(&mut self, at: usize) {
        self.runs[EAST].machines[at].is_away = false;
    }

    /// Waits until the topic's list has more than the records that are committed now. Returns its end.
    pub(super) fn await_upload(&mut self, topic: &str) -> Result<i64, String> {
        let committed = self.records(EAST, topic).end();
        let listed = |sites: &Self| sites.list(topic).map_or(0, |list| list.end().0);
        self.until("nothing is uploaded", |sites| listed(sites) > committed)?;
        Ok(listed(self))
    }

    /// All replicas must serve their whole logs, from the store where the drive lacks them.
    pub(super) fn check_served(&mut self) -> Verdict {
        self.workloads[EAST] = None;
        self.settle()?;
        self.check_lists()?;
        self.runs[EAST].check_logs()
    }
}
