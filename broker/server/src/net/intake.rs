//! Admits a frame to a budget and receives its body (ADR 0050).
//!
//! A frame of usual size reserves its whole length ahead of its bytes. Such reservations get only a part of their
//! budget. Any other frame waits in the kernel's buffer until it is complete, or fills that buffer. If its sender then
//! keeps others waiting, it is parked: it holds only the delivered bytes, in the budget of slow clients.

use std::io::ErrorKind;
use std::time::{Duration, Instant};

use bytes::BytesMut;
use thalweg_model::limits::{
    FRAME_GROWTH_MAX_BYTES, FRAME_ROOM_BYTES, LARGE_FRAME_BYTES, READ_BUFFER_BYTES, SLOW_CLIENT_GRACE, SOCKET_LEASE,
};
use thalweg_reactor::{Budget, Permit, within};

use super::connection::{Ended, Frames};
use crate::clients::Client;
use crate::cores::Core;

/// One frame whose length prefix has been read.
pub(super) struct Intake<'a> {
    pub(super) core: &'a Core,
    pub(super) client: &'a Client,
    pub(super) frames: &'a mut Frames,
    pub(super) length: usize,
}

/// The end of a frame's turn with its whole reservation.
enum IntakeOutcome {
    Complete,
    /// The permit covers the delivered bytes.
    Parked(Permit),
}

impl<'a> Intake<'a> {
    /// Returns the frame's memory when the whole frame is in the buffer.
    pub(super) async fn receive(self) -> Result<Permit, Ended> {
        self.frames.make_room(self.length.min(FRAME_ROOM_BYTES));
        // The budget is charged only after the start of the body arrives, so a length prefix alone cannot use it up.
        self.frames.buffer_up_to(self.length.min(READ_BUFFER_BYTES)).await?;
        if self.missing_bytes() == 0 {
            return Ok(self.admit().await);
        }

        if self.length <= LARGE_FRAME_BYTES && !self.client.is_stranger() {
            let permit = self.admit().await;
            if let Some(_ahead) = self.core.budgets.undelivered.try_take(self.length) {
                self.frames.make_room(self.length);
                self.frames.buffer_up_to(self.length).await?;
                return Ok(permit);
            }
        }
        Box::pin(self.receive_as_delivered()).await
    }

    fn missing_bytes(&self) -> usize {
        self.length.saturating_sub(self.frames.buffer.len())
    }

    /// Large frames have their own budget, so a few of them cannot block all other requests. Small frames are complete
    /// at their admission and also have their own, so slow senders cannot delay the heartbeats of other clients.
    fn budget(&self) -> &'a Budget {
        let budgets = &self.core.budgets;
        if self.length <= READ_BUFFER_BYTES {
            &budgets.small_requests
        } else if self.client.is_stranger() {
            // Unauthenticated clients must not use up the budgets of authenticated ones.
            &budgets.unauthenticated
        } else if self.length > LARGE_FRAME_BYTES {
            &budgets.large_requests
        } else {
            &budgets.requests
        }
    }

    /// Waits for the whole frame's memory. The wait does not count towards the client's receive timeout.
    async fn admit(&self) -> Permit {
        if let Some(permit) = self.budget().try_take(self.length) {
            return permit;
        }
        let frame_began = self.client.frame_began.take();
        let wait_began = Instant::now();
        let permit = self.budget().take(self.length).await;
        self.client.frame_began.set(frame_began.map(|began| began + wait_began.elapsed()));
        permit
    }

    async fn receive_as_delivered(mut self) -> Result<Permit, Ended> {
        let mut parked = None;
        loop {
            let awaited_bytes = self.frames.transport.bytes_to_come(self.missing_bytes());
            // Before the first turn, a TLS session may already hold the rest.
            if awaited_bytes > 0 || parked.is_some() {
                self.frames.transport.socket().readable(awaited_bytes).await?;
            }

            let permit = self.admit().await;
            drop(parked.take());
            match self.take_turn().await? {
                IntakeOutcome::Complete => return Ok(permit),
                IntakeOutcome::Parked(delivered) => parked = Some(delivered),
            }
        }
    }

    async fn take_turn(&mut self) -> Result<IntakeOutcome, Ended> {
        self.frames.make_room(self.length.min(LARGE_FRAME_BYTES));
        self.take_arrived().await?;

        let mut waited = Duration::ZERO;
        let mut missing_before = self.missing_bytes();
        while self.missing_bytes() > 0 {
            let is_in_the_way = waited >= SOCKET_LEASE && self.budget().is_awaited();
            if is_in_the_way && let Some(delivered) = self.park() {
                return Ok(IntakeOutcome::Parked(delivered));
            }

            if waited >= SLOW_CLIENT_GRACE {
                if is_in_the_way && self.would_time_out(missing_before - self.missing_bytes(), waited) {
                    self.core.shared.metrics.slow_connections_closed.add(1);
                    return Err(Ended::TooSlow(self.length));
                }
                waited = Duration::ZERO;
                missing_before = self.missing_bytes();
            }

            waited += self.await_more().await?;
            self.take_arrived().await?;
        }
        Ok(IntakeOutcome::Complete)
    }

    /// Returns the time that the client took. A pause of this core counts as one lease at most.
    async fn await_more(&self) -> Result<Duration, Ended> {
        let transport = &self.frames.transport;
        let awaited_bytes = transport.bytes_to_come(self.missing_bytes()).min(FRAME_GROWTH_MAX_BYTES);
        let began = Instant::now();
        within(SOCKET_LEASE, transport.socket().readable(awaited_bytes)).await.transpose()?;
        Ok(began.elapsed().min(SOCKET_LEASE))
    }

    async fn take_arrived(&mut self) -> Result<(), Ended> {
        while self.missing_bytes() > 0 {
            let room = self.missing_bytes().min(FRAME_GROWTH_MAX_BYTES);
            match self.frames.transport.receive_arrived(&mut self.frames.buffer, room).await {
                Ok(0) => return Err(Ended::InRequest),
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    /// Shrinks the buffer to the delivered bytes, if the budget of slow clients has room for them.
    fn park(&mut self) -> Option<Permit> {
        // Any connection may hold the start of a frame.
        let charged_bytes = self.frames.buffer.len().saturating_sub(FRAME_ROOM_BYTES);
        if charged_bytes > 0 && self.client.is_stranger() {
            return None;
        }
        let permit = self.core.budgets.slow_clients.try_take(charged_bytes)?;

        self.frames.buffer = BytesMut::from(self.frames.buffer.as_ref());
        self.core.shared.metrics.requests_parked.add(1);
        Some(permit)
    }

    /// Whether the rest would miss the receive timeout, at a rate of `bytes` in `time`.
    fn would_time_out(&self, bytes: usize, time: Duration) -> bool {
        let spent = self.client.frame_began.get().map_or(Duration::ZERO, |began| began.elapsed());
        let left = self.core.shared.config.request_receive_max.saturating_sub(spent);
        bytes as f64 * left.div_duration_f64(time) < self.missing_bytes() as f64
    }
}
