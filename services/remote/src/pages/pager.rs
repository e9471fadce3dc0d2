//! Keeps the lists of a node's leaders short: merges and folds their tails, and unfolds their coarse pages.
//!
//! It runs beside the uploads, so neither waits for the other. The leader refuses a result whose extents have changed.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::{Duration, Instant};

use thalweg_raft_types::remote::{Extent, PageRef, RemoteChange, SegmentList};
use thalweg_raft_types::{GroupId, Limit};
use thalweg_replica::orders::remote::{Done, Order, Standing};
use thalweg_service::cluster::Cluster as _;
use thalweg_storage::log::ListShape;
use tokio::sync::Semaphore;

use super::merge;
use super::tree::{FOLDED_PER_PAGE_MAX, OpenPage};
use crate::limits::{RETRY_MAX, RETRY_MIN};
use crate::node::Shared;
use crate::upload::Uploader;
use crate::{Error, Result, Site};

/// The lists that are changed at once. Each can take an object's memory from the uploads.
const LISTS_AT_ONCE_MAX: usize = 4;
/// After this many folds and unfoldings, a list waits for the next scan.
const STEPS_MAX: usize = 16;
/// The pages that one entry records.
const PAGES_PER_FOLD_MAX: usize = 2048;
/// A longer list is folded as it is, because a merge reads each object.
const MERGED_EXTENTS_MAX: usize = 1024;

pub(crate) struct Pager<S> {
    shared: Rc<Shared<S>>,
    uploader: Rc<Uploader<S>>,
    /// The partitions that have a task.
    busy: RefCell<BTreeSet<GroupId>>,
    failures: RefCell<BTreeMap<GroupId, Failure>>,
    turns: Semaphore,
}

struct Failure {
    at: Instant,
    pause: Duration,
    error: Error,
}

fn is_due(leader: &Standing) -> bool {
    let awaits_seed = matches!(leader.seed, Some((_, true)));
    leader.shape != ListShape::Settled && !awaits_seed && leader.lost_from.is_none()
}

impl<S: Site> Pager<S> {
    pub(crate) fn new(shared: Rc<Shared<S>>, uploader: Rc<Uploader<S>>) -> Self {
        let turns = Semaphore::new(LISTS_AT_ONCE_MAX);
        Self { shared, uploader, busy: RefCell::default(), failures: RefCell::default(), turns }
    }

    /// Starts a task for each of these partitions that has work and no task.
    pub(crate) fn start_due(self: &Rc<Self>, led: &[Standing]) {
        let site = &self.shared.site;
        let mut due = BTreeSet::new();
        for leader in led.iter().filter(|leader| is_due(leader)) {
            due.insert(leader.group);
            let retry_at = self.failures.borrow().get(&leader.group).map(|failure| failure.at + failure.pause);
            if retry_at.is_none_or(|at| at <= site.now()) && self.busy.borrow_mut().insert(leader.group) {
                site.spawn(Rc::clone(self).work_on(leader.clone()));
            }
        }

        let mut failures = self.failures.borrow_mut();
        failures.retain(|group, _| due.contains(group));
        let describe = |first: &Failure| format!("{} partitions wait: {}", failures.len(), first.error);
        self.shared.tell("pages", failures.values().next().map(describe));
    }

    async fn work_on(self: Rc<Self>, leader: Standing) {
        let group = leader.group;
        let _turn = self.turns.acquire().await;
        let outcome = self.settle(leader).await;
        self.busy.borrow_mut().remove(&group);

        let mut failures = self.failures.borrow_mut();
        let pause = failures.remove(&group).map_or(RETRY_MIN, |last| (2 * last.pause).min(RETRY_MAX));
        match outcome {
            Ok(()) | Err(Error::Moved) => {}
            Err(error) => drop(failures.insert(group, Failure { at: self.shared.site.now(), pause, error })),
        }
    }

    async fn settle(&self, leader: Standing) -> Result<()> {
        for _ in 0..STEPS_MAX {
            let Done::List(mut list) = self.order(&leader, Order::List).await? else {
                return Err(Error::unexpected_reply());
            };

            let lost = self.shared.site.image().remote.lost.clone();
            match ListShape::of(&list, &lost) {
                ListShape::Settled => break,
                ListShape::Coarse => self.unfold_one(&leader, &list, &lost).await?,
                ListShape::Long { fold_from } => {
                    self.merge_small(&leader, &mut list, fold_from).await?;
                    self.fold(&leader, list, fold_from).await?;
                }
            }
        }
        Ok(())
    }

    async fn order(&self, leader: &Standing, order: Order) -> Result<Done> {
        self.shared.site.ask_leader(leader.group, leader.term, order).await
    }

