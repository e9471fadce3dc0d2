//! A node's part in a round: it uploads its partitions up to the cut.
//!
//! A partition with few records after its remote segments adds a *piece* to a *pack*, an object that it shares with
//! others. Only cuts refer to pieces. The replicas keep those records, and another leader packs them again.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;

use bytes::Bytes;
use futures::{StreamExt as _, stream};
use thalweg_protocol::records::batches;
use thalweg_protocol::{KafkaOffset, TimestampMs};
use thalweg_raft_types::remote::RemoteSegment;
use thalweg_raft_types::{GroupId, Limit};
use thalweg_replica::orders::remote::{Order, Standing};
use thalweg_service::cluster::Cluster as _;
use thalweg_storage::object::Part;

use super::Uploader;
use super::audit::check_recovered;
use super::catalog::Ends;
use super::plan::must_erase;
use super::segments::TABLE_OBJECT_BYTES_MIN;
use crate::limits::{CONCURRENCY, PACKED_AGE_MAX_MS, PIECES_PER_LEVEL, POLL_INTERVAL, SCAN_INTERVAL};
use crate::{Error, Result, Site};

/// The partitions that could not be saved.
pub(super) type Failures = BTreeMap<GroupId, Error>;

#[derive(Clone, Copy)]
pub(super) struct Piece {
    pub(super) segment: RemoteSegment,
    /// The [`Standing::rewrites`] with which it was read.
    rewrites: u64,
    /// The number of times that its oldest records were packed again.
    level: u8,
    /// The date at which its oldest records were first packed.
    first_packed: TimestampMs,
}

/// The upload that a partition needs for a cut.
enum Need {
    Nothing,
    /// A piece of this level after the kept ones.
    Piece {
        kept: Vec<Piece>,
        level: u8,
    },
    /// Objects of its own.
    Objects,
}

/// A piece that is yet to be read.
struct Wanted {
    leader: Standing,
    from: KafkaOffset,
    up_to: KafkaOffset,
    /// The earlier pieces that stay.
    kept: Vec<Piece>,
    level: u8,
}

/// A piece that is yet to be packed.
struct Loaded {
    wanted: Wanted,
    chunks: Vec<Bytes>,
    part: Part,
}

impl Piece {
    /// Whether it may have records that `max.compaction.lag.ms` has erased.
    fn must_erase(&self, leader: &Standing) -> bool {
        let is_rewritten = self.rewrites != leader.rewrites && self.segment.base_offset < leader.compacted_end;
        is_rewritten && leader.policy.has_erasure_deadline
    }
}

/// The pieces that stay beside the next one, and its level. A partition so has a logarithmic number of them.
fn absorb(mut pieces: Vec<Piece>) -> (Vec<Piece>, u8) {
    let per_level = Limit::PiecesPerLevel.of(PIECES_PER_LEVEL);
    let mut level = 0;
    while pieces.iter().rev().take_while(|piece| piece.level == level).count() + 1 >= per_level {
        pieces.truncate(pieces.len() + 1 - per_level);
        level += 1;
    }
    Limit::PiecesPerLevel.count_if(|| level > 0);
    (pieces, level)
}

impl<S: Site> Uploader<S> {
    /// The pieces that continue the partition's remote segments.
    pub(super) fn pieces(&self, leader: &Standing, owner: u64) -> Vec<Piece> {
        let later =
            |piece: &Piece| Some(Piece { segment: piece.segment.within(leader.remote_end, leader.end)?, ..*piece });
        let pieces: Vec<_> = self.tenure(leader, |tenure| tenure.pieces.iter().filter_map(later).collect());
        let continues =
            |first: &Piece| first.segment.base_offset == leader.remote_end && first.segment.object.owner == owner;
        if pieces.first().is_some_and(continues) { pieces } else { Vec::new() }
    }

