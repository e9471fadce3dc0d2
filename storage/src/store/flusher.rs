//! Flushes logs continuously: each one that has filled a write of its own, and those that have waited longest while
//! committed entries take too much memory.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::pin::pin;

use futures::StreamExt as _;
use futures::future::{Either, select};
use futures::stream::FuturesUnordered;
use thalweg_raft_types::Limit;

use super::Inner;
use crate::error::StorageError;
use crate::io::yield_now;
use crate::log::{FlushMode, LogRef, contain, flush};
use crate::types::GroupId;

/// Logs that are flushed at the same time. The drive's queue bounds their bytes in flight.
const IN_FLIGHT_MAX: usize = 8;

/// The groups that are being flushed.
type InFlight = RefCell<BTreeSet<GroupId>>;

/// When [`Inner::run_flushes`] returns.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Until {
    Idle,
    Closed,
}

impl Inner {
    /// Flushes logs. This task never waits for the write-ahead log.
    pub(super) async fn run_flushes(&self, until: Until) -> Result<(), StorageError> {
        let (in_flight, mut flushes) = (InFlight::default(), FuturesUnordered::new());
        loop {
            let next = std::iter::from_fn(|| self.next_to_flush(&in_flight));
            let room = Limit::Flushes.of(IN_FLIGHT_MAX) - flushes.len();
            flushes.extend(next.take(room).map(|log| self.flush_one(log, &in_flight)));
            Limit::Flushes.count_if(|| flushes.len() == Limit::Flushes.of(IN_FLIGHT_MAX));
            let flushed = match until {
                _ if flushes.is_empty() && (until == Until::Idle || self.closing.get()) => return Ok(()),
                Until::Idle => flushes.next().await,
                Until::Closed if flushes.is_empty() => {
                    self.shared.work.wait().await;
                    None
                }
                Until::Closed => match select(flushes.next(), pin!(self.shared.work.wait())).await {
                    Either::Left((flushed, _)) => flushed,
                    Either::Right(_) => None,
                },
            };
            flushed.transpose()?;
        }
    }

    async fn flush_one(&self, log: LogRef, in_flight: &InFlight) -> Result<(), StorageError> {
        let flushed = contain(&log, flush(&log, FlushMode::FullBlocks)).await;
        // Many flushes need no I/O.
        yield_now().await;
        in_flight.borrow_mut().remove(&log.borrow().group());
        self.tolerate_full_disk(flushed)
    }

    fn next_to_flush(&self, in_flight: &InFlight) -> Option<LogRef> {
        let is_free = |group: &&GroupId| !in_flight.borrow().contains(group);
        while !self.closing.get() {
            let mut unflushed = self.shared.unflushed.borrow_mut();
            let oldest = unflushed.iter().position(|group| is_free(&group)).filter(|_| self.shared.has_flush_backlog());
            let oldest = oldest.and_then(|at| unflushed.remove(at));
            let group = oldest.or_else(|| self.shared.flush_wanted.borrow().iter().find(is_free).copied())?;
            self.shared.flush_wanted.borrow_mut().remove(&group);
            if let Some(log) = self.logs.borrow().get(&group) {
                log.borrow_mut().disk_state.awaits_flush &= oldest.is_none();
                in_flight.borrow_mut().insert(group);
                return Some(LogRef::clone(log));
            }
        }
        None
    }
}
