//! Checks that a record's ids belong to its subjects. It reads no payload, so a reactor can run it.

use std::cell::Cell;

use thalweg_decoder::{Failure, Pool, SchemaSource};
use thalweg_model::config::{SchemaRule, SchemaRules, SubjectStrategy};
use thalweg_protocol::records::RecordRef;
use thalweg_schema::wire::{Framed, MessagePath, SchemaKey, Side};
use thalweg_schema::{Format, RecordNames};

use crate::jobs::NameRecords;
use crate::limits::COMPARED_BYTES_MAX;
use crate::model::{Definition, KeptNames, State, Subject};
use crate::sources;

/// The admitted schemas that a batch keeps, for records that return to them.
const EARLIER_MAX: usize = 64;
/// The times that a batch may ask a decoder for record names which the budget has no room for.
const UNKEPT_NAMES_MAX: usize = 2 * EARLIER_MAX;

#[derive(thiserror::Error, Debug)]
pub(super) enum Objection {
    #[error("{0}")]
    Invalid(String),
    /// By the part of the topic that this node has read.
    #[error("{0}")]
    Unregistered(String),
    /// Likewise. The id can be the first bytes of a record that has none.
    #[error("the registry has no schema with {0}")]
    Unknown(SchemaKey),
    #[error("{0}")]
    Undecided(#[from] Failure),
    #[error("a reactor cannot wait for a decoder")]
    NeedsDecoder,
}

fn invalid(why: impl ToString) -> Objection {
    Objection::Invalid(why.to_string())
}

/// The cause could name a subject that the producer may not see.
fn unusable(key: SchemaKey) -> Objection {
    invalid(format_args!("schema {key} does not parse, or its references are missing or too large"))
}

/// Takes each payload that its rule wants checked, with its schema.
type Collect<'a> = &'a mut dyn FnMut(Side, &Framed<'_>, &Expected);

/// The schema that a payload must fit.
pub(super) struct Expected {
    pub(super) source: SchemaSource,
    /// Its subject belongs to the topic, so whoever may write there may read it.
    pub(super) is_own: bool,
}

pub(super) struct Check<'a> {
    finder: Finder<'a>,
    key: Option<SideCheck<'a>>,
    value: Option<SideCheck<'a>>,
}

struct SideCheck<'a> {
    side: Side,
    rule: SchemaRule,
    /// Usually all records of a batch have one schema.
    last: Option<Admitted<'a>>,
    earlier: Vec<Admitted<'a>>,
    /// The names of references that were looked up for this batch.
    names_bytes: usize,
    /// The magic byte and an admitted id, if nothing after them needs a check.
    settled: Option<[u8; 5]>,
}

struct Admitted<'a> {
    key: SchemaKey,
    /// The Protobuf message, if the subject depends on it.
    message: Option<MessagePath<'a>>,
    /// Set if payloads are checked.
    schema: Option<Expected>,
}

impl<'a> Check<'a> {
    /// A reactor has no decoders.
    pub(super) fn new(state: &'a State, decoders: Option<&'a Pool>, topic: &'a str, rules: SchemaRules) -> Self {
        let of = |side, rule| SideCheck { side, rule, last: None, earlier: Vec::new(), names_bytes: 0, settled: None };
        Self {
            finder: Finder { state, decoders, topic, unkept_names: Cell::new(0) },
            key: rules.key.map(|rule| of(Side::Key, rule)),
            value: rules.value.map(|rule| of(Side::Value, rule)),
        }
    }

    #[inline]
    pub(super) fn record(&mut self, record: &RecordRef<'a>, collect: Collect<'_>) -> Result<(), (Side, Objection)> {
        let is_settled = |side: &Option<SideCheck<'_>>, bytes: Option<&[u8]>| match (side, bytes) {
            (Some(side), Some(bytes)) => side.settled.is_some_and(|start| bytes.first_chunk() == Some(&start)),
            _ => true,
        };
        if !record.has_headers() && is_settled(&self.key, record.key) && is_settled(&self.value, record.value) {
            return Ok(());
        }
        self.examine(record, collect)
    }

    fn examine(&mut self, record: &RecordRef<'a>, collect: Collect<'_>) -> Result<(), (Side, Objection)> {
        for (check, bytes) in [(&mut self.key, record.key), (&mut self.value, record.value)] {
            if let (Some(check), Some(bytes)) = (check, bytes) {
                let header = record.last_header(check.side.header().as_bytes());
                check.run(&self.finder, bytes, header, collect).map_err(|objection| (check.side, objection))?;
            }
        }
        Ok(())
    }
}

