//! Reads a topic up to a target, and adds its records to the table.

use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use rustc_hash::FxHashMap;
use thalweg_decoder::SchemaSource;
use thalweg_messages::link::End;
use thalweg_messages::table::TableMode;
use thalweg_messages::topics::SCHEMAS_TOPIC;
use thalweg_model::metadata::{Table, TableTarget};
use thalweg_schema::wire::SchemaKey;
use thalweg_service::cluster::Cluster as _;

use super::Attempt;
use super::open::OpenTable;
use super::unread::Missing;
use crate::cut_reader::{CutReader, Event, Partition};
use crate::jobs::{Conversion, Convert, Converted, Piece, SCHEMAS_MAX};
use crate::node::TICK;
use crate::{Error, Result, Site};

/// A job holds its records as batches, as columns and as a file, so they get this part of a decoder's memory.
const MEMORY_PER_RECORDS: usize = 16;
const MEMORY_PER_VALUE: usize = 4;
/// The memory of a record in a job, besides its content.
const BYTES_PER_RECORD: usize = 64;
/// After a decoder's failure, the next job gets this part of the records.
const NARROWING: usize = 8;
/// An attempt merges files whenever so many further rows have died.
const DEAD_ROWS_PER_MERGE: usize = 1_000_000;
/// An attempt waits this long in all for schemas that a link may still bring. A record may name one that never comes.
const SCHEMA_PATIENCE: Duration = Duration::from_secs(10);

/// Batches that await their conversion.
#[derive(Default)]
struct Chunk {
    bytes: BytesMut,
    pieces: Vec<Piece>,
}

pub(super) struct Ingest<'a, S> {
    attempt: &'a Attempt<S>,
    table: &'a Table,
    target: &'a TableTarget,
    open: &'a mut OpenTable,
    /// `None` if values stay bytes.
    schemas: Option<FxHashMap<SchemaKey, Option<SchemaSource>>>,
    /// The partition that is being read, and its reader once that is open.
    partition: usize,
    reader: Option<CutReader>,
    /// The time that is left to wait for schemas.
    schema_patience: Duration,
    /// By partition: the only offsets that get rows. `None` stands for all.
    missing: Option<&'a [Missing]>,
    /// The offsets whose records compaction has removed.
    pub(super) compacted: u64,
}

impl<'a, S: Site> Ingest<'a, S> {
    pub(super) fn new(
        attempt: &'a Attempt<S>,
        table: &'a Table,
        target: &'a TableTarget,
        open: &'a mut OpenTable,
        has_schemas: bool,
    ) -> Self {
        Self {
            attempt,
            table,
            target,
            open,
            schemas: has_schemas.then(FxHashMap::default),
            partition: 0,
            reader: None,
            schema_patience: SCHEMA_PATIENCE,
            missing: None,
            compacted: 0,
        }
    }

    /// Leaves out the records that have rows. It then always reaches the target.
    pub(super) fn only(self, missing: &'a [Missing]) -> Self {
        Self { missing: Some(missing), ..self }
    }

