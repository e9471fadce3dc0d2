//! The `range` assignor splits each topic into one consecutive range per subscriber. Static members come first, sorted
//! by instance id, then the others by member id. Topics with equal partition counts are therefore co-partitioned, and a
//! returning static member gets its previous partitions.

use std::collections::BTreeMap;

use uuid::Uuid;

use super::super::member::Partitions;
use super::{Spec, Subscriber};

/// The unassigned remainder of a topic.
struct TopicRemainder {
    partitions: i32,
    subscribers: i32,
    /// How many subscribers still get one more than the others.
    extra: i32,
    next: i32,
}

impl TopicRemainder {
    fn take(&mut self) -> std::ops::Range<i32> {
        let quota = self.partitions / self.subscribers + i32::from(self.extra > 0);
        self.extra -= 1;
        let start = self.next;
        self.next = (start + quota).min(self.partitions);
        start..self.next
    }
}

pub(super) fn assign(spec: &Spec) -> Vec<Partitions> {
    let mut remainders: BTreeMap<Uuid, TopicRemainder> = BTreeMap::new();
    for topic in spec.members.iter().flat_map(|member| member.topics.iter()) {
        let partitions = spec.partitions.get(topic).copied().unwrap_or(0);
        let remainder =
            remainders.entry(*topic).or_insert(TopicRemainder { partitions, subscribers: 0, extra: 0, next: 0 });
        remainder.subscribers += 1;
        remainder.extra = partitions % remainder.subscribers;
    }
    let mut order: Vec<(usize, &Subscriber)> = spec.members.iter().enumerate().collect();
    order.sort_by_key(|(_, member)| (member.instance_id.is_none(), member.instance_id.clone(), member.id.clone()));
    let mut result: Vec<(usize, Partitions)> = order
        .into_iter()
        .map(|(index, member)| {
            let mut assigned = Partitions::new();
            for topic in member.topics.iter() {
                let range = remainders.get_mut(topic).map_or(0..0, TopicRemainder::take);
                if !range.is_empty() {
                    assigned.insert(*topic, range.collect());
                }
            }
            (index, assigned)
        })
        .collect();
    result.sort_by_key(|(index, _)| *index);
    result.into_iter().map(|(_, assigned)| assigned).collect()
}
