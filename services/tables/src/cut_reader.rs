//! The batches of a partition that lie between two cuts.
//!
//! A record counts from the cut that has its offset, and one of a transaction from the cut that has its commit. Before
//! an end's stable offset the leader names the aborted batches. After it, the markers up to the end tell.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;
use rustc_hash::FxHashMap;
use thalweg_messages::link::End;
use thalweg_protocol::records::{BatchHeader, BatchView, ControlRecord, Marker, RecordError, batches};
use uuid::Uuid;

use crate::{Error, Fetch, Result, Site};

const FETCH_BYTES: usize = 4 << 20;
/// Those of other transactions while one is open.
const MARKERS_MAX: usize = 2_000_000;
const MARKER_BYTES_MAX: usize = 4096;

#[derive(Clone, Copy)]
pub(crate) struct Partition {
    pub(crate) topic_id: Uuid,
    pub(crate) index: i32,
}

pub(crate) enum Event {
    Batch {
        bytes: Bytes,
        /// Earlier records of the batch do not count.
        from: i64,
        /// The earlier cut had it.
        is_repeated: bool,
    },
    /// The partition no longer has these offsets.
    Gap(Range<i64>),
}

pub(crate) struct CutReader {
    pages: Pages,
    from: End,
    to: End,
    /// The markers after the stable offset of each cut.
    earlier: Markers,
    later: Markers,
}

/// The batches of a range of offsets, with markers and aborted ones.
struct Pages {
    partition: Partition,
    offsets: Range<i64>,
    /// The batches before it are read as committed.
    stable: i64,
    /// Each tells whether the leader has named it as aborted.
    queued: VecDeque<(BatchHeader, Bytes, bool)>,
    /// The offsets that have had no record.
    vacant: u64,
}

enum Item {
    Batch { header: BatchHeader, bytes: Bytes, from: i64, is_aborted: bool },
    Gap(Range<i64>),
}

/// By producer id, in the order of their offsets.
#[derive(Default)]
struct Markers(FxHashMap<i64, Vec<(i64, Marker)>>);

impl CutReader {
    pub(crate) async fn open(site: &impl Site, partition: Partition, from: End, to: End) -> Result<Self> {
        assert!(from.offset <= to.offset, "a table never goes back without a rewind");
        let to = End { stable: to.stable.max(from.stable), ..to };
        Ok(Self {
            earlier: Markers::read(site, partition, from).await?,
            later: Markers::read(site, partition, to).await?,
            pages: Pages::new(partition, from.stable..to.offset, to.stable),
            from,
            to,
        })
    }

    /// The offset after the last batch or gap that it has returned or passed.
    pub(crate) const fn position(&self) -> i64 {
        self.pages.offsets.start
    }

    /// The end of what was returned, if a later reader can continue there.
    pub(crate) fn resting_place(&self) -> Option<End> {
        let offset = self.position();
        (self.from.offset..=self.to.stable).contains(&offset).then_some(End::at(offset))
    }

    /// The number of offsets whose records compaction has removed, since the last call.
    pub(crate) fn take_compacted(&mut self) -> u64 {
        std::mem::take(&mut self.pages.vacant)
    }

    pub(crate) const fn end(&self) -> End {
        self.to
    }

    pub(crate) async fn next(&mut self, site: &impl Site) -> Result<Option<Event>> {
        loop {
            match self.pages.next(site).await? {
                None => return Ok(None),
                Some(Item::Gap(offsets)) => return Ok(Some(Event::Gap(offsets))),
                Some(Item::Batch { header, bytes, from, is_aborted }) => {
                    let has_records = !header.attributes.is_control() && header.records_count > 0;
                    if has_records && !is_aborted && self.later.admit(&header, self.to) {
                        let is_repeated = from < self.from.offset && self.earlier.admit(&header, self.from);
                        return Ok(Some(Event::Batch { bytes, from, is_repeated }));
                    }
                }
            }
        }
    }
}

