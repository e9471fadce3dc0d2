//! Connects to the leaders, and reconnects after a lost connection or a leader change.

use anyhow::{Context as _, Result, anyhow};

use super::Producer;
use super::channel::LeaderChannel;
use crate::load::topics::Cluster;

/// A producer ends the run after this time without its leaders.
const RETRY_LIMIT_NS: u64 = 30_000_000_000;
const BETWEEN_ATTEMPTS_NS: u64 = 100_000_000;

impl Producer {
    /// Opens a channel per leader, and assigns each partition to its leader's channel.
    pub(super) fn connect(&mut self) -> Result<()> {
        for (broker, peer) in self.cluster.brokers.clone() {
            let place = self.channels.iter().position(|channel| channel.broker == broker);
            match place.and_then(|place| self.channels.get_mut(place)) {
                Some(channel) if channel.stream().is_some() && channel.peer() == peer => {}
                // The channel has nothing in flight, because its batches were marked for a retry.
                Some(channel) if channel.stream().is_none() => {
                    *channel = LeaderChannel::open(&self.shared.scenario.access, broker, &peer)?
                }
                Some(channel) => return Err(anyhow!("broker {broker} moved from {} to {peer}", channel.peer())),
                None => self.channels.push(LeaderChannel::open(&self.shared.scenario.access, broker, &peer)?),
            }
        }
        for (index, (topic, partition)) in self.partitions.iter().enumerate() {
            let topic = self.cluster.topics.get(*topic).context("a topic has vanished")?;
            let leader = topic.leaders.get(usize::try_from(*partition)?).context("a partition has vanished")?;
            let channel = self.channels.iter().position(|channel| channel.broker == *leader);
            self.backlog.set_channel(index, channel.context("a leader has no address")?);
        }
        self.backlog.list_again();
        Ok(())
    }

    /// Looks up lost leaders, and resumes the partitions whose backoff is over.
    pub(super) fn retry(&mut self, now_ns: u64) -> Result<()> {
        if let Some(lost_ns) = self.lost_ns
            && now_ns >= self.next_attempt_ns
        {
            match self.find_leaders() {
                Ok(()) => self.lost_ns = None,
                Err(error) if now_ns >= lost_ns + RETRY_LIMIT_NS => {
                    let error = error.context("the leaders were not found again within 30 s");
                    return Err(match self.last_loss.take() {
                        Some(loss) => error.context(loss),
                        None => error,
                    });
                }
                Err(_) => {}
            }
            self.next_attempt_ns = self.shared.now_ns() + BETWEEN_ATTEMPTS_NS;
        }
        while let Some((at_ns, partition)) = self.retries.front().copied()
            && at_ns <= now_ns
        {
            self.retries.pop_front();
            self.backlog.send_again(partition);
        }
        Ok(())
    }

    /// Asks any known broker for the current leaders.
    fn find_leaders(&mut self) -> Result<()> {
        let scenario = &self.shared.scenario;
        let known = std::iter::once(&scenario.bootstrap).chain(self.cluster.brokers.values());
        let mut last = anyhow!("no broker is known");
        for peer in known {
            match Cluster::find(scenario, peer) {
                Ok(cluster) => {
                    let same = cluster.topics.iter().zip(&self.cluster.topics);
                    if same.clone().count() != self.cluster.topics.len()
                        || same.clone().any(|(now, before)| now.leaders.len() < before.leaders.len())
                    {
                        last = anyhow!("the topics changed during the run");
                        continue;
                    }
                    self.cluster = cluster;
                    return self.connect();
                }
                Err(error) => last = error,
            }
        }
        Err(last)
    }
}
