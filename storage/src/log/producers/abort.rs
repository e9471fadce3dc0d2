//! Tells the delayed requests of an aborted transaction from those of the next one, for a producer that keeps its epoch
//! (docs/internals/adr/0074-delayed-batches.md).
//!
//! Such a request arrives on a connection that its client has given up. librdkafka also gives its sequences to other
//! records. Every replica notes the aborts, because it may lead when the request arrives. No file has this state.

use std::rc::Rc;
use std::time::Instant;

use thalweg_protocol::records::{BatchHeader, Marker};
use thalweg_protocol::{ProducerEpoch, ProducerId};

use super::{ProducerState, ProducerUndo};
use crate::log::transactions::Control;

/// The state of a producer that has aborted a transaction in its current epoch. The times are this node's.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Aborts {
    first_at: Instant,
    last_at: Instant,
    /// The opening of the newest connection on which the producer has written here after the first abort.
    newest_connection: Option<Instant>,
}

impl Aborts {
    /// Whether a connection may carry requests of an aborted transaction, and its client has moved on to another.
    fn supersedes(&self, connected_at: Instant, elected_at: Option<Instant>) -> bool {
        // After an abort under another leader, the producer may have written to that one.
        let moved_away_at = elected_at.filter(|elected_at| self.first_at <= *elected_at);
        let has_successor = Some(connected_at) < self.newest_connection.max(moved_away_at);
        connected_at < self.last_at && has_successor
    }
}

/// A request's connection was given up by its client, and must be closed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Superseded;

impl ProducerState {
    /// `None` unless the producer has aborted a transaction in this epoch.
    pub fn aborts(&self, id: ProducerId, epoch: ProducerEpoch) -> Option<&Aborts> {
        self.get(id).filter(|entry| entry.epoch == epoch)?.aborts.as_deref()
    }

    /// Notes the connection of a transactional request at the leader, which was elected at `elected_at`.
    pub(in crate::log) fn admit_connection(
        &mut self,
        id: ProducerId,
        epoch: ProducerEpoch,
        connected_at: Instant,
        elected_at: Option<Instant>,
    ) -> Result<(), Superseded> {
        let Some(aborts) = self.aborts(id, epoch) else { return Ok(()) };
        if aborts.supersedes(connected_at, elected_at) {
            return Err(Superseded);
        }
        if aborts.newest_connection < Some(connected_at) {
            let aborts = Aborts { newest_connection: Some(connected_at), ..aborts.clone() };
            self.set_aborts(id, aborts);
        }
        Ok(())
    }

    /// Follows [`Self::record`] for a transactional batch or a marker. `undo` is its result, and also undoes this.
    pub(in crate::log) fn note_for_aborts(
        &mut self,
        header: &BatchHeader,
        control: Option<Control>,
        undo: &ProducerUndo,
        now: impl FnOnce() -> Instant,
    ) {
        if !matches!(control, Some(Control::End { marker: Marker::Abort, .. })) {
            return;
        }
        // The marker has fenced its transaction. Without an open one, the earlier epoch can be an earlier producer's.
        let previous = undo.previous.as_ref().map(|previous| &previous.0);
        if previous.is_some_and(|it| it.transaction_first_offset.is_some() && it.epoch != header.producer_epoch) {
            return;
        }

        let now = now();
        let aborts = match self.aborts(undo.id, header.producer_epoch) {
            Some(aborts) => Aborts { last_at: now, ..aborts.clone() },
            None => Aborts { first_at: now, last_at: now, newest_connection: None },
        };
        self.set_aborts(undo.id, aborts);
    }

    /// A copy for a log that migrates to another core.
    pub(crate) fn all_aborts(&self) -> Vec<(ProducerId, Aborts)> {
        self.iter().filter_map(|(id, entry)| Some((id, entry.aborts.as_deref()?.clone()))).collect()
    }

    pub(crate) fn set_aborts(&mut self, id: ProducerId, aborts: Aborts) {
        if let Some(entry) = self.get_mut(id) {
            entry.aborts = Some(Rc::new(aborts));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn only_a_connection_from_before_an_abort_that_has_a_successor_is_superseded() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        // The abort is at 10.
        let cases = [
            ("a normal abort", 5, None, 0, false),
            ("the same connection again", 5, Some(5), 0, false),
            ("a later connection has written", 5, Some(11), 0, true),
            ("the later one is from before the abort too", 5, Some(6), 0, true),
            ("a pool's connection from after the abort", 11, Some(12), 0, false),
            ("an election before the abort", 5, None, 7, false),
            ("an election after the abort", 5, None, 20, true),
            ("a connection between the abort and the election", 15, None, 20, false),
        ];
        for (case, connected, newest, elected, expected) in cases {
            let newest_connection = newest.map(at);
            let aborts = Aborts { first_at: at(10), last_at: at(10), newest_connection };
            assert_eq!(aborts.supersedes(at(connected), Some(at(elected))), expected, "{case}");
        }
    }
}