impl<'a> SideCheck<'a> {
    #[inline]
    fn run(
        &mut self,
        finder: &Finder<'_>,
        bytes: &'a [u8],
        header: Option<&'a [u8]>,
        collect: Collect<'_>,
    ) -> Result<(), Objection> {
        let Some(framed) = Framed::of(bytes, header) else {
            return Err(invalid("it names no schema; write it with a serializer for the registry"));
        };
        if !self.last.as_ref().is_some_and(|last| last.covers(&framed)) {
            let known = self.earlier.iter().position(|earlier| earlier.covers(&framed));
            let next = match known {
                Some(at) => self.earlier.swap_remove(at),
                None => self.admit(finder, &framed)?,
            };
            if self.earlier.len() < EARLIER_MAX {
                self.earlier.extend(self.last.take());
            }
            let admitted = self.last.insert(next);
            let is_id_enough = admitted.message.is_none() && admitted.schema.is_none();
            if is_id_enough && header.is_none() && matches!(framed.key, SchemaKey::Id(_)) {
                self.settled = bytes.first_chunk().copied();
            }
        }
        if let Some(schema) = self.last.as_ref().and_then(|last| last.schema.as_ref()) {
            collect(self.side, &framed, schema);
        }
        Ok(())
    }

    fn admit(&mut self, finder: &Finder<'_>, framed: &Framed<'a>) -> Result<Admitted<'a>, Objection> {
        // Further schemas would be looked up for each record.
        if finder.decoders.is_none() && self.earlier.len() >= EARLIER_MAX {
            return Err(Objection::NeedsDecoder);
        }
        let admitted = finder.admit(framed, self.side, self.rule)?;
        let imports = admitted.schema.iter().flat_map(|schema| &schema.source.imports);
        self.names_bytes += imports.map(|import| size_of_val(import) + import.0.len()).sum::<usize>();
        if self.names_bytes > COMPARED_BYTES_MAX {
            return Err(invalid(
                "the batch changes too often between schemas with large references; send smaller batches",
            ));
        }
        Ok(admitted)
    }
}

impl Admitted<'_> {
    fn covers(&self, framed: &Framed<'_>) -> bool {
        self.key == framed.key && self.message.is_none_or(|path| framed.message().is_ok_and(|(own, _)| own == path))
    }
}

struct Finder<'a> {
    state: &'a State,
    decoders: Option<&'a Pool>,
    topic: &'a str,
    unkept_names: Cell<usize>,
}

impl Finder<'_> {
    /// Soft-deleted versions count, so that running producers are not stopped.
    fn admit<'a>(&self, framed: &Framed<'a>, side: Side, rule: SchemaRule) -> Result<Admitted<'a>, Objection> {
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
            return Err(Objection::Unknown(key));
        };

        let record_name = || self.record_name(owner, &version.definition, framed);
        let name = match rule.strategy {
            SubjectStrategy::TopicName => [topic, "-", side.name()].concat(),
            SubjectStrategy::RecordName => record_name()?,
            SubjectStrategy::TopicRecordName => format!("{topic}-{}", record_name()?),
        };
        let subject = state.unaliased(&Subject::new(&name));
        let used = ids().find(|id| subject.is_in_default_context() && state.uses_in(&subject, *id).next().is_some());
        let Some((owner, version)) = used.and_then(|id| state.owner_of_id(&default, id)) else {
            // The producer may have no right to know an alias's target, or the record name of another team's schema.
            let told = match rule.strategy {
                SubjectStrategy::TopicName => format!("subject {name}"),
                _ => "the subject of its record name".to_owned(),
            };
            return Err(Objection::Unregistered(format!("schema {key} is not registered under {told}")));
        };
        // Different definitions can have one GUID.
        let definition = &*version.definition;

        let names_message = definition.format == Format::Protobuf && rule.strategy != SubjectStrategy::TopicName;
        let message = if names_message { Some(framed.message().map_err(invalid)?.0) } else { None };
        let source = rule.checks_payload.then(|| sources::stored(state, owner, definition));
        let source = source.transpose().map_err(|_| unusable(key))?;
        let schema = source.map(|source| Expected { source, is_own: subject.topic() == topic });
        Ok(Admitted { key, message, schema })
    }

    fn record_name(&self, owner: &Subject, definition: &Definition, framed: &Framed<'_>) -> Result<String, Objection> {
        let name_among = |names: &RecordNames| {
            let name = names.of(framed).ok().flatten().map(String::from);
            name.ok_or_else(|| invalid(format_args!("schema {} has no record name for it", framed.key)))
        };
        if let Some(kept) = definition.record_names.get() {
            return name_among(kept.names());
        }

        let decoders = self.decoders.ok_or(Objection::NeedsDecoder)?;
        if self.unkept_names.get() >= UNKEPT_NAMES_MAX {
            return Err(invalid("the batch changes too often between record names; send smaller batches"));
        }
        let job = NameRecords(sources::stored(self.state, owner, definition).map_err(|_| unusable(framed.key))?);
        let names = decoders.run(&job, &[], &[])?.map_err(|_| unusable(framed.key))?;
        let name = name_among(&names);

        match KeptNames::new(names) {
            Some(kept) => _ = definition.record_names.set(Box::new(kept)),
            None => self.unkept_names.update(|count| count + 1),
        }
        name
    }
}
