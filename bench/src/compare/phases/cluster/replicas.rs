//! Leaders and in-sync replicas, as the brokers report them.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use thalweg_client::check;
use thalweg_client::metadata::address;
use thalweg_protocol::messages::MetadataResponse;

use crate::client::{Access, metadata};
use crate::compare::interrupt::Interrupt;

/// The response timeout. It is short, so that a hung broker does not delay the lookup.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(10);

/// A topic's metadata from the first broker that responds.
pub(super) fn fetch_metadata(brokers: &[String], topic: &str) -> Result<MetadataResponse> {
    let mut last = None;
    for broker in brokers {
        match Access::default()
            .open(broker, RESPONSE_TIMEOUT)
            .and_then(|mut connection| metadata(&mut connection, Some(topic)))
        {
            Ok(answer) => return Ok(answer),
            Err(error) => last = Some(error),
        }
    }
    Err(last.context("no brokers")?)
}

/// `host:port` of a partition's leader.
pub(super) fn leader(brokers: &[String], topic: &str, partition: i32) -> Result<String> {
    let answer = fetch_metadata(brokers, topic)?;
    let topic = answer.topics.first().context("the broker's response omits the topic")?;
    check("the topic", topic.error_code)?;
    let found =
        topic.partitions.iter().find(|found| found.partition_index == partition).context("no such partition")?;
    let leader = answer.brokers.iter().find(|broker| broker.node_id == found.leader_id);
    leader.map(address).with_context(|| format!("partition {partition} has no leader"))
}

/// Waits until this broker reports `replicas` in-sync replicas for every partition.
pub(super) fn await_in_sync(
    broker: &str,
    topic: &str,
    replicas: usize,
    limit: Duration,
    interrupt: &Interrupt,
) -> Result<()> {
    let deadline = Instant::now() + limit;
    loop {
        interrupt.check()?;
        let answer = fetch_metadata(std::slice::from_ref(&broker.to_owned()), topic);
        let partitions = answer.ok().and_then(|answer| answer.topics.into_iter().next()).map(|topic| topic.partitions);
        let in_sync = |partitions: &Vec<_>| partitions.iter().all(|partition| in_sync(partition) >= replicas);
        if partitions.as_ref().is_some_and(|partitions| !partitions.is_empty() && in_sync(partitions)) {
            return Ok(());
        }
        if Instant::now() > deadline {
            bail!("topic {topic}: not every replica is in sync after {} s", limit.as_secs());
        }
        std::thread::sleep(POLL);
    }
}

fn in_sync(partition: &thalweg_protocol::messages::metadata_response::MetadataResponsePartition) -> usize {
    partition.isr_nodes.len()
}
