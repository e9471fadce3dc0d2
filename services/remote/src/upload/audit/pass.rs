//! One pass of an audit over some partitions.
//!
//! **Invariant:** only a failed read makes an object faulty. A listing merely spares the reads of the others.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::join_all;
use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::batches;
use thalweg_raft_types::Limit;
use thalweg_raft_types::remote::{Extent, ObjectId, RemoteSegment, SegmentList};
use thalweg_replica::orders::remote::{Order, Standing};
use thalweg_service::cluster::Cluster as _;

use super::faults::{Fault, Losses, Remedy};
use super::listed::{FINGERPRINTS_MAX, Listed};
use crate::limits::CONCURRENCY;
use crate::node::Shared;
use crate::upload::Uploader;
use crate::{Error, Result, Site};

/// A pass over more segments lists the store, instead of reading the index of each.
const DIRECT_SEGMENTS_MAX: usize = 256;
/// A pass reads about this many blocks.
const SAMPLES: usize = 16;

pub(super) struct Pass<'a, S> {
    uploader: &'a Uploader<S>,
    shared: &'a Shared<S>,
    random: usize,
    /// `None` if every index is read.
    listed: Option<Listed>,
    listed_folders: BTreeSet<u64>,
    /// One segment in this many is a sample.
    stride: usize,
    seen: usize,
    /// Whether each pack that was tried is readable.
    packs: BTreeMap<ObjectId, bool>,
}

/// A segment whose index is to be read, and a block too if it is a sample.
struct Trial {
    segment: RemoteSegment,
    is_sample: bool,
}

impl<'a, S: Site> Pass<'a, S> {
    /// Reads every index, and takes no samples.
    pub(super) fn direct(uploader: &'a Uploader<S>) -> Self {
        Self {
            uploader,
            shared: &uploader.shared,
            random: uploader.shared.site.unique_id().as_u64_pair().1 as u32 as usize,
            listed: None,
            listed_folders: BTreeSet::new(),
            stride: usize::MAX,
            seen: 0,
            packs: BTreeMap::new(),
        }
    }

    pub(super) fn over(uploader: &'a Uploader<S>, due: &[Standing]) -> Self {
        let segments: usize = due.iter().map(|leader| leader.segments).sum();
        let pieces: usize = due.iter().map(|leader| uploader.tenure(leader, |tenure| tenure.pieces.len())).sum();
        let mut pass = Self::direct(uploader);
        pass.stride = (segments + pieces).div_ceil(SAMPLES).max(1);
        if segments > DIRECT_SEGMENTS_MAX {
            pass.listed = Some(Listed::new(pass.random as u64, FINGERPRINTS_MAX));
        }
        pass
    }

    /// Checks the partition's objects in the current slice. Returns false if further slices must follow.
    pub(super) async fn audit(&mut self, leader: &Standing, losses: &mut Losses) -> Result<bool> {
        self.check_pieces(leader).await?;
        self.check_list(leader, leader.log_start, losses).await?;
        Ok(self.listed.as_ref().is_none_or(Listed::is_last_slice))
    }

    pub(super) fn begin_next_slice(&mut self) {
        if let Some(listed) = &mut self.listed {
            listed.begin_next_slice();
        }
        self.listed_folders.clear();
    }

    fn covers(&self, extent: &Extent) -> bool {
        self.listed.as_ref().is_none_or(|listed| listed.covers(extent.object()))
    }

    fn trial_of(&mut self, segment: RemoteSegment) -> Trial {
        self.seen += 1;
        Trial { segment, is_sample: (self.random + self.seen).is_multiple_of(self.stride) }
    }

    /// Forgets the partition's pieces if one is unreadable. The next cut then packs their records again.
    async fn check_pieces(&mut self, leader: &Standing) -> Result<()> {
        for piece in self.uploader.pieces(leader, self.shared.owner()?) {
            let pack = piece.segment.object;
            let trial = self.trial_of(piece.segment);
            let is_readable = match self.packs.get(&pack) {
                Some(is_readable) if !trial.is_sample => *is_readable,
                _ => self.find_fault(trial).await?.is_none(),
            };
            self.packs.insert(pack, is_readable);

            if !is_readable {
                self.uploader.tenure(leader, |tenure| tenure.pieces.clear());
                self.shared.gauges.borrow_mut().mended_segments += 1;
                break;
            }
        }
        Ok(())
    }

