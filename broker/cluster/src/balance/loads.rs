//! Load reports from nodes, and the byte and request rates derived from consecutive reports. Sans-IO.

use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use thalweg_raft_types::GroupId;

use crate::requests::load::{NodeLoad, PartitionLoad, Space};

/// The default of `file.delete.delay.ms`. A removed replica may take up its space for this long.
const DELETION_TIME: Duration = Duration::from_secs(60);

/// Per second.
#[derive(Clone, Copy, PartialEq, Default, Debug)]
pub(crate) struct Rate {
    pub(crate) bytes: f64,
    pub(crate) requests: f64,
}

/// The latest report of each node.
#[derive(Default)]
pub(crate) struct Loads {
    nodes: BTreeMap<i32, Reported>,
    /// See [`Self::of`].
    totals: HashMap<GroupId, (u64, Rate)>,
    /// The number of report rounds so far.
    looks: u32,
}

struct Reported {
    at: Instant,
    space: Space,
    partitions: HashMap<GroupId, (PartitionLoad, Rate)>,
    /// The bytes of the replicas that each recent report was the first to lack.
    removals: Vec<(Instant, u64)>,
}

impl Loads {
    /// The loads after a further round of reports. The nodes that sent none are forgotten.
    pub(crate) fn after(&self, reports: Vec<(i32, NodeLoad)>, now: Instant) -> Self {
        let mut loads = Self { looks: self.looks.saturating_add(1), ..Self::default() };
        for (node, load) in reports {
            let reported = Reported::new(load, self.nodes.get(&node), now);
            for (group, (load, rate)) in &reported.partitions {
                let (size_bytes, sum) = loads.totals.entry(*group).or_default();
                *size_bytes = load.size_bytes.max(*size_bytes);
                sum.bytes += rate.bytes;
                sum.requests += rate.requests;
            }
            loads.nodes.insert(node, reported);
        }
        loads
    }

    /// Whether rates and sizes are usable. The first round yields no rates and may miss a starting node.
    pub(crate) fn are_known(&self) -> bool {
        self.looks > 1
    }

    /// Whether the node reported in the last round.
    pub(crate) fn has(&self, node: i32) -> bool {
        self.nodes.contains_key(&node)
    }

    pub(crate) fn space(&self, node: i32) -> Space {
        self.nodes.get(&node).map(|reported| reported.space).unwrap_or_default()
    }

    pub(crate) fn spaces(&self) -> Vec<(i32, Space)> {
        self.nodes.iter().map(|(node, reported)| (*node, reported.space)).collect()
    }

    /// The size of the partition's largest replica, and the summed rates of all its replicas.
    pub(crate) fn of(&self, group: GroupId) -> (u64, Rate) {
        self.totals.get(&group).copied().unwrap_or_default()
    }

    pub(crate) fn has_replica(&self, node: i32, group: GroupId) -> bool {
        self.nodes.get(&node).is_some_and(|reported| reported.partitions.contains_key(&group))
    }

    /// The bytes of a node's removed replicas whose files may have existed at its report.
    pub(crate) fn removed_bytes(&self, node: i32) -> u64 {
        self.nodes.get(&node).into_iter().flat_map(|reported| &reported.removals).map(|(_, bytes)| bytes).sum()
    }

    /// The bytes of each replica in a node's report.
    pub(crate) fn sizes_on(&self, node: i32) -> impl Iterator<Item = (GroupId, u64)> {
        let replicas = self.nodes.get(&node).into_iter().flat_map(|reported| &reported.partitions);
        replicas.map(|(group, (load, _))| (*group, load.size_bytes))
    }
}

impl Reported {
    fn new(load: NodeLoad, former: Option<&Self>, now: Instant) -> Self {
        let partitions = load.partitions.into_iter().map(|load| {
            let group = GroupId(load.group);
            let before = former.and_then(|former| Some((former.partitions.get(&group)?, former.at)));
            let rate = before.map(|((last, rate), at)| smooth(*rate, &load, last, now.duration_since(at)));
            (group, (load, rate.unwrap_or_default()))
        });
        let partitions: HashMap<_, _> = partitions.collect();

        let mut removals = Vec::new();
        if let Some(former) = former {
            removals.extend(former.removals.iter().filter(|(at, _)| now < *at + DELETION_TIME));
            let removed = former.partitions.iter().filter(|(group, _)| !partitions.contains_key(group));
            removals.push((now, removed.map(|(_, (load, _))| load.size_bytes).sum()));
        }
        Self { at: now, space: load.space, partitions, removals }
    }
}

/// A moving average that dampens bursts: the latest sample has weight 0.5.
fn smooth(before: Rate, load: &PartitionLoad, last: &PartitionLoad, time: Duration) -> Rate {
    let seconds = time.as_secs_f64().max(0.001);
    // A restarted process counts from 0.
    let rate = |count: u64, last: u64| count.checked_sub(last).unwrap_or(count) as f64 / seconds;
    Rate {
        bytes: (before.bytes + rate(load.bytes, last.bytes)) / 2.0,
        requests: (before.requests + rate(load.requests, last.requests)) / 2.0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_follow_from_two_reports_of_one_process() {
        let (mut loads, start) = (Loads::default(), Instant::now());
        let mut look = |second: u64, of: &[(i32, u64, u64, u64)]| {
            let report = |(node, size_bytes, bytes, requests): &(i32, u64, u64, u64)| {
                let load = PartitionLoad { group: 7, size_bytes: *size_bytes, bytes: *bytes, requests: *requests };
                (*node, NodeLoad { partitions: vec![load], ..NodeLoad::default() })
            };
            loads = loads.after(of.iter().map(report).collect(), start + Duration::from_secs(second));
            let (size, rate) = loads.of(GroupId(7));
            (loads.are_known(), size, rate.bytes, rate.requests)
        };
        assert_eq!(look(0, &[(1, 500, 1000, 10), (2, 400, 0, 0)]), (false, 500, 0.0, 0.0));
        assert_eq!(look(10, &[(1, 900, 5000, 50), (2, 800, 0, 0)]), (true, 900, 200.0, 2.0));
        assert_eq!(look(20, &[(1, 900, 9000, 90), (2, 800, 2000, 0)]), (true, 900, 400.0, 3.0));
        // Started again; and one of which nothing is heard leads nothing.
        assert_eq!(look(30, &[(1, 900, 1000, 0)]), (true, 900, 200.0, 1.5));
        assert_eq!(look(40, &[(2, 800, 9000, 0)]), (true, 800, 0.0, 0.0));
    }
}
