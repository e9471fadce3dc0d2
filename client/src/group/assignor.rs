//! The assignors of the classic protocol. Sans-IO.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// Partition indexes by topic.
pub type Partitions = BTreeMap<String, Vec<i32>>;

#[derive(Clone, Debug, Default)]
pub struct Subscription {
    pub topics: BTreeSet<String>,
    /// The partitions that a cooperative member keeps reading during the rebalance.
    pub owned: Partitions,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Assignor {
    Range,
    RoundRobin,
    /// Balances each topic separately.
    CooperativeSticky,
}

impl Assignor {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Range => "range",
            Self::RoundRobin => "roundrobin",
            Self::CooperativeSticky => "cooperative-sticky",
        }
    }

    pub fn from_name(name: &str) -> Option<Self> {
        [Self::Range, Self::RoundRobin, Self::CooperativeSticky].into_iter().find(|assignor| assignor.name() == name)
    }

    /// The partitions of each member, in the order of `members`. `counts` has each topic's number of partitions.
    pub fn assign(self, members: &[Subscription], counts: &BTreeMap<String, i32>) -> Vec<Partitions> {
        // A search of all members for each topic would take their product.
        let mut subscribers = BTreeMap::<&str, Vec<_>>::new();
        for (index, member) in members.iter().enumerate() {
            for topic in &member.topics {
                subscribers.entry(topic).or_default().push((index, member));
            }
        }

        let mut assigned = vec![Partitions::new(); members.len()];
        let mut dealt = 0;
        for (topic, count) in counts {
            let mut shares = Vec::new();
            for (index, member) in subscribers.remove(topic.as_str()).unwrap_or_default() {
                let owned = member.owned.get(topic).filter(|_| self == Self::CooperativeSticky);
                shares.push(Share { member: index, owned: owned.map_or(&[], Vec::as_slice), assigned: Vec::new() });
            }
            match self {
                _ if shares.is_empty() => {}
                Self::RoundRobin => deal(&mut shares, *count, &mut dealt),
                Self::Range | Self::CooperativeSticky => fill(&mut shares, *count),
            }
            for share in shares {
                if let Some(partitions) = assigned.get_mut(share.member) {
                    partitions.insert(topic.clone(), share.assigned);
                }
            }
        }
        assigned
    }
}

/// One member's partitions of one topic.
struct Share<'a> {
    /// The member's index.
    member: usize,
    owned: &'a [i32],
    assigned: Vec<i32>,
}

fn deal(shares: &mut [Share<'_>], count: i32, dealt: &mut usize) {
    for partition in 0..count {
        if let Some(share) = shares.get_mut(*dealt % shares.len()) {
            share.assigned.push(partition);
        }
        *dealt += 1;
    }
}

/// Fills each member's quota with its owned partitions, then with a range of free ones. An owned partition above the
/// quota stays unassigned: its owner releases it and starts another rebalance (KIP-429).
fn fill(shares: &mut [Share<'_>], count: i32) {
    let mut free: BTreeSet<i32> = (0..count).collect();
    let (quota, extras) = (free.len() / shares.len(), free.len() % shares.len());
    for share in shares.iter_mut() {
        share.assigned.extend(share.owned.iter().filter(|partition| free.remove(partition)));
    }
    shares.sort_by_key(|share| Reverse(share.assigned.len()));
    let mut free = free.into_iter();
    for (rank, share) in shares.iter_mut().enumerate() {
        let quota = quota + usize::from(rank < extras);
        share.assigned.truncate(quota);
        share.assigned.extend(free.by_ref().take(quota - share.assigned.len()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Assigns five partitions to members that own these.
    fn assign(assignor: Assignor, owned: [&[i32]; 2]) -> Vec<Vec<i32>> {
        let topic = || "t".to_owned();
        let members =
            owned.map(|owned| Subscription { topics: [topic()].into(), owned: [(topic(), owned.to_vec())].into() });
        let counts = [(topic(), 5), ("unread".to_owned(), 3)].into();
        assignor.assign(&members, &counts).into_iter().flat_map(Partitions::into_values).collect()
    }

    #[test]
    fn eager_assignors_ignore_owners() {
        assert_eq!(assign(Assignor::Range, [&[], &[0]]), [vec![0, 1, 2], vec![3, 4]]);
        assert_eq!(assign(Assignor::RoundRobin, [&[], &[0]]), [vec![0, 2, 4], vec![1, 3]]);
    }

    #[test]
    fn a_cooperative_partition_moves_only_after_its_owner_has_released_it() {
        assert_eq!(assign(Assignor::CooperativeSticky, [&[], &[0, 1, 2, 3]]), [vec![4], vec![0, 1, 2]]);
        assert_eq!(assign(Assignor::CooperativeSticky, [&[], &[0, 1, 2]]), [vec![3, 4], vec![0, 1, 2]]);
    }
}
