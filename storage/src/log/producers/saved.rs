//! Tracks the producers that have changed after a checkpoint has saved all of them in an annex. Later checkpoints refer
//! to that annex, and add only those producers.
//!
//! **Invariant:** the saved producers, overridden by the changed ones, are the committed state. So a removal, which no
//! producer can express, ends the tracking.

use std::collections::{BTreeMap, HashSet};

use bytes::BytesMut;
use thalweg_protocol::ProducerId;
use thalweg_protocol::lean::LeanCollect as _;
use thalweg_raft_types::Limit;

use super::snapshot::encode_entry;
use super::{ProducerEntry, ProducerState, ProducerUndo};
use crate::annex::{Annex, Span};
use crate::codec::WriteExt as _;
use crate::rope::Rope;

/// Fewer producers are not worth a second file.
const INLINE_PRODUCERS_MAX: usize = 64;
/// All producers are saved again once one in so many has changed.
const CHANGED_SHARE: usize = 8;

#[derive(Clone, Debug)]
pub(super) struct Saved {
    span: Span,
    count: usize,
    pub(super) changed: HashSet<ProducerId>,
    /// The producers that checkpoints have added so far. They may have become idle, too.
    repeated: usize,
}

impl Saved {
    fn is_worth_keeping(&self) -> bool {
        self.changed.len() <= self.count.div_ceil(CHANGED_SHARE) && self.repeated <= self.count
    }
}

impl ProducerState {
    /// The state without these batches, which are in the order of the log.
    pub(in crate::log) fn without(&self, uncommitted: &[ProducerUndo]) -> Self {
        let mut producers = Self { entries: self.entries.clone(), saved: None };
        uncommitted.iter().rev().for_each(|undo| producers.undo(undo.clone()));
        producers
    }

    /// Encodes [`Self::without`] for a checkpoint.
    pub(in crate::log) fn encode_changes(&mut self, uncommitted: &[ProducerUndo], annex: &mut Annex, out: &mut Rope) {
        let kept = self.saved.take().filter(|saved| saved.is_worth_keeping() && annex.may_refer_to(&saved.span));
        if !Limit::InlineProducers.is_reached(self.len(), INLINE_PRODUCERS_MAX) {
            return self.without(uncommitted).encode(out.end());
        }
        let mut saved = kept.unwrap_or_else(|| Box::new(self.save(uncommitted, annex)));

        let mut committed: BTreeMap<i64, Option<&ProducerEntry>> =
            saved.changed.iter().map(|id| (id.0, self.get(*id))).lean_collect();
        for undo in uncommitted.iter().rev() {
            committed.insert(undo.id.0, undo.previous.as_deref());
        }

        out.end().put_count(saved.count + committed.values().flatten().count());
        annex.insert_at(out.len(), saved.span);
        for (id, entry) in committed {
            if let Some(entry) = entry {
                encode_entry(ProducerId(id), entry, out.end());
            }
        }
        saved.repeated += saved.changed.len();

        // A producer that has expired before its batch's commit is removed by that commit.
        if uncommitted.iter().all(|undo| self.entries.contains_key(&undo.id)) {
            self.saved = Some(saved);
        }
    }

    fn save(&self, uncommitted: &[ProducerUndo], annex: &mut Annex) -> Saved {
        let committed = self.without(uncommitted);
        let mut encoded = BytesMut::new();
        committed.iter().for_each(|(id, entry)| encode_entry(id, entry, &mut encoded));
        Saved {
            span: annex.add(encoded.freeze()),
            count: committed.len(),
            changed: uncommitted.iter().map(|undo| undo.id).collect(),
            repeated: 0,
        }
    }
}
