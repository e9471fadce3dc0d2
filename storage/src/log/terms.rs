//! The Raft term of each entry, and the Kafka leader epochs derived from the terms.
//!
//! One list serves both. Each term starts at a Raft index and at the Kafka offset of the next record. A mirror's batches
//! keep their source's epochs, so from the first such batch on a second list has the epochs in the batches' headers.

use thalweg_protocol::{KafkaOffset, LeaderEpoch};

use crate::types::{RaftIndex, Term};

/// The first entry of a term.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TermStart {
    pub term: Term,
    pub index: RaftIndex,
    /// The entry's base offset if it is a batch, otherwise that of the next batch.
    pub offset: KafkaOffset,
}

/// The first of a run of batches with one epoch in their headers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Stamp {
    pub(crate) epoch: LeaderEpoch,
    pub(crate) index: RaftIndex,
    pub(crate) offset: KafkaOffset,
}

/// The terms in a log, oldest first; indexes and terms strictly increase.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Terms {
    starts: Vec<TermStart>,
    stamps: Vec<Stamp>,
}

impl Terms {
    pub(crate) fn new(starts: Vec<TermStart>, stamps: Vec<Stamp>) -> Self {
        Self { starts, stamps }
    }

    pub(crate) fn stamps(&self) -> &[Stamp] {
        &self.stamps
    }

    /// Records the epoch of a batch that was appended in `term`.
    pub(super) fn note_batch(&mut self, term: Term, stamp: Stamp) {
        if self.stamps.last().map_or(term.leader_epoch(), |last| last.epoch) != stamp.epoch {
            self.stamps.push(stamp);
        }
    }

    /// The epochs in the batches' headers, by their first offsets. Of several with one offset, the last has batches.
    pub(super) fn stored(&self) -> impl Iterator<Item = (KafkaOffset, LeaderEpoch)> {
        let first_stamp = self.stamps.first().map_or(KafkaOffset(i64::MAX), |stamp| stamp.offset);
        let own = self.starts.iter().take_while(move |start| start.offset < first_stamp);
        let own = own.map(|start| (start.offset, start.term.leader_epoch()));
        own.chain(self.stamps.iter().map(|stamp| (stamp.offset, stamp.epoch)))
    }

    /// Forgets the records from `offset` on. Their entries keep their terms.
    pub(super) fn rewind(&mut self, offset: KafkaOffset) {
        self.starts.iter_mut().for_each(|start| start.offset = start.offset.min(offset));
        self.stamps.retain(|stamp| stamp.offset < offset);
    }

    /// Drops the stamps before the one that covers `offset`.
    pub(super) fn forget_stamps_before(&mut self, offset: KafkaOffset) {
        let after = self.stamps.partition_point(|stamp| stamp.offset <= offset);
        self.stamps.drain(..after.saturating_sub(1));
    }

    pub(crate) fn starts(&self) -> &[TermStart] {
        &self.starts
    }

    /// Records the term of an appended entry.
    pub(super) fn note(&mut self, term: Term, index: RaftIndex, offset: KafkaOffset) {
        match self.starts.last() {
            Some(last) if last.term == term => {}
            Some(last) => {
                assert!(last.term < term, "entry {index} of term {term} follows term {}", last.term);
                self.starts.push(TermStart { term, index, offset });
            }
            None => self.starts.push(TermStart { term, index, offset }),
        }
    }

    /// The term of the entry at `index`. `None` before the first known term.
    pub(super) fn at(&self, index: RaftIndex) -> Option<Term> {
        let after = self.starts.partition_point(|start| start.index <= index);
        self.starts.get(after.checked_sub(1)?).map(|start| start.term)
    }

    pub(super) fn last(&self) -> Option<Term> {
        self.starts.last().map(|start| start.term)
    }

    /// Drops the terms that start at or after `index`.
    pub(super) fn truncate(&mut self, index: RaftIndex) {
        self.starts.retain(|start| start.index < index);
        self.stamps.truncate(self.stamps.partition_point(|stamp| stamp.index < index));
    }

    /// Drops the terms before the one that contains `index`.
    pub(super) fn compact(&mut self, index: RaftIndex) {
        let after = self.starts.partition_point(|start| start.index <= index);
        self.starts.drain(..after.saturating_sub(1));
    }

    /// The epochs as in Kafka's `leader-epoch-checkpoint`. An epoch without records is omitted unless it is the latest
    /// (`LeaderEpochFileCache.assign` removes earlier epochs with the same start offset).
    ///
    /// A batch of an old message format has no epoch, and counts as part of the epoch before it. `earlier` has the
    /// epochs of records that only the remote store has.
    pub(super) fn epochs(
        &self,
        earlier: &[(LeaderEpoch, KafkaOffset)],
        log_start: KafkaOffset,
        log_end: KafkaOffset,
    ) -> Vec<(LeaderEpoch, KafkaOffset)> {
        let known = earlier.iter().map(|(epoch, offset)| (*offset, *epoch)).chain(self.stored());
        let (mut epochs, mut highest) = (Vec::new(), LeaderEpoch::NONE);
        for (offset, epoch) in known.chain(self.last().map(|term| (log_end, term.leader_epoch()))) {
            if epoch > highest {
                let offset = offset.max(log_start);
                epochs.pop_if(|(_, before)| *before == offset);
                epochs.push((epoch, offset));
                highest = epoch;
            }
        }
        epochs
    }
}

