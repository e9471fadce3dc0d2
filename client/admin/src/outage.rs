//! The parts of a cluster that would stop with one of its nodes.

use serde::Serialize;
use thalweg_client::Brokers;
use thalweg_messages::admin::NodeState;
use thalweg_protocol::messages::describe_quorum_response::PartitionData;

use crate::{Result, nodes, reassign, voters};

#[derive(Debug, Default, Serialize)]
pub struct Outage {
    /// As `topic-partition`. Their other replicas that are in sync are no majority.
    pub partitions: Vec<String>,
    /// These keep a majority, but fall below their `min.insync.replicas`, and refuse records with `acks=all`.
    pub refusing_writes: Vec<String>,
    /// The node's replicas that the user may see. No others were looked at.
    pub replicas_checked: usize,
    /// The controller's other running voters are no majority.
    pub metadata: bool,
}

impl Outage {
    /// `quorum` is `None` while the controller has no leader. `min_in_sync` gives a topic's `min.insync.replicas`.
    pub async fn without(
        brokers: &mut impl Brokers,
        node: i32,
        quorum: Option<&PartitionData>,
        min_in_sync: impl Fn(&str) -> usize,
    ) -> Result<Self> {
        // Another node in maintenance may be stopped at any time.
        let states = nodes::states(brokers).await?;
        let mut running = brokers.running_nodes().await?;
        running.retain(|other| states.get(other) != Some(&NodeState::Maintenance));

        let moving = reassign::ongoing(brokers).await?;
        let metadata = quorum.is_none_or(|quorum| needs(&voters::ids(quorum), node, |other| running.contains(other)));

        let mut outage = Self { metadata, ..Self::default() };
        for topic in brokers.topics().await? {
            let min_in_sync = min_in_sync(&topic.name);
            for partition in topic.partitions.iter().filter(|partition| partition.replicas.contains(&node)) {
                // Added replicas do not vote yet.
                let ongoing = moving.get(&(topic.name.clone(), partition.index));
                let voters = ongoing.map_or(&partition.replicas, |ongoing| &ongoing.from);
                let serves = |other: &i32| running.contains(other) && partition.in_sync.contains(other);
                let name = || format!("{}-{}", topic.name, partition.index);

                outage.replicas_checked += 1;
                if needs(voters, node, serves) {
                    outage.partitions.push(name());
                } else if others(voters, node, serves) < min_in_sync.min(voters.len()) {
                    outage.refusing_writes.push(name());
                }
            }
        }
        Ok(outage)
    }

    pub const fn is_empty(&self) -> bool {
        self.partitions.is_empty() && self.refusing_writes.is_empty() && !self.metadata
    }
}

fn others(voters: &[i32], node: i32, serves: impl Fn(&i32) -> bool) -> usize {
    voters.iter().filter(|other| **other != node && serves(other)).count()
}

/// Whether `node` is one of the `voters`, and those of the others that serve are no majority.
fn needs(voters: &[i32], node: i32, serves: impl Fn(&i32) -> bool) -> bool {
    voters.contains(&node) && others(voters, node, serves) <= voters.len() / 2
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
