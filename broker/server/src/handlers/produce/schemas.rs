//! Validates records against the schema registry, in topics that ask for it. A batch that is not valid at a glance goes
//! to the registry's threads. The connection's next request waits, which preserves the order.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use thalweg_model::config::SchemaRules;
use thalweg_model::metadata::Topic;
use thalweg_protocol::ErrorCode;
use thalweg_protocol::records::ProduceRejection;
use thalweg_reactor::join_at_most;
use thalweg_service::hooks::{Batch, GlanceTime};

use super::k00_produce::Items;
use crate::append::RecordErrors;
use crate::cores::Core;

/// Each has a task in the registry, for which a small request does not pay.
const BATCHES_AT_ONCE_MAX: usize = 32;

/// The undecided batches of one request.
#[derive(Default)]
pub(super) struct Validation {
    /// Each with its slot in the response, and the limit on its decompressed size.
    batches: Vec<((usize, usize), Batch, usize)>,
    /// It begins with the first batch that needs validation.
    glance: Option<GlanceTime>,
}

impl Validation {
    pub(super) fn consider(
        &mut self,
        core: &Core,
        topic: &Topic,
        rules: SchemaRules,
        slot: (usize, usize),
        records: &Bytes,
    ) {
        let registry = core.shared.services.hooks.registry.get();
        let glance = *self.glance.get_or_insert_with(GlanceTime::begin);
        if registry.is_some_and(|registry| glance.is_over() || !registry.accepts(&topic.name, rules, records)) {
            let bytes_max = core.config().topic_config(&topic.configs).batch_rules().decompressed_size_max_bytes();
            let batch = Batch { topic: Arc::clone(&topic.name), rules, records: records.clone() };
            self.batches.push((slot, batch, bytes_max));
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// Stores the refusals in `items`.
    pub(super) async fn run(self, core: &Core, items: &mut Items, errors: &mut RecordErrors) {
        let Some(registry) = core.shared.services.hooks.registry.get() else { return };
        let errors = &RefCell::new(errors);
        let has_timed_out = &Cell::new(false);
        let validate = |(slot, batch, bytes_max)| async move {
            // The waits of further batches would add up.
            if has_timed_out.get() {
                let message = "the validation of an earlier batch has timed out";
                return Some((slot, ProduceRejection::new(ErrorCode::RequestTimedOut, message)));
            }

            let mut refusal = registry.validate(batch, bytes_max).await.err()?;
            has_timed_out.set(has_timed_out.get() || refusal.code == ErrorCode::RequestTimedOut);
            errors.borrow_mut().limit(&mut refusal);
            Some((slot, refusal))
        };
        let mut refusals: BTreeMap<_, _> = join_at_most(BATCHES_AT_ONCE_MAX, self.batches.into_iter().map(validate))
            .await
            .into_iter()
            .flatten()
            .collect();
        for item in items.iter_mut().flat_map(|(_, items)| items) {
            // The batch's own faults come first.
            if let Some(refusal) = refusals.remove(&item.slot)
                && item.checked.as_ref().is_none_or(|checked| checked.is_ok())
            {
                item.checked = Some(Box::new(Err(refusal)));
            }
        }
    }
}
