//! The leaders of the topic's partitions, refreshed whenever they may have changed.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail};
use thalweg_client::metadata::address;
use thalweg_client::{Connection, NewTopics, check};
use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::MetadataResponse;

use crate::client::{Access, Target, metadata};

/// The timeout of metadata and offset requests. They are then retried, on another broker if there is one.
const TIMEOUT: Duration = Duration::from_secs(10);
const CREATED_WITHIN: Duration = Duration::from_secs(60);

#[derive(Clone, Debug)]
pub(crate) struct Leaders {
    topic: String,
    access: Access,
    /// The bootstrap brokers as `host:port`, then every broker learned from metadata.
    brokers: Vec<String>,
    /// Each partition's leader, if it is known.
    by_partition: Vec<Option<Leader>>,
}

#[derive(Clone, Debug)]
struct Leader {
    /// `host:port`
    address: String,
    /// -1 if the broker does not report it.
    epoch: i32,
}

impl Leaders {
    /// Finds the topic, or creates it, and waits until each partition has a leader.
    pub(crate) fn prepare(target: &Target, partitions: Option<u16>, replication: i16) -> Result<Self> {
        let brokers = target.bootstrap.split(',').map(|broker| broker.trim().to_owned()).collect();
        let mut leaders =
            Self { topic: target.topic.clone(), access: target.access.clone(), brokers, by_partition: Vec::new() };
        let answer = leaders.ask()?;
        if answer.topics.first().is_some_and(|topic| topic.error_code == ErrorCode::UnknownTopicOrPartition.code()) {
            leaders.create(partitions.unwrap_or(1), replication)?;
        }
        let began = Instant::now();
        while let Err(error) = leaders.refresh() {
            if began.elapsed() > CREATED_WITHIN {
                return Err(error);
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        if let Some(wanted) = partitions.filter(|wanted| usize::from(*wanted) != leaders.by_partition.len()) {
            bail!(
                "topic {} has {} partitions, not {wanted}: omit --partitions",
                leaders.topic,
                leaders.by_partition.len()
            );
        }
        Ok(leaders)
    }

    /// The topic's partition count.
    pub(crate) fn partitions(&self) -> usize {
        self.by_partition.len()
    }

    pub(crate) fn topic(&self) -> &str {
        &self.topic
    }

    /// `host:port` of a partition's leader.
    pub(crate) fn leader(&self, partition: usize) -> Option<&str> {
        self.led(partition).map(|leader| leader.address.as_str())
    }

    /// The leader's epoch. A broker that knows it was deposed refuses requests with this epoch.
    pub(crate) fn epoch(&self, partition: usize) -> i32 {
        self.led(partition).map_or(-1, |leader| leader.epoch)
    }

    fn led(&self, partition: usize) -> Option<&Leader> {
        self.by_partition.get(partition).and_then(Option::as_ref)
    }

    /// Whether any broker knows a newer leader. A partitioned or paused leader may not know that it was replaced, and
    /// Kafka allows its stale responses.
    pub(crate) fn is_replaced(&self, partition: usize) -> bool {
        let newer = |broker: &String| -> Result<bool> {
            let answer = metadata(&mut self.open(broker, TIMEOUT)?, Some(&self.topic))?;
            let mut told = answer.topics.iter().flat_map(|topic| &topic.partitions);
            let index = i32::try_from(partition)?;
            Ok(told.any(|told| told.partition_index == index && told.leader_epoch > self.epoch(partition)))
        };
        self.brokers.iter().any(|broker| newer(broker).unwrap_or(false))
    }

    pub(crate) fn open(&self, peer: &str, timeout: Duration) -> Result<Connection> {
        self.access.open(peer, timeout)
    }

    /// A connection to any broker.
    pub(crate) fn any(&self) -> Result<Connection> {
        let mut last = anyhow!("--bootstrap names no broker");
        for broker in &self.brokers {
            match self.open(broker, TIMEOUT) {
                Ok(connection) => return Ok(connection),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    /// Refreshes the leaders. Fails if one is unknown.
    pub(crate) fn refresh(&mut self) -> Result<()> {
        let answer = self.ask()?;
        let topic = answer.topics.first().context("the broker's response omits the topic")?;
        check(&format!("topic {}", self.topic), topic.error_code)?;
        if topic.partitions.is_empty() || (topic.partitions.len() < self.by_partition.len()) {
            bail!("topic {} has {} partitions of {}", self.topic, topic.partitions.len(), self.by_partition.len());
        }
        let led_at = |leader| answer.brokers.iter().find(|broker| broker.node_id == leader).map(address);
        let mut leaders = self.by_partition.clone();
        leaders.resize(self.by_partition.len().max(topic.partitions.len()), None);
        for partition in &topic.partitions {
            let index = usize::try_from(partition.partition_index).context("a partition with a negative index")?;
            let place = leaders.get_mut(index).context("the broker's response omits a partition")?;
            let epoch = partition.leader_epoch;
            if place.as_ref().is_none_or(|known| epoch >= known.epoch) {
                *place = led_at(partition.leader_id).map(|address| Leader { address, epoch });
            }
        }
        self.by_partition = leaders;
        let without = self.by_partition.iter().position(Option::is_none);
        without.map_or(Ok(()), |partition| bail!("partition {partition} has no leader"))
    }

    fn ask(&mut self) -> Result<MetadataResponse> {
        let answer = metadata(&mut self.any()?, Some(&self.topic))?;
        for broker in &answer.brokers {
            let address = address(broker);
            if !self.brokers.contains(&address) {
                self.brokers.push(address);
            }
        }
        Ok(answer)
    }

    fn create(&self, partitions: u16, replication: i16) -> Result<()> {
        let new = NewTopics {
            partitions: i32::from(partitions),
            replication,
            config: Vec::new(),
            timeout: Duration::from_secs(30),
        };
        Ok(new.create(&mut self.any()?, &[self.topic.as_str()], false)?)
    }
}
