//! Checks that the records of a batch name schemas of their subjects.
//!
//! A reactor only accepts, from what the node has in memory. Everything else is decided on the registry's threads:
//! parsing, large batches, and each refusal, which first waits for the end of the topic.

use std::sync::Arc;
use std::time::Instant;

use futures::future::LocalBoxFuture;
use thalweg_model::config::{SchemaRule, SchemaRules, SubjectStrategy};
use thalweg_protocol::ErrorCode;
use thalweg_protocol::records::{BatchView, ProduceRejection, RecordRef, RecordRefs};
use thalweg_schema::Schema;
use thalweg_schema::wire::{Framed, KEY_HEADER, MessagePath, SchemaKey, VALUE_HEADER};
use thalweg_service::figures::RegistryFigures;
use thalweg_service::hooks::{Batch, RegistryHook};

use crate::Registry;
use crate::limits::READ_TIMEOUT;
use crate::model::{State, Subject, Version};
use crate::parser::Parser;
use crate::service::Service;

/// The largest decompressed batch whose ids a reactor checks, and whose payloads.
const INLINE_BYTES_MAX: usize = 1 << 20;
const INLINE_PAYLOAD_BYTES_MAX: usize = 32 << 10;
/// A refusal names this many records.
const REASONS_MAX: usize = 100;

impl RegistryHook for Registry {
    /// Whether the batch is valid at a glance. If not, [`Self::validate`] decides.
    fn accepts(&self, topic: &str, rules: SchemaRules, records: &[u8]) -> bool {
        let bytes_max = if rules.checks_payloads() { INLINE_PAYLOAD_BYTES_MAX } else { INLINE_BYTES_MAX };
        let Ok(batch) = BatchView::first(records) else { return false };
        let Some(body) = batch.decompressed(bytes_max).ok().filter(|body| body.len() <= bytes_max) else {
            return false;
        };
        self.service.store.with_snapshot(|snapshot| {
            let mut check = Check::new(&snapshot.state, None, topic, rules);
            RecordRefs::new(&batch.header, &body).all(|record| record.is_ok_and(|record| check.record(&record).is_ok()))
        })
    }

    /// `bytes_max` limits the decompressed batch. The future can be awaited on any thread.
    fn validate(&self, batch: Batch, bytes_max: usize) -> LocalBoxFuture<'static, Result<(), ProduceRejection>> {
        let task = self.runtime.spawn(Arc::clone(&self.service).validate(batch, bytes_max));
        Box::pin(async { task.await.expect("a panic ends the process, and the runtime never stops") })
    }

    fn figures(&self) -> RegistryFigures {
        self.service.stats()
    }
}

impl Service {
    async fn validate(self: Arc<Self>, batch: Batch, bytes_max: usize) -> Result<(), ProduceRejection> {
        let arrived = Instant::now();
        let check = || {
            let (service, batch) = (Arc::clone(&self), batch.clone());
            self.validators.run(move || service.check(&batch, bytes_max))
        };
        let mut faults = check().await?;
        if faults.iter().any(|(_, fault)| fault.may_heal) {
            // Producers retry after a timeout.
            let unreachable =
                |error: crate::error::Error| ProduceRejection::new(ErrorCode::RequestTimedOut, error.message);
            self.store.catch_up(arrived, READ_TIMEOUT).await.map_err(unreachable)?;
            faults = check().await?;
        }
        let Some((_, first)) = faults.first() else { return Ok(()) };
        self.refused_batches.add_one();
        let message = format!("schema validation failed: {}", first.why);
        let record_errors = faults.into_iter().map(|(index, fault)| (index, fault.why)).collect();
        Err(ProduceRejection { code: ErrorCode::InvalidRecord, message, record_errors })
    }

    /// The faults of the records, by index.
    fn check(&self, batch: &Batch, bytes_max: usize) -> Result<Vec<(i32, Fault)>, ProduceRejection> {
        let (view, snapshot) = (BatchView::first(&batch.records)?, self.store.snapshot());
        view.check_crc()?;
        let body = view.decompressed(bytes_max)?;
        let (mut check, mut faults) =
            (Check::new(&snapshot.state, Some(&self.parser), &batch.topic, batch.rules), Vec::new());
        for (index, record) in (0..).zip(RecordRefs::new(&view.header, &body)) {
            faults.extend(check.record(&record?).err().map(|fault| (index, fault)));
            if faults.len() == REASONS_MAX {
                break;
            }
        }
        Ok(faults)
    }
}

struct Fault {
    why: String,
    /// A schema that this node has not read yet could make the record valid.
    may_heal: bool,
}

impl Fault {
    fn lasting(why: impl ToString) -> Self {
        Self { why: why.to_string(), may_heal: false }
    }
}

struct Check<'a> {
    state: &'a State,
    /// `None` on a reactor, which uses only schemas that are parsed already.
    parser: Option<&'a Parser>,
    topic: &'a str,
    key: Option<Side<'a>>,
    value: Option<Side<'a>>,
}

struct Side<'a> {
    name: &'static str,
    header: &'static str,
    rule: SchemaRule,
    /// Usually all records of a batch have one schema.
    last: Option<Admitted<'a>>,
    /// The magic byte and an admitted id, if nothing after them needs a check.
    settled: Option<[u8; 5]>,
}

struct Admitted<'a> {
    key: SchemaKey,
    /// The Protobuf message, if the subject depends on it.
    message: Option<MessagePath<'a>>,
    /// Set if payloads are checked.
    schema: Option<Arc<Schema>>,
}

