//! Validates records against the schema registry, in topics that ask for it. A batch that is not valid at a glance goes
//! to the registry's threads. The connection's next request waits, which preserves the order.
//!
//! Each invalid batch leaves its reason in the node's log, the audit log and the user's account.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use thalweg_model::config::SchemaRules;
use thalweg_model::metadata::Topic;
use thalweg_protocol::ErrorCode;
use thalweg_protocol::records::ProduceRejection;
use thalweg_raft_types::GroupId;
use thalweg_reactor::join_at_most;
use thalweg_replica::errors::is_news;
use thalweg_service::hooks::{Batch, GlanceTime};

use super::k00_produce::Items;
use crate::append::RecordErrors;
use crate::audit::Entry;
use crate::cores::Core;
use crate::request::Context;

/// Each has a task in the registry, for which a small request does not pay.
const BATCHES_AT_ONCE_MAX: usize = 32;

/// The slots of the batches whose refusal is in the accounts already. Their messages can quote a record.
pub(super) type Explained = BTreeSet<(usize, usize)>;

/// A batch's slot in the response, and its partition.
#[derive(Clone, Copy)]
pub(super) struct BatchSlot {
    pub(super) slot: (usize, usize),
    pub(super) group: GroupId,
}

/// The undecided batches of one request.
#[derive(Default)]
pub(super) struct Validation {
    /// Each with the limit on its decompressed size.
    batches: Vec<(BatchSlot, Batch, usize)>,
    /// It begins with the first batch that needs validation.
    glance: Option<GlanceTime>,
}

impl Validation {
    pub(super) fn consider(
        &mut self,
        core: &Core,
        topic: &Topic,
        rules: SchemaRules,
        batch_slot: BatchSlot,
        records: &Bytes,
    ) {
        let registry = core.shared.services.hooks.registry.get();
        let glance = *self.glance.get_or_insert_with(GlanceTime::begin);
        if registry.is_some_and(|registry| glance.is_over() || !registry.accepts(&topic.name, rules, records)) {
            let bytes_max = core.config().topic_config(&topic.configs).batch_rules().decompressed_size_max_bytes();
            let batch = Batch { topic: Arc::clone(&topic.name), rules, records: records.clone() };
            self.batches.push((batch_slot, batch, bytes_max));
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// Stores the refusals in `items`.
    pub(super) async fn run(self, context: &Context, items: &mut Items, errors: &mut RecordErrors) -> Explained {
        let Some(registry) = context.core.shared.services.hooks.registry.get() else { return Explained::new() };
        let errors = &RefCell::new(errors);
        let has_timed_out = &Cell::new(false);
        let validate = |(batch_slot, batch, bytes_max): (BatchSlot, Batch, usize)| async move {
            let is_enforced = batch.rules.is_enforced;
            // The waits of further batches would add up.
            if has_timed_out.get() {
                let message = "the validation of an earlier batch has timed out";
                return is_enforced
                    .then(|| (batch_slot.slot, ProduceRejection::new(ErrorCode::RequestTimedOut, message)));
            }

            let topic = Arc::clone(&batch.topic);
            let mut invalid = registry.validate(batch, bytes_max).await.err()?;
            let code = invalid.rejection.code;
            if code == ErrorCode::RequestTimedOut {
                has_timed_out.set(true);
            } else {
                report(context, &topic, batch_slot.group, code, &invalid.reason, is_enforced);
            }
            if !is_enforced {
                return None;
            }
            errors.borrow_mut().limit(&mut invalid.rejection);
            Some((batch_slot.slot, invalid.rejection))
        };
        let mut refusals: BTreeMap<_, _> = join_at_most(BATCHES_AT_ONCE_MAX, self.batches.into_iter().map(validate))
            .await
            .into_iter()
            .flatten()
            .collect();
        let mut explained = Explained::new();
        for item in items.iter_mut().flat_map(|(_, items)| items) {
            // The batch's own faults come first.
            if let Some(refusal) = refusals.remove(&item.slot)
                && item.checked.as_ref().is_none_or(|checked| checked.is_ok())
            {
                item.checked = Some(Box::new(Err(refusal)));
                explained.insert(item.slot);
            }
        }
        explained
    }
}

/// `reason` quotes nothing of a record.
fn report(context: &Context, topic: &str, group: GroupId, code: ErrorCode, reason: &str, is_enforced: bool) {
    let mode = if is_enforced { "enforce" } else { "report" };
    context.audit(Entry::topic("topic.invalid_records", topic).result(code).with("reason", reason).with("mode", mode));

    // The reason is no part of the key, because a producer can vary it.
    let user = context.client.principal();
    if is_news(&format!("invalid records {topic} {user}"), Instant::now()) {
        let client = context.client.address;
        tracing::warn!(topic, %user, %client, mode, reason, "a batch has failed the topic's validation");
    }

    let Some(client) = context.client.accounted_name() else { return };
    let tallies = &context.core.clients.tallies;
    if is_enforced {
        tallies.note_refused(client, group, code, reason);
    } else {
        tallies.note_reported(client, group, code, reason);
    }
}
