//! How often the cluster's metadata went on without the majority that voted on them.

use serde::{Deserialize, Serialize};
use thalweg_protocol::NodeId;
use thalweg_raft_types::GroupId;

use super::{Broker, ClusterImage, Outcome, PartitionInfo};

/// The default is that of a cluster whose metadata never went on alone. Of two the one with the larger number is higher, or else with the
/// larger node id: so all nodes give way to the same one, whatever two operators did at once.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug, Serialize, Deserialize)]
pub struct Generation {
    pub number: u32,
    /// The node whose metadata were kept.
    pub node: i32,
}

impl Generation {
    /// That of before any recovery.
    pub fn is_first(&self) -> bool {
        self.number == 0
    }

    /// Whether a node in order can say this of itself.
    pub fn is_possible(&self) -> bool {
        self.node >= 0 && (self.number > 0 || self.node == 0)
    }

    /// The next one, in which the metadata of `node` are kept.
    pub fn next(self, node: NodeId) -> Self {
        Self { number: self.number.saturating_add(1), node: node.0 }
    }

    /// `2@4`, as [`Display`](std::fmt::Display) writes it.
    pub fn parse(text: &str) -> Option<Self> {
        let (number, node) = text.split_once('@')?;
        let parsed = Self { number: number.parse().ok()?, node: node.parse().ok()? };
        (parsed.number > 0 && parsed.is_possible()).then_some(parsed)
    }

    /// As one number, which is higher where the generation is.
    pub fn pack(self) -> u64 {
        u64::from(self.number) << 32 | u64::from(self.node.cast_unsigned())
    }

    #[expect(clippy::cast_possible_truncation, reason = "the halves are taken apart")]
    pub fn unpack(bits: u64) -> Self {
        Self { number: (bits >> 32) as u32, node: (bits as u32).cast_signed() }
    }
}

impl std::fmt::Display for Generation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}@{}", self.number, self.node)
    }
}

/// Nodes that were lost may have seen this many commands, partitions and producer ids more than the one whose metadata were kept. None of those
/// numbers is to mean something else.
const UNSEEN_MAX: u32 = u32::MAX;

/// Where the metadata of one node went on. Lost nodes may have decided more: that is not in them.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fork {
    version: u64,
    group: u64,
}

impl Fork {
    /// Whether a partition came to be only in what was lost.
    fn lost(&self, group: GroupId) -> bool {
        (self.group + 1..=self.group + u64::from(UNSEEN_MAX)).contains(&group.0)
    }
}

impl ClusterImage {
    /// Whether a replica that a node has, and is not to have, may be there because of what only lost nodes decided: its records may be the only
    /// ones that are left.
    pub fn may_be_lost_history(&self, group: GroupId, node: i32) -> bool {
        let is_moved = |info: &PartitionInfo| {
            !info.replicas.contains(&node) && self.forks.last().is_some_and(|fork| info.assigned <= fork.version)
        };
        self.forks.iter().any(|fork| fork.lost(group)) || self.partition_of_group(group).is_some_and(is_moved)
    }

    /// The metadata of one node went on without the majority of those that voted on them.
    pub(super) fn go_on_alone(&mut self, generation: Generation, voted: &[i32]) -> Outcome {
        if generation > self.generation {
            self.generation = generation;
            self.forks.push(Fork { version: self.version, group: self.next_group });
            self.version += u64::from(UNSEEN_MAX);
            self.next_group += u64::from(UNSEEN_MAX);
            self.next_producer_id = self.next_producer_id.saturating_add(i64::from(UNSEEN_MAX));
            for broker in self.brokers.clone().values().filter(|broker| voted.contains(&broker.node_id)) {
                let owed = Broker { is_owed_vote: true, ..Broker::clone(broker) };
                self.brokers.insert(broker.node_id, owed.into());
            }
        }
        Outcome::Done
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::Command;

    fn generation(number: u32, node: i32) -> Generation {
        Generation { number, node }
    }

    #[test]
    fn any_two_generations_have_one_that_is_higher() {
        let sorted = [Generation::default(), generation(1, 0), generation(1, 7), generation(2, 3), generation(3, 1)];
        assert!(sorted.is_sorted() && sorted.iter().map(|one| one.pack()).is_sorted());
        for one in &sorted[1..] {
            assert_eq!((Generation::parse(&one.to_string()), Generation::unpack(one.pack())), (Some(*one), *one));
        }
        for bad in ["", "1", "0@1", "1@-1", "a@1", "1@1@1"] {
            assert_eq!(Generation::parse(bad), None, "{bad}");
        }
        assert_eq!(generation(1, 7).next(NodeId(2)), generation(2, 2));
    }

    #[test]
    fn numbers_that_lost_nodes_may_have_given_out_are_not_used_again() {
        let mut image = ClusterImage::default();
        for node_id in 1..=3 {
            let register = Command::RegisterBroker {
                node_id,
                endpoints: Vec::new(),
                rack: None,
                rpc: None,
                directory_id: uuid::Uuid::nil(),
            };
            assert!(image.apply(register).is_ok());
        }
        let before = image.clone();
        let command = Command::GoOnAlone { generation: generation(1, 1), voted: vec![2, 3, 9] };
        for _ in 0..2 {
            assert_eq!(image.apply(command.clone()), Ok(Outcome::Done), "also when it is said twice");
        }
        let owed: Vec<i32> = image.brokers.values().filter(|one| one.is_owed_vote).map(|one| one.node_id).collect();
        assert_eq!((owed, image.generation), (vec![2, 3], generation(1, 1)));
        assert!(
            image.version > before.version + 1_000_000 && image.next_group - before.next_group == u64::from(UNSEEN_MAX)
        );
        assert_eq!(image.next_producer_id, before.next_producer_id + i64::from(UNSEEN_MAX));
        assert!([1, 1000].iter().all(|group| image.may_be_lost_history(GroupId(*group), 1)));
        assert!(!image.may_be_lost_history(GroupId(image.next_group + 1), 1), "what comes after it");
    }
}
