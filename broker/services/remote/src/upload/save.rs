//! A node's part in a round: it uploads its partitions up to the cut, and makes a catalog of them.
//!
//! A partition with few records after its remote segments adds a *piece* to a *pack*, an object that it shares with
//! others. Only cuts refer to pieces. The replicas keep those records, and another leader packs them again.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use thalweg_protocol::lean::LeanCollect as _;
use thalweg_protocol::records::batches;
use thalweg_protocol::remote::{SavedEnd, StoreReply};
use thalweg_protocol::{KafkaOffset, TimestampMs};
use thalweg_raft_types::remote::RemoteSegment;
use thalweg_raft_types::{GroupId, Limit, Term};
use thalweg_replica::orders::remote::{Holding, Order, Standing};
use thalweg_service::cluster::Cluster as _;
use thalweg_service::tasks::Task;
use thalweg_storage::object::Part;

use super::Uploader;
use crate::limits::{CATALOG_PIECE_BYTES, CONCURRENCY, PACKED_AGE_MAX_MS, PIECES_PER_LEVEL, POLL_INTERVAL};
use crate::point::{Catalog, SavedPartition};
use crate::{Error, Result, Site};

#[derive(Default)]
pub(super) struct Saves {
    /// The pieces of each partition, oldest first, with the term in which they were read.
    packed: RefCell<BTreeMap<GroupId, (Term, Vec<Piece>)>>,
    current: RefCell<Option<Save>>,
}

struct Save {
    round: u64,
    catalog: Option<Result<Bytes>>,
    _task: Task,
}

#[derive(Clone, Copy)]
struct Piece {
    segment: RemoteSegment,
    /// The number of times that its oldest records were packed again.
    level: u8,
    /// The date at which its oldest records were first packed.
    first_packed: TimestampMs,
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

impl Saves {
    pub(super) fn keep_only(&self, led: &BTreeSet<GroupId>) {
        self.packed.borrow_mut().retain(|group, _| led.contains(group));
    }

