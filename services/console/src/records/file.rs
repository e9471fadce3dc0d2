//! A decoder's work on an uploaded file: it reads, checks and encodes all records.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use thalweg_decoder::{Job, Shelf};
use thalweg_schema::wire::{SchemaKey, Side};
use thalweg_schema::{Conversions, Origin};
use thalweg_text::files::intake::{Admitted, Intake};
use thalweg_text::files::key_order::{Arrival, KeyOrder};
use thalweg_text::files::unicode::{self, Content};
use thalweg_text::files::{self, Flaw, Numbered, Options, Record, Written, csv, json};

use super::encode::Encoders;
use super::masks::MASK;
use super::table;
use crate::limits::{BODY_BYTES_MAX, UPLOADED_RECORDS_MAX};

pub(super) const EXACT_COPY: &str = "A download in JSON lines, not decoded, gives an exact copy.";
pub(super) const PREVIEWED: usize = 5;
/// Each row of a table repeats the headings.
const RECORDS_BYTES_MAX: usize = 2 * BODY_BYTES_MAX;

/// The job's bytes are the file.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct ReadFile {
    /// As the flag of `thalweg produce`.
    pub(super) kind: String,
    pub(super) key_field: Option<String>,
    pub(super) skip_lines: usize,
    /// One for the values, and those that the lines name for their keys.
    pub(super) encoders: Encoders,
    /// Decoded keys and values may stay JSON, if no schema is named for them.
    pub(super) accepts_json: bool,
    pub(super) intake: Intake,
    pub(super) now_ms: i64,
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Contents {
    pub(super) records: Vec<Record>,
    /// The keys and values of the first ones, before they are encoded.
    pub(super) previews: Vec<[Option<String>; 2]>,
    /// The number of partitions of the topic that the first record was read from.
    pub(super) topic_partitions: Option<usize>,
    /// The records that are older than the topic's retention.
    pub(super) expired: u64,
    /// The file is a download in CSV, which the command reads as a table.
    pub(super) is_own_table: bool,
    /// The ways in which the records will differ from those that the file was made of.
    pub(super) differences: BTreeSet<String>,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Unread {
    Flawed(Flaw),
    /// The job must run again with an encoder for it.
    LacksKeySchema(SchemaKey),
}

impl From<Flaw> for Unread {
    fn from(flaw: Flaw) -> Self {
        Self::Flawed(flaw)
    }
}

impl Job for ReadFile {
    const NAME: &'static str = "read file";
    type Output = Result<Contents, Unread>;

    fn run(self, bytes: &[u8], shelf: &Shelf) -> Self::Output {
        let of_values = self.encoders.of(Side::Value);
        let options = Options {
            skip_lines: self.skip_lines,
            key_field: self.key_field.as_deref(),
            json_values: self.kind == "json-values",
            encodes_values: of_values.is_some(),
            keeps_stored_values: true,
            ..Options::default()
        };
        let unreadable = |error| Flaw::new(files::unreadable(error).problem).context("The file");
        let text = unicode::decode(bytes, Content::Text).map_err(unreadable)?;
        if self.kind != "csv" {
            return self.collect("Line", &mut json::records(text, &options), shelf);
        }

        let (head, rows) = csv::table(text, true, &options)?;
        let is_own_table = table::is_download(&head.headings);
        if is_own_table && self.key_field.is_some() {
            return Err(Flaw::new("The file is a download, and has its keys.").hint("Name no column for them.").into());
        }
        let record = |cells| {
            if !is_own_table {
                return csv::record(&head, cells, &options);
            }
            // Without an origin, the row names no branch of a union, and none must be guessed.
            table::record(
                cells,
                head.headings.len(),
                of_values.map(|encoder| Origin::of(encoder.key).to_string()),
                self.now_ms,
            )
        };
        let mut contents = self.collect("Row", &mut rows.map(|(number, row)| (number, row.and_then(record))), shelf)?;
        if is_own_table && head.headings.len() < table::HEADINGS.len() {
            let difference = "the table has no columns for schemas, so decoded keys, and values without a schema here, stay JSON text";
            contents.differences.insert(difference.to_owned());
        }
        Ok(Contents { is_own_table, ..contents })
    }
}

impl ReadFile {
    fn collect(
        &self,
        unit: &str,
        records: &mut dyn Iterator<Item = Numbered>,
        shelf: &Shelf,
    ) -> Result<Contents, Unread> {
        let mut contents = Contents::default();
        let mut conversions = Conversions::default();
        let mut order = KeyOrder::default();
        let mut bytes = 0;
        for (number, record) in records {
            let located = |flaw: Flaw| flaw.context(format_args!("Nothing was written. {unit} {number}"));
            let mut record = record.map_err(located)?;
            if contents.previews.len() < PREVIEWED {
                let start = |bytes: &Vec<u8>| format!("{:.300}", String::from_utf8_lossy(bytes));
                contents.previews.push([record.key.as_ref().map(start), record.value.as_ref().map(start)]);
            }

            self.encode(&mut record, shelf, &mut conversions, &mut contents.differences).map_err(
                |unread| match unread {
                    Unread::Flawed(flaw) => located(flaw).into(),
                    other => other,
                },
            )?;

            if contents.records.is_empty() {
                contents.topic_partitions = record.topic_partitions;
            }
            order.check(Arrival::of(&record, &self.intake)).map_err(located)?;
            let admitted = self.intake.admit(&mut record, self.now_ms).map_err(located)?;
            contents.expired += u64::from(admitted == Admitted::Expired);

            bytes += record.size_bytes() as usize + 64 * record.headers.len();
            contents.records.push(record);
            if contents.records.len() > UPLOADED_RECORDS_MAX || bytes > RECORDS_BYTES_MAX {
                let too_many = Flaw::new("The file has more than 200,000 records, or 32 MiB of them.");
                return Err(too_many.hint("`thalweg produce` reads any size.").into());
            }
        }
        if contents.records.is_empty() {
            return Err(Flaw::new("The file has no records.").into());
        }
        Ok(contents)
    }

    fn encode(
        &self,
        record: &mut Record,
        shelf: &Shelf,
        conversions: &mut Conversions,
        differences: &mut BTreeSet<String>,
    ) -> Result<(), Unread> {
        if matches!(record.written, Written::AsJsonOnly { .. }) {
            if !self.accepts_json {
                let flaw = Flaw::new("it was decoded with a schema, and would be written as JSON text");
                return Err(flaw
                    .hint(format!("Name the schema of the value, or accept JSON text. {EXACT_COPY}"))
                    .into());
            }
            differences.insert("decoded keys and values lose their schemas, and become JSON text".to_owned());
        }
        if [&record.key, &record.value].into_iter().flatten().any(|part| String::from_utf8_lossy(part).contains(MASK)) {
            differences.insert(format!("masked fields are written as {MASK}"));
        }

        if let Some(origin) = record.written.key_schema()? {
            let encoder =
                self.encoders.all.iter().find(|encoder| encoder.side == Side::Key && encoder.key == origin.key);
            let encoder = encoder.ok_or(Unread::LacksKeySchema(origin.key))?;
            if shelf.get(encoder.schema).is_ok_and(|schema| !origin.may_be_from(schema)) {
                let flaw = Flaw::new(format!("the key had another schema than this registry's with {}", origin.key));
                return Err(flaw.hint("`thalweg produce --key-schema` names the right one.").into());
            }
            encoder.encode(record, shelf)?;
        }

        let Some(encoder) = self.encoders.of(Side::Value).filter(|_| record.written != Written::AsStored) else {
            return Ok(());
        };
        encoder.encode(record, shelf)?;
        let admit =
            |schema| conversions.admit(record.written.notation(Side::Value), schema, encoder.message.as_deref());
        let remark = shelf.get(encoder.schema).and_then(admit);
        differences.extend(remark.map_err(|problem| Flaw::new(problem.to_string()).hint(EXACT_COPY))?);
        Ok(())
    }
}
