//! Makes a compacted log's remote segments equal to the log, and uploads only those that differ (ADR 0059).
//!
//! **Invariant:** one entry replaces them all. Half of a refresh could keep a value whose tombstone is gone.

use std::collections::BTreeSet;
use std::ops::Range;
use std::pin::pin;
use std::time::Duration;

use futures::TryStreamExt as _;
use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::batches;
use thalweg_raft_types::remote::{Extent, ObjectId, RemoteChange, RemoteSegment};
use thalweg_replica::orders::remote::{Order, Standing};
use thalweg_service::cluster::Cluster as _;
use thalweg_service::tasks::unless;
use thalweg_storage::object::{Block, Cipher};

use super::Uploader;
use crate::{Error, Result, Site};

/// A smaller segment is uploaded again with a changed neighbour, so that small ones do not pile up.
const KEPT_BYTES_MIN: u32 = 16 << 10;
/// A quarter of the time for which a hold keeps compaction away.
const HOLD_RENEWAL_INTERVAL: Duration = Duration::from_secs(5);

/// The ranges of `log` to upload, given its unchanged segments in order. Removes the segments that they include.
fn changed_ranges(log: Range<KafkaOffset>, kept: &mut Vec<RemoteSegment>) -> Vec<Range<KafkaOffset>> {
    let mut ranges = Vec::new();
    let mut up_to = log.end;
    for segment in std::mem::take(kept).into_iter().rev() {
        if segment.next_offset < up_to {
            if segment.size_bytes < KEPT_BYTES_MIN {
                continue;
            }
            ranges.push(segment.next_offset..up_to);
        }
        up_to = segment.base_offset;
        kept.push(segment);
    }
    if log.start < up_to {
        ranges.push(log.start..up_to);
    }

    kept.reverse();
    ranges.reverse();
    ranges
}

/// Compares batches with a segment's blocks by their checksums, so that no block is downloaded. Sans-IO.
struct Comparison<'a> {
    cipher: Cipher,
    /// Those that are yet to be matched.
    blocks: &'a [Block],
    batches: Vec<u8>,
}

impl Comparison<'_> {
    /// Returns false once a difference shows.
    fn push(&mut self, next_offset: KafkaOffset, batch: &[u8]) -> bool {
        let Some((block, later)) = self.blocks.split_first() else { return false };
        self.batches.extend_from_slice(batch);
        if next_offset < block.next_offset {
            return self.batches.len() < block.span.len as usize;
        }

        self.blocks = later;
        // This repeats the block's nonce, so the sealed bytes must never be stored or sent.
        let (span, _) = self.cipher.seal(std::mem::take(&mut self.batches), block.span.position);
        span == block.span
    }
}

impl<S: Site> Uploader<S> {
    /// Afterwards the list reaches the log's end, and names none of `faulty`. The caller holds the partition's lock.
    pub(super) async fn refresh(&self, leader: &Standing, faulty: &BTreeSet<ObjectId>) -> Result<()> {
        // A pass of compaction would void the uploads, however long they have made progress.
        let renewals = async {
            loop {
                self.shared.site.sleep(HOLD_RENEWAL_INTERVAL).await;
                if self.ask(leader, Order::HoldCompaction).await.is_err() {
                    break;
                }
            }
        };
        unless(renewals, self.replace_changed(leader, faulty)).await.ok_or(Error::Moved)??;

        let now = self.shared.site.now();
        self.tenure(leader, |tenure| tenure.note_refresh(leader, now));
        self.ask(leader, Order::ReleaseCompaction).await.map(drop)
    }

    async fn replace_changed(&self, leader: &Standing, faulty: &BTreeSet<ObjectId>) -> Result<()> {
        let mut segments = self.unchanged_segments(leader, faulty).await?;
        let changed = changed_ranges(leader.log_start..leader.end, &mut segments);
        let mut in_flight = Vec::new();
        for offsets in &changed {
            let mut uploads = pin!(self.uploads(leader, offsets.clone(), usize::MAX));
            while let Some((segment, member)) = uploads.try_next().await? {
                segments.push(segment);
                in_flight.push(member);
            }
        }

        // A rewrite of a later part may have relied on one of an earlier part.
        if self.ask(leader, Order::Look).await?.rewrites != leader.rewrites {
            return Err(Error::Moved);
        }
        if let Some((first, last)) = changed.first().zip(changed.last()) {
            segments.retain(|segment| (first.start..last.end).contains(&segment.base_offset));
            segments.sort_by_key(|segment| segment.base_offset);
            let is_adjacent = segments.is_sorted_by(|one, next| one.next_offset == next.base_offset);
            assert!(is_adjacent, "a refresh must not leave a hole in the list");
            self.record(leader, RemoteChange::Add(segments)).await?;
        }
        Ok(())
    }