    /// The pieces that continue the partition's remote segments.
    fn pieces(&self, leader: &Standing, owner: u64) -> Vec<Piece> {
        let packed = self.packed.borrow();
        let all = packed.get(&leader.group).filter(|(term, _)| *term == leader.term).into_iter().flat_map(|it| &it.1);
        let later = |it: &Piece| Some(Piece { segment: it.segment.within(leader.remote_end, leader.end)?, ..*it });
        let pieces: Vec<_> = all.filter_map(later).collect();
        let first = pieces.first().map(|first| (first.segment.base_offset, first.segment.object.owner));
        if first == Some((leader.remote_end, owner)) { pieces } else { Vec::new() }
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
    /// Ends the save of any earlier round.
    pub(crate) fn start_save(self: &Rc<Self>, round: u64, ends: Vec<SavedEnd>) {
        let uploader = Rc::clone(self);
        let task = Task::spawn(&*self.shared.site, async move {
            let catalog = uploader.save(&ends).await.map(|catalog| catalog.encode());
            if let Some(save) = uploader.saves.current.borrow_mut().as_mut().filter(|save| save.round == round) {
                save.catalog = Some(catalog);
            }
        });
        self.saves.current.replace(Some(Save { round, catalog: None, _task: task }));
    }

    pub(crate) fn catalog(&self, round: u64, position: usize) -> Result<StoreReply> {
        let mut current = self.saves.current.borrow_mut();
        let gone = || Error::Unavailable("the node has restarted, or begun a later round".to_owned());
        let Some(catalog) = current.as_ref().filter(|save| save.round == round).ok_or_else(gone)?.catalog.clone()
        else {
            return Ok(StoreReply::Running("uploading".to_owned()));
        };
        let catalog = catalog?;
        let rest = catalog.get(position..).unwrap_or_default();
        let piece_bytes = Limit::CatalogPieceBytes.for_demand(rest.len(), CATALOG_PIECE_BYTES);
        let is_last = rest.len() <= piece_bytes;
        current.take_if(|_| is_last);
        Ok(StoreReply::Catalog { piece: BASE64_STANDARD.encode(rest.get(..piece_bytes).unwrap_or(rest)), is_last })
    }

    async fn save(&self, ends: &[SavedEnd]) -> Result<Catalog> {
        let (site, owner) = (&self.shared.site, self.shared.owner()?);
        let ends: BTreeMap<_, _> = ends.iter().map(|it| ((GroupId(it.group), Term(it.term)), it.end)).lean_collect();
        self.shared.bucket.check_mark(owner).await.inspect_err(|_| self.checked.set(None))?;
        let led = site.scan().await?.into_iter();
        let led = led.filter_map(|it| Some((KafkaOffset(ends.get(&(it.group, it.term))?.offset), it)));
        let covering = stream::iter(led).map(|(end, leader)| self.cover(leader, end, owner));
        let wanted: Vec<_> = covering.buffer_unordered(Limit::StoreRequests.of(CONCURRENCY)).try_collect().await?;
        self.pack(wanted.into_iter().flatten().collect()).await?;

        // In this order, because an object leaves the flight only once its partition lists it.
        let mut catalog = Catalog { others: self.in_flight.borrow().clone(), ..Catalog::default() };
        let inventory = site.inventory().await?;
        catalog.terms = inventory.terms;
        for holding in inventory.led {
            let (group, term) = (holding.standing.group, holding.standing.term);
            let pieces: Vec<_> = self.saves.pieces(&holding.standing, owner).iter().map(|it| it.segment).collect();
            let saved = saved(&holding, &pieces, ends.get(&(group, term)).copied())?;
            let listed: BTreeSet<_> = saved.segments.iter().map(|segment| segment.object).collect();
            let all = holding.segments.iter().chain(&holding.proposed).chain(&pieces).map(|segment| segment.object);
            catalog.others.extend(all.filter(|object| !listed.contains(object)));
            catalog.led.push((group.0, term.0, saved));
        }
        Ok(catalog)
    }

    /// Uploads a partition's records up to `end` if they are many, and otherwise returns its next piece.
    async fn cover(&self, mut leader: Standing, end: KafkaOffset, owner: u64) -> Result<Option<Wanted>> {
        let (site, packed_bytes) = (&self.shared.site, self.shared.sizes.packed_bytes as u64);
        loop {
            if leader.remote_end >= end {
                return Ok(None);
            }
            let pieces = self.saves.pieces(&leader, owner);
            let is_old = pieces.first().is_some_and(|it| site.date_ms() - it.first_packed.0 > PACKED_AGE_MAX_MS);
            if pieces.last().is_some_and(|last| last.segment.next_offset >= end) && !is_old {
                return Ok(None);
            }
            let (mut kept, level) = absorb(pieces);
            if leader.must_replace(kept_end(&leader, &kept)) {
                kept.clear();
            }
            let from = kept_end(&leader, &kept);
            let is_small = leader.waiting_bytes < packed_bytes && !is_old;
            if is_small && (leader.segments == 0 || !leader.must_replace(from)) {
                return Ok(Some(Wanted { leader, from, up_to: end, kept, level }));
            }
            if let Some(_lock) = self.lock(leader.group) {
                leader = self.ask(&leader, Order::Look).await?;
                if !leader.is_start_pending {
                    return self.upload(&leader, end, usize::MAX).await.map(|()| None);
                }
            }
            site.sleep(POLL_INTERVAL).await;
            leader = self.ask(&leader, Order::Look).await?;
        }
    }

    async fn read_piece(&self, wanted: Wanted) -> Result<(Wanted, Vec<Bytes>, Part)> {
        let (mut all, mut next, mut size_bytes) = (Vec::new(), wanted.from, 0);
        while next < wanted.up_to {
            let chunks = self.read(&wanted.leader, next, wanted.up_to).await?;
            let last = chunks.last().and_then(|chunk| batches(chunk).last()?.ok());
            next = last.map_or(wanted.up_to, |batch| batch.header.next_offset());
            size_bytes += chunks.iter().map(Bytes::len).sum::<usize>();
            all.extend(chunks);
            if size_bytes > self.shared.sizes.object_bytes {
                // The estimate was far too low.
                let _lock = self.lock(wanted.leader.group).ok_or(Error::Moved)?;
                self.upload(&self.ask(&wanted.leader, Order::Look).await?, wanted.up_to, usize::MAX).await?;
                return Err(Error::Moved);
            }
        }
        let part = self.part(&wanted.leader, wanted.from, wanted.up_to).await?;
        Ok((wanted, all, part))
    }

    async fn pack(&self, wanted: Vec<Wanted>) -> Result<()> {
        let at_once = Limit::StoreRequests.for_demand(wanted.len(), CONCURRENCY);
        let mut pieces = stream::iter(wanted).map(|it| self.read_piece(it)).buffer_unordered(at_once);
        let mut next = pieces.try_next().await?;
        while next.is_some() {
            let (mut draft, mut packed) = (self.draft().await?, Vec::new());
            while draft.writer.size_bytes() < self.shared.sizes.object_bytes - self.shared.sizes.packed_bytes
                && let Some((Wanted { leader, mut kept, level, .. }, chunks, part)) = next.take()
            {
                for batch in chunks.iter().flat_map(|chunk| batches(chunk)) {
                    let batch = batch.map_err(|error| Error::Unavailable(error.to_string()))?;
                    draft.writer.push(&batch.header, batch.bytes);
                }
                let absorbed = self.saves.pieces(&leader, draft.writer.id().owner).get(kept.len()).copied();
                let first_packed = absorbed.map_or(part.created, |oldest| oldest.first_packed);
                kept.push(Piece { segment: draft.writer.end_part(part), level, first_packed });
                packed.push((leader.group, (leader.term, kept)));
                next = pieces.try_next().await?;
            }
            let _in_flight = self.put(draft).await?;
            self.saves.packed.borrow_mut().extend(packed);
        }
        Ok(())
    }
}

fn kept_end(leader: &Standing, kept: &[Piece]) -> KafkaOffset {
    kept.last().map_or(leader.remote_end, |last| last.segment.next_offset)
}

/// The partition as a cut has it. Without `end`, it has a tiered topic's settled records, and none of another topic.
fn saved(
    holding: &Holding,
    pieces: &[RemoteSegment],
    end: Option<thalweg_protocol::link::End>,
) -> Result<SavedPartition> {
    let Holding { standing, segments, epochs, .. } = holding;
    if matches!(standing.seed, Some((_, true))) {
        return Err(Error::Unavailable("a partition is being restored".to_owned()));
    }
    // Compaction has then removed records in favour of some that the cut lacks.
    if end.is_some_and(|end| standing.compaction_reach.0 > end.stable) {
        return Err(Error::Moved);
    }
    let settled = segments.last().filter(|_| standing.policy.is_tiered).map(|last| last.stable_offset);
    let end = end.map(|end| KafkaOffset(end.offset)).or(settled).unwrap_or_default();
    let start = standing.log_start.min(end);
    let readable = segments.iter().chain(pieces).filter(|segment| segment.next_offset > start && start < end);
    let segments: Vec<_> = readable.filter_map(|segment| segment.within(KafkaOffset::ZERO, end)).collect();
    let is_whole = segments.iter().try_fold(start, |next, it| (it.base_offset <= next).then_some(it.next_offset));
    if is_whole != Some(end) || standing.lost_from.is_some() {
        return Err(Error::Moved);
    }
    let epochs = epochs.iter().filter(|(_, first)| *first < end).map(|(epoch, first)| (epoch.0, first.0)).collect();
    Ok(SavedPartition { start: start.0, end: end.0, epochs, open: Vec::new(), segments })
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
            pieces.push(Piece { segment: RemoteSegment::default(), level, first_packed: TimestampMs::NONE });
            most = most.max(pieces.len());
        }
        assert_eq!(most, 15);
    }
}
