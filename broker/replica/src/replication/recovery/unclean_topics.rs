//! The topics with `unclean.leader.election.enable`. Only their partitions are watched for lost majorities.

use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::ordmap::DiffItem;
use thalweg_model::metadata::{ClusterImage, PartitionInfo, Topic};
use thalweg_model::own_topics::OwnTopic;
use thalweg_raft_types::GroupId;
use thalweg_storage::Stride;

use super::{choice, has_leader};
use crate::replication::ReplicaHost;

const SETTING: &str = "unclean.leader.election.enable";

#[derive(Default)]
pub(super) struct UncleanTopics {
    /// At least those of `image`.
    names: BTreeSet<Arc<str>>,
    image: Arc<ClusterImage>,
    is_default: bool,
}

impl UncleanTopics {
    /// Looks only at the topics that have changed.
    pub(super) async fn refresh(&mut self, host: &impl ReplicaHost) {
        let is_default = host.settings().topic_config_default().unclean_elections;
        if is_default != self.is_default {
            *self = Self { is_default, ..Self::default() };
        }

        let before = std::mem::replace(&mut self.image, host.metadata());
        let mut stride = Stride::default();
        for item in before.topics.diff(&self.image.topics) {
            stride.advance().await;
            match item {
                DiffItem::Add(name, topic) | DiffItem::Update { new: (name, topic), .. } => {
                    if is_default || topic.configs.contains_key(SETTING) {
                        self.names.insert(Arc::clone(name));
                    }
                }
                DiffItem::Remove(name, _) => drop(self.names.remove(name)),
            }
        }
    }

    /// The partitions that are eligible for an unclean election, by the current image and settings.
    pub(super) fn without_majority(&self, host: &impl ReplicaHost) -> BTreeSet<GroupId> {
        let image = host.metadata();
        let is_lost = |info: &&PartitionInfo| {
            !has_leader(host, info) && choice::lacks_majority(&image, info, |node| host.is_node_up(node))
        };

        let topics = self.names.iter().filter_map(|name| image.topic(name));
        let affected = topics.filter(|topic| topic.partitions.iter().any(|info| is_lost(&info)));
        let is_allowed = |topic: &Topic| {
            let mut config = host.settings().topic_config(&topic.configs);
            if let Some(own) = OwnTopic::of(topic) {
                own.enforce(&mut config);
            }
            config.unclean_elections
        };
        let allowed = affected.filter(|topic| is_allowed(topic));
        allowed.flat_map(|topic| &topic.partitions).filter(is_lost).map(|info| info.group).collect()
    }
}
