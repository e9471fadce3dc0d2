//! Encoding typed keys and values with a registered schema, in a decoder.

use serde::{Deserialize, Serialize};
use thalweg_decoder::{Job, SchemaSource, Serial, Shelf};
use thalweg_schema::wire::{SchemaKey, Side};
use thalweg_text::files::{Flaw, Record};

use crate::limits::CODE_BYTES_MAX;
use crate::pages::schemas;
use crate::problem::Result;
use crate::visit::Visit;

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Encoder {
    pub(super) side: Side,
    pub(super) key: SchemaKey,
    pub(super) schema: Serial,
    /// `subject:version`, or else the id.
    pub(super) name: String,
    pub(super) message: Option<String>,
}

/// The encoders of one job, and their schemas.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Encoders {
    pub(super) all: Vec<Encoder>,
    #[serde(skip)]
    pub(super) sources: Vec<SchemaSource>,
}

/// The form's field that names a schema.
pub(super) const fn field_of(side: Side) -> &'static str {
    match side {
        Side::Key => "key-schema",
        Side::Value => "schema",
    }
}

impl Encoders {
    /// Those that the form names.
    pub(super) async fn named(visit: &Visit, sides: &[Side]) -> Result<Self> {
        let mut encoders = Self::default();
        for &side in sides {
            let Some(named) = visit.form.get(field_of(side)) else { continue };
            let (subject, version) =
                named.rsplit_once(':').filter(|(_, number)| number.parse::<u32>().is_ok()).unwrap_or((named, "latest"));
            let found = schemas::version(visit, subject, version).await?;
            encoders.add(visit, side, SchemaKey::Id(found.id), subject, format!("{subject}:{}", found.version)).await?;
        }
        Ok(encoders)
    }

    /// `subject` picks the context in which an id counts.
    pub(super) async fn add(
        &mut self,
        visit: &Visit,
        side: Side,
        key: SchemaKey,
        subject: &str,
        name: String,
    ) -> Result<()> {
        let source = visit.console.registry()?.schema(visit.caller.clone(), key, subject).await?;
        visit.review.depends_on(&key);
        let message = if side == Side::Value { visit.form.get("message").map(str::to_owned) } else { None };
        self.all.push(Encoder { side, key, schema: source.serial, name, message });
        self.sources.push(source);
        Ok(())
    }

    pub(super) fn of(&self, side: Side) -> Option<&Encoder> {
        self.all.iter().find(|encoder| encoder.side == side)
    }
}

impl Encoder {
    /// Replaces the record's key or value, unless that is null.
    pub(super) fn encode(&self, record: &mut Record, shelf: &Shelf) -> Result<(), Flaw> {
        let Self { side, key, .. } = *self;
        let Some(bytes) = (if side == Side::Key { &mut record.key } else { &mut record.value }) else { return Ok(()) };
        let encoded = shelf.get(self.schema).and_then(|schema| {
            let encoder = thalweg_schema::Encoder { schema, side, key, message: self.message.as_deref() };
            encoder.encode(bytes, record.written.notation(side), &mut record.headers)
        });
        *bytes = encoded.map_err(|why| Flaw::new(format!("the {side} does not fit `{}`: {why}", self.name)))?;
        Ok(())
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct EncodeRecord {
    pub(super) encoders: Vec<Encoder>,
    pub(super) record: Record,
}

impl Job for EncodeRecord {
    const NAME: &'static str = "encode record";
    type Output = Result<Record, Flaw>;

    fn run(mut self, _: &[u8], shelf: &Shelf) -> Self::Output {
        self.encoders.iter().try_for_each(|encoder| encoder.encode(&mut self.record, shelf))?;
        Ok(self.record)
    }
}

/// A value with a schema's fields, indented.
#[derive(Serialize, Deserialize)]
pub(super) struct Sample(pub(super) Serial);

impl Job for Sample {
    const NAME: &'static str = "sample";
    type Output = Option<String>;

    fn run(self, _: &[u8], shelf: &Shelf) -> Self::Output {
        let sample = format!("{:#}", shelf.get(self.0).ok()?.sample(None)?);
        (sample.len() <= CODE_BYTES_MAX).then_some(sample)
    }
}
