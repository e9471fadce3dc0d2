//! Hands a partition to its new leader's worker after a leader change.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;
use thalweg_client::offsets::{Moment, list_offsets};

use super::worker::FetchWorker;
use super::{Partition, TIMEOUT, address};
use crate::load::topics::Cluster;

/// The pause before a metadata lookup, because an election takes a moment.
const LOOKUP_PAUSE: Duration = Duration::from_millis(100);

/// Partitions without a worker, and the offset of each; `None` is the start of the log.
#[derive(Default)]
pub(super) struct Moved {
    partitions: Vec<(Partition, Option<i64>)>,
    again: Option<Instant>,
}

impl Moved {
    pub(super) fn add(&mut self, partition: Partition, offset: Option<i64>) {
        self.partitions.push((partition, offset));
        self.again = Some(Instant::now() + LOOKUP_PAUSE);
    }

    fn take_due(&mut self) -> Vec<(Partition, Option<i64>)> {
        let due = self.again.is_some_and(|again| Instant::now() >= again);
        if due { std::mem::take(&mut self.partitions) } else { Vec::new() }
    }
}

impl FetchWorker {
    /// Hands the partitions without a worker to their current leaders' workers.
    pub(super) fn find_leaders(&mut self) -> Result<()> {
        let due = self.moved.take_due();
        if due.is_empty() {
            return Ok(());
        }
        let Ok(cluster) = Cluster::find(&self.shared.scenario, &self.shared.scenario.bootstrap) else {
            // An election is in progress. Its duration shows in the run's figures.
            due.into_iter().for_each(|(partition, offset)| self.moved.add(partition, offset));
            return Ok(());
        };
        for (partition, offset) in due {
            self.hand_over(&cluster, partition, offset)?;
        }
        Ok(())
    }

    fn hand_over(&mut self, cluster: &Cluster, partition: Partition, offset: Option<i64>) -> Result<()> {
        let (topic, index) = partition;
        let leaders = cluster.topics.get(topic).map(|topic| topic.leaders.as_slice()).unwrap_or_default();
        let leader = usize::try_from(index).ok().and_then(|index| leaders.get(index).copied());
        let Some(leader) = leader else {
            self.moved.add(partition, offset);
            return Ok(());
        };
        let peer = address(cluster, leader)?;
        let offset = match offset {
            Some(offset) => Some(offset),
            None => self.start_of(peer, partition)?,
        };
        let Some(offset) = offset else {
            self.moved.add(partition, None);
            return Ok(());
        };
        if leader == self.leader {
            self.add(partition, offset);
            return Ok(());
        }
        if !self.peers.has(leader) {
            let peers = Arc::clone(&self.peers);
            let worker = Self::open(Arc::clone(&self.shared), self.settings.clone(), peers, leader, peer)?;
            self.children.push(worker.spawn());
        }
        self.peers.give(leader, (partition, offset));
        Ok(())
    }

    fn start_of(&self, peer: &str, partition: Partition) -> Result<Option<i64>> {
        let mut connection = self.shared.scenario.access.open(peer, TIMEOUT)?;
        let offsets = list_offsets(&mut connection, &self.settings.topics, &[partition], Moment::Earliest)?;
        Ok(offsets.into_iter().find_map(|(_, offset)| offset.ok()))
    }
}
