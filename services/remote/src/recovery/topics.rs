//! Lists the store's topics for the preview of a recovery of the metadata.

use std::collections::BTreeMap;

use thalweg_messages::remote::{StoredTopic, UnknownTopics};
use thalweg_service::cluster::Cluster as _;

use super::heads;
use super::search::within_preview_time;
use crate::node::Shared;
use crate::{Result, Site};

/// The topics in the folder's heads and in its newest cut. The caller leaves out those that the node knows.
pub(crate) async fn preview_topics<S: Site>(shared: &Shared<S>, folder: Option<u64>) -> Result<UnknownTopics> {
    let owner = folder.map_or_else(|| shared.owner(), Ok)?;
    let searching = async {
        shared.bucket.check_mark(owner).await?;
        let with_heads = heads::list(shared, owner).await?;
        let mut files = shared.bucket.cuts_and_backups(owner).await?;
        Ok((with_heads, shared.take_newest(&mut files).await?))
    };
    let (with_heads, newest) = within_preview_time(shared, searching).await?;

    let mut topics = BTreeMap::new();
    let mut add = |id, name: Option<&String>, partitions: usize| {
        let first = StoredTopic { id, name: None, partitions, known_partitions: 0, is_name_taken: false };
        let topic = topics.entry(id).or_insert(first);
        topic.name = name.cloned();
        topic.partitions = topic.partitions.max(partitions);
    };
    for partition in with_heads.keys() {
        add(partition.topic, None, partition.index.0 as usize + 1);
    }
    for saved in newest.iter().flat_map(|(_, cut)| &cut.topics) {
        if let Some(id) = saved.id {
            add(id, Some(&saved.name), saved.partitions.len());
        }
    }

    let cut_ms = newest.map(|(_, cut)| cut.taken_ms);
    Ok(UnknownTopics { node: shared.site.node(), topics: topics.into_values().collect(), cut_ms })
}