    /// Returns whether the table has reached the target. An `upsert` table always does, because the order between its
    /// partitions holds only at a cut.
    pub(super) async fn run(&mut self, overdue_ms: i64) -> Result<bool> {
        let (attempt, deadline) = (self.attempt, self.attempt.deadline());
        let mut merges_at = DEAD_ROWS_PER_MERGE;
        while self.partition < self.target.bounds.len() {
            let turn = attempt.turn().await;
            let chunk = self.fill().await?;
            self.convert(chunk).await?;
            drop(turn);

            if self.open.rows.unwritten_deletes() >= merges_at {
                self.open.merge(attempt, overdue_ms).await?;
                merges_at = self.open.rows.unwritten_deletes() + DEAD_ROWS_PER_MERGE;
            }
            if self.table.mode == TableMode::Append
                && self.missing.is_none()
                && attempt.site.now() >= deadline
                && let Some(end) = self.reader.as_ref().and_then(CutReader::resting_place)
            {
                self.set_end(end);
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn records_bytes_max(&self) -> usize {
        self.attempt.site.decoders().1 / MEMORY_PER_RECORDS
    }

    fn set_end(&mut self, end: End) {
        *self.open.progress.ends.get_mut(self.partition).expect("each partition has an end") = end;
    }

    async fn fill(&mut self) -> Result<Chunk> {
        let site = &self.attempt.site;
        let bytes_max = self.records_bytes_max() / 2;
        let mut chunk = Chunk::default();
        while chunk.bytes.len() < bytes_max
            && let Some((from, bounds)) = self.open.progress.ends.iter().zip(&self.target.bounds).nth(self.partition)
        {
            let partition = Partition { topic_id: self.target.topic_id, index: self.partition as i32 };
            let reader = match &mut self.reader {
                Some(reader) => reader,
                None if from.offset == bounds.end.offset => {
                    self.partition += 1;
                    continue;
                }
                empty => empty.insert(CutReader::open(site, partition, *from, bounds.end).await?),
            };

            let position = reader.position();
            let event = reader.next(site).await?;
            let compacted = reader.take_compacted();
            self.compacted += compacted;
            if compacted > 0 && self.table.mode == TableMode::Append {
                self.open.note_compacted(self.partition, position..reader.position());
            }

            match event {
                Some(Event::Batch { is_repeated: true, .. }) if self.table.mode == TableMode::Append => {}
                Some(Event::Batch { bytes, from, is_repeated }) => {
                    let missing = self.missing.and_then(|all| all.get(self.partition));
                    let only = missing.map(|missing| missing.within(&(from..reader.position())));
                    if only.as_ref().is_some_and(Vec::is_empty) {
                        continue;
                    }
                    let size_bytes = bytes.len();
                    chunk.pieces.push(Piece { partition: partition.index, from, only, is_repeated, size_bytes });
                    chunk.bytes.extend_from_slice(&bytes);
                }
                Some(Event::Gap(offsets)) => self.open.note_gap(self.attempt, partition.index, offsets),
                None => {
                    let end = reader.end();
                    self.set_end(end);
                    self.reader = None;
                    self.partition += 1;
                }
            }
        }
        Ok(chunk)
    }

    /// A record on which a decoder fails is singled out, and goes to the errors.
    async fn convert(&mut self, Chunk { bytes, mut pieces }: Chunk) -> Result<()> {
        let mut bytes = bytes.freeze();
        let records_usual = self.records_bytes_max() / BYTES_PER_RECORD;
        let mut records_max = records_usual;
        let mut verdict = None;
        while !pieces.is_empty() {
            let converted = match self.run_job(&pieces, &bytes, records_max, verdict.clone()).await {
                Err(Error::Decoder(failure)) if !failure.is_passing() && verdict.is_none() => {
                    verdict = (records_max == 1).then(|| failure.to_string());
                    records_max = records_max.div_ceil(NARROWING);
                    continue;
                }
                converted => converted?,
            };
            verdict = None;
            records_max = records_usual.min(records_max * 2);

            bytes.advance(pieces.drain(..converted.finished).map(|piece| piece.size_bytes).sum());
            if let Some((piece, from)) = pieces.first_mut().zip(converted.rest_from) {
                piece.from = from;
            }
            self.open.add(self.attempt, converted).await?;
        }
        Ok(())
    }

    /// A mirror's record can overtake its schema.
    async fn look_up(&mut self, key: SchemaKey) -> Result<Option<SchemaSource>> {
        let site = &self.attempt.site;
        let is_mirror = |name: &str| site.image().topic(name).is_some_and(|topic| topic.active_mirror().is_some());
        let may_arrive = is_mirror(&self.table.name) && is_mirror(SCHEMAS_TOPIC);
        loop {
            let source = site.schema(&self.table.name, key).await?;
            if source.is_some() || !may_arrive || self.schema_patience.is_zero() {
                return Ok(source);
            }
            site.sleep(TICK).await;
            self.schema_patience = self.schema_patience.saturating_sub(TICK);
        }
    }

    async fn run_job(
        &mut self,
        pieces: &[Piece],
        bytes: &Bytes,
        records_max: usize,
        verdict: Option<String>,
    ) -> Result<Converted> {
        let site = &self.attempt.site;
        if let Some(known) = self.schemas.as_mut().filter(|known| known.len() >= SCHEMAS_MAX) {
            known.clear();
        }
        loop {
            let serial_of = |source: &Option<SchemaSource>| Some(source.as_ref()?.serial);
            let known = self.schemas.as_ref();
            let serials = known.map(|known| known.iter().map(|(key, source)| (*key, serial_of(source))).collect());
            let job = Convert {
                mode: self.table.mode,
                fields: self.table.fields.clone(),
                layout: self.open.rows.history.layout().1.clone(),
                pieces: pieces.to_vec(),
                schemas: serials,
                bytes_max: self.records_bytes_max(),
                records_max,
                value_bytes_max: site.decoders().1 / MEMORY_PER_VALUE,
                verdict: verdict.clone(),
            };
            let sources = self.schemas.iter().flat_map(FxHashMap::values).flatten().cloned().collect();

            match site.run(job, bytes.clone(), sources).await?.map_err(Error::Parquet)? {
                Conversion::Done(converted) => return Ok(*converted),
                Conversion::Needs(keys) => {
                    for key in keys {
                        let source = self.look_up(key).await?;
                        self.schemas.get_or_insert_default().insert(key, source);
                    }
                }
            }
        }
    }
}
