//! Kafka's replication throttle (KIP-73): a rate on each broker, and the throttled replicas on each topic.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_admin::reassign::Move;

use super::moves;
use crate::cluster::Cluster;
use crate::commands::config::{Alteration, Change, Entry, Resource, alter, describe, describe_topics};
use crate::failure::Failure;

const RATES: [&str; 2] = ["leader.replication.throttled.rate", "follower.replication.throttled.rate"];
const LISTS: [&str; 2] = ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];
/// An operator's permanent throttle for a whole topic, which stays.
const ALL_REPLICAS: &str = "*";
/// The longest value of a setting.
const LIST_MAX_BYTES: usize = i16::MAX as usize;

/// Limits each node's traffic for these moves, in each direction.
pub(super) fn set(cluster: &mut Cluster, moves: &[Move], bytes_per_second: u64) -> Result<(), Failure> {
    let existing = lists(cluster, &moves.iter().map(|it| it.topic.clone()).collect())?;
    let mut alterations = Vec::new();
    for (topic, entries) in existing {
        let of_topic = || moves.iter().filter(|it| it.topic == topic);
        let senders = of_topic().flat_map(|it| it.from.iter().map(|node| format!("{}:{node}", it.partition)));
        let receivers = of_topic().flat_map(|it| it.added().map(|node| format!("{}:{node}", it.partition)));
        let lists = LISTS.into_iter().zip([senders.collect::<BTreeSet<_>>(), receivers.collect()]);
        let lists = lists.filter_map(|(key, mut replicas)| {
            let old = entries.iter().find(|entry| entry.key == key).and_then(|entry| entry.value.as_deref());
            replicas.extend(old.into_iter().flat_map(|old| old.split(',')).map(str::to_owned));
            (old != Some(ALL_REPLICAS)).then(|| (key, Vec::from_iter(replicas).join(",")))
        });
        let lists: Vec<(&str, String)> = lists.collect();
        if lists.iter().any(|(_, list)| list.len() > LIST_MAX_BYTES) {
            let failure = Failure::new(format!("topic `{topic}` has too many moves for a list of throttled replicas"));
            return Err(failure.hint(format!("move fewer at once, or set its {} to `*`", LISTS.join(" and "))));
        }
        let changes: Vec<_> = lists.iter().map(|(key, list)| Change::set(key, list)).collect();
        alterations.push(Alteration { resource: Resource::Topic(topic.clone()), changes });
    }
    alter(cluster, &alterations, false)?;

    let rates = RATES.map(|key| Change::set(key, &bytes_per_second.to_string()));
    let of_node = |node| Alteration { resource: Resource::Broker(node), changes: rates.to_vec() };
    let alterations: Vec<_> = cluster.running_nodes()?.into_iter().map(of_node).collect();
    alter(cluster, &alterations, false)
}

/// Removes the throttles of topics without a move in progress, or with `even_moving` of all topics. The rates go when
/// no topic is throttled.
pub(super) fn clear(cluster: &mut Cluster, even_moving: bool) -> Result<(), Failure> {
    let moving: BTreeSet<String> = moves::ongoing(cluster)?.into_keys().map(|(topic, _)| topic).collect();
    let topics = cluster.topics()?.into_iter().map(|topic| topic.name).collect();
    let mut is_needed = false;
    let mut resets = Vec::new();
    for (topic, entries) in lists(cluster, &topics)? {
        let stays = |it: &&Entry| it.value.as_deref() == Some(ALL_REPLICAS) || !even_moving && moving.contains(&topic);
        let (kept, removed): (Vec<_>, Vec<_>) = entries.iter().partition(stays);
        is_needed |= !kept.is_empty();
        resets.extend(reset(Resource::Topic(topic.clone()), removed.into_iter()));
    }
    alter(cluster, &resets, false)?;
    if is_needed {
        return Ok(());
    }
    for node in cluster.running_nodes()? {
        let rates = describe(cluster, &Resource::Broker(node), &RATES.map(str::to_owned))?;
        alter(
            cluster,
            reset(Resource::Broker(node), rates.iter().filter(|it| it.is_set_on_broker())).as_slice(),
            false,
        )?;
    }
    Ok(())
}

/// The lowest rate of any running node.
pub(super) fn current(cluster: &mut Cluster) -> Result<Option<u64>, Failure> {
    let mut rates = Vec::new();
    for node in cluster.running_nodes()? {
        let entries = describe(cluster, &Resource::Broker(node), &RATES.map(str::to_owned))?;
        rates.extend(entries.into_iter().filter(|it| !it.is_default()).filter_map(|it| it.value?.parse::<u64>().ok()));
    }
    Ok(rates.into_iter().min())
}

/// `None` without entries.
fn reset<'a>(resource: Resource, entries: impl Iterator<Item = &'a Entry>) -> Option<Alteration> {
    let changes: Vec<_> = entries.map(|entry| Change::unset(&entry.key)).collect();
    (!changes.is_empty()).then_some(Alteration { resource, changes })
}

/// The lists that each topic has.
fn lists(cluster: &mut Cluster, topics: &BTreeSet<String>) -> Result<BTreeMap<String, Vec<Entry>>, Failure> {
    let mut lists = describe_topics(cluster, topics, &LISTS.map(str::to_owned))?;
    let is_set = |entry: &Entry| entry.is_set_on_topic() && entry.value.as_deref().is_some_and(|it| !it.is_empty());
    lists.values_mut().for_each(|entries| entries.retain(is_set));
    Ok(lists)
}
