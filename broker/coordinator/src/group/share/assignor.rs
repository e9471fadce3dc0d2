//! The share group assignor (Kafka's `SimpleAssignor`). Every partition gets a member and every member a partition,
//! with as few members per partition as possible. Members keep their partitions where possible.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_protocol::StrBytes;
use uuid::Uuid;

use crate::group::consumer::{Cluster, ConsumerGroup, Partitions};

/// A partition by its topic's id.
type TopicIndex = (Uuid, i32);

/// Each member's target assignment.
pub(super) fn assign(group: &ConsumerGroup, cluster: &Cluster) -> BTreeMap<StrBytes, Partitions> {
    // With identical subscriptions, all topics are distributed together. Otherwise each is distributed separately.
    let mut by_subscription: BTreeMap<&BTreeSet<StrBytes>, Vec<&StrBytes>> = BTreeMap::new();
    for (id, member) in &group.members {
        by_subscription.entry(&member.metadata.topics).or_default().push(id);
    }
    let mut targets = BTreeMap::new();
    let mut share_out = |partitions: &[TopicIndex], members: &[&StrBytes]| {
        let had: Vec<_> = members.iter().map(|id| group.target_of(id)).collect();
        for (id, has) in members.iter().zip(Sharing::new(partitions, had.iter().map(|had| &**had)).share_out()) {
            let target: &mut Partitions = targets.entry((*id).clone()).or_default();
            for (topic, index) in has {
                target.entry(topic).or_default().insert(index);
            }
        }
    };
    if let [(topics, members)] = by_subscription.iter().collect::<Vec<_>>().as_slice() {
        share_out(&partitions(topics.iter(), cluster), members);
        return targets;
    }
    for name in group.topics.keys() {
        let readers = group.members.iter().filter(|(_, member)| member.metadata.topics.contains(name));
        let readers: Vec<&StrBytes> = readers.map(|(id, _)| id).collect();
        share_out(&partitions(std::iter::once(name), cluster), &readers);
    }
    targets
}

fn partitions<'a>(names: impl Iterator<Item = &'a StrBytes>, cluster: &Cluster) -> Vec<TopicIndex> {
    let topics = names.filter_map(|name| cluster.topic(name));
    topics.flat_map(|topic| (0..).take(topic.partitions.len()).map(|index| (topic.id, index))).collect()
}

/// The distribution of a set of partitions among members.
struct Sharing {
    /// The current number of members on each partition.
    readers: BTreeMap<TopicIndex, usize>,
    readers_max: usize,
    members: Vec<Share>,
}

/// One member's partitions and its quota.
#[derive(Default)]
struct Share {
    has: BTreeSet<TopicIndex>,
    wanted: usize,
}

impl Sharing {
    /// Members keep their previous partitions, within the limits per member and per partition.
    fn new<'a>(partitions: &[TopicIndex], had: impl ExactSizeIterator<Item = &'a Partitions>) -> Self {
        let count = had.len();
        let readers_max = if partitions.is_empty() { 0 } else { count.div_ceil(partitions.len()) };
        let places = readers_max * partitions.len();
        // Quotas differ by at most one.
        let up_to = |member: usize| (places * member).div_ceil(count.max(1));
        let readers = partitions.iter().map(|partition| (*partition, 0)).collect();
        let mut sharing = Self { readers, readers_max, members: Vec::with_capacity(count) };
        for (member, had) in had.enumerate() {
            let mut share = Share { wanted: up_to(member + 1) - up_to(member), ..Share::default() };
            for partition in had.iter().flat_map(|(topic, indexes)| indexes.iter().map(|index| (*topic, *index))) {
                sharing.give(partition, &mut share);
            }
            sharing.members.push(share);
        }
        sharing
    }

    /// Assigns the partition if the limits allow it. Returns whether it did.
    fn give(&mut self, partition: TopicIndex, share: &mut Share) -> bool {
        let Some(readers) = self.readers.get_mut(&partition) else { return false };
        let may = *readers < self.readers_max && share.has.len() < share.wanted && share.has.insert(partition);
        *readers += usize::from(may);
        may
    }

    /// Assigns the remaining partitions round-robin to members below their quota.
    fn share_out(mut self) -> impl Iterator<Item = BTreeSet<TopicIndex>> {
        let mut members = std::mem::take(&mut self.members);
        let partitions: Vec<TopicIndex> = self.readers.keys().copied().collect();
        let mut turn = 0;
        for partition in partitions {
            let mut passed = 0;
            while passed < members.len() && self.readers.get(&partition).is_some_and(|count| *count < self.readers_max)
            {
                let at = turn % members.len();
                turn += 1;
                let given = members.get_mut(at).is_some_and(|share| self.give(partition, share));
                passed = if given { 0 } else { passed + 1 };
            }
        }
        members.into_iter().map(|share| share.has)
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::indexing_slicing, reason = "tests")]

    use super::*;

    fn partitions(count: i32) -> Vec<TopicIndex> {
        (0..count).map(|index| (Uuid::from_u128(1), index)).collect()
    }

    fn shared(count: i32, had: &[Partitions]) -> Vec<Partitions> {
        let shares = Sharing::new(&partitions(count), had.iter()).share_out();
        let as_target = |share: BTreeSet<TopicIndex>| {
            let mut target = Partitions::default();
            for (topic, index) in share {
                target.entry(topic).or_default().insert(index);
            }
            target
        };
        shares.map(as_target).collect()
    }

    fn indexes(target: &Partitions) -> Vec<i32> {
        target.values().flatten().copied().collect()
    }

    #[test]
    fn everything_has_a_reader_and_everybody_something_to_read() {
        for count in 1..8 {
            for members in 1..12 {
                let targets = shared(count, &vec![Partitions::default(); members]);
                let mut readers = vec![0; count as usize];
                for target in &targets {
                    assert!(!target.is_empty(), "{members} members, {count} partitions: {targets:?}");
                    indexes(target).iter().for_each(|index| readers[*index as usize] += 1);
                }
                let sharing = members.div_ceil(count as usize);
                assert!(readers.iter().all(|count| (1..=sharing).contains(count)), "{members}, {count}: {targets:?}");
                assert_eq!(shared(count, &targets), targets, "who has all he is to have keeps it");
            }
        }
    }

    #[test]
    fn members_keep_what_they_have() {
        let two = shared(6, &vec![Partitions::default(); 2]);
        assert_eq!(two.iter().map(indexes).collect::<Vec<_>>(), [[0, 2, 4], [1, 3, 5]]);
        let three = shared(6, &[two.clone(), vec![Partitions::default()]].concat());
        assert_eq!(three.iter().map(indexes).collect::<Vec<_>>(), [[0, 2], [1, 3], [4, 5]]);
        // The first goes: the others take over what it had.
        let again = shared(6, &three[1..]);
        assert_eq!(again.iter().map(indexes).collect::<Vec<_>>(), [[0, 1, 3], [2, 4, 5]]);
    }
}