/// Returns the largest epoch not above `epoch`, and the start offset of the next epoch
/// (`LeaderEpochFileCache.endOffsetFor`).
pub(super) fn end_offset_for(
    epochs: &[(LeaderEpoch, KafkaOffset)],
    epoch: LeaderEpoch,
    log_end: KafkaOffset,
) -> (LeaderEpoch, KafkaOffset) {
    const UNDEFINED: (LeaderEpoch, KafkaOffset) = (LeaderEpoch::NONE, KafkaOffset(-1));
    let Some((latest, _)) = epochs.last() else { return UNDEFINED };
    if epoch == LeaderEpoch::NONE || epoch > *latest {
        return UNDEFINED;
    }
    if epoch == *latest {
        return (epoch, log_end);
    }
    let higher = epochs.iter().find(|(candidate, _)| *candidate > epoch);
    let floor = epochs.iter().rev().find(|(candidate, _)| *candidate <= epoch);
    match (floor, higher) {
        (Some((floor, _)), Some((_, end))) => (*floor, *end),
        (None, Some((_, end))) => (epoch, *end),
        (_, None) => UNDEFINED,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Terms {
        fn end_offset_for(
            &self,
            epoch: LeaderEpoch,
            start: KafkaOffset,
            end: KafkaOffset,
        ) -> (LeaderEpoch, KafkaOffset) {
            end_offset_for(&self.epochs(&[], start, end), epoch, end)
        }
    }

    fn terms() -> Terms {
        let mut terms = Terms::default();
        for (term, index, offset) in [(1, 1, 0), (1, 2, 0), (2, 5, 10), (4, 9, 10), (5, 12, 30)] {
            terms.note(Term(term), RaftIndex(index), KafkaOffset(offset));
        }
        terms
    }

    #[test]
    fn a_term_lasts_until_the_next() {
        let terms = terms();
        let found: Vec<_> = [0, 1, 4, 5, 8, 9, 100].map(|index| terms.at(RaftIndex(index)).map(|term| term.0)).into();
        assert_eq!(found, [None, Some(1), Some(1), Some(2), Some(2), Some(4), Some(5)]);
    }

    #[test]
    fn truncation_and_compaction() {
        let mut terms = terms();
        terms.truncate(RaftIndex(9));
        assert_eq!(terms.last(), Some(Term(2)));
        terms.compact(RaftIndex(4));
        assert_eq!(terms.at(RaftIndex(4)), Some(Term(1)));
        terms.compact(RaftIndex(6));
        assert_eq!(terms.at(RaftIndex(4)), None);
        assert_eq!(terms.at(RaftIndex(6)), Some(Term(2)));
    }

    #[test]
    fn epochs_without_records_are_left_out() {
        let epochs = terms().epochs(&[], KafkaOffset(0), KafkaOffset(40));
        let expected = [(0, 0), (3, 10), (4, 30)].map(|(epoch, offset)| (LeaderEpoch(epoch), KafkaOffset(offset)));
        assert_eq!(epochs, expected);
        assert_eq!(
            terms().epochs(&[], KafkaOffset(15), KafkaOffset(40)).first(),
            Some(&(LeaderEpoch(3), KafkaOffset(15)))
        );
    }

    #[test]
    fn a_mirror_answers_with_the_epochs_of_its_source_and_then_with_its_own() {
        let (mut terms, term) = (Terms::default(), Term(1001));
        terms.note(term, RaftIndex(1), KafkaOffset(0));
        let mut append = |epoch, index, offset| {
            let stamp = Stamp { epoch: LeaderEpoch(epoch), index: RaftIndex(index), offset: KafkaOffset(offset) };
            terms.note_batch(term, stamp);
        };
        for (epoch, index, offset) in [(-1, 2, 0), (3, 3, 10), (3, 4, 20), (-1, 5, 25), (7, 6, 30), (1000, 7, 50)] {
            append(epoch, index, offset);
        }
        let ends = |terms: &Terms, log_end| {
            [0, 3, 5, 7, 1000].map(|epoch| terms.end_offset_for(LeaderEpoch(epoch), KafkaOffset(0), log_end).1.0)
        };
        assert_eq!(ends(&terms, KafkaOffset(60)), [10, 30, 30, 50, 60]);
        terms.truncate(RaftIndex(7));
        assert_eq!(ends(&terms, KafkaOffset(50)), [10, 30, 30, 50, 50]);
        terms.rewind(KafkaOffset(20));
        assert_eq!(ends(&terms, KafkaOffset(20)), [10, 20, 20, 20, 20]);
    }

    #[test]
    fn end_of_an_epoch_as_kafka_answers_it() {
        let terms = terms();
        let end = |epoch| {
            let (epoch, offset) = terms.end_offset_for(LeaderEpoch(epoch), KafkaOffset(0), KafkaOffset(40));
            (epoch.0, offset.0)
        };
        assert_eq!(end(-1), (-1, -1));
        assert_eq!(end(0), (0, 10));
        assert_eq!(end(2), (0, 10), "an epoch nobody wrote in: the one below");
        assert_eq!(end(3), (3, 30));
        assert_eq!(end(4), (4, 40), "the latest ends at the log's end");
        assert_eq!(end(5), (-1, -1), "unknown yet");
        let mut later = Terms::default();
        later.note(Term(3), RaftIndex(1), KafkaOffset(0));
        let before = later.end_offset_for(LeaderEpoch(1), KafkaOffset(0), KafkaOffset(40));
        assert_eq!(before, (LeaderEpoch(1), KafkaOffset(0)), "before the first");
    }
}
