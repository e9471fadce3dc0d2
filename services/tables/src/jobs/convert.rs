//! Turns batches into a file of rows, and one of errors.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::Range;

use rustc_hash::{FxHashMap, FxHashSet};
use serde::{Deserialize, Serialize};
use thalweg_columns::{Envelope, Layout, Route, Writer, error_layout, error_type, error_value};
use thalweg_decoder::{Job, Serial, Shelf};
use thalweg_messages::table::{KEY_FIELD, TableMode};
use thalweg_protocol::records::{BatchView, DECOMPRESSED_SIZE_MAX_BYTES, RecordError, RecordRef, RecordRefs};
use thalweg_schema::limits::DecodeBudget;
use thalweg_schema::typed::Value;
use thalweg_schema::wire::{Framed, SchemaKey, VALUE_HEADER};

use super::projection::{is_listed, may_have_fields};
use super::shapes::{Found, Shapes};
use super::{KeyHash, NewFile, Outcome};

/// A job that was given so many schemas ends before a further one.
pub(crate) const SCHEMAS_MAX: usize = 1024;
/// Values without a schema can look like any number of ids.
const NEEDED_SCHEMAS_MAX: usize = 256;
const NO_KEY: &str = "it has no key, which an upsert needs";
const WITHHELD: &str = "it cannot become a row; a table with a list of fields keeps neither its value nor the cause";

