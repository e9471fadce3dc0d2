//! The records of a fetched partition that a consumer may see. Sans-IO.

use thalweg_protocol::records::{
    BatchView, ControlRecord, DECOMPRESSED_SIZE_MAX_BYTES, Marker, Record, RecordError, RecordRefs, batches,
};
use thalweg_protocol::{FetchedPartition, KafkaOffset, ProducerId};

use super::legacy::upgraded;
use crate::metadata::known;
use crate::{Error, Result};

/// The next offset to read, and the leader epoch of the record before it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Position {
    pub offset: i64,
    pub epoch: Option<i32>,
}

/// A visitor's verdict on a record.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Visit {
    /// It is consumed.
    Next,
    /// It is consumed, and the next visible one is not.
    Last,
    /// It is not consumed.
    Leave,
}

/// The offset after the last whole batch, from the batches' headers alone; `None` if there is none.
pub fn next_offset(records: &[u8]) -> Result<Option<i64>, RecordError> {
    let mut next = None;
    for batch in batches(&upgraded(records)?) {
        next = Some(batch?.header.next_offset().0);
    }
    Ok(next)
}

/// Reads partitions one after the other, with memory that is used again.
#[derive(Default)]
pub struct Reading {
    read_committed: bool,
    skips_crcs: bool,
    /// Aborted transactions that begin further on, the next one last.
    ahead: Vec<(KafkaOffset, ProducerId)>,
    /// Producers within a transaction that was aborted.
    aborted: Vec<ProducerId>,
    hidden: u64,
}

impl Reading {
    pub fn new(read_committed: bool) -> Self {
        Self { read_committed, ..Self::default() }
    }

    /// By default, the CRC of every batch is checked, hidden or not.
    #[must_use]
    pub const fn with_crc_checks(mut self, checks: bool) -> Self {
        self.skips_crcs = !checks;
        self
    }

    /// The number of hidden records of aborted transactions.
    pub const fn hidden(&self) -> u64 {
        self.hidden
    }

    /// Passes the value of each record from offset `from` on to `visit`, without an allocation per record.
    pub fn values<E: From<Error>>(
        &mut self,
        partition: &FetchedPartition<'_>,
        from: i64,
        mut visit: impl FnMut(Option<&[u8]>) -> Result<(), E>,
    ) -> Result<(), E> {
        self.start(partition);
        for batch in batches(&upgraded(partition.records).map_err(corrupt_at(KafkaOffset(from)))?) {
            let batch = batch.map_err(corrupt_at(KafkaOffset(from)))?;
            let corrupt = corrupt_at(batch.header.base_offset);
            if !self.is_wanted(&batch, from).map_err(corrupt)? {
                continue;
            }
            let body = batch.decompressed(DECOMPRESSED_SIZE_MAX_BYTES).map_err(corrupt)?;
            for record in RecordRefs::new(&batch.header, &body) {
                let record = record.map_err(corrupt)?;
                if record.offset.0 >= from {
                    visit(record.value)?;
                }
            }
        }
        Ok(())
    }

