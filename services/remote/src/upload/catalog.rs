//! A node's catalog: the lists of the partitions that it leads, for a cut or for the collector.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use thalweg_messages::link::End;
use thalweg_messages::remote::{SavedEnd, StoreReply};
use thalweg_protocol::KafkaOffset;
use thalweg_raft_types::Limit;
use thalweg_raft_types::remote::{Extent, SegmentList};
use thalweg_replica::orders::remote::{Done, Holding, Order, Standing};
use thalweg_service::tasks::Task;

use super::Uploader;
use super::save::{Failures, Piece};
use crate::limits::CATALOG_PIECE_BYTES;
use crate::point::{Catalog, SavedPartition};
use crate::{Error, Result, Site};

/// The kind of catalog that the controller's leader asks for.
pub(crate) enum Wish {
    /// The partitions up to these ends, after their upload.
    Cut(Vec<SavedEnd>),
    /// The whole lists as they are.
    Census,
}

pub(super) struct Preparation {
    round: u64,
    catalog: Option<Result<Bytes>>,
    _task: Task,
}

/// By Raft group.
pub(super) struct Ends(BTreeMap<u64, SavedEnd>);

impl Ends {
    pub(super) fn of(&self, leader: &Standing) -> Option<End> {
        let saved = self.0.get(&leader.group.0)?;
        (saved.term == leader.term.0).then_some(saved.end)
    }
}

impl<S: Site> Uploader<S> {
    /// Ends the work on any earlier catalog.
    pub(crate) fn start_catalog(self: &Rc<Self>, round: u64, wish: Wish) {
        let uploader = Rc::clone(self);
        let task = Task::spawn(&*self.shared.site, async move {
            let catalog = uploader.prepare(wish).await.map(|catalog| catalog.encode());
            if let Some(current) = uploader.catalog.borrow_mut().as_mut().filter(|current| current.round == round) {
                current.catalog = Some(catalog);
            }
        });
        self.catalog.replace(Some(Preparation { round, catalog: None, _task: task }));
    }

    pub(crate) fn catalog(&self, round: u64, position: usize) -> Result<StoreReply> {
        let mut current = self.catalog.borrow_mut();
        let gone = || Error::Unavailable("the node has restarted, or begun a later round".to_owned());
        let preparation = current.as_ref().filter(|current| current.round == round).ok_or_else(gone)?;
        let Some(catalog) = preparation.catalog.clone().transpose()? else {
            return Ok(StoreReply::Running("uploading".to_owned()));
        };

        let rest = catalog.get(position..).unwrap_or_default();
        let piece_bytes = Limit::CatalogPieceBytes.for_demand(rest.len(), CATALOG_PIECE_BYTES);
        let is_last = rest.len() <= piece_bytes;
        if is_last {
            *current = None;
        }
        Ok(StoreReply::Catalog { piece: BASE64_STANDARD.encode(rest.get(..piece_bytes).unwrap_or(rest)), is_last })
    }

    async fn prepare(&self, wish: Wish) -> Result<Catalog> {
        let owner = self.shared.owner()?;
        let ends = match wish {
            Wish::Cut(ends) => Some(Ends(ends.into_iter().map(|end| (end.group, end)).collect())),
            Wish::Census => None,
        };
        let mut failures = match &ends {
            Some(ends) => self.save(ends, owner).await?,
            None => Failures::new(),
        };

        // In this order, because an object leaves the flight only once its partition lists it.
        let mut catalog = Catalog { others: self.in_flight.borrow().clone(), ..Catalog::default() };
        if ends.is_none() {
            catalog.recorded = self.shared.journal.take();
        }
        let inventory = self.shared.site.inventory().await?;
        catalog.terms = inventory.terms;
        let pieces: Vec<_> = inventory.led.iter().map(|holding| self.pieces(&holding.standing, owner)).collect();

        for (holding, pieces) in inventory.led.iter().zip(pieces) {
            let leader = &holding.standing;
            let outcome = match (failures.remove(&leader.group), &ends) {
                (Some(error), _) => Err(error),
                _ if leader.awaits_seed() => Err(Error::Unavailable("the partition is being restored".to_owned())),
                (None, Some(ends)) => self.in_cut(holding, &pieces, ends.of(leader)).await,
                (None, None) => whole(holding),
            };
            enter(&mut catalog, holding, &pieces, outcome);
        }
        Ok(catalog)
    }

