//! Compares a cut with the store, for restores, backups and verifications.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, stream};
use thalweg_messages::loss::{Loss, LossKind};
use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::batches;
use thalweg_raft_types::Limit;
use thalweg_raft_types::remote::{Extent, ObjectId, RemoteSegment};

use crate::lead::Lead;
use crate::limits::{BLOCKS_PER_REQUEST_MIN, CONCURRENCY, INDEX_LOADS_MAX};
use crate::point::{Point, SavedPartition};
use crate::{Error, Result, Site};

/// An inspection stops at this many faults.
const FAULTS_MAX: usize = 20;
/// Of a cut with more segments, [`Depth::Presence`] reads about this many indexes, and trusts a listing for the rest.
const SAMPLES: u64 = 1000;
/// Further objects of a listing are not remembered, so their indexes are read.
const LISTED_MAX: usize = 2_000_000;
const QUEUED_MAX: usize = 256;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::lead) enum Depth {
    /// Every object is there, and long enough.
    Presence,
    Indexes,
    Records,
}

/// Inspects one cut after another, and lists each folder only once.
pub(in crate::lead) struct Inspector<'a, S> {
    lead: &'a Lead<S>,
    depth: Depth,
    listed_folders: BTreeSet<u64>,
    listed_bytes: BTreeMap<ObjectId, u64>,
}

#[derive(Clone, Copy)]
struct PartitionName<'a> {
    topic: &'a str,
    index: usize,
}

/// The progress in one cut.
#[derive(Default)]
struct Inspection<'a> {
    segment_count: u64,
    seen_count: u64,
    /// The segments that are still to be read.
    queued: Vec<(PartitionName<'a>, RemoteSegment)>,
    faults: Vec<Loss>,
}

impl Inspection<'_> {
    /// A passing error says nothing about the cut, and ends the inspection.
    fn note(&mut self, name: PartitionName<'_>, extent: &Extent, error: Error) -> Result<()> {
        if error.is_passing() {
            return Err(error);
        }
        let PartitionName { topic, index } = name;
        let subject = format!("{topic}-{index}, offsets {} to {}", extent.base_offset(), extent.next_offset());
        self.faults.push(Loss::new(LossKind::RemovedRecords, subject, error.to_string()));
        Ok(())
    }
}

impl<'a, S: Site> Inspector<'a, S> {
    pub(in crate::lead) fn new(lead: &'a Lead<S>, depth: Depth) -> Self {
        Self { lead, depth, listed_folders: BTreeSet::new(), listed_bytes: BTreeMap::new() }
    }

    /// The offsets that the store cannot give back. A whole cut has none.
    pub(in crate::lead) async fn faults_of(&mut self, point: &Point) -> Result<Vec<Loss>> {
        let partitions = point.topics.iter().flat_map(|topic| &topic.partitions);
        let segment_count = partitions.map(|saved| saved.segments.segment_count()).sum();
        let mut inspection = Inspection { segment_count, ..Inspection::default() };
        for topic in &point.topics {
            for (index, saved) in topic.partitions.iter().enumerate() {
                self.walk(&mut inspection, PartitionName { topic: &topic.name, index }, saved).await?;
            }
        }
        self.read_queued(&mut inspection).await?;

        let mut faults = inspection.faults;
        if faults.len() >= FAULTS_MAX {
            faults.truncate(FAULTS_MAX);
            let detail = format!("the check has stopped at {FAULTS_MAX} faults, so there may be more");
            faults.push(Loss::new(LossKind::RemovedRecords, "further offsets", detail));
        }
        Ok(faults)
    }

    async fn walk<'p>(
        &mut self,
        inspection: &mut Inspection<'p>,
        name: PartitionName<'p>,
        saved: &SavedPartition,
    ) -> Result<()> {
        let lead = self.lead;
        let start = KafkaOffset(saved.start);
        if !saved.segments.covers(start, KafkaOffset(saved.end)) {
            let subject = format!("{}-{}", name.topic, name.index);
            let detail = "the cut names no object for some offsets";
            inspection.faults.push(Loss::new(LossKind::RemovedRecords, subject, detail));
        }

        let mut walk = saved.segments.walk();
        while inspection.faults.len() < FAULTS_MAX
            && let Some(extent) = walk.next()
        {
            match &extent {
                _ if extent.next_offset() <= start => {}
                Extent::Page(page) => match lead.patiently(async || lead.shared.pages.read(page).await).await {
                    Ok(extents) => walk.enter(&extents),
                    Err(error) => inspection.note(name, &extent, error)?,
                },
                Extent::Segment(segment) => {
                    inspection.seen_count += 1;
                    let is_sample = inspection.seen_count.is_multiple_of((inspection.segment_count / SAMPLES).max(1));
                    if self.depth != Depth::Presence || is_sample || !self.is_listed(segment).await? {
                        inspection.queued.push((name, *segment));
                    }
                }
            }
            if inspection.queued.len() >= QUEUED_MAX {
                self.read_queued(inspection).await?;
            }
        }
        Ok(())
    }

    async fn is_listed(&mut self, segment: &RemoteSegment) -> Result<bool> {
        if self.listed_folders.insert(segment.object.owner) {
            self.list(segment.object.owner).await?;
        }
        Ok(self.listed_bytes.get(&segment.object).is_some_and(|size_bytes| *size_bytes >= segment.index.range().end))
    }

    async fn list(&mut self, owner: u64) -> Result<()> {
        let lead = self.lead;
        let mut from = None;
        loop {
            lead.show(format!("{} objects are listed", self.listed_bytes.len()));
            let page = lead.patiently(async || lead.shared.bucket.objects_page(owner, from.clone()).await).await?;
            self.listed_bytes.extend(page.objects.iter().map(|object| (object.id, object.size_bytes)));
            from = page.next;
            if from.is_none() || self.listed_bytes.len() >= LISTED_MAX {
                return Ok(());
            }
        }
    }

    async fn read_queued(&self, inspection: &mut Inspection<'_>) -> Result<()> {
        let queued = std::mem::take(&mut inspection.queued);
        let reads = stream::iter(&queued)
            .map(async |(_, segment)| self.lead.patiently(async || self.read(segment).await).await);
        let at_once = if self.depth == Depth::Records { CONCURRENCY } else { INDEX_LOADS_MAX };
        let mut reads = reads.buffered(Limit::StoreRequests.of(at_once));

        let checked_before = inspection.seen_count - queued.len() as u64;
        for (checked, (name, segment)) in (checked_before..).zip(&queued) {
            self.lead.show(format!("{checked} of {} segments are checked", inspection.segment_count));
            if let Some(Err(error)) = reads.next().await {
                inspection.note(*name, &Extent::Segment(*segment), error)?;
            }
        }
        Ok(())
    }

    async fn read(&self, segment: &RemoteSegment) -> Result<()> {
        let bucket = &self.lead.shared.bucket;
        let index = bucket.index(segment).await?;
        if self.depth != Depth::Records {
            return Ok(());
        }

        let spans: Vec<_> = index.blocks.iter().map(|block| block.span).collect();
        for run in spans.chunks(BLOCKS_PER_REQUEST_MIN) {
            for block in bucket.open(segment, run).await? {
                batches(&block).try_for_each(|batch| batch?.check_crc()).map_err(Error::unreadable(&segment.object))?;
            }
        }
        Ok(())
    }
}