    async fn reshape(&self, leader: &Standing, seen: SegmentList, reshaped: SegmentList) -> Result<()> {
        self.order(leader, Order::Reshape { seen, reshaped: reshaped.clone() }).await?;
        self.shared.journal.note(&self.shared.site.image(), leader, &RemoteChange::Splice(reshaped));
        Ok(())
    }

    async fn open(&self, page: &PageRef) -> Result<OpenPage> {
        Ok(OpenPage { page: page.clone(), named: self.shared.pages.read(page).await? })
    }

    /// Unfolds the first coarse page that can be read.
    async fn unfold_one(&self, leader: &Standing, list: &SegmentList, lost: &[u64]) -> Result<()> {
        let mut outcome = Ok(());
        for page in ListShape::coarse_pages(list, lost) {
            match self.open(page).await {
                Ok(open) => {
                    let seen = list.slice(page.base_offset, page.next_offset);
                    return self.reshape(leader, seen, open.unfold(page.base_offset == list.start())).await;
                }
                Err(error @ (Error::Missing(_) | Error::Unreadable { .. })) => outcome = Err(error),
                Err(error) => return Err(error),
            }
        }
        outcome
    }

    /// The page before the position `from`. One that is gone stays beside the next root, and the audit reports it.
    async fn root_before(&self, list: &SegmentList, from: usize) -> Result<Option<OpenPage>> {
        let Some(Extent::Page(page)) = list.extents().range(..from).next_back() else { return Ok(None) };
        match self.open(page).await {
            Ok(root) => Ok(Some(root)),
            Err(Error::Missing(_) | Error::Unreadable { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Replaces the extents from the position `from` on, and the root before them, with one reference.
    async fn fold(&self, leader: &Standing, mut list: SegmentList, from: usize) -> Result<()> {
        let mut root = self.root_before(&list, from).await?;
        let per_page = Limit::PageEntries.of(FOLDED_PER_PAGE_MAX);
        let mut in_flight = Vec::new();

        let writing = async {
            for first in (from..list.extents().len()).step_by(per_page).take(PAGES_PER_FOLD_MAX) {
                let mut named = root.as_ref().map(OpenPage::inheritance).unwrap_or_default();
                for extent in list.extents().range(first..).take(per_page) {
                    named.push(extent.clone());
                }

                let mut draft = self.uploader.draft().await?;
                let page = draft.writer.write_page(&named);
                in_flight.push(self.uploader.put(draft).await?);

                // The page is about to be the only record of these segments, so all of it is read back.
                root = Some(self.open(&page).await?);
            }
            Ok(())
        };
        let outcome: Result<()> = writing.await;

        // The pages before a failure count, so that a long list gets through an unsteady store.
        if let Some(OpenPage { page, .. }) = root
            && !in_flight.is_empty()
        {
            list.forget_before(page.base_offset);
            list.truncate(page.next_offset);
            let mut folded = SegmentList::default();
            folded.push(page);
            self.reshape(leader, list, folded).await?;
        }
        outcome
    }

    /// Merges the small objects from the position `from` on, and notes that in `list`.
    async fn merge_small(&self, leader: &Standing, list: &mut SegmentList, from: usize) -> Result<()> {
        // A compacted log's objects are replaced one by one, and an erased value must not stay in a shared one.
        if leader.policy.is_compacted || leader.is_frozen() || list.extents().len() > MERGED_EXTENTS_MAX {
            return Ok(());
        }

        let object_bytes = leader.policy.segment_bytes.min(self.shared.sizes.object_bytes as u64);
        for run in merge::small_runs(list, from, self.shared.owner()?, object_bytes) {
            match self.merge(leader, run).await {
                Ok(merged) => list.splice(merged),
                Err(Error::Moved) => return Err(Error::Moved),
                Err(error) => tracing::debug!(group = %leader.group, %error, "small objects are folded unmerged"),
            }
        }
        Ok(())
    }

    /// Returns the segments that have replaced the run, or its start.
    async fn merge(&self, leader: &Standing, mut run: SegmentList) -> Result<SegmentList> {
        let bucket = &self.shared.bucket;
        let mut draft = self.uploader.draft().await?;
        let mut merged = SegmentList::default();
        for segment in run.extents().iter().filter_map(Extent::as_segment) {
            let room_bytes = self.shared.sizes.object_bytes.saturating_sub(draft.writer.size_bytes()) as u64;
            let Some(copy) = merge::copy(bucket, segment, &mut draft.writer, room_bytes).await? else { break };
            merged.push(copy);
        }

        if !merged.is_empty() {
            let _in_flight = self.uploader.put(draft).await?;
            run.truncate(merged.end());
            self.reshape(leader, run, merged.clone()).await?;
        }
        Ok(merged)
    }
}
