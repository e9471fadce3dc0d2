//! Finds the store's copies of a partition: in its heads, and in the newest cut that has it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use thalweg_messages::admin::StoredPartition;
use thalweg_model::metadata::{Forks, Topic, Vintage};
use thalweg_protocol::{KafkaOffset, LeaderEpoch, PartitionIndex, ProducerId};
use thalweg_replica::orders::recovery::LogState;
use thalweg_replica::replication::recovery::Sources;
use thalweg_service::cluster::Cluster as _;
use thalweg_service::tasks::unless;
use thalweg_storage::object::ObjectError;

use super::head::{self, ListedHead, PartitionId};
use super::{decide, heads};
use crate::lead::signs;
use crate::limits::CONCURRENCY;
use crate::node::Shared;
use crate::point::{Point, SavedPartition};
use crate::{Error, Result, Site};

/// The operator gets the replicas' part of a preview even if the store hangs.
const PREVIEW_TIME_MAX: Duration = Duration::from_secs(8);

/// One look at the cluster's folder, for some partitions.
pub(super) struct Search {
    owner: u64,
    heads: BTreeMap<PartitionId, Vec<ListedHead>>,
    in_cuts: BTreeMap<PartitionId, InCut>,
    /// Another copy of the cluster has written to the folder, and nobody has claimed it since.
    has_rival: bool,
    claim: Option<u64>,
}

/// The store's copies of a partition: the current heads by falling term, and then the cut.
#[derive(Default)]
pub(super) struct Copies {
    pub(super) all: Vec<LogState>,
    /// Those that no other copy of the cluster can have written.
    pub(super) own: Vec<LogState>,
}

/// A partition in the newest cut or backup that has it.
struct InCut {
    state: LogState,
    round: u64,
    has_rival: bool,
    /// It ends with its remote segments or at a failback, and does not name all transactions that are open there.
    is_partial: bool,
}

impl Search {
    pub(super) async fn begin<S: Site>(shared: &Shared<S>, wanted: Vec<(Arc<Topic>, PartitionIndex)>) -> Result<Self> {
        // A wrong or unmounted store must not pass for one without records.
        let owner = shared.owner()?;
        shared.bucket.check_mark(owner).await?;
        let heads = heads::list(shared, owner).await?;
        let in_cuts = find_in_cuts(shared, owner, wanted).await?;
        let has_rival = signs::is_disputed(shared, owner).await?;
        Ok(Self { owner, heads, in_cuts, has_rival, claim: head::last_claim(&shared.site.image()) })
    }

    /// The partition in its cut, if that names every transaction that is open at its end.
    pub(super) fn cut_with_transactions(&self, topic: &Topic, index: PartitionIndex) -> Option<&LogState> {
        let cut = self.in_cuts.get(&PartitionId { topic: topic.id, index })?;
        (!cut.is_partial).then_some(&cut.state)
    }

    pub(super) async fn copies<S: Site>(
        &self,
        shared: &Shared<S>,
        topic: &Topic,
        index: PartitionIndex,
    ) -> Result<Copies> {
        let partition = PartitionId { topic: topic.id, index };
        let cut = self.in_cuts.get(&partition);
        let has_rival = self.has_rival || cut.is_some_and(|cut| cut.has_rival);

        let mut listed = self.heads.get(&partition).cloned().unwrap_or_default();
        listed.sort_by_key(|head| head.term.0);

        let forks = forks_of(topic, index).filter(|_| !shared.site.image().generation.is_first());
        let is_replaced = |head: &ListedHead| {
            listed.iter().any(|other| other.supersedes(head) || forks.is_some_and(|forks| other.outlives(head, forks)))
        };

        let mut copies = Copies::default();
        for head in listed.iter().rev().filter(|head| !is_replaced(head)) {
            let path = head.path(self.owner);
            let file = shared.bucket.get(&path, None).await?;
            let opened = head::open(&shared.site.keys(), &file).map_err(|error| match error {
                ObjectError::Damaged(_) => {
                    format!("{error}; delete it to continue from the newest cut, if there is one")
                }
                ObjectError::UnknownKey(_) => error.to_string(),
            });
            let copy = opened.map_err(Error::unreadable(&path))?;
            if let Some(copy) = decide::without_removed(copy, forks_of(topic, index), Vintage::Term(head.term)) {
                copies.push(copy, !has_rival && head.claim >= self.claim);
            }
        }
        if let Some(cut) = cut {
            copies.push(cut.state.clone(), !has_rival && Some(cut.round) > self.claim);
        }
        Ok(copies)
    }
}

