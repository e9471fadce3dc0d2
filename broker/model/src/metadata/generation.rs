//! Generations: forced recoveries of the metadata after a lost majority.

use serde::{Deserialize, Serialize};
use thalweg_protocol::NodeId;
use thalweg_raft_types::GroupId;

use super::{Broker, ClusterImage, Outcome, PartitionInfo};

/// The default is the generation of a cluster without any forced recovery.
///
/// Generations are ordered by number, then by node id. All nodes therefore adopt the same one, even after two
/// concurrent recoveries.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug, Serialize, Deserialize)]
pub struct Generation {
    pub number: u32,
    /// The node whose metadata was kept.
    pub node: i32,
}

impl Generation {
    /// Whether no recovery has happened.
    pub fn is_first(&self) -> bool {
        self.number == 0
    }

    /// Whether a correct node can report this value.
    pub fn is_possible(&self) -> bool {
        self.node >= 0 && (self.number > 0 || self.node == 0)
    }

    /// The next generation, which keeps the metadata of `node`.
    pub fn next(self, node: NodeId) -> Self {
        Self { number: self.number.saturating_add(1), node: node.0 }
    }

    /// `2@4`, as [`Display`](std::fmt::Display) writes it.
    pub fn parse(text: &str) -> Option<Self> {
        let (number, node) = text.split_once('@')?;
        let parsed = Self { number: number.parse().ok()?, node: node.parse().ok()? };
        (parsed.number > 0 && parsed.is_possible()).then_some(parsed)
    }

    /// Encodes the generation as one number with the same ordering.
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

/// Upper bound on the versions, group ids and producer ids that only the lost nodes may have seen. A recovery skips
/// this many, so that none is reused.
const UNSEEN_MAX: u32 = u32::MAX;

/// The point from which a recovery continued. Commands that the lost nodes committed after it are missing.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fork {
    version: u64,
    group: u64,
}

impl Fork {
    /// Whether the group can only have been created in the lost history.
    fn lost(&self, group: GroupId) -> bool {
        (self.group + 1..=self.group + u64::from(UNSEEN_MAX)).contains(&group.0)
    }
}

impl ClusterImage {
    /// Whether an unassigned replica on `node` may result from commands that only the lost nodes had. It may then hold
    /// the only remaining copy of its records.
    pub fn may_be_lost_history(&self, group: GroupId, node: i32) -> bool {
        let is_moved = |info: &PartitionInfo| {
            !info.replicas.contains(&node) && self.forks.last().is_some_and(|fork| info.assigned <= fork.version)
        };
        self.forks.iter().any(|fork| fork.lost(group)) || self.partition_of_group(group).is_some_and(is_moved)
    }

    /// Whether commands that only the lost nodes had may have removed this assigned replica from `node`. Its group may
    /// then rely on votes and acknowledgements that the node has forgotten.
    pub fn may_have_been_removed(&self, info: &PartitionInfo, node: i32) -> bool {
        let is_before = |fork: &Fork| info.group.0 <= fork.group && info.recovery.incarnation.0 <= fork.version;
        self.generation.node != node && self.forks.iter().any(is_before)
    }

    /// Starts a new generation after the controller lost its majority.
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