    /// Uploads the partitions up to their ends. Only trouble that concerns them all is an error.
    pub(super) async fn save(&self, ends: &Ends, owner: u64) -> Result<Failures> {
        self.shared.bucket.check_mark(owner).await.inspect_err(|_| self.checked.set(None))?;
        let led = self.shared.site.scan(None).await?;
        let covering = led.into_iter().filter_map(|leader| {
            let end = KafkaOffset(ends.of(&leader)?.offset);
            Some(async move { (leader.group, self.cover(leader, end, owner).await) })
        });
        let mut covering = stream::iter(covering).buffer_unordered(Limit::StoreRequests.of(CONCURRENCY));

        let mut wanted = Vec::new();
        let mut failures = Failures::new();
        while let Some((group, outcome)) = covering.next().await {
            match outcome {
                Ok(piece) => wanted.extend(piece),
                Err(error) => drop(failures.insert(group, error)),
            }
        }
        self.pack(wanted, &mut failures).await?;
        Ok(failures)
    }

    /// Uploads a partition's records up to `end` if they are many, and otherwise returns its next piece.
    async fn cover(&self, mut leader: Standing, end: KafkaOffset, owner: u64) -> Result<Option<Wanted>> {
        if Box::pin(check_recovered(self, &leader)).await? {
            leader = self.ask(&leader, Order::Look).await?;
        }
        while self.awaits_compaction(&leader) {
            self.ask(&leader, Order::WakeCleaner).await?;
            self.shared.site.sleep(SCAN_INTERVAL).await;
            leader = self.ask(&leader, Order::Look).await?;
        }

        loop {
            match self.need(&leader, end, owner) {
                Need::Nothing => return Ok(None),
                Need::Piece { kept, level } => {
                    let from = kept_end(&leader, &kept);
                    let wanted = Wanted { leader, from, up_to: end, kept, level };
                    if wanted.leader.policy.has_erasure_deadline {
                        return Box::pin(self.pack_alone(wanted)).await.map(|()| None);
                    }
                    return Ok(Some(wanted));
                }
                Need::Objects => {}
            }

            if let Some(_lock) = self.lock(leader.group) {
                leader = self.ask(&leader, Order::Look).await?;
                if !leader.is_start_pending {
                    return Box::pin(self.upload_for_cut(&leader, end)).await.map(|()| None);
                }
            }
            self.shared.site.sleep(POLL_INTERVAL).await;
            leader = self.ask(&leader, Order::Look).await?;
        }
    }

    fn awaits_compaction(&self, leader: &Standing) -> bool {
        let site = &self.shared.site;
        site.settings().log_cleaner.enable && self.tenure(leader, |tenure| tenure.awaits_first_pass(site.now()))
    }

    fn need(&self, leader: &Standing, end: KafkaOffset, owner: u64) -> Need {
        if must_erase(leader, self.freshness(leader)) {
            return Need::Objects;
        }
        if leader.remote_end >= end {
            return Need::Nothing;
        }

        let mut pieces = self.pieces(leader, owner);
        let now_ms = self.shared.site.date_ms();
        if pieces.first().is_some_and(|oldest| now_ms - oldest.first_packed.0 > PACKED_AGE_MAX_MS) {
            return Need::Objects;
        }
        if pieces.iter().any(|piece| piece.must_erase(leader)) {
            pieces.clear();
        }
        if kept_end(leader, &pieces) >= end {
            return Need::Nothing;
        }

        let (mut kept, level) = absorb(pieces);
        if !leader.can_continue_at(kept_end(leader, &kept)) {
            kept.clear();
        }
        let is_small = leader.waiting_bytes < self.piece_bytes_max(leader) as u64;
        let continues_list = leader.segments == 0 || leader.can_continue_at(kept_end(leader, &kept));
        if is_small && continues_list { Need::Piece { kept, level } } else { Need::Objects }
    }

    /// An erasure uploads all of a partition's pieces again.
    fn piece_bytes_max(&self, leader: &Standing) -> usize {
        let packed_bytes = self.shared.sizes.packed_bytes;
        if leader.policy.has_erasure_deadline { packed_bytes.min(TABLE_OBJECT_BYTES_MIN) } else { packed_bytes }
    }

    /// The caller holds the partition's lock.
    async fn upload_for_cut(&self, leader: &Standing, end: KafkaOffset) -> Result<()> {
        if must_erase(leader, self.freshness(leader)) {
            return self.refresh(leader, &BTreeSet::new()).await;
        }
        self.upload(leader, end, usize::MAX).await
    }

