//! Keeps a new producer's batches in order after its first batch was rejected with a retriable error.
//!
//! A producer that is unknown to the log may start at any sequence (KIP-360). A replica can win an election, or regain
//! its followers, between two pipelined batches of such a producer. It would then reject the first batch and accept the
//! second, and every retry of the first would be out of order.
//!
//! Kafka has this gap, except for transactional producers, whose lowest sequence it remembers. Thalweg remembers it for
//! all producers.
//!
//! The first batch may also have gone to a previous leader. So for a minute a later leader rejects an unknown
//! producer once, unless it begins at 0. The client then resends all its batches in order.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use thalweg_protocol::records::BatchHeader;
use thalweg_protocol::{ProducerEpoch, ProducerId};

use super::newcomers::is_sparse;

/// The limit per partition. Further producers wait for room, unless they begin at 0.
const PRODUCERS_MAX: usize = 10_000;
/// After this time the client has resent or abandoned the batch.
pub(super) const REMEMBERED: Duration = Duration::from_secs(60);

#[derive(Clone, Copy)]
struct First {
    epoch: ProducerEpoch,
    sequence: i32,
    refused_at: Instant,
}

impl First {
    fn counts(&self, now: Instant) -> bool {
        now < self.refused_at + REMEMBERED
    }
}

/// The lowest rejected sequence of each unknown producer.
#[derive(Default)]
pub(super) struct TurnedAway {
    firsts: HashMap<ProducerId, First>,
    /// The last refusal for which there was no room.
    unnoted_at: Option<Instant>,
}

impl TurnedAway {
    /// Records a rejected batch that the client will retry.
    pub(super) fn note(&mut self, header: &BatchHeader, now: Instant) {
        let (epoch, sequence) = (header.producer_epoch, header.base_sequence);
        let has_room = self.firsts.len() < PRODUCERS_MAX;
        match self.firsts.get_mut(&header.producer_id) {
            Some(first) if first.epoch > epoch => {}
            Some(first) => {
                let goes_on = first.epoch == epoch && first.counts(now);
                let sequence = if goes_on { first.sequence.min(sequence) } else { sequence };
                *first = First { epoch, sequence, refused_at: now };
            }
            None if has_room => {
                self.firsts.insert(header.producer_id, First { epoch, sequence, refused_at: now });
            }
            None => self.note_omission(now),
        }
    }

    /// Records that some unknown producer's batch was rejected without a note.
    pub(super) const fn note_omission(&mut self, now: Instant) {
        self.unnoted_at = Some(now);
    }

    /// Whether a producer without a note may yet retry an earlier batch.
    pub(super) fn has_omitted(&self, now: Instant) -> bool {
        self.unnoted_at.is_some_and(|at| now < at + REMEMBERED)
    }

    pub(super) fn sweep(&mut self, now: Instant) {
        self.firsts.retain(|_, first| first.counts(now));
    }

    pub(super) fn shrink(&mut self) {
        if is_sparse(self.firsts.len(), self.firsts.capacity()) {
            self.firsts.shrink_to_fit();
        }
    }

    /// Whether a later epoch has the producer's note. The batch's retry would then always look like its first attempt.
    pub(super) fn is_superseded(&self, header: &BatchHeader) -> bool {
        self.firsts.get(&header.producer_id).is_some_and(|first| first.epoch > header.producer_epoch)
    }

    /// The sequence that the producer of this batch has to begin with.
    pub(super) fn first_sequence(&self, header: &BatchHeader, now: Instant) -> Option<i32> {
        let first = self.firsts.get(&header.producer_id)?;
        (first.epoch == header.producer_epoch && first.counts(now)).then_some(first.sequence)
    }

    pub(super) fn has(&self, producer: ProducerId) -> bool {
        self.firsts.contains_key(&producer)
    }

    pub(super) fn len(&self) -> usize {
        self.firsts.len()
    }

    /// Removes a producer once the log has its state.
    pub(super) fn forget(&mut self, producer: ProducerId) {
        // The map is nearly always empty.
        if !self.firsts.is_empty() {
            self.firsts.remove(&producer);
        }
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use thalweg_protocol::TimestampMs;
    use thalweg_protocol::records::BatchBuilder;

    use super::*;

    fn batch(producer: i64, epoch: i16, sequence: i32) -> BatchHeader {
        let mut batch = BatchBuilder::new().with_producer(ProducerId(producer), ProducerEpoch(epoch), sequence);
        batch.push(TimestampMs(0), None, None, &[]).unwrap();
        BatchHeader::parse(&batch.build().unwrap()).unwrap()
    }

    #[test]
    fn the_lowest_sequence_of_the_newest_epoch_begins_for_a_while() {
        let mut turned_away = TurnedAway::default();
        let now = Instant::now();
        for (epoch, sequence) in [(1, 8), (1, 3), (1, 9), (0, 1)] {
            turned_away.note(&batch(7, epoch, sequence), now);
        }
        let first = |turned_away: &TurnedAway, epoch, now| turned_away.first_sequence(&batch(7, epoch, 20), now);
        assert_eq!(first(&turned_away, 1, now), Some(3));
        assert_eq!(first(&turned_away, 2, now), None, "an epoch begins anew");
        assert_eq!(first(&turned_away, 1, now + REMEMBERED), None);
        turned_away.note(&batch(7, 1, 9), now + REMEMBERED / 2);
        assert_eq!(first(&turned_away, 1, now + REMEMBERED), Some(3), "it was refused again");
        turned_away.note(&batch(7, 2, 4), now);
        assert_eq!((first(&turned_away, 1, now), first(&turned_away, 2, now)), (None, Some(4)));
        turned_away.forget(ProducerId(7));
        assert_eq!(first(&turned_away, 2, now), None);
    }

    #[test]
    fn only_so_many_are_remembered() {
        let mut turned_away = TurnedAway::default();
        let now = Instant::now();
        for producer in 0..=PRODUCERS_MAX as i64 {
            turned_away.note(&batch(producer, 0, 0), now);
        }
        assert_eq!(turned_away.firsts.len(), PRODUCERS_MAX);
        assert!(turned_away.has_omitted(now));

        turned_away.note(&batch(7, 0, 0), now + REMEMBERED / 2);
        turned_away.sweep(now + REMEMBERED);
        turned_away.shrink();
        assert_eq!(turned_away.len(), 1, "the time of the others is over");
        assert!(turned_away.firsts.capacity() < 8 && !turned_away.has_omitted(now + REMEMBERED));
    }
}