    /// Passes each batch with records from offset `from` on to `visit`, also those of aborted transactions, for which
    /// its second argument is true. Returns the offset after the last batch.
    pub fn batches(
        &mut self,
        partition: &FetchedPartition<'_>,
        from: i64,
        mut visit: impl FnMut(&BatchView<'_>, bool) -> Result<Visit, RecordError>,
    ) -> Result<Option<i64>> {
        self.start(partition);
        let mut next = None;
        for batch in batches(&upgraded(partition.records).map_err(corrupt_at(KafkaOffset(from)))?) {
            let batch = batch.map_err(corrupt_at(KafkaOffset(from)))?;
            let (header, corrupt) = (&batch.header, corrupt_at(batch.header.base_offset));
            let is_hidden = !self.is_wanted(&batch, from).map_err(corrupt)?;
            let has_records = !header.attributes.is_control() && header.last_offset().0 >= from;
            let verdict = if has_records { visit(&batch, is_hidden).map_err(corrupt)? } else { Visit::Next };
            if verdict != Visit::Leave {
                next = Some(header.next_offset().0);
            }
            if verdict != Visit::Next {
                break;
            }
        }
        Ok(next)
    }

    /// Passes each record from `position` on to `visit`. `position` moves past consumed and hidden records.
    pub fn records(
        &mut self,
        partition: &FetchedPartition<'_>,
        position: &mut Position,
        mut visit: impl FnMut(&Record) -> Visit,
    ) -> Result<Visit> {
        self.start(partition);
        let mut last = Visit::Next;
        for batch in batches(&upgraded(partition.records).map_err(corrupt_at(KafkaOffset(position.offset)))?) {
            let batch = batch.map_err(corrupt_at(KafkaOffset(position.offset)))?;
            let (corrupt, epoch) = (corrupt_at(batch.header.base_offset), known(batch.header.leader_epoch.0));
            if self.is_wanted(&batch, position.offset).map_err(corrupt)? {
                if last != Visit::Next {
                    return Ok(last);
                }
                for record in batch.records(DECOMPRESSED_SIZE_MAX_BYTES).map_err(corrupt)? {
                    let record = record.map_err(corrupt)?;
                    if record.offset.0 < position.offset {
                        continue;
                    }
                    if last == Visit::Next {
                        last = visit(&record);
                    } else {
                        return Ok(last);
                    }
                    if last == Visit::Leave {
                        return Ok(last);
                    }
                    *position = Position { offset: record.offset.0.saturating_add(1), epoch };
                }
            }
            if batch.header.next_offset().0 > position.offset {
                *position = Position { offset: batch.header.next_offset().0, epoch };
            }
        }
        Ok(last)
    }

    fn start(&mut self, partition: &FetchedPartition<'_>) {
        self.aborted.clear();
        self.ahead.clear();
        self.ahead.extend(partition.aborted.map(|(producer, first)| (first, producer)));
        self.ahead.sort_unstable_by_key(|(first, _)| std::cmp::Reverse(*first));
    }

    fn is_wanted(&mut self, batch: &BatchView<'_>, from: i64) -> Result<bool, RecordError> {
        if !self.skips_crcs {
            batch.check_crc()?;
        }
        Ok(!self.is_hidden(batch)? && batch.header.last_offset().0 >= from)
    }

    /// Markers are always hidden. With `read_committed`, so are a producer's batches from the start of an aborted
    /// transaction to its marker, as in Kafka's `CompletedFetch`.
    fn is_hidden(&mut self, batch: &BatchView<'_>) -> Result<bool, RecordError> {
        let header = &batch.header;
        if !self.read_committed || !header.has_producer_id() {
            return Ok(header.attributes.is_control());
        }
        while let Some((_, producer)) = self.ahead.pop_if(|(first, _)| *first <= header.last_offset()) {
            self.aborted.push(producer);
        }
        if header.attributes.is_control() {
            if is_abort(batch)? {
                self.aborted.retain(|producer| *producer != header.producer_id);
            }
            return Ok(true);
        }
        let hidden = header.attributes.is_transactional() && self.aborted.contains(&header.producer_id);
        self.hidden += if hidden { u64::try_from(header.records_count).unwrap_or(0) } else { 0 };
        Ok(hidden)
    }
}

fn corrupt_at(offset: KafkaOffset) -> impl Fn(RecordError) -> Error + Copy {
    move |error| Error::CorruptBatch { offset, error }
}

fn is_abort(batch: &BatchView<'_>) -> Result<bool, RecordError> {
    let Some(record) = batch.records(DECOMPRESSED_SIZE_MAX_BYTES)?.next() else { return Ok(false) };
    let control = ControlRecord::parse(&record?)?;
    Ok(matches!(control, ControlRecord::TransactionEnd { marker: Marker::Abort, .. }))
}

#[cfg(test)]
mod tests;
