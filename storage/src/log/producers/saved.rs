//! Saves a log's producers in a producer snapshot. Checkpoints refer to that snapshot, and add only the producers that
//! differ from it.

use std::cell::RefCell;

use bytes::BytesMut;
use imbl::ordmap::DiffItem;
use thalweg_protocol::ProducerId;
use thalweg_raft_types::Limit;

use super::snapshot::{USUAL_ENTRY_BYTES, encode_entry};
use super::{Entries, PRODUCERS_PER_STEP, ProducerEntry, ProducerState, ProducerUndo};
use crate::Stride;
use crate::codec::WriteExt as _;
use crate::log::LogRef;
use crate::producer_snapshot::{ProducerSnapshot, Span};
use crate::rope::Rope;

/// Fewer producers are not worth a second file.
const INLINE_PRODUCERS_MAX: usize = 64;
/// All producers are saved again once one in so many has changed.
const CHANGED_SHARE: usize = 8;

/// **Invariant:** the span holds exactly these entries.
#[derive(Clone, Debug)]
pub(super) struct Saved {
    span: Span,
    entries: Entries,
    /// The producers that checkpoints have added so far. They may have become idle, too.
    repeated: usize,
}

impl Saved {
    /// The producers to add. `None` if they are more than `count_max`, or after a removal, which no producer can express.
    fn changes<'a>(&self, state: &'a ProducerState, count_max: usize) -> Option<Vec<(ProducerId, &'a ProducerEntry)>> {
        let mut changes = Vec::new();
        for difference in self.entries.diff(&state.entries) {
            let (DiffItem::Add(id, version) | DiffItem::Update { new: (id, version), .. }) = difference else {
                return None;
            };
            if changes.len() == count_max {
                return None;
            }
            changes.push((*id, &*version.0));
        }
        Some(changes)
    }

    fn is_worth_keeping(&self, committed: &ProducerState) -> bool {
        let count = self.entries.len();
        self.repeated <= count && self.changes(committed, count.div_ceil(CHANGED_SHARE)).is_some()
    }
}

/// Adds the committed producers to the snapshot, unless they are few or an earlier snapshot has most of them.
pub(crate) async fn save_producers(log: &LogRef, snapshot: &RefCell<ProducerSnapshot>) {
    if !Limit::InlineProducers.is_reached(log.borrow().producers.len(), INLINE_PRODUCERS_MAX) {
        return;
    }
    let committed = log.borrow().committed_producers();
    let is_kept = |saved: &Saved| snapshot.borrow().may_refer_to(&saved.span) && saved.is_worth_keeping(&committed);
    if log.borrow().producers.saved.as_deref().is_some_and(is_kept) {
        return;
    }

    let mut entries = committed.entries.clone();
    let mut encoded = BytesMut::with_capacity(committed.len() * USUAL_ENTRY_BYTES);
    let mut stride = Stride::of(PRODUCERS_PER_STEP);
    for (id, entry) in committed.iter() {
        stride.advance().await;
        if entry.transaction_first_offset.is_some() {
            // The producer stays in the checkpoint. A lost snapshot would hide its open transaction for good.
            entries.remove(&id);
        } else {
            encode_entry(id, entry, &mut encoded);
        }
    }

    let span = snapshot.borrow_mut().add(encoded.freeze(), entries.len() as u32);
    log.borrow_mut().producers.saved = Some(Box::new(Saved { span, entries, repeated: 0 }));
}

impl ProducerState {
    /// Encodes [`Self::without`] for a checkpoint, as changes of the saved producers if that is possible.
    pub(in crate::log) fn encode_changes(
        &mut self,
        uncommitted: &[ProducerUndo],
        snapshot: &mut ProducerSnapshot,
        out: &mut Rope,
    ) {
        let committed = self.without(uncommitted);
        let saved = self.saved.take().filter(|saved| snapshot.may_refer_to(&saved.span));
        let changes = saved.as_ref().and_then(|saved| saved.changes(&committed, usize::MAX));
        let Some((mut saved, changes)) = saved.zip(changes) else { return committed.encode(out.end()) };

        out.end().put_count(saved.entries.len() + changes.len());
        snapshot.insert_at(out.len(), saved.span);
        changes.iter().for_each(|(id, entry)| encode_entry(*id, entry, out.end()));

        saved.repeated += changes.len();
        self.saved = Some(saved);
    }
}
