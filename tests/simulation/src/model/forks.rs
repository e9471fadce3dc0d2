//! The promises across forks: no abort becomes a commit, and no reader that keeps its position outside the cluster is
//! misled.

use std::collections::BTreeMap;

use bytes::Bytes;
use thalweg_protocol::records::{BatchHeader, Marker, is_filler};
use thalweg_protocol::{KafkaOffset, LeaderEpoch};

use super::{History, Model, Records, Verdict};

/// A reader's position with the epoch of its last record, as Flink or Spark would store it (KIP-320).
#[derive(Clone, Copy, Debug)]
pub(crate) struct OutsideReader {
    pub(crate) epoch: LeaderEpoch,
    pub(crate) position: KafkaOffset,
}

impl Model {
    /// A transaction whose producer was told of its abort is committed in no history.
    pub(super) fn keeps_aborts(&self, history: History, records: &Records) -> Verdict {
        for transaction in self.ended.iter().filter(|transaction| !transaction.commit) {
            for (_, offset) in transaction.written.iter().filter(|(group, _)| *group == history.group) {
                let is_its_batch = |header: BatchHeader| {
                    let producer = (header.producer_id, header.producer_epoch);
                    producer == (transaction.producer, transaction.epoch) && !header.attributes.is_control()
                };
                if records.batch_at(*offset).map(header).is_some_and(is_its_batch)
                    && records.marker_after(transaction.producer, *offset) == Some(Marker::Commit)
                {
                    return Err(format!("{history:?} has turned an abort into a commit at {offset}: {transaction:?}"));
                }
            }
        }
        Ok(())
    }

    /// Puts a reader at the end of each epoch of each earlier history. `resume` gives the offset from which the leader
    /// lets it continue. Returns the number of readers.
    pub(crate) fn guides_readers(
        &self,
        history: History,
        log_start: KafkaOffset,
        resume: impl Fn(OutsideReader) -> KafkaOffset,
    ) -> Result<usize, String> {
        let Some(current) = self.histories.get(&history) else { return Ok(0) };
        let is_earlier = |other: &History| {
            let is_same_partition = other.group == history.group && other.origin == history.origin;
            is_same_partition && other.incarnation < history.incarnation && !self.lines.are_apart(history, *other)
        };
        let recovered = self.histories.iter().filter(|(other, _)| is_earlier(other)).map(|(_, facts)| &facts.records);
        let rewound = current.rewound.iter().map(|(_, records)| records);

        let mut count = 0;
        for earlier in recovered.chain(rewound) {
            for reader in readers_of(earlier) {
                let from = resume(reader);
                let skipped = data(&current.records).find(|batch| is_skipped(batch, reader, earlier, log_start..from));
                if from < KafkaOffset::ZERO || skipped.is_some() {
                    let skipped = skipped.map(header);
                    return Err(format!("{reader:?} of {history:?} is misled to offset {from}, past {skipped:?}"));
                }
                count += 1;
            }
        }
        Ok(count)
    }
}

fn readers_of(records: &Records) -> impl Iterator<Item = OutsideReader> {
    let ends: BTreeMap<_, _> = data(records).map(header).map(|last| (last.leader_epoch, last.next_offset())).collect();
    let with_epochs = ends.into_iter().filter(|(epoch, _)| *epoch != LeaderEpoch::NONE);
    with_epochs.map(|(epoch, position)| OutsideReader { epoch, position })
}

/// A batch of a lower epoch than the reader's is a deposed leader's, which the reader's history had discarded.
fn is_skipped(batch: &Bytes, reader: OutsideReader, earlier: &Records, passed: std::ops::Range<KafkaOffset>) -> bool {
    let found = header(batch);
    let has_read = |own: &Bytes| header(own).leader_epoch == found.leader_epoch;
    passed.contains(&found.base_offset)
        && found.leader_epoch >= reader.epoch
        && !earlier.batch_at(found.base_offset.0).is_some_and(has_read)
        && earlier.batches().next().is_some_and(|first| header(first).base_offset <= found.base_offset)
}

fn data(records: &Records) -> impl Iterator<Item = &Bytes> {
    records.batches().filter(|batch| !is_filler(&header(batch)) && !header(batch).attributes.is_control())
}

fn header(batch: &Bytes) -> BatchHeader {
    BatchHeader::parse(batch).unwrap()
}
