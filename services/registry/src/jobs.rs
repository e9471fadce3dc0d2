//! The registry's work with parsed schemas. It runs in decoders.

use md5::{Digest as _, Md5};
use serde::{Deserialize, Serialize};
use thalweg_decoder::child::Handler;
use thalweg_decoder::{Job, SchemaSource, Serial, Shelf};
use thalweg_protocol::shorten;
use thalweg_schema::limits::Steps;
use thalweg_schema::wire::{Framed, SchemaKey};
use thalweg_schema::{Error, Format, Policy, RecordNames, Result, Rigor, Roles, Schema};

use crate::limits::{REASON_BYTES_MAX, REASONS_MAX};

pub const JOBS: &[Handler] = &[
    Handler::of::<CheckPayloads>(),
    Handler::of::<Print>(),
    Handler::of::<Reformat>(),
    Handler::of::<Fingerprint>(),
    Handler::of::<Compare>(),
    Handler::of::<ListFields>(),
    Handler::of::<NameRecords>(),
];

/// The text to store for a submitted schema.
#[derive(Serialize, Deserialize)]
pub(crate) struct Print {
    pub(crate) source: SchemaSource,
    pub(crate) rigor: Rigor,
    pub(crate) normalizes: bool,
}

impl Job for Print {
    const NAME: &'static str = "print";
    type Output = Result<String>;

    fn run(self, _: &[u8], shelf: &Shelf) -> Self::Output {
        let mut schema = shelf.parse(&self.source, self.rigor)?;
        if self.normalizes {
            schema = shelf.parse(&SchemaSource { text: schema.normalized()?.into(), ..self.source }, Rigor::Stored)?;
        }
        Ok(schema.text().to_owned())
    }
}

/// A stored schema under the API's `format`.
#[derive(Serialize, Deserialize)]
pub(crate) struct Reformat {
    pub(crate) schema: Serial,
    pub(crate) format: String,
}

impl Job for Reformat {
    const NAME: &'static str = "reformat";
    type Output = Result<String>;

    fn run(self, _: &[u8], shelf: &Shelf) -> Self::Output {
        Ok(shelf.get(self.schema)?.formatted(&self.format)?.into_owned())
    }
}

/// Equal for texts that count as one version, such as those that another registry printed differently. In Avro, neither
/// the order of properties counts nor whether a type is referenced or written out.
#[derive(Serialize, Deserialize)]
pub(crate) struct Fingerprint(pub(crate) SchemaSource);

impl Job for Fingerprint {
    const NAME: &'static str = "fingerprint";
    type Output = Option<[u8; 16]>;

    fn run(self, _: &[u8], shelf: &Shelf) -> Self::Output {
        let schema = shelf.parse(&self.0, Rigor::Stored).ok()?;
        if schema.format() != Format::Avro {
            return Some(Md5::digest(schema.text()).into());
        }
        let resolved = Schema::parse(Format::Avro, &schema.formatted("resolved").ok()?, &[], Rigor::Stored).ok()?;
        Some(Md5::digest(resolved.normalized().ok()?).into())
    }
}

/// Finds the first earlier schema with which a submitted one is not compatible.
#[derive(Serialize, Deserialize)]
pub(crate) struct Compare {
    pub(crate) submitted: SchemaSource,
    /// With their version numbers.
    pub(crate) earlier: Vec<(i32, Serial)>,
    pub(crate) policy: Policy,
    pub(crate) is_forward: bool,
    pub(crate) is_backward: bool,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Conflict {
    pub(crate) version: i32,
    pub(crate) reasons: Vec<String>,
}

impl Job for Compare {
    const NAME: &'static str = "compare";
    type Output = Result<Option<Conflict>>;

    fn run(self, _: &[u8], shelf: &Shelf) -> Self::Output {
        let new = shelf.parse(&self.submitted, Rigor::Stored)?;
        for (version, serial) in self.earlier {
            let unreadable = |error| Error::Invalid(format!("version {version} cannot be compared: {error}"));
            let old = shelf.get(serial).map_err(unreadable)?;

            let mut reasons = Vec::new();
            if self.is_forward {
                reasons.extend(old.cannot_read(&new, self.policy, Roles::FORWARD)?);
            }
            if self.is_backward {
                reasons.extend(new.cannot_read(old, self.policy, Roles::BACKWARD)?);
            }
            if !reasons.is_empty() {
                return Ok(Some(Conflict { version, reasons: reasons.iter().map(ToString::to_string).collect() }));
            }
        }
        Ok(None)
    }
}

/// The names of a submitted schema's top-level fields.
#[derive(Serialize, Deserialize)]
pub(crate) struct ListFields(pub(crate) SchemaSource);

impl Job for ListFields {
    const NAME: &'static str = "list fields";
    type Output = Result<Vec<String>>;

    fn run(self, _: &[u8], shelf: &Shelf) -> Self::Output {
        Ok(shelf.parse(&self.0, Rigor::Stored)?.field_names().into_iter().map(str::to_owned).collect())
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct NameRecords(pub(crate) SchemaSource);

impl Job for NameRecords {
    const NAME: &'static str = "name records";
    type Output = Result<RecordNames>;

    fn run(self, _: &[u8], shelf: &Shelf) -> Self::Output {
        Ok(shelf.parse(&self.0, Rigor::Stored)?.record_names())
    }
}

/// The job's bytes are the payloads, one after the other.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct CheckPayloads(pub(crate) Vec<Payload>);

#[derive(Serialize, Deserialize)]
pub(crate) struct Payload {
    pub(crate) key: SchemaKey,
    pub(crate) schema: Serial,
    pub(crate) size_bytes: usize,
}

/// A payload that does not fit its schema.
#[derive(Serialize, Deserialize)]
pub(crate) struct Misfit {
    pub(crate) index: usize,
    /// It can quote the payload.
    pub(crate) why: String,
    /// The path of the field at fault.
    pub(crate) field: Option<String>,
}

impl Job for CheckPayloads {
    const NAME: &'static str = "check payloads";
    /// The first invalid payloads.
    type Output = Vec<Misfit>;

    fn run(self, mut bytes: &[u8], shelf: &Shelf) -> Self::Output {
        let mut steps = Steps::default();
        let invalid = self.0.iter().enumerate().filter_map(|(index, payload)| {
            let framed = Framed::from_body(
                payload.key,
                bytes.split_off(..payload.size_bytes).expect("the job has all payloads"),
            );
            let error = shelf.get(payload.schema).and_then(|schema| schema.check_within(&framed, &mut steps)).err()?;
            let why = format!("schema {}: {}", payload.key, shorten(&error.to_string(), REASON_BYTES_MAX));
            let field = shelf.get(payload.schema).ok().and_then(|schema| schema.place_of(&error));
            let field = field.map(|field| shorten(&field, REASON_BYTES_MAX).into_owned());
            Some(Misfit { index, why, field })
        });
        invalid.take(REASONS_MAX).collect()
    }
}
