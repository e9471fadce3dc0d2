//! Recompresses batches to the topic's `compression.type`. Validation and compression run on another thread, because
//! gzip takes tens of milliseconds per megabyte. The connection's next request waits, which preserves the order.

use std::collections::BTreeMap;

use bytes::Bytes;
use thalweg_model::config::CompressionType;
use thalweg_model::limits::{RECOMPRESSED_MAX_BYTES, RECOMPRESSION_APART_MIN_BYTES};
use thalweg_model::metadata::Topic;
use thalweg_protocol::TimestampMs;
use thalweg_protocol::records::{BatchHeader, BatchRules, TopicCompression, validate_produced};
use thalweg_reactor::{spawn, unblock};
use thalweg_replica::partition::Checked;

use super::k00_produce::Items;
use crate::append::Item;
use crate::cores::Core;

/// The batches of one request that get another codec.
#[derive(Default)]
pub(super) struct Recompression {
    batches: Vec<(Slot, Bytes, BatchRules)>,
}

type Slot = (usize, usize);

/// The topic's batch rules, or `None` if it keeps the producer's codec.
pub(super) fn rules_of(core: &Core, topic: &Topic) -> Option<BatchRules> {
    let config = core.view.config.borrow();
    // Resolving all settings costs more than the rest of a small request.
    let keeps_codec = match topic.configs.get("compression.type") {
        Some(named) => named == "producer",
        None => config.topic_defaults.compression_type == CompressionType::Producer,
    };
    (!keeps_codec).then(|| config.topic_config(&topic.configs).batch_rules())
}

impl Recompression {
    pub(super) fn consider(&mut self, slot: Slot, records: &Bytes, rules: &BatchRules) {
        if let TopicCompression::Fixed(codec) = rules.compression
            && BatchHeader::parse(records).is_ok_and(|header| header.attributes.compression() != Ok(codec.compression))
        {
            self.batches.push((slot, records.clone(), rules.clone()));
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// Whether a request of this size takes longer to compress than to hand to a thread.
    pub(super) const fn pays_for(request_bytes: usize) -> bool {
        request_bytes >= RECOMPRESSION_APART_MIN_BYTES
    }

    /// Validates and recompresses the batches, and stores the results in `items`.
    pub(super) async fn run(self, core: &Core, items: &mut Items) {
        if self.is_empty() {
            return;
        }
        let (turn, now) = (core.budgets.recompressions.take(1).await, core.wall_clock());
        let (done, checked) = futures::channel::oneshot::channel();
        // The thread keeps running after a client disconnects, so a detached task holds the permit.
        spawn(async move {
            let _ = done.send(unblock(move || self.check(now)).await);
            drop(turn);
        })
        .detach();
        let mut checked = checked.await.unwrap_or_default();
        for Item { slot, checked: place, .. } in items.iter_mut().flat_map(|(_, items)| items) {
            *place = checked.remove(slot).map(Box::new);
        }
    }

    /// Batches beyond the limit are left to their owners, which hold one result at a time.
    fn check(self, now: TimestampMs) -> BTreeMap<Slot, Checked> {
        let (mut all, mut bytes) = (BTreeMap::new(), 0);
        for (slot, records, rules) in self.batches {
            let checked = validate_produced(&records, &rules, now);
            bytes += checked.as_ref().map_or(0, |valid| valid.bytes.len());
            all.insert(slot, checked);
            if bytes >= RECOMPRESSED_MAX_BYTES {
                break;
            }
        }
        all
    }
}
