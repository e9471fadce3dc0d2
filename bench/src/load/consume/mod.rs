//! Tail and catch-up consumers.
//!
//! A group's consumers split the partitions, without a coordinator. Each consumer has one
//! [`FetchWorker`](self::worker::FetchWorker), a connection with its thread, per leader.

mod advance;
mod arrivals;
mod commits;
mod count;
mod drain;
mod moved;
mod peers;
mod progress;
#[cfg(test)]
mod tests;
mod worker;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use thalweg_client::fetch::{FetchLimits, FetchedTopic};
use thalweg_client::offsets::{Moment, list_offsets};
use thalweg_client::{error_name, topic_name};

pub(crate) use self::arrivals::Arrivals;
use self::peers::Peers;
pub(crate) use self::progress::CatchUpProgress;
use self::worker::{ConsumerSettings, FetchWorker};
use super::scenario::Consume;
use super::shared::Shared;
use super::topics::Cluster;
use crate::client::Access;
use crate::result::{Role, Step};

/// The key in `refused` for acknowledged records that did not arrive in time.
const NEVER_ARRIVED: &str = "never arrived";

const TIMEOUT: Duration = Duration::from_secs(30);

/// A partition: the index of its topic among the run's topics, and its own index.
type Partition = (usize, i32);

/// Starts the scenario's consumers, with one thread per consumer and leader.
///
/// It is called before the run begins, and returns when the tail consumers know their start offsets, so that they miss
/// no record. Catch-up consumers start with the measurement, and stop when [`Shared::is_producing`] turns false. Tail
/// consumers then read the remaining records, within a time limit. A thread reports its error to [`Shared::fail`],
/// which stops all of them.
pub(super) fn start(shared: &Arc<Shared>, cluster: &Arc<Cluster>) -> Result<Vec<JoinHandle<()>>> {
    let mut workers = Vec::new();
    for (role, consume) in [(Role::Tail, &shared.scenario.tail), (Role::CatchUp, &shared.scenario.catch_up)] {
        if let Some(consume) = consume {
            workers.extend(prepare(shared, cluster, role, consume)?);
        }
    }
    Ok(workers.into_iter().map(FetchWorker::spawn).collect())
}

/// Adds the acknowledged records that never arrived to the result. With an explicit run id, other processes' records
/// arrive too, so the count is skipped.
pub(super) fn report_missing(shared: &Shared, steps: &mut [Step]) {
    if shared.scenario.run != 0 {
        return;
    }
    let flows = steps.last_mut().map(|step| step.flows.as_mut_slice()).unwrap_or_default();
    let groups = shared.scenario.tail.as_ref().map_or(0, |tail| tail.groups);
    let missing = shared.arrivals.missing(groups.into());
    if let Some(tail) = flows.iter_mut().find(|flow| flow.role == Role::Tail && missing > 0) {
        tail.refused.insert(NEVER_ARRIVED.to_owned(), missing);
    }
}

/// Connects the workers of one role, with each partition at its start offset.
fn prepare(shared: &Arc<Shared>, cluster: &Cluster, role: Role, consume: &Consume) -> Result<Vec<FetchWorker>> {
    let topic = |topic: &super::topics::Topic| FetchedTopic { name: topic_name(&topic.name), id: topic.id };
    let mut settings = ConsumerSettings {
        role,
        group: None,
        limits: limits(consume),
        repeat: consume.repeat.unwrap_or(false),
        topics: cluster.topics.iter().map(topic).collect(),
    };
    let begin = match role {
        Role::Tail => Moment::Latest { read_committed: consume.read_committed },
        Role::Produce | Role::CatchUp => Moment::Earliest,
    };
    let offsets = offsets(&shared.scenario.access, cluster, &settings.topics, begin)?;
    let mut workers = Vec::new();
    let members = |group| (0..consume.consumers as usize).map(move |consumer| (group, consumer));
    for (group, consumer) in (0..consume.groups).flat_map(members) {
        let name = format!("thalweg-bench-{}-{}-{group}", shared.scenario.topics.name, role.name());
        settings.group = consume.commit.then_some(name);
        let peers = Arc::new(Peers::default());
        for (leader, partitions) in assignment(cluster, consumer, consume.consumers as usize) {
            let peer = address(cluster, leader)?;
            let mut worker = FetchWorker::open(Arc::clone(shared), settings.clone(), Arc::clone(&peers), leader, peer)?;
            for partition in partitions {
                let offset = *offsets.get(&partition).context("the broker left out a partition's offset")?;
                worker.add(partition, offset);
                if role == Role::CatchUp {
                    shared.catch_up.add_partition();
                }
            }
            workers.push(worker);
        }
    }
    Ok(workers)
}

fn limits(consume: &Consume) -> FetchLimits {
    FetchLimits {
        wait_ms: consume.fetch_wait_ms,
        min_bytes: consume.fetch_min_bytes,
        max_bytes: consume.fetch_max_bytes,
        partition_max_bytes: consume.partition_max_bytes,
        read_committed: consume.read_committed,
    }
}

/// One consumer's partitions, by leader.
fn assignment(cluster: &Cluster, consumer: usize, consumers: usize) -> BTreeMap<i32, Vec<Partition>> {
    let mut assignment: BTreeMap<i32, Vec<Partition>> = BTreeMap::new();
    for (leader, partition) in leaders_and_partitions(cluster).skip(consumer).step_by(consumers) {
        assignment.entry(leader).or_default().push(partition);
    }
    assignment
}

/// Every partition, with its leader.
fn leaders_and_partitions(cluster: &Cluster) -> impl Iterator<Item = (i32, Partition)> {
    cluster.topics.iter().enumerate().flat_map(|(topic, described)| {
        (0..).zip(&described.leaders).map(move |(index, leader)| (*leader, (topic, index)))
    })
}

fn address(cluster: &Cluster, leader: i32) -> Result<&str> {
    let address = cluster.brokers.get(&leader).map(String::as_str);
    address.with_context(|| format!("the address of broker {leader} is unknown"))
}

/// Looks up an offset in every partition. It retries, because a new partition may return errors at first.
fn offsets(
    access: &Access,
    cluster: &Cluster,
    topics: &[FetchedTopic],
    moment: Moment,
) -> Result<BTreeMap<Partition, i64>> {
    let deadline = Instant::now() + TIMEOUT;
    let mut known = BTreeMap::new();
    for (leader, mut wanted) in assignment(cluster, 0, 1) {
        let peer = address(cluster, leader)?;
        let mut connection = access.open(peer, TIMEOUT)?;
        while !wanted.is_empty() {
            let mut refused = None;
            for (partition, offset) in list_offsets(&mut connection, topics, &wanted, moment)? {
                match offset {
                    Ok(offset) => drop(known.insert(partition, offset)),
                    Err(code) => refused = error_name(code),
                }
            }
            wanted.retain(|partition| !known.contains_key(partition));
            if !wanted.is_empty() && Instant::now() > deadline {
                let why = refused.unwrap_or_else(|| "nothing".to_owned());
                bail!("{peer} returned {why} for the offsets of {} partitions", wanted.len());
            }
            if !wanted.is_empty() {
                std::thread::sleep(Duration::from_millis(50));
            }
        }
    }
    Ok(known)
}