impl Markers {
    async fn read(site: &impl Site, partition: Partition, end: End) -> Result<Self> {
        let mut pages = Pages::new(partition, end.stable..end.offset, 0);
        let (mut markers, mut count) = (Self::default(), 0);
        while let Some(item) = pages.next(site).await? {
            let Item::Batch { header, bytes, .. } = item else { continue };
            let batch = BatchView { header, bytes: &bytes };
            let Some(marker) = marker_of(&batch).map_err(|error| pages.failure(error))? else { continue };

            count += 1;
            if count > MARKERS_MAX {
                return Err(pages.failure(format_args!("the transaction from offset {} is open too long", end.stable)));
            }
            markers.0.entry(header.producer_id.0).or_default().push((header.base_offset.0, marker));
        }
        Ok(markers)
    }

    /// Whether a batch before this end counts there, unless it lies before the stable offset and is aborted.
    fn admit(&self, batch: &BatchHeader, end: End) -> bool {
        if !batch.attributes.is_transactional() || batch.base_offset.0 < end.stable {
            return true;
        }
        let own = self.0.get(&batch.producer_id.0).map_or(&[][..], Vec::as_slice);
        let next = own.get(own.partition_point(|(offset, _)| *offset < batch.base_offset.0));
        next.is_some_and(|(_, marker)| *marker == Marker::Commit)
    }
}

fn marker_of(batch: &BatchView<'_>) -> Result<Option<Marker>, RecordError> {
    if !batch.header.attributes.is_control() {
        return Ok(None);
    }
    let Some(record) = batch.records(MARKER_BYTES_MAX)?.next() else { return Ok(None) };
    Ok(match ControlRecord::parse(&record?)? {
        ControlRecord::TransactionEnd { marker, .. } => Some(marker),
        ControlRecord::Other { .. } => None,
    })
}

impl Pages {
    const fn new(partition: Partition, offsets: Range<i64>, stable: i64) -> Self {
        Self { partition, offsets, stable, queued: VecDeque::new(), vacant: 0 }
    }

    /// Passes the offsets before `end`, which have so many records.
    fn pass(&mut self, end: i64, records: i64) {
        let counted = end.min(self.offsets.end) - self.offsets.start;
        self.vacant += u64::try_from(counted - records).unwrap_or(0);
        self.offsets.start = end;
    }

    async fn next(&mut self, site: &impl Site) -> Result<Option<Item>> {
        if self.queued.is_empty()
            && !self.offsets.is_empty()
            && let Some(gap) = self.fetch(site).await?
        {
            return Ok(Some(Item::Gap(gap)));
        }

        let next = self.queued.pop_front().filter(|(header, ..)| header.base_offset.0 < self.offsets.end);
        let Some((header, bytes, is_aborted)) = next.filter(|_| !self.offsets.is_empty()) else {
            self.pass(self.offsets.end, 0);
            return Ok(None);
        };
        let from = self.offsets.start.max(header.base_offset.0);
        self.pass(header.next_offset().0, i64::from(header.records_count).max(header.attributes.is_control().into()));
        Ok(Some(Item::Batch { header, bytes, from, is_aborted }))
    }

    /// Queues at least one batch, or else passes a gap.
    async fn fetch(&mut self, site: &impl Site) -> Result<Option<Range<i64>>> {
        let Partition { topic_id, index: partition } = self.partition;
        let offset = self.offsets.start;
        let is_committed = offset < self.stable;
        let page = site.fetch(Fetch { topic_id, partition, offset, is_committed, bytes_max: FETCH_BYTES }).await?;
        if page.log_start > offset {
            self.offsets.start = page.log_start.min(self.offsets.end);
            return Ok(Some(offset..self.offsets.start));
        }

        for batch in batches(&page.records) {
            let BatchView { header, bytes } = batch.map_err(|error| self.failure(error))?;
            if header.next_offset().0 > offset {
                let is_aborted = page.aborted.contains(&header.base_offset.0);
                self.queued.push_back((header, page.records.slice_ref(bytes), is_aborted));
            }
        }
        if self.queued.is_empty() { Err(self.failure("its leader has no records there")) } else { Ok(None) }
    }

    fn failure(&self, reason: impl ToString) -> Error {
        Error::Partition { partition: self.partition.index, offset: self.offsets.start, reason: reason.to_string() }
    }
}
