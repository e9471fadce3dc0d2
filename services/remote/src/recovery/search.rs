//! Finds the store's copies of a partition: in its heads, and in the newest cut.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use thalweg_messages::admin::StoredPartition;
use thalweg_model::metadata::Topic;
use thalweg_protocol::{KafkaOffset, LeaderEpoch, PartitionIndex, ProducerId};
use thalweg_replica::orders::recovery::LogState;
use thalweg_replica::replication::recovery::Sources;
use thalweg_service::cluster::Cluster as _;
use thalweg_service::tasks::unless;
use thalweg_storage::object::ObjectError;

use super::head::{self, ListedHead, PartitionId};
use super::{decide, heads};
use crate::bucket::File;
use crate::limits::CONCURRENCY;
use crate::node::Shared;
use crate::point::{Point, SavedPartition};
use crate::{Error, Result, Site};

/// The operator gets the replicas' part of a preview even if the store hangs.
const PREVIEW_TIME_MAX: Duration = Duration::from_secs(8);

/// One look at the cluster's folder, which serves any number of partitions.
pub(super) struct Search {
    owner: u64,
    heads: BTreeMap<PartitionId, Vec<ListedHead>>,
    /// The newest cut or backup. It is empty if the folder has neither.
    cut: Point,
    /// Oldest first.
    earlier_cuts: Vec<File>,
}

impl Search {
    pub(super) async fn begin<S: Site>(shared: &Shared<S>) -> Result<Self> {
        // A wrong or unmounted store must not pass for one without records.
        let owner = shared.owner()?;
        shared.bucket.check_mark(owner).await?;
        let heads = heads::list(shared, owner).await?;

        let mut earlier_cuts = shared.bucket.cuts_and_backups(owner).await?;
        let has_cuts = !earlier_cuts.is_empty();
        let cut = match shared.take_newest_intact(&mut earlier_cuts).await? {
            None if has_cuts => return Err(Error::Invalid("every cut and backup is damaged".to_owned())),
            cut => cut.unwrap_or_default(),
        };
        Ok(Self { owner, heads, cut, earlier_cuts })
    }

    /// The current heads by falling term, and then the cut.
    pub(super) async fn copies<S: Site>(
        &self,
        shared: &Shared<S>,
        topic: &Topic,
        index: PartitionIndex,
    ) -> Result<Vec<LogState>> {
        let mut listed = self.heads.get(&PartitionId { topic: topic.id, index }).cloned().unwrap_or_default();
        listed.sort_by_key(|head| head.term.0);

        let mut copies = Vec::new();
        for head in listed.iter().rev().filter(|head| !listed.iter().any(|other| other.supersedes(head))) {
            let path = head.path(self.owner);
            let file = shared.bucket.get(&path, None).await?;
            let opened = head::open(&shared.site.keys(), &file).map_err(|error| match error {
                ObjectError::Damaged(_) => {
                    format!("{error}; delete it to continue from the newest cut, if there is one")
                }
                ObjectError::UnknownKey(_) => error.to_string(),
            });
            copies.push(opened.map_err(Error::unreadable(&path))?);
        }
        copies.extend(self.in_cuts(shared, topic, index).await?);
        Ok(copies)
    }

    /// Looks into earlier cuts if the newest has the partition only as stale and empty.
    async fn in_cuts<S: Site>(
        &self,
        shared: &Shared<S>,
        topic: &Topic,
        index: PartitionIndex,
    ) -> Result<Option<LogState>> {
        let Some(newest) = in_cut(shared, &self.cut, topic, index).await? else { return Ok(None) };
        if newest.stale.is_none() || newest.end > 0 {
            return Ok(Some(state_of(newest)));
        }

        for file in self.earlier_cuts.iter().rev() {
            let Ok(cut) = shared.read_point_unless_lost(file).await? else { continue };
            match in_cut(shared, &cut, topic, index).await? {
                Some(saved) if saved.end > 0 => return Ok(Some(state_of(saved))),
                Some(_) => {}
                // The partition is younger than this cut.
                None => break,
            }
        }
        Ok(None)
    }
}

async fn in_cut<'a, S: Site>(
    shared: &Shared<S>,
    cut: &'a Point,
    topic: &Topic,
    index: PartitionIndex,
) -> Result<Option<&'a SavedPartition>> {
    let Some(saved) = cut.topics.iter().find(|saved| saved.name == *topic.name) else { return Ok(None) };
    let Some(partition) = saved.partitions.get(index.0 as usize) else { return Ok(None) };

    let is_same_topic = match (saved.id, partition.segments.last().and_then(|last| last.as_segment())) {
        (Some(id), _) => id == topic.id,
        // A cut of version 1 has no ids, but its objects do.
        (None, Some(last)) => shared.bucket.index(last).await?.topic_id == *topic.id.as_bytes(),
        (None, None) => false,
    };
    Ok(is_same_topic.then_some(partition))
}

fn state_of(saved: &SavedPartition) -> LogState {
    LogState {
        start: KafkaOffset(saved.start),
        local_start: KafkaOffset(saved.end),
        end: KafkaOffset(saved.end),
        epochs: saved.epochs.iter().map(|(epoch, first)| (LeaderEpoch(*epoch), KafkaOffset(*first))).collect(),
        list: saved.segments.clone(),
        open: saved.open.iter().map(|(producer, first)| (ProducerId(*producer), KafkaOffset(*first))).collect(),
        ..LogState::default()
    }
}

/// The store's offsets of these partitions, by topic name and index. Those without any are left out.
pub(crate) async fn preview<S: Site>(
    shared: &Shared<S>,
    partitions: Vec<(String, i32)>,
) -> Result<Vec<StoredPartition>> {
    if shared.site.image().remote.owner.is_none() {
        return Ok(Vec::new());
    }

    let searching = async {
        let search = Search::begin(shared).await?;
        let previews = stream::iter(partitions).map(|(name, index)| preview_of(shared, &search, name, index));
        previews.buffered(CONCURRENCY).try_collect::<Vec<_>>().await
    };
    let late = || Error::Unavailable(format!("the search has taken more than {PREVIEW_TIME_MAX:?}"));
    let found = unless(shared.site.sleep(PREVIEW_TIME_MAX), searching).await.ok_or_else(late)??;
    Ok(found.into_iter().flatten().collect())
}

async fn preview_of<S: Site>(
    shared: &Shared<S>,
    search: &Search,
    name: String,
    index: i32,
) -> Result<Option<StoredPartition>> {
    let image = shared.site.image();
    let Some(topic) = image.topic(&name) else { return Ok(None) };
    let Some(info) = topic.partition(PartitionIndex(index)) else { return Ok(None) };

    let copies = search.copies(shared, topic, PartitionIndex(index)).await?;
    let latest = decide::latest(&copies).filter(|latest| latest.end > KafkaOffset::ZERO);
    Ok(latest.map(|latest| StoredPartition {
        topic: name,
        partition: index,
        start_offset: latest.start.0,
        end_offset: latest.end.0,
        epoch: latest.last_epoch().map(|epoch| epoch.0),
        is_recoverable: Sources::of(&image, &shared.site.settings(), info.group) == Sources::ReplicaAndStore,
    }))
}