    /// The controller's leader knows the transactions that are open at `end`, but not those at another offset.
    async fn in_cut(&self, holding: &Holding, pieces: &[Piece], end: Option<End>) -> Result<SavedPartition> {
        let saved = saved(holding, pieces, end)?;
        if end.is_some() || saved.segments.ends_stable() {
            return Ok(saved);
        }

        let Standing { group, term, .. } = holding.standing;
        let order = Order::Uncommitted(KafkaOffset(saved.end));
        let Done::Uncommitted(open) = self.shared.site.ask_leader(group, term, order).await? else {
            return Err(Error::unexpected_reply());
        };
        let open = open.into_iter().map(|(producer, first)| (producer.0, first.0)).collect();
        Ok(SavedPartition { open, ..saved })
    }
}

/// The partition's objects count as used, whatever the outcome.
fn enter(catalog: &mut Catalog, holding: &Holding, pieces: &[Piece], outcome: Result<SavedPartition>) {
    let Standing { group, term, .. } = holding.standing;
    let listed: BTreeSet<_> = outcome.iter().flat_map(|saved| saved.segments.extents()).map(Extent::object).collect();
    let lists = holding.proposed.iter().chain([&holding.segments]);
    let named = lists.flat_map(SegmentList::extents).map(Extent::object);
    let packs = pieces.iter().map(|piece| piece.segment.object);
    catalog.others.extend(named.chain(packs).filter(|object| !listed.contains(object)));

    match outcome {
        Ok(saved) => catalog.led.push((group.0, term.0, saved)),
        Err(Error::Moved) => drop(catalog.overtaken.insert(group.0)),
        Err(error) => drop(catalog.failed.insert(group.0, error.to_string())),
    }
}

/// The partition as the collector needs it.
fn whole(Holding { standing, segments, proposed, .. }: &Holding) -> Result<SavedPartition> {
    // The catalog cannot name the objects below those pages.
    if proposed.iter().any(SegmentList::has_pages) {
        return Err(Error::Moved);
    }
    let segments = segments.clone();
    Ok(SavedPartition { start: standing.log_start.0, end: standing.end.0, segments, ..SavedPartition::default() })
}

/// The partition as a cut has it. Without `end`, it has a tiered topic's settled records, and none of another topic.
fn saved(holding: &Holding, pieces: &[Piece], end: Option<End>) -> Result<SavedPartition> {
    let Holding { standing, segments, epochs, .. } = holding;
    let end = match (end, segments.last()) {
        // Compaction has then removed records in favour of some that the cut lacks.
        (Some(end), _) if standing.compaction_reach.0 > end.stable => return Err(Error::Moved),
        (Some(end), _) => KafkaOffset(end.offset),
        (None, Some(last)) if standing.policy.is_tiered => last.stable_offset(),
        (None, _) => KafkaOffset::ZERO,
    };
    let start = standing.log_start.min(end);

    let mut segments = segments.slice(start, end);
    let is_adjacent =
        pieces.iter().filter_map(|piece| piece.segment.within(start, end)).all(|piece| segments.try_push(piece));
    if !is_adjacent || !segments.covers(start, end) || standing.lost_from.is_some() {
        return Err(Error::Moved);
    }

    let epochs = epochs.iter().filter(|(_, first)| *first < end).map(|(epoch, first)| (epoch.0, first.0)).collect();
    Ok(SavedPartition { start: start.0, end: end.0, epochs, segments, ..SavedPartition::default() })
}