/// The bytes are one batch for each piece.
#[derive(Serialize, Deserialize)]
pub(crate) struct Convert {
    pub(crate) mode: TableMode,
    /// The only ones that the table has.
    pub(crate) fields: Option<BTreeSet<String>>,
    pub(crate) layout: Layout,
    pub(crate) pieces: Vec<Piece>,
    /// The schemas that were looked up, each with its place on the shelf. `None` if values stay bytes.
    pub(crate) schemas: Option<FxHashMap<SchemaKey, Option<Serial>>>,
    /// The job ends after the batch or the record that reaches one of these. The bytes are decompressed.
    pub(crate) bytes_max: usize,
    pub(crate) records_max: usize,
    /// The memory of one decoded value.
    pub(crate) value_bytes_max: usize,
    /// The records go to the errors with this reason, undecoded.
    pub(crate) verdict: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Piece {
    pub(crate) partition: i32,
    /// Earlier records of the batch are left out.
    pub(crate) from: i64,
    /// The only offsets that count, in ascending order. `None` stands for all.
    pub(crate) only: Option<Vec<Range<i64>>>,
    /// An earlier cut had this batch.
    pub(crate) is_repeated: bool,
    pub(crate) size_bytes: usize,
}

impl Piece {
    fn has(&self, offset: i64) -> bool {
        let is_within = |ranges: &Vec<Range<i64>>| {
            let next = ranges.get(ranges.partition_point(|range| range.end <= offset));
            next.is_some_and(|range| range.contains(&offset))
        };
        offset >= self.from && self.only.as_ref().is_none_or(is_within)
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Conversion {
    /// The job must be run again with these schemas.
    Needs(Vec<SchemaKey>),
    Done(Box<Converted>),
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Converted {
    pub(crate) layout: Layout,
    pub(crate) rows: Option<NewFile>,
    pub(crate) errors: Option<NewFile>,
    /// For upserts: one for each row and each deletion, in the order of the records.
    pub(crate) changes: Vec<KeyChange>,
    /// The number of pieces that it has finished.
    pub(crate) finished: usize,
    /// The offset at which the next piece continues, if it has begun that.
    pub(crate) rest_from: Option<i64>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct KeyChange {
    pub(crate) key: KeyHash,
    pub(crate) partition: i32,
    pub(crate) timestamp_ms: i64,
    /// Otherwise it deletes the key.
    pub(crate) has_row: bool,
    pub(crate) is_repeated: bool,
}

struct Input<'a> {
    /// The position of its piece.
    position: usize,
    piece: &'a Piece,
    record: RecordRef<'a>,
    timestamp_ms: i64,
    framed: Option<Framed<'a>>,
}

/// A batch, and its decompressed records.
type Opened<'a> = (BatchView<'a>, Cow<'a, [u8]>);

impl Job for Convert {
    const NAME: &'static str = "tables.convert";
    type Output = Outcome<Conversion>;

    fn run(self, bytes: &[u8], shelf: &Shelf) -> Self::Output {
        let damaged = |error: RecordError| format!("a batch is damaged: {error}");
        let batches = self.open(bytes).map_err(damaged)?;
        let mut inputs = self.inputs(&batches).map_err(damaged)?;

        let known = self.schemas.as_ref().filter(|_| self.verdict.is_none());
        let unknown_key = |input: &Input<'_>| {
            input.framed.map(|framed| framed.key).filter(|key| known.is_some_and(|known| !known.contains_key(key)))
        };
        let mut count = inputs.len().min(self.records_max);
        match inputs.iter().take(count).position(|input| unknown_key(input).is_some()) {
            Some(first @ 1..) if known.is_some_and(|known| known.len() >= SCHEMAS_MAX) => count = first,
            Some(_) => {
                let mut seen = FxHashSet::default();
                let needed = inputs.iter().filter_map(unknown_key).filter(|key| seen.insert(*key));
                return Ok(Conversion::Needs(needed.take(NEEDED_SCHEMAS_MAX).collect()));
            }
            None => {}
        }

        let next = inputs.get(count).map(|next| (next.position, Some(next.record.offset.0)));
        let (finished, rest_from) = next.unwrap_or((batches.len(), None));
        inputs.truncate(count);
        let converted = self.write(&inputs, shelf).map_err(|error| error.to_string())?;
        Ok(Conversion::Done(Box::new(Converted { finished, rest_from, ..converted })))
    }
}

impl Convert {
    fn open<'a>(&self, mut bytes: &'a [u8]) -> Result<Vec<Opened<'a>>, RecordError> {
        let (mut batches, mut size_bytes, mut records) = (Vec::new(), 0, 0);
        // The first batch may have been converted in part, so its records do not count.
        while !bytes.is_empty() && size_bytes < self.bytes_max && records <= self.records_max {
            let batch = BatchView::first(bytes)?;
            bytes = bytes.split_at(batch.bytes.len()).1;
            let body = match batch.decompressed(DECOMPRESSED_SIZE_MAX_BYTES)? {
                body if body.as_ptr() == batch.body().as_ptr() => Cow::Borrowed(batch.body()),
                // A body holds a share of the process's budget, for which the next one could wait.
                body => Cow::Owned(body.to_vec()),
            };
            size_bytes += body.len();
            records += if batches.is_empty() { 0 } else { batch.header.records_count.unsigned_abs() as usize };
            batches.push((batch, body));
        }
        Ok(batches)
    }

