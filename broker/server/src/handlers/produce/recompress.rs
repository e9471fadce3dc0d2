//! Validates the batches that could hold their owner's core for too long: those that may decompress to megabytes, and
//! those that get the topic's `compression.type`. The connection's next request waits, which preserves the order.
//!
//! Most batches are far smaller than their framing allows, so the connection's core tries them for a few milliseconds.
//! The rest go to another thread.

use std::collections::BTreeMap;

use bytes::Bytes;
use thalweg_model::config::CompressionType;
use thalweg_model::limits::{RECOMPRESSED_MAX_BYTES, RECOMPRESSION_APART_MIN_BYTES, RECOMPRESSION_IN_PLACE_MAX_BYTES};
use thalweg_model::metadata::Topic;
use thalweg_protocol::records::compression::decompressed_bound_bytes;
use thalweg_protocol::records::{
    BatchRules, BatchView, Compression, ProduceRejection, validate_produced, validate_until,
};
use thalweg_protocol::{ErrorCode, TimestampMs};
use thalweg_reactor::{Permit, spawn, unblock};
use thalweg_replica::partition::Checked;
use thalweg_service::hooks::GlanceTime;

use super::k00_produce::Items;
use crate::append::{Item, RecordErrors};
use crate::cores::Core;

type Slot = (usize, usize);

struct Results {
    checked: BTreeMap<Slot, Checked>,
    /// Beyond the batches' sizes in the request.
    growth_bytes: usize,
}

/// The batches of one request that their owners do not validate.
#[derive(Default)]
pub(super) struct Recompression {
    batches: Vec<Batch>,
}

struct Batch {
    slot: Slot,
    records: Bytes,
    rules: BatchRules,
    gets_other_codec: bool,
    /// Whether its owner can still validate it in a short step.
    suits_owner: bool,
}

/// Resolving all settings costs more than the rest of a small request.
fn keeps_codec(core: &Core, topic: &Topic) -> bool {
    match topic.configs.get("compression.type") {
        Some(named) => named == "producer",
        None => core.view.config.borrow().topic_defaults.compression_type == CompressionType::Producer,
    }
}

impl Recompression {
    /// Takes the batch, unless it is cheap. `request_bytes` is the size of its whole request.
    pub(super) fn consider(&mut self, core: &Core, topic: &Topic, slot: Slot, records: &Bytes, request_bytes: usize) {
        let Ok(view) = BatchView::first(records) else { return };
        let Ok(codec) = view.header.attributes.compression() else { return };
        // Gzip is slow enough to need a deadline even for a light batch, whose offsets may have to be rewritten.
        let is_light = codec != Compression::Gzip && view.is_light();
        let is_short = || decompressed_bound_bytes(codec, view.body()) <= RECOMPRESSION_IN_PLACE_MAX_BYTES;
        if is_light && (request_bytes < RECOMPRESSION_APART_MIN_BYTES && is_short() || keeps_codec(core, topic)) {
            return;
        }

        let rules = match self.batches.last().filter(|last| last.slot.0 == slot.0) {
            Some(of_same_topic) => of_same_topic.rules.clone(),
            None => core.config().topic_config(&topic.configs).batch_rules(),
        };
        let target = rules.target(codec);
        if is_light && target.is_none() {
            return;
        }
        let is_only_expanded = target.is_some_and(|target| target.compression == Compression::None);
        let suits_owner = view.is_light() && (is_only_expanded || is_short());
        self.batches.push(Batch {
            slot,
            records: records.clone(),
            rules,
            gets_other_codec: target.is_some(),
            suits_owner,
        });
    }

    pub(super) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// Validates and recompresses the batches, and stores the results in `items`. The permit covers their growth.
    pub(super) async fn run(mut self, core: &Core, items: &mut Items, errors: &mut RecordErrors) -> Option<Permit> {
        if self.is_empty() {
            return None;
        }
        let now = core.wall_clock();
        let mut checked = self.check_quick_ones(now, errors);
        let mut permit = None;
        if !self.is_empty() {
            let (apart, turn) = self.check_apart(core, now, errors).await;
            checked.extend(apart.checked);
            // Without room, further requests wait for this one's turn.
            permit =
                (apart.growth_bytes > 0).then(|| core.budgets.decoded.try_take(apart.growth_bytes).unwrap_or(turn));
        }
        for Item { slot, checked: place, .. } in items.iter_mut().flat_map(|(_, items)| items) {
            *place = checked.remove(slot).map(Box::new);
        }
        permit
    }

    /// Removes the batches that this core validates before its deadline, unless they grow.
    fn check_quick_ones(&mut self, now: TimestampMs, errors: &mut RecordErrors) -> BTreeMap<Slot, Checked> {
        let glance = GlanceTime::begin();
        let is_late = || glance.is_over();
        let mut all = BTreeMap::new();
        self.batches.retain(|batch| {
            if batch.gets_other_codec || batch.records.len() > RECOMPRESSED_MAX_BYTES || is_late() {
                return true;
            }
            let mut checked = validate_until(&batch.records, &batch.rules, now, Some(&is_late));
            let is_left = match &checked {
                Ok(valid) => valid.bytes.len() > batch.records.len(),
                Err(rejection) => rejection.code == ErrorCode::RequestTimedOut,
            };
            if !is_left {
                checked.as_mut().err().into_iter().for_each(|rejection| errors.limit(rejection));
                all.insert(batch.slot, checked);
            }
            is_left
        });
        all
    }

    /// Returns the turn with the results.
    async fn check_apart(self, core: &Core, now: TimestampMs, errors: &mut RecordErrors) -> (Results, Permit) {
        let turn = core.budgets.recompressions.take(1).await;
        let (done, outcome) = futures::channel::oneshot::channel();
        let mut lent = std::mem::take(errors);
        // The thread keeps running after a client disconnects, so a detached task holds the permit.
        spawn(async move {
            let checked = unblock(move || (self.check(now, &mut lent), lent)).await;
            let _ = done.send((checked, turn));
        })
        .detach();

        // Only the end of the reactor drops the task, and this future with it.
        let Ok(((results, returned), turn)) = outcome.await else { return std::future::pending().await };
        *errors = returned;
        (results, turn)
    }

    /// The results may outgrow the request by a limit. Further batches are left to their owners, which hold one result
    /// at a time, or to the producer's retry.
    fn check(self, now: TimestampMs, errors: &mut RecordErrors) -> Results {
        let mut all = BTreeMap::new();
        let mut growth_bytes = 0;
        for Batch { slot, records, rules, suits_owner, .. } in self.batches {
            if growth_bytes < RECOMPRESSED_MAX_BYTES {
                let mut checked = validate_produced(&records, &rules, now);
                if let Err(rejection) = &mut checked {
                    errors.limit(rejection);
                }
                growth_bytes += checked.as_ref().map_or(0, |valid| valid.bytes.len().saturating_sub(records.len()));
                all.insert(slot, checked);
            } else if !suits_owner {
                let why = "the request's other batches have used up its memory for recompression";
                all.insert(slot, Err(ProduceRejection::new(ErrorCode::RequestTimedOut, why)));
            }
        }
        Results { checked: all, growth_bytes }
    }
}