    async fn unchanged_segments(&self, leader: &Standing, faulty: &BTreeSet<ObjectId>) -> Result<Vec<RemoteSegment>> {
        let mut unchanged = Vec::new();
        let mut walk = self.list(leader).await?.slice(leader.log_start, leader.end).walk();
        while let Some(extent) = walk.next() {
            if extent.next_offset() <= leader.log_start || faulty.contains(&extent.object()) {
                continue;
            }
            let outcome = match extent {
                Extent::Page(page) => self.shared.pages.open(&page).await.map(|list| walk.enter(&list)),
                Extent::Segment(segment) => {
                    let compared = self.is_unchanged(leader, &segment).await;
                    compared.map(|is_unchanged| unchanged.extend(is_unchanged.then_some(segment)))
                }
            };
            // An unreadable object is replaced like a changed one.
            if !outcome.as_ref().is_err_and(Error::is_fault) {
                outcome?;
            }
        }
        Ok(unchanged)
    }

    /// Whether the segment's part has exactly the log's batches of its offsets.
    async fn is_unchanged(&self, leader: &Standing, segment: &RemoteSegment) -> Result<bool> {
        let Ok(cipher) = self.shared.site.keys().for_reading(segment.object, segment.key) else { return Ok(false) };
        let index = self.shared.bucket.index(segment).await?;
        let mut comparison = Comparison { cipher, blocks: &index.blocks, batches: Vec::new() };

        let mut next = segment.base_offset.max(leader.log_start);
        while next < segment.next_offset {
            let chunks = self.read(leader, next, segment.next_offset).await?;
            if chunks.is_empty() {
                break;
            }
            for batch in chunks.iter().flat_map(|chunk| batches(chunk)) {
                let batch = batch.map_err(|error| Error::Unavailable(error.to_string()))?;
                next = batch.header.next_offset();
                if !comparison.push(next, batch.bytes) {
                    return Ok(false);
                }
            }
        }
        Ok(comparison.blocks.is_empty())
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use thalweg_storage::object::Keys;

    use super::*;

    /// Each offset has 4 KiB.
    fn changed(log: Range<i64>, kept: &[[i64; 2]]) -> Vec<[i64; 2]> {
        let segment = |&[base, next]: &[i64; 2]| RemoteSegment {
            base_offset: KafkaOffset(base),
            next_offset: KafkaOffset(next),
            size_bytes: ((next - base) as u32) << 12,
            ..RemoteSegment::default()
        };
        let mut kept = kept.iter().map(segment).collect();
        let ranges = changed_ranges(KafkaOffset(log.start)..KafkaOffset(log.end), &mut kept);
        ranges.iter().map(|range| [range.start.0, range.end.0]).collect()
    }

    #[test]
    fn only_changes_and_their_small_neighbours_are_uploaded() {
        assert!(changed(3..21, &[[0, 20], [20, 21]]).is_empty());
        assert_eq!(changed(3..50, &[]), [[3, 50]]);
        assert_eq!(changed(0..50, &[[10, 20], [30, 40]]), [[0, 10], [20, 30], [40, 50]]);
        assert_eq!(changed(0..50, &[[0, 1], [1, 20], [20, 21], [21, 22]]), [[20, 50]]);
    }

    #[test]
    fn a_comparison_finds_any_other_batch() {
        let keys = Keys::parse(&"a".repeat(64)).unwrap();
        let cipher = || keys.for_writing(ObjectId::default());
        let (span, _) = cipher().seal(b"onetwo".to_vec(), 70);
        let blocks = [Block { next_offset: KafkaOffset(2), max_timestamp: Default::default(), span }];
        let equals = |batches: &[&str]| {
            let mut comparison = Comparison { cipher: cipher(), blocks: &blocks, batches: Vec::new() };
            let fits =
                batches.iter().zip(1..).all(|(batch, next)| comparison.push(KafkaOffset(next), batch.as_bytes()));
            fits && comparison.blocks.is_empty()
        };
        assert!(equals(&["one", "two"]));
        assert!(!equals(&["one", "TWO"]));
        assert!(!equals(&["one"]));
        assert!(!equals(&["one", "two", "three"]));
    }
}
