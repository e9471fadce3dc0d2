//! Reads the dirty segments before a pass writes anything: the outcomes of transactions, and each key's newest offset.

use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::{BatchView, RecordError, RecordStream};

use super::key_map::{Full, KeyMap};
use super::transactions::Decisions;
use super::{Pace, Parts, RECORDS_PER_TURN, SCAN_CHUNK_BYTES};
use crate::Stride;
use crate::error::StorageError;
use crate::log::read::piece::{Scan, SegmentView};
use crate::log::read::records::with_records;
use crate::log::transactions::Control;

/// The result of the first scan.
#[derive(Default)]
pub(super) struct Survey {
    pub(super) decisions: Decisions,
    /// The records in dirty batches, an upper bound on the number of keys.
    pub(super) records: u64,
}

impl Survey {
    /// Scans the dirty segments, and later ones until the transactions that started in the dirty ones have ended.
    pub(super) async fn take(parts: &Parts, pace: &mut Pace<'_>) -> Result<Self, StorageError> {
        let mut survey = Self::default();
        for view in &parts.dirty {
            survey.segment(view, false, pace).await?;
        }
        for view in &parts.beyond {
            if survey.decisions.first_undecided().is_none() {
                return Ok(survey);
            }
            survey.segment(view, true, pace).await?;
        }
        for (header, control) in &parts.unflushed {
            survey.decisions.note_control(header, *control);
        }
        Ok(survey)
    }

    async fn segment(&mut self, view: &SegmentView, beyond: bool, pace: &mut Pace<'_>) -> Result<(), StorageError> {
        let mut scan = Scan::new(view.in_background(), SCAN_CHUNK_BYTES);
        // Whole batches are verified: a changed producer id or attribute would change the outcome of a transaction.
        while let Some((header, position, batch)) = scan.next().await? {
            pace.spend(batch.len()).await?;
            if header.attributes.is_control() {
                let control = Control::parse(&batch).map_err(|error| view.damaged(position, error.to_string()))?;
                self.decisions.note_control(&header, control);
            } else if !beyond {
                self.decisions.note_data(&header);
                self.records += u64::try_from(header.records_count).unwrap_or(0);
            }
        }
        Ok(())
    }
}

/// Maps the keys of the dirty records that were not aborted, until the map is full. The map records where it ends.
pub(super) async fn map_keys(
    mut map: KeyMap,
    dirty: &[SegmentView],
    from: KafkaOffset,
    decisions: &Decisions,
    pace: &mut Pace<'_>,
) -> Result<KeyMap, StorageError> {
    for view in dirty {
        let mut scan = Scan::new(view.in_background(), SCAN_CHUNK_BYTES);
        while let Some((header, position, batch)) = scan.next().await? {
            pace.spend(batch.len()).await?;
            let counts = header.next_offset() > from && !header.attributes.is_control();
            if counts && !decisions.is_aborted(&header) {
                let mapped = with_records(&batch, async move |batch: BatchView<'_>| map_batch(map, batch, from).await);
                match mapped.await.map_err(|error| view.damaged(position, error.to_string()))? {
                    Mapped::Whole(whole) => map = whole,
                    Mapped::Part(full) => return Ok(full),
                }
            }
            map.set_up_to(header.next_offset().max(from));
        }
        map.set_up_to(view.next_offset);
    }
    Ok(map)
}

/// The map after a batch.
enum Mapped {
    Whole(KeyMap),
    /// The map is full, and ends within the batch.
    Part(KeyMap),
}

async fn map_batch(mut map: KeyMap, batch: BatchView<'_>, from: KafkaOffset) -> Result<Mapped, RecordError> {
    let mut records = RecordStream::new(&batch)?;
    let mut stride = Stride::of(RECORDS_PER_TURN);
    while let Some((record, key)) = map.read(&mut records)? {
        stride.advance().await;
        let Some(key) = key.filter(|_| record.offset >= from) else { continue };
        if map.put(key, record.offset) == Err(Full) {
            // Ending within the batch lets passes advance through a batch with more keys than the map holds.
            map.set_up_to(record.offset);
            return Ok(Mapped::Part(map));
        }
    }
    Ok(Mapped::Whole(map))
}