impl Copies {
    fn push(&mut self, copy: LogState, is_own: bool) {
        if is_own {
            self.own.push(copy.clone());
        }
        self.all.push(copy);
    }
}

/// Reads the cuts and backups, newest first, until each partition is found or is younger than the cut.
async fn find_in_cuts<S: Site>(
    shared: &Shared<S>,
    owner: u64,
    mut wanted: Vec<(Arc<Topic>, PartitionIndex)>,
) -> Result<BTreeMap<PartitionId, InCut>> {
    let mut files = shared.bucket.cuts_and_backups(owner).await?;
    let mut found = BTreeMap::new();
    while !wanted.is_empty()
        && let Some((round, cut)) = shared.take_newest(&mut files).await?
    {
        for (topic, index) in std::mem::take(&mut wanted) {
            let Some(saved) = in_cut(shared, &cut, &topic, index).await? else { continue };
            let is_left_out = cut.topics.iter().any(|saved| saved.is_left_out && saved.id == Some(topic.id));
            let is_absent = saved.end == 0 && (saved.stale.is_some() || is_left_out);
            let state = decide::without_removed(state_of(saved), forks_of(&topic, index), Vintage::Round(round));
            if let Some(state) = state.filter(|_| !is_absent) {
                let is_partial = state.end.0 < saved.end
                    || cut.topics.iter().any(|saved| saved.is_partial && saved.name == *topic.name);
                let in_cut = InCut { state, round, has_rival: cut.has_rival, is_partial };
                found.insert(PartitionId { topic: topic.id, index }, in_cut);
            } else {
                wanted.push((topic, index));
            }
        }
    }
    Ok(found)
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

fn forks_of(topic: &Topic, index: PartitionIndex) -> Option<&Forks> {
    topic.partition(index).map(|info| &info.forks)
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
        let image = shared.site.image();
        let known = partitions
            .iter()
            .filter_map(|(name, index)| Some((Arc::clone(image.topics.get(name.as_str())?), PartitionIndex(*index))));
        let search = Search::begin(shared, known.collect()).await?;
        let previews = stream::iter(partitions).map(|(name, index)| preview_of(shared, &search, name, index));
        previews.buffered(CONCURRENCY).try_collect::<Vec<_>>().await
    };
    let found = within_preview_time(shared, searching).await?;
    Ok(found.into_iter().flatten().collect())
}

pub(super) async fn within_preview_time<S: Site, T>(
    shared: &Shared<S>,
    searching: impl Future<Output = Result<T>>,
) -> Result<T> {
    let late = || Error::Unavailable(format!("the search has taken more than {PREVIEW_TIME_MAX:?}"));
    unless(shared.site.sleep(PREVIEW_TIME_MAX), searching).await.ok_or_else(late)?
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
    let latest = decide::latest(&copies.all).filter(|latest| latest.end > KafkaOffset::ZERO);
    let is_own = decide::latest(&copies.own).map(|own| own.end) == latest.as_ref().map(|latest| latest.end);
    let takes_from_store = Sources::of(&image, &shared.site.settings(), info.group) == Sources::ReplicaAndStore;
    Ok(latest.map(|latest| StoredPartition {
        topic: name,
        partition: index,
        start_offset: latest.start.0,
        end_offset: latest.end.0,
        epoch: latest.last_epoch().map(|epoch| epoch.0),
        is_recoverable: takes_from_store && is_own,
    }))
}
