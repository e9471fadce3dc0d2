//! Sends the rest of a response that the socket did not take at once (ADR 0050).
//!
//! Records keep their memory for a lease, and after it only while the budget has room. The other bytes of a response
//! count against the budget of slow clients.

use std::cell::Cell;
use std::io;
use std::time::{Duration, Instant};

use thalweg_model::limits::{READ_BUFFER_BYTES, SLOW_CLIENT_GRACE, SOCKET_LEASE};
use thalweg_reactor::{Permit, within};
use thalweg_transport::Transport;

use super::response::Response;
use super::run::{Reread, Unreadable};
use crate::clients::Client;
use crate::cores::Core;

/// The lease of records that were read again. Their client is known to be slow.
const REREAD_LEASE: Duration = Duration::from_millis(20);
/// The longest time between two looks at the budgets.
const LOOK_INTERVAL_MAX: Duration = Duration::from_millis(400);

/// The reason why a response cannot be completed.
#[derive(Debug, thiserror::Error)]
pub(super) enum Unsent {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("the client reads slowly, and the rest of its records cannot be read again: {0}")]
    Records(#[from] Unreadable),
    #[error("the client is slow to read {0} bytes, and memory for slow clients is short; see thalweg.memory.bytes")]
    NoMemory(usize),
}

pub(super) struct SlowReader<'a> {
    core: &'a Core,
    client: &'a Client,
    response: &'a mut Response,
    /// The kept bytes of the responses that are ready after this one.
    queued_bytes: &'a Cell<usize>,
    lease: Lease,
    /// The bytes that the socket took within the first lease.
    timely_bytes: usize,
    /// Covers the kept bytes.
    charge: Option<Permit>,
    /// The time spent waiting with kept bytes that no budget covers.
    uncovered: Duration,
}

/// The time for which the records in memory may wait for the socket.
struct Lease {
    is_first: bool,
    waited: Duration,
    /// Limits the memory that slow clients hold against the wish of others.
    turn: Option<Permit>,
}

impl Lease {
    const fn length(&self) -> Duration {
        if self.is_first { SOCKET_LEASE } else { REREAD_LEASE }
    }

    fn is_over(&self) -> bool {
        self.waited >= self.length()
    }

    fn next_look(&self) -> Duration {
        if self.is_over() { self.waited.min(LOOK_INTERVAL_MAX) } else { self.length() - self.waited }
    }
}

impl<'a> SlowReader<'a> {
    pub(super) fn new(
        core: &'a Core,
        client: &'a Client,
        response: &'a mut Response,
        queued_bytes: &'a Cell<usize>,
    ) -> Self {
        let lease = Lease { is_first: true, waited: Duration::ZERO, turn: None };
        let timely_bytes = response.outgoing.sent_bytes();
        Self { core, client, response, queued_bytes, lease, timely_bytes, charge: None, uncovered: Duration::ZERO }
    }

    /// Returns when the socket has taken the last byte.
    pub(super) async fn serve(mut self, transport: &Transport) -> Result<(), Unsent> {
        self.client.sending.set(Some(Instant::now()));
        loop {
            let began = Instant::now();
            let interval = self.lease.next_look();
            let has_room = within(interval, transport.socket().writable()).await.transpose()?.is_some();
            // A pause of this core is not the client's fault.
            let waited = began.elapsed().min(interval);
            self.lease.waited += waited;

            if has_room && self.send_more(transport).await? {
                self.client.sending.set(None);
                return Ok(());
            }
            self.review_reservation();
            self.charge_kept_bytes(waited)?;
        }
    }

    /// Returns whether the response is complete.
    async fn send_more(&mut self, transport: &Transport) -> Result<bool, Unsent> {
        if let Some(run) = self.response.advance() {
            let Reread { records, reservation, turn } = run.read_again(self.core).await?;
            self.core.shared.metrics.reread_bytes.add(records.len() as u64);
            self.response.refill(&run, records, reservation);
            self.lease = Lease { is_first: false, waited: Duration::ZERO, turn: Some(turn) };
        }

        let sent_before = self.response.outgoing.sent_bytes();
        let is_taken = transport.offer(&mut self.response.outgoing).await?;
        if self.response.outgoing.sent_bytes() > sent_before {
            self.client.sending.set(Some(Instant::now()));
        }
        if self.lease.is_first && !self.lease.is_over() {
            self.timely_bytes = self.response.outgoing.sent_bytes();
        }
        Ok(is_taken && !self.response.has_later_parts())
    }

    fn review_reservation(&mut self) {
        let is_sent = self.response.outgoing.is_sent();
        if !is_sent && !self.lease.is_over() {
            return;
        }
        self.lease.turn = None;

        let is_recalled = !is_sent && self.response.has_reservation() && self.core.budgets.fetches.is_short();
        if is_recalled && self.lease.is_first {
            self.client.response_limit.shrink(self.timely_bytes);
            self.core.shared.metrics.responses_recalled.add(1);
        }
        if is_sent || is_recalled {
            self.response.give_back();
        }
    }

    fn charge_kept_bytes(&mut self, waited: Duration) -> Result<(), Unsent> {
        let kept_bytes = self.response.kept_bytes + self.queued_bytes.get();
        if kept_bytes <= READ_BUFFER_BYTES {
            self.response.large = None;
            return Ok(());
        }

        let budget = &self.core.budgets.slow_clients;
        let charged_bytes = kept_bytes.min(budget.total_bytes());
        if self.charge.as_ref().is_none_or(|charge| charge.bytes() < charged_bytes) {
            drop(self.charge.take());
            self.charge = budget.try_take(charged_bytes);
        }
        if self.charge.is_none() {
            self.uncovered += waited;
        } else {
            self.response.large = None;
        }

        // A client that has stopped must not keep the budget from those that still read.
        let silence = self.client.sending.get().map_or(Duration::ZERO, |last| last.elapsed());
        let has_stopped = silence > self.core.shared.config.request_receive_max;
        let is_scarce = budget.used_bytes() > budget.total_bytes() / 2;
        if self.uncovered > SLOW_CLIENT_GRACE || (has_stopped && is_scarce) {
            return Err(Unsent::NoMemory(kept_bytes));
        }
        Ok(())
    }
}
