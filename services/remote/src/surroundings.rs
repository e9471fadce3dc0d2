//! The state that applications rely on beside topics and committed offsets: share groups and inherited settings.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use serde::{Deserialize, Serialize};
use thalweg_messages::link::GroupOffset;
use thalweg_model::config::tables::TOPIC_SYNONYMS;
use thalweg_model::config::{BrokerLayers, Overrides};
use thalweg_model::internal_topics::{OFFSETS_TOPIC, SHARE_STATE_TOPIC};
use thalweg_model::metadata::features::SHARE_VERSION;
use thalweg_model::metadata::{ClusterImage, ForkNumber};
use thalweg_protocol::PartitionIndex;
use thalweg_service::cluster::{Cluster, TopicOffsets};
use thalweg_service::tasks::unless;
use uuid::Uuid;

use crate::limits::CONCURRENCY;

/// A cut waits this long for the share groups.
const READ_TIME_MAX: Duration = Duration::from_secs(5);

/// A share group's start offsets, by topic id and partition. Names would pass them on to a namesake.
type ShareStarts = BTreeMap<Uuid, BTreeMap<i32, GroupOffset>>;

#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub(crate) struct Surroundings {
    /// The topic settings that the node which took the cut gives to a topic without its own.
    pub(crate) topic_defaults: Overrides,
    pub(crate) share_groups: BTreeMap<String, ShareStarts>,
    /// Some share groups could not be read. They have the offsets of the cut before, or none.
    pub(crate) has_stale_share_groups: bool,
    /// The names of the links, which a restore leaves out.
    pub(crate) links: Vec<String>,
    /// The names of the passwords that were set on running nodes, with those nodes. No cut has their values.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) passwords: BTreeMap<String, Vec<i32>>,
    /// An authorizer has kept users from the names that no ACL covers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) denies_without_rules: bool,
}

impl Surroundings {
    /// Must be read before the cut. A start offset that is too early repeats records, and a late one would skip them.
    /// `previous` is of the cut before, with its round.
    pub(crate) async fn read(cluster: &impl Cluster, previous: Option<&(u64, Self)>) -> Self {
        let image = cluster.image();
        let mut surroundings = Self {
            topic_defaults: topic_defaults(&cluster.settings().layers),
            links: image.links.keys().map(ToString::to_string).collect(),
            passwords: image.node_passwords(),
            denies_without_rules: cluster.settings().authorizer.as_ref().is_some_and(|it| !it.allows_without_rules),
            ..Self::default()
        };
        if image.topic(SHARE_STATE_TOPIC).is_none() {
            return surroundings;
        }

        // While share groups are switched off, their offsets can neither be read nor change.
        if image.feature(SHARE_VERSION) > 0 {
            let reading = surroundings.read_share_groups(cluster, &image);
            if unless(cluster.sleep(READ_TIME_MAX), reading).await == Some(true) {
                return surroundings;
            }
            surroundings.has_stale_share_groups = true;
        }

        if let Some((round, previous)) = previous {
            surroundings.fill_gaps_from(previous, |topic, index| {
                let info = image.topic_by_id(topic)?.partition(PartitionIndex(index))?;
                Some(info.forks.offset_after_round(*round).map_or(i64::MAX, |fork| fork.0))
            });
        }
        surroundings
    }

    /// Returns whether it has read all of them.
    async fn read_share_groups(&mut self, cluster: &impl Cluster, image: &ClusterImage) -> bool {
        let up = cluster.members().await.up;
        let leaders = coordinators(image);
        let mut is_complete = leaders.iter().all(|leader| leader.is_some_and(|node| up.contains(&node)));

        let mut groups = Vec::new();
        for node in up {
            match cluster.share_groups(node).await {
                Ok(listed) => groups.extend(listed),
                Err(_) => is_complete = false,
            }
        }

        let reads = stream::iter(&groups).map(async |group| (group, cluster.share_offsets(group).await));
        let mut reads = reads.buffer_unordered(CONCURRENCY);
        while let Some((group, offsets)) = reads.next().await {
            match offsets {
                Ok(offsets) => drop(self.share_groups.insert(group.clone(), by_id(image, offsets))),
                Err(error) => {
                    tracing::debug!(?group, %error, "a cut cannot read a share group");
                    is_complete = false;
                }
            }
        }

        // A group that has moved between two nodes may be in the answer of neither.
        is_complete && leaders == coordinators(&cluster.image())
    }

    /// Lowers the start offsets to the forks after the one that was the last when they were read.
    pub(crate) fn follow_forks(&mut self, image: &ClusterImage, known: ForkNumber) {
        for forked in image.forks_after(known) {
            let of_topic = self.share_groups.values_mut().filter_map(|topics| topics.get_mut(&forked.topic.id));
            for start in of_topic.filter_map(|starts| starts.get_mut(&forked.index.0)) {
                start.offset = start.offset.min(forked.offset.0);
            }
        }
    }

    /// `highest` gives the offset of a partition's forks since then, and `None` if the partition is gone.
    fn fill_gaps_from(&mut self, previous: &Self, highest: impl Fn(Uuid, i32) -> Option<i64>) {
        for (group, topics) in &previous.share_groups {
            for (topic, starts) in topics {
                for (partition, start) in starts {
                    let Some(highest) = highest(*topic, *partition) else { continue };
                    let lowered = || GroupOffset { offset: start.offset.min(highest), ..start.clone() };
                    let known = self.share_groups.entry(group.clone()).or_default().entry(*topic).or_default();
                    known.entry(*partition).or_insert_with(lowered);
                }
            }
        }
    }
}

pub(crate) fn topic_defaults(layers: &BrokerLayers) -> Overrides {
    let mut defaults = Overrides::new();
    for (key, synonyms) in TOPIC_SYNONYMS {
        if let Some((_, value)) = layers.topic_default(synonyms) {
            defaults.insert((*key).to_owned(), value);
        }
    }
    defaults
}

/// The leader of each partition that holds share groups or their state.
fn coordinators(image: &ClusterImage) -> Vec<Option<i32>> {
    let topics = [OFFSETS_TOPIC, SHARE_STATE_TOPIC].into_iter().filter_map(|name| image.topic(name));
    let partitions = topics.flat_map(|topic| &topic.partitions);
    partitions.map(|partition| Some(partition.leadership.leader().node?.0)).collect()
}

fn by_id(image: &ClusterImage, offsets: TopicOffsets) -> ShareStarts {
    offsets.into_iter().filter_map(|(name, starts)| Some((image.topic(&name)?.id, starts))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_starts(offsets: &[i64]) -> Surroundings {
        let starts =
            offsets.iter().map(|offset| GroupOffset { offset: *offset, metadata: String::new(), has_epoch: false });
        let topics = [(Uuid::nil(), (0..).zip(starts).collect())].into();
        Surroundings { share_groups: [("workers".to_owned(), topics)].into(), ..Surroundings::default() }
    }

    #[test]
    fn only_unread_offsets_of_existing_topics_come_from_the_cut_before() {
        let mut read = with_starts(&[9]);
        read.fill_gaps_from(&with_starts(&[3, 4]), |_, _| None);
        assert_eq!(read.share_groups, with_starts(&[9]).share_groups);

        read.fill_gaps_from(&with_starts(&[3, 4]), |_, _| Some(i64::MAX));
        assert_eq!(read.share_groups, with_starts(&[9, 4]).share_groups);

        read.fill_gaps_from(&with_starts(&[3, 4, 8]), |_, _| Some(2));
        assert_eq!(read.share_groups, with_starts(&[9, 4, 2]).share_groups, "a fork lowers what is carried");
    }
}