    /// It ends with the first record beyond the limit.
    fn inputs<'a>(&'a self, batches: &'a [Opened<'a>]) -> Result<Vec<Input<'a>>, RecordError> {
        let mut inputs = Vec::new();
        for (position, (piece, (batch, body))) in self.pieces.iter().zip(batches).enumerate() {
            for record in RecordRefs::new(&batch.header, body) {
                let record = record?;
                if !piece.has(record.offset.0) {
                    continue;
                }

                let value = record.value.filter(|_| self.schemas.is_some());
                let framed = value.and_then(|value| Framed::of(value, record.last_header(VALUE_HEADER.as_bytes())));
                inputs.push(Input { position, piece, timestamp_ms: record.timestamp(&batch.header).0, record, framed });
                if inputs.len() > self.records_max {
                    return Ok(inputs);
                }
            }
        }
        Ok(inputs)
    }

    /// `None` for a tombstone.
    fn shape_of<'a>(&self, input: &Input<'a>, shapes: &mut Shapes<'a>) -> Option<Found> {
        if self.mode == TableMode::Upsert && input.record.key.is_none() {
            return Some(Err(NO_KEY.to_owned()));
        }
        input.record.value?;
        Some(match (&self.verdict, input.framed.zip(self.schemas.as_ref())) {
            (Some(verdict), _) => Err(verdict.clone()),
            (None, Some((framed, known))) => shapes.of_framed(&framed, known.get(&framed.key).copied().flatten()),
            (None, None) => shapes.of_bytes(),
        })
    }

    fn write<'a>(&'a self, inputs: &[Input<'a>], shelf: &'a Shelf) -> thalweg_columns::Result<Converted> {
        // A file has one layout, so all types are adopted first.
        let mut shapes = Shapes::new(shelf, self.mode, self.fields.as_ref(), self.layout.clone());
        let found: Vec<_> = inputs.iter().map(|input| self.shape_of(input, &mut shapes)).collect();
        let mut rows = Output::new(shapes.layout.clone(), self.fields.as_ref())?;
        let routes: Vec<_> = shapes.all.iter().map(|shape| (shape, rows.writer.route(&shape.data_type))).collect();
        let mut errors = Output::new(error_layout(), self.fields.as_ref())?;
        let error_route = errors.writer.route(&error_type());

        let mut changes = Vec::new();
        for (input, found) in inputs.iter().zip(found) {
            let Piece { partition, is_repeated, .. } = *input.piece;
            let bytes = input.record.value.unwrap_or_default();
            let row = found.transpose().and_then(|position| {
                let Some((shape, route)) = position.and_then(|position| routes.get(position)) else { return Ok(None) };
                Ok(shape.row(bytes, input.framed, DecodeBudget(self.value_bytes_max))?.map(|value| (route, value)))
            });

            match (row, self.mode) {
                (Err(_), _) if is_repeated => {}
                // A reason can quote the value.
                (Err(_), _) if self.fields.is_some() => {
                    errors.push(input, Some((&error_route, error_value(&[], WITHHELD))))?
                }
                (Err(reason), _) => errors.push(input, Some((&error_route, error_value(bytes, &reason))))?,
                (Ok(row), TableMode::Append) => rows.push(input, row)?,
                (Ok(row), TableMode::Upsert) => {
                    let key = KeyHash::of(input.record.key.unwrap_or_default());
                    let (timestamp_ms, has_row) = (input.timestamp_ms, row.is_some());
                    changes.push(KeyChange { key, partition, timestamp_ms, has_row, is_repeated });
                    if has_row {
                        rows.push(input, row)?;
                    }
                }
            }
        }

        let (rows, errors) = (rows.finish()?, errors.finish()?);
        Ok(Converted { layout: shapes.layout.clone(), rows, errors, changes, finished: 0, rest_from: None })
    }
}

struct Output<'a> {
    writer: Writer<Vec<u8>>,
    fields: Option<&'a BTreeSet<String>>,
    is_empty: bool,
}

impl<'a> Output<'a> {
    fn new(layout: Layout, fields: Option<&'a BTreeSet<String>>) -> thalweg_columns::Result<Self> {
        Ok(Self { writer: Writer::new(Vec::new(), layout)?, fields, is_empty: true })
    }

    fn push(&mut self, input: &Input<'_>, value: Option<(&Route, Value<'_>)>) -> thalweg_columns::Result<()> {
        let is_kept = |name: &[u8]| self.fields.is_none_or(|fields| is_listed(fields, name));
        let is_plain = |value: &&[u8]| self.fields.is_none() || !may_have_fields(value);
        let headers = input.record.headers().filter(|(name, _)| is_kept(name));
        let headers: Vec<_> = headers.map(|(name, value)| (name, value.filter(is_plain))).collect();
        let envelope = Envelope {
            partition: input.piece.partition,
            offset: input.record.offset.0,
            timestamp_ms: input.timestamp_ms,
            key: input.record.key.filter(|_| is_kept(KEY_FIELD.as_bytes())),
            headers: &headers,
            is_tombstone: input.record.value.is_none(),
        };
        self.is_empty = false;
        self.writer.push(&envelope, value.as_ref().map(|(route, value)| (*route, value)))
    }

    fn finish(self) -> thalweg_columns::Result<Option<NewFile>> {
        if self.is_empty { Ok(None) } else { NewFile::of(self.writer.finish()?).map(Some) }
    }
}