    /// Checks the segments from `from` on, and uploads the faulty ones again as far as the drive has them.
    pub(super) async fn check_list(&mut self, leader: &Standing, from: KafkaOffset, losses: &mut Losses) -> Result<()> {
        if leader.segments == 0 {
            return Ok(());
        }
        let list = self.uploader.list(leader).await?;
        for folder in list.folders() {
            self.list_folder(folder).await?;
        }

        let mut walk = list.slice(from, list.end()).walk();
        let mut trials = Vec::new();
        while let Some(extent) = walk.next() {
            let is_only_remote = extent.next_offset() <= leader.local_start;
            if extent.next_offset() <= from || is_only_remote && losses.is_full() {
                continue;
            }
            match &extent {
                Extent::Page(page) => match self.shared.pages.read(page).await {
                    Ok(below) => walk.enter(&below),
                    Err(error) if error.is_fault() => {
                        if self.covers(&extent) {
                            self.mend(leader, vec![Fault { extent, error }], losses).await?;
                        }
                    }
                    Err(error) => return Err(error),
                },
                Extent::Segment(_) if !self.covers(&extent) => {}
                Extent::Segment(segment) => {
                    let trial = self.trial_of(*segment);
                    if trial.is_sample || !self.seems_whole(segment) {
                        trials.push(trial);
                    }
                }
            }
            if trials.len() >= Limit::StoreRequests.of(CONCURRENCY) {
                self.try_all(leader, std::mem::take(&mut trials), losses).await?;
            }
        }
        self.try_all(leader, trials, losses).await
    }

    async fn list_folder(&mut self, folder: u64) -> Result<()> {
        let Some(listed) = &mut self.listed else { return Ok(()) };
        let mut token = None;
        while !self.listed_folders.contains(&folder) {
            let page = self.shared.bucket.objects_page(folder, token).await?;
            page.objects.iter().for_each(|object| listed.insert(object.id));
            token = page.next;
            if token.is_none() {
                listed.sort();
                self.listed_folders.insert(folder);
            }
        }
        Ok(())
    }

    fn seems_whole(&self, segment: &RemoteSegment) -> bool {
        let has_key = segment.key == 0 || self.shared.site.keys().fingerprints().any(|key| key == segment.key);
        has_key && self.listed.as_ref().is_some_and(|listed| listed.has(segment.object))
    }

    async fn try_all(&self, leader: &Standing, trials: Vec<Trial>, losses: &mut Losses) -> Result<()> {
        let mut faults = Vec::new();
        for found in join_all(trials.into_iter().map(|trial| self.find_fault(trial))).await {
            faults.extend(found?);
        }
        if faults.is_empty() { Ok(()) } else { self.mend(leader, faults, losses).await }
    }

    async fn find_fault(&self, trial: Trial) -> Result<Option<Fault>> {
        match self.read(&trial).await {
            Ok(()) => Ok(None),
            Err(error) if error.is_fault() => Ok(Some(Fault { extent: Extent::Segment(trial.segment), error })),
            Err(error) => Err(error),
        }
    }

    async fn read(&self, Trial { segment, is_sample }: &Trial) -> Result<()> {
        let blocks = self.shared.bucket.index(segment).await?.blocks;
        if *is_sample && let Some(block) = blocks.get(self.random / self.stride % blocks.len().max(1)) {
            for bytes in self.shared.bucket.open(segment, &[block.span]).await? {
                batches(&bytes).try_for_each(|batch| batch?.check_crc()).map_err(Error::unreadable(&segment.object))?;
            }
        }
        Ok(())
    }

    async fn mend(&self, seen: &Standing, faults: Vec<Fault>, losses: &mut Losses) -> Result<()> {
        // The wrong store lacks every object.
        self.shared.bucket.check_mark(self.shared.owner()?).await?;
        let _lock = self.uploader.await_lock(seen).await?;
        let leader = &self.uploader.ask(seen, Order::Look).await?;
        if leader.is_start_pending {
            return Err(Error::Moved);
        }
        let list = self.uploader.list(leader).await?;
        let has_keys = self.shared.site.keys().fingerprints().next().is_some();

        let mut faulty = BTreeSet::new();
        let mut ranges = Vec::new();
        for Fault { extent, error } in faults {
            // The object may have left the list during the pass, and have been collected.
            if !self.is_named(&list, &extent).await? {
                continue;
            }
            let Remedy { lost, to_upload } = Remedy::of(&extent, leader, has_keys);
            if !lost.is_empty() {
                losses.add(lost, &error);
            }
            if !to_upload.is_empty() {
                let partition = self.uploader.name_of(leader);
                tracing::warn!(partition, %error, "a remote segment is uploaded again");
                faulty.insert(extent.object());
                ranges.push(to_upload);
            }
        }

        if leader.is_compacted_locally() && !ranges.is_empty() {
            self.uploader.refresh(leader, &faulty).await?;
        } else {
            for offsets in &ranges {
                self.uploader.upload_range(leader, offsets.clone(), usize::MAX).await?;
            }
        }
        self.shared.gauges.borrow_mut().mended_segments += ranges.len() as u64;
        Ok(())
    }

    async fn is_named(&self, list: &SegmentList, wanted: &Extent) -> Result<bool> {
        let mut walk = list.slice(wanted.base_offset(), wanted.next_offset()).walk();
        while let Some(extent) = walk.next() {
            if extent.next_offset() <= wanted.base_offset() {
                continue;
            }
            if extent.object() == wanted.object() {
                return Ok(true);
            }
            if let Extent::Page(page) = &extent {
                walk.enter(&*self.shared.pages.open(page).await?);
            }
        }
        Ok(false)
    }
}
