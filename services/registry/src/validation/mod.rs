//! Checks that the records of a batch name schemas of their subjects, and that their payloads fit.
//!
//! A reactor only accepts ids, from what the node has in memory. The registry's threads decide on large batches, and on
//! each refusal, which first waits for the end of the topic. They give payloads to decoders.

mod ids;
mod payloads;
mod validators;

use std::sync::Arc;
use std::time::Instant;

use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use thalweg_decoder::Failure;
use thalweg_messages::spared::SparedItem;
use thalweg_model::config::SchemaRules;
use thalweg_protocol::ErrorCode;
use thalweg_protocol::records::{BatchView, ProduceRejection, RecordRefs};
use thalweg_service::figures::RegistryFigures;
use thalweg_service::hooks::{Batch, GlanceTime, InvalidBatch, RegistryHook};

use self::ids::{Check, Objection};
use self::payloads::Payloads;
pub(crate) use self::validators::Validators;
use crate::Registry;
use crate::limits::{READ_TIMEOUT, REASONS_MAX};
use crate::service::Service;

/// The largest decompressed batch whose ids a reactor checks.
const INLINE_BYTES_MAX: usize = 1 << 20;
/// A reactor looks at the clock after this many records.
const RECORDS_PER_LOOK: usize = 256;

impl RegistryHook for Registry {
    /// Whether the batch is valid at a glance. If not, [`Self::validate`] decides.
    fn accepts(&self, topic: &str, rules: SchemaRules, records: &[u8]) -> bool {
        if rules.checks_payloads() {
            return false;
        }
        let Ok(batch) = BatchView::first(records) else { return false };
        let glance = GlanceTime::begin();
        let Some(body) = batch.glance(INLINE_BYTES_MAX, Some(&|| glance.is_over())) else { return false };
        self.service.store.with_snapshot(|snapshot| {
            let mut check = Check::new(&snapshot.state, None, topic, rules);
            RecordRefs::new(&batch.header, &body).zip(1_usize..).all(|(record, count)| {
                let is_late = count % RECORDS_PER_LOOK == 0 && glance.is_over();
                !is_late && record.is_ok_and(|record| check.record(&record, &mut |_, _, _| ()).is_ok())
            })
        })
    }

    /// `bytes_max` limits the decompressed batch. The future can be awaited on any thread.
    fn validate(&self, batch: Batch, bytes_max: usize) -> LocalBoxFuture<'static, Result<(), InvalidBatch>> {
        // Only the request pays for the batch, so the task ends with it.
        let (task, outcome) = Arc::clone(&self.service).validate(batch, bytes_max).remote_handle();
        self.runtime.spawn(task);
        Box::pin(outcome)
    }

    fn versions_before(&self, end_offset: i64) -> LocalBoxFuture<'static, Option<Vec<SparedItem>>> {
        let task = self.runtime.spawn(Arc::clone(&self.service).versions_before(end_offset));
        Box::pin(async { task.await.expect("a panic ends the process, and the runtime never stops") })
    }

    fn figures(&self) -> RegistryFigures {
        self.service.stats()
    }
}

impl Service {
    async fn validate(self: Arc<Self>, batch: Batch, bytes_max: usize) -> Result<(), InvalidBatch> {
        let arrived = Instant::now();
        let check = || {
            let service = Arc::clone(&self);
            self.validators.run(batch.clone(), move |batch| service.check(batch, bytes_max))
        };
        let mut faults = check().await?;
        if faults.iter().any(|fault| fault.may_heal) {
            // Nothing pays for the reasons while the batch waits.
            drop(faults);
            // Producers retry after a timeout.
            let unreachable =
                |error: crate::error::Error| ProduceRejection::new(ErrorCode::RequestTimedOut, error.message);
            self.store.catch_up(arrived, READ_TIMEOUT).await.map_err(unreachable)?;
            faults = check().await?;
        }
        let Some(first) = faults.first() else { return Ok(()) };
        self.refused_batches.add(batch.rules.is_enforced.into());
        let message = format!("schema validation failed: {}", first.why);
        let reason = first.summary.clone().unwrap_or_else(|| first.why.clone());
        let record_errors = faults.into_iter().map(|fault| (fault.record, fault.why)).collect();
        Err(InvalidBatch {
            rejection: ProduceRejection { code: ErrorCode::InvalidRecord, message, record_errors },
            reason,
        })
    }

    /// The faults of the records, in their order.
    fn check(&self, batch: &Batch, bytes_max: usize) -> Result<Vec<Fault>, ProduceRejection> {
        let view = BatchView::first(&batch.records)?;
        view.check_crc()?;
        let body = view.decompressed(bytes_max)?;

        let snapshot = self.store.snapshot();
        let decoders = &self.broker.host().decoders().validation;
        let mut check = Check::new(&snapshot.state, Some(decoders), &batch.topic, batch.rules);
        let mut payloads = Payloads::new(decoders, self.broker.host().config().authorizer.is_some());
        let mut faults = Vec::new();
        for (index, record) in (0..).zip(RecordRefs::new(&view.header, &body)) {
            match check.record(&record?, &mut |side, framed, schema| payloads.add(index, side, framed, schema)) {
                Ok(()) => {}
                Err((_, Objection::Undecided(failure))) => return Err(self.undecided(batch, &failure)),
                Err((side, objection)) => faults.push(Fault {
                    record: index,
                    why: format!("the {side}: {objection}"),
                    summary: matches!(objection, Objection::Unknown(_))
                        .then(|| format!("the {side}: the registry has no schema with its id")),
                    may_heal: matches!(objection, Objection::Unregistered(_) | Objection::Unknown(_)),
                }),
            }
            if payloads.is_full() {
                faults.extend(payloads.check().map_err(|failure| self.undecided(batch, &failure))?);
            }
            if faults.len() >= REASONS_MAX {
                break;
            }
        }
        faults.extend(payloads.check().map_err(|failure| self.undecided(batch, &failure))?);

        faults.sort_by_key(|fault| fault.record);
        faults.dedup_by_key(|fault| fault.record);
        faults.truncate(REASONS_MAX);
        Ok(faults)
    }

    fn undecided(&self, batch: &Batch, failure: &Failure) -> ProduceRejection {
        let message = format!("schema validation cannot check the batch: {failure}");
        if failure.is_passing() {
            return ProduceRejection::new(ErrorCode::RequestTimedOut, message);
        }
        self.refused_batches.add(batch.rules.is_enforced.into());
        ProduceRejection::new(ErrorCode::InvalidRecord, message)
    }
}

struct Fault {
    /// Its index in the batch.
    record: i32,
    why: String,
    /// Present if `why` can quote the record. It names only the field.
    summary: Option<String>,
    /// A schema that this node has not read yet could make the record valid.
    may_heal: bool,
}