impl<'a> Check<'a> {
    fn new(state: &'a State, parser: Option<&'a Parser>, topic: &'a str, rules: SchemaRules) -> Self {
        let side = |name, header, rule| Side { name, header, rule, last: None, settled: None };
        let key = rules.key.map(|rule| side("key", KEY_HEADER, rule));
        Self { state, parser, topic, key, value: rules.value.map(|rule| side("value", VALUE_HEADER, rule)) }
    }

    #[inline]
    fn record(&mut self, record: &RecordRef<'a>) -> Result<(), Fault> {
        let is_settled = |side: &Option<Side<'_>>, bytes: Option<&[u8]>| match (side, bytes) {
            (Some(side), Some(bytes)) => side.settled.is_some_and(|start| bytes.first_chunk() == Some(&start)),
            _ => true,
        };
        if !record.has_headers() && is_settled(&self.key, record.key) && is_settled(&self.value, record.value) {
            return Ok(());
        }
        self.examine(record)
    }

    fn examine(&mut self, record: &RecordRef<'a>) -> Result<(), Fault> {
        let finder = Finder { state: self.state, parser: self.parser, topic: self.topic };
        for (side, bytes) in [(&mut self.key, record.key), (&mut self.value, record.value)] {
            if let (Some(side), Some(bytes)) = (side, bytes) {
                let checked = side.check(&finder, bytes, record.last_header(side.header.as_bytes()));
                checked.map_err(|fault| Fault { why: format!("the {}: {}", side.name, fault.why), ..fault })?;
            }
        }
        Ok(())
    }
}

impl<'a> Side<'a> {
    #[inline]
    fn check(&mut self, finder: &Finder<'_>, bytes: &'a [u8], header: Option<&'a [u8]>) -> Result<(), Fault> {
        let Some(framed) = Framed::of(bytes, header) else {
            return Err(Fault::lasting("it names no schema; write it with a serializer for the registry"));
        };
        let is_same_message = |path| framed.message().is_ok_and(|(own, _)| own == path);
        if !self.last.as_ref().is_some_and(|last| last.key == framed.key && last.message.is_none_or(is_same_message)) {
            let admitted = self.last.insert(finder.admit(&framed, self.name, self.rule)?);
            let is_id_enough = admitted.message.is_none() && admitted.schema.is_none();
            if is_id_enough && header.is_none() && matches!(framed.key, SchemaKey::Id(_)) {
                self.settled = bytes.first_chunk().copied();
            }
        }
        let Some(schema) = self.last.as_ref().and_then(|last| last.schema.as_ref()) else { return Ok(()) };
        schema.check(&framed).map_err(|error| Fault::lasting(format_args!("schema {}: {error}", framed.key)))
    }
}

struct Finder<'a> {
    state: &'a State,
    parser: Option<&'a Parser>,
    topic: &'a str,
}

impl Finder<'_> {
    /// Soft-deleted versions count, so that running producers are not stopped.
    fn admit<'a>(&self, framed: &Framed<'a>, side: &str, rule: SchemaRule) -> Result<Admitted<'a>, Fault> {
        let (state, key, topic, default) = (self.state, framed.key, self.topic, Subject::default());
        // An import can give one GUID several ids.
        let ids = || {
            let (id, guid) = match key {
                SchemaKey::Id(id) => (Some(id), None),
                SchemaKey::Guid(guid) => (None, Some(guid)),
            };
            let of_guid = guid.into_iter().flat_map(|guid| state.ids_of_guid(guid));
            of_guid.filter(|(context, _)| context.is_in_default_context()).map(|(_, id)| id).chain(id)
        };
        let Some((owner, version)) = ids().find_map(|id| state.owner_of_id(&default, id)) else {
            return Err(Fault { why: format!("the registry has no schema with {key}"), may_heal: true });
        };
        let needs_schema = rule.checks_payload || rule.strategy != SubjectStrategy::TopicName;
        let schema = needs_schema.then(|| self.parsed(owner, version)).transpose()?;
        let (subject, message) = match schema.as_ref().filter(|_| rule.strategy != SubjectStrategy::TopicName) {
            None => ([topic, "-", side].concat(), None),
            Some(schema) => {
                let name = schema.record_name(Some(framed)).map_err(Fault::lasting)?;
                let name = name.ok_or_else(|| Fault::lasting(format_args!("schema {key} has no record name")))?;
                let is_protobuf = schema.format() == thalweg_schema::Format::Protobuf;
                let subject =
                    if rule.strategy == SubjectStrategy::RecordName { name.into() } else { format!("{topic}-{name}") };
                (subject, framed.message().ok().filter(|_| is_protobuf).map(|(path, _)| path))
            }
        };
        let subject = state.unaliased(&Subject::new(&subject));
        if !subject.is_in_default_context() || !ids().any(|id| state.uses_in(&subject, id).next().is_some()) {
            return Err(Fault {
                why: format!("schema {key} is not registered under subject {subject}"),
                may_heal: true,
            });
        }
        Ok(Admitted { key, message, schema: schema.filter(|_| rule.checks_payload) })
    }

    fn parsed(&self, subject: &Subject, version: &Version) -> Result<Arc<Schema>, Fault> {
        match self.parser {
            Some(parser) => parser.prepared(self.state, subject, &version.definition).map_err(Fault::lasting),
            None => version.definition.prepared.load_full().ok_or_else(|| Fault::lasting("")),
        }
    }
}