    async fn read_piece(&self, wanted: Wanted) -> Result<Loaded> {
        let leader = &wanted.leader;
        let mut chunks = Vec::new();
        let mut next = wanted.from;
        while next < wanted.up_to {
            let read = self.read(leader, next, wanted.up_to).await?;
            let last = read.last().and_then(|chunk| batches(chunk).last()?.ok());
            next = last.map_or(wanted.up_to, |batch| batch.header.next_offset());
            chunks.extend(read);
            if chunks.iter().map(Bytes::len).sum::<usize>() > self.shared.sizes.object_bytes {
                // The estimate was far too low.
                let _lock = self.lock(leader.group).ok_or(Error::Moved)?;
                let leader = self.ask(leader, Order::Look).await?;
                if !leader.is_start_pending {
                    Box::pin(self.upload_for_cut(&leader, wanted.up_to)).await?;
                }
                return Err(Error::Moved);
            }
        }

        let part = self.part(leader, wanted.from, wanted.up_to).await?;
        // The holder of the lock may still need compaction to wait.
        if leader.compacted_end > wanted.from
            && let Some(_lock) = self.lock(leader.group)
        {
            self.ask(leader, Order::ReleaseCompaction).await?;
        }
        Ok(Loaded { wanted, chunks, part })
    }

    /// In a shared pack, another partition's piece would keep erased bytes in the store, and in later backups.
    async fn pack_alone(&self, wanted: Wanted) -> Result<()> {
        let mut failures = Failures::new();
        self.pack(vec![wanted], &mut failures).await?;
        failures.into_values().next().map_or(Ok(()), Err)
    }

    async fn pack(&self, wanted: Vec<Wanted>, failures: &mut Failures) -> Result<()> {
        let at_once = Limit::StoreRequests.for_demand(wanted.len(), CONCURRENCY);
        let reads = stream::iter(wanted).map(async |wanted| (wanted.leader.group, self.read_piece(wanted).await));
        let mut loaded = pin!(reads.buffer_unordered(at_once).filter_map(|(group, outcome)| {
            std::future::ready(outcome.map_err(|error| failures.insert(group, error)).ok())
        }));

        let mut next = loaded.next().await;
        while next.is_some() {
            let mut draft = self.draft().await?;
            let mut packed = Vec::new();
            while draft.writer.size_bytes() < self.shared.sizes.object_bytes - self.shared.sizes.packed_bytes
                && let Some(Loaded { mut wanted, chunks, part }) = next.take()
            {
                for batch in chunks.iter().flat_map(|chunk| batches(chunk)) {
                    let batch = batch.map_err(|error| Error::Unavailable(error.to_string()))?;
                    draft.writer.push(&batch.header, batch.bytes);
                }
                let absorbed = self.pieces(&wanted.leader, draft.writer.id().owner).get(wanted.kept.len()).copied();
                wanted.kept.push(Piece {
                    first_packed: absorbed.map_or(part.created, |oldest| oldest.first_packed),
                    segment: draft.writer.end_part(part),
                    rewrites: wanted.leader.rewrites,
                    level: wanted.level,
                });
                packed.push(wanted);
                next = loaded.next().await;
            }

            let _in_flight = self.put(draft).await?;
            for Wanted { leader, kept, .. } in packed {
                self.tenure(&leader, |tenure| tenure.pieces = kept);
            }
        }
        Ok(())
    }
}

fn kept_end(leader: &Standing, kept: &[Piece]) -> KafkaOffset {
    kept.last().map_or(leader.remote_end, |last| last.segment.next_offset)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_day_of_rounds_leaves_few_pieces() {
        let (mut pieces, mut most) = (Vec::new(), 0);
        for _ in 0..24 * 60 {
            let level;
            (pieces, level) = absorb(pieces);
            pieces.push(Piece {
                segment: RemoteSegment::default(),
                rewrites: 0,
                level,
                first_packed: TimestampMs::NONE,
            });
            most = most.max(pieces.len());
        }
        assert_eq!(most, 15);
    }
}
