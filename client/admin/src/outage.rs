//! The parts of a cluster that would stop with one of its nodes.

use serde::Serialize;
use thalweg_client::Brokers;
use thalweg_protocol::messages::describe_quorum_response::PartitionData;

use crate::{Result, reassign, voters};

#[derive(Debug, Default, Serialize)]
pub struct Outage {
    /// As `topic-partition`. Their other replicas that are in sync are no majority.
    pub partitions: Vec<String>,
    /// The controller's other running voters are no majority.
    pub metadata: bool,
}

impl Outage {
    /// `quorum` is `None` while the controller has no leader.
    pub async fn without(brokers: &mut impl Brokers, node: i32, quorum: Option<&PartitionData>) -> Result<Self> {
        let running = brokers.running_nodes().await?;
        let moving = reassign::ongoing(brokers).await?;

        let mut partitions = Vec::new();
        for topic in brokers.topics().await? {
            for partition in &topic.partitions {
                // Added replicas do not vote yet.
                let ongoing = moving.get(&(topic.name.clone(), partition.index));
                let voters = ongoing.map_or(&partition.replicas, |ongoing| &ongoing.from);
                let serves = |other: &i32| running.contains(other) && partition.in_sync.contains(other);
                if needs(voters, node, serves) {
                    partitions.push(format!("{}-{}", topic.name, partition.index));
                }
            }
        }

        let metadata = quorum.is_none_or(|quorum| needs(&voters::ids(quorum), node, |other| running.contains(other)));
        Ok(Self { partitions, metadata })
    }

    pub const fn is_empty(&self) -> bool {
        self.partitions.is_empty() && !self.metadata
    }
}

/// Whether `node` is one of the `voters`, and those of the others that serve are no majority.
fn needs(voters: &[i32], node: i32, serves: impl Fn(&i32) -> bool) -> bool {
    let others = voters.iter().filter(|other| **other != node && serves(other)).count();
    voters.contains(&node) && others <= voters.len() / 2
}

#[cfg(test)]
mod tests {
    use super::needs;

    #[test]
    fn a_group_needs_a_node_without_which_it_has_no_majority() {
        for (voters, down, expected) in [
            (&[1][..], 0, true),
            (&[1, 2], 0, true),
            (&[1, 2, 3], 0, false),
            (&[1, 2, 3], 3, true),
            (&[1, 2, 3, 4, 5], 3, false),
            (&[2], 2, false),
        ] {
            assert_eq!(needs(voters, 1, |other| *other != down), expected, "{voters:?} without {down}");
        }
    }
}
