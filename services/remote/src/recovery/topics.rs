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
        let mut names: BTreeMap<_, _> = with_heads.keys().map(|partition| (partition.topic, None)).collect();

        let mut files = shared.bucket.cuts_and_backups(owner).await?;
        if let Some((_, cut)) = shared.take_newest(&mut files).await? {
            names.extend(cut.topics.into_iter().filter_map(|saved| Some((saved.id?, Some(saved.name)))));
        }
        Ok(names)
    };

    let names = within_preview_time(shared, searching).await?;
    let topics = names.into_iter().map(|(id, name)| StoredTopic { id, name }).collect();
    Ok(UnknownTopics { node: shared.site.node(), topics })
}
