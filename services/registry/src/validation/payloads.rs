//! Collects the payloads of a batch into jobs for a decoder.

use thalweg_decoder::{Failure, Pool, SchemaSource};
use thalweg_schema::wire::{Framed, SchemaKey, Side};

use super::Fault;
use super::ids::Expected;
use crate::jobs::{CheckPayloads, Misfit, Payload};
use crate::limits::{IMPORTS_BYTES_MAX, JOB_BYTES_MAX, SCHEMA_BYTES_MAX};

const SCHEMAS_MAX: usize = 64;
/// With their references. One schema alone never exceeds it.
const SCHEMAS_BYTES_MAX: usize = SCHEMA_BYTES_MAX + IMPORTS_BYTES_MAX;

pub(super) struct Payloads<'a> {
    decoders: &'a Pool,
    job: CheckPayloads,
    bytes: Vec<u8>,
    schemas: Vec<SchemaSource>,
    schemas_bytes: usize,
    origins: Vec<PayloadOrigin>,
    has_acls: bool,
}

/// The origin of one payload.
struct PayloadOrigin {
    record: i32,
    side: Side,
    /// Set if the producer may have no right to the schema, which a reason would quote.
    hidden: Option<SchemaKey>,
}

impl<'a> Payloads<'a> {
    pub(super) fn new(decoders: &'a Pool, has_acls: bool) -> Self {
        Self {
            decoders,
            job: CheckPayloads::default(),
            bytes: Vec::new(),
            schemas: Vec::new(),
            schemas_bytes: 0,
            origins: Vec::new(),
            has_acls,
        }
    }

    pub(super) fn add(&mut self, record: i32, side: Side, framed: &Framed<'_>, expected: &Expected) {
        let schema = &expected.source;
        if self.schemas.iter().all(|known| known.serial != schema.serial) {
            self.schemas_bytes += schema.size_bytes();
            self.schemas.push(schema.clone());
        }
        let start = self.bytes.len();
        framed.put_body(schema.format, &mut self.bytes);
        self.job.0.push(Payload { key: framed.key, schema: schema.serial, size_bytes: self.bytes.len() - start });
        self.origins.push(PayloadOrigin {
            record,
            side,
            hidden: (self.has_acls && !expected.is_own).then_some(framed.key),
        });
    }

    pub(super) fn is_full(&self) -> bool {
        self.bytes.len() + size_of_val(self.job.0.as_slice()) >= JOB_BYTES_MAX
            || self.schemas.len() >= SCHEMAS_MAX
            || self.schemas_bytes > SCHEMAS_BYTES_MAX
    }

    /// Blocks. Afterwards it has no payloads.
    pub(super) fn check(&mut self) -> Result<Vec<Fault>, Failure> {
        let Self { decoders, job, bytes, schemas, origins, .. } =
            std::mem::replace(self, Self::new(self.decoders, self.has_acls));
        if origins.is_empty() {
            return Ok(Vec::new());
        }

        let fault = |Misfit { index, why, field }| {
            let PayloadOrigin { record, side, hidden } =
                origins.get(index).ok_or_else(|| Failure::Crash(format!("it names payload {index}")))?;
            let why = hidden.map_or(why, |key| format!("it does not fit schema {key}"));
            let schema = job.0.get(index).map(|payload| payload.key.to_string()).unwrap_or_default();
            let summary = match field.filter(|_| hidden.is_none()) {
                Some(field) => format!("the {side}: {field} does not fit schema {schema}"),
                None => format!("the {side}: it does not fit schema {schema}"),
            };
            Ok(Fault { record: *record, why: format!("the {side}: {why}"), summary: Some(summary), may_heal: false })
        };
        decoders.run(&job, &bytes, &schemas)?.into_iter().map(fault).collect()
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use thalweg_decoder::Serial;
    use thalweg_schema::Format;

    use super::*;

    #[test]
    fn large_schemas_fill_a_job_as_large_payloads_do() {
        let decoders = Pool::in_this_process();
        let mut payloads = Payloads::new(&decoders, false);
        let framed = Framed::of(&[0, 0, 0, 0, 1], None).unwrap();
        let large = || {
            let imports = vec![("n".repeat(IMPORTS_BYTES_MAX - 1).into(), "1".into())];
            let source = SchemaSource { serial: Serial::next(), format: Format::Avro, text: "1".into(), imports };
            Expected { source, is_own: true }
        };

        let first = large();
        (0..3).for_each(|record| payloads.add(record, Side::Value, &framed, &first));
        assert!(!payloads.is_full());
        payloads.add(3, Side::Value, &framed, &large());
        assert!(payloads.is_full());
    }

    #[test]
    fn a_summary_quotes_no_key_of_a_map() {
        let decoders = Pool::in_this_process();
        let text = r#"{"properties":{"balances":{"additionalProperties":{"type":"number"}}}}"#;
        let source = SchemaSource { serial: Serial::next(), format: Format::Json, text: text.into(), imports: vec![] };
        let framed = Framed::of(b"\0\0\0\0\x01{\"balances\":{\"alice\":\"much\"}}", None).unwrap();

        let mut payloads = Payloads::new(&decoders, false);
        payloads.add(0, Side::Value, &framed, &Expected { source, is_own: true });
        let summary = payloads.check().unwrap().pop().unwrap().summary.unwrap();
        assert_eq!(summary, "the value: /balances/* does not fit schema id 1");
    }

    #[test]
    fn with_acls_a_reason_quotes_only_the_topics_own_schema() {
        let decoders = Pool::in_this_process();
        let text = r#"{"type":"record","name":"R","fields":[{"name":"bonus","type":"int"}]}"#;
        let quotes = |has_acls, is_own| {
            let source =
                SchemaSource { serial: Serial::next(), format: Format::Avro, text: text.into(), imports: vec![] };
            let mut payloads = Payloads::new(&decoders, has_acls);
            payloads.add(0, Side::Value, &Framed::of(&[0, 0, 0, 0, 1], None).unwrap(), &Expected { source, is_own });
            payloads.check().unwrap().pop().unwrap().why.contains("bonus")
        };
        assert_eq!([quotes(false, false), quotes(true, true), quotes(true, false)], [true, true, false]);
    }
}
