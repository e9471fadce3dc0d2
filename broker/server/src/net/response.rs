//! A response on its way to the client. It can give its records back, and keep only their places in their logs.

use std::collections::{HashMap, VecDeque};

use bytes::Bytes;
use thalweg_protocol::Few;
use thalweg_reactor::Outgoing;

use super::run::Run;
use crate::clients::fetch::memory::FetchReservation;
use crate::request::{LargeShares, PartitionShare, ResponseMemory, ResponseRecords};

enum Part {
    Kept(Bytes),
    InLog(Run),
}

impl Part {
    fn size_bytes(&self) -> usize {
        match self {
            Self::Kept(bytes) => bytes.len(),
            Self::InLog(run) => run.size_bytes,
        }
    }
}

pub(super) struct Response {
    /// The pieces that go to the socket next.
    pub(super) outgoing: Outgoing,
    /// Covers the records in `outgoing`.
    reserved: Option<ResponseRecords>,
    /// The parts after `outgoing`.
    later: VecDeque<Part>,
    /// The bytes of the first of `later` that were sent before it was given back.
    skip_bytes: usize,
    pub(super) size_bytes: usize,
    /// All but the records. These bytes cannot be given back.
    pub(super) kept_bytes: usize,
    /// Covers the kept bytes of a large response, until the budget of slow clients does.
    pub(super) large: Option<Box<LargeShares>>,
}

impl Response {
    pub(super) fn new(pieces: Few<Bytes>, ResponseMemory { reserved, mut large }: ResponseMemory) -> Self {
        let size_bytes = size_of_all(&pieces);
        let records_bytes = reserved.iter().flat_map(|reserved| &reserved.shares).map(|share| share.size_bytes).sum();
        let kept_bytes = size_bytes.saturating_sub(records_bytes);
        if let Some(large) = &mut large {
            large.shrink_to(kept_bytes);
        }

        let outgoing = Outgoing::new(pieces);
        Self { outgoing, reserved, later: VecDeque::new(), skip_bytes: 0, size_bytes, kept_bytes, large }
    }

    pub(super) const fn has_reservation(&self) -> bool {
        self.reserved.is_some()
    }

    pub(super) fn has_later_parts(&self) -> bool {
        !self.later.is_empty()
    }

    /// Frees the records and their reservation.
    pub(super) fn give_back(&mut self) {
        let Some(reserved) = self.reserved.take() else { return };
        let outgoing = std::mem::take(&mut self.outgoing);
        if outgoing.is_sent() {
            return;
        }

        assert_eq!(self.skip_bytes, 0, "a later part was begun before an earlier one");
        self.skip_bytes = outgoing.sent_bytes();
        for part in into_parts(outgoing.into_pieces(), &reserved).into_iter().rev() {
            self.later.push_front(part);
        }

        while let Some(size_bytes) = self.later.front().map(Part::size_bytes)
            && size_bytes <= self.skip_bytes
        {
            self.skip_bytes -= size_bytes;
            self.later.pop_front();
        }
    }

    /// Moves on to the next part if `outgoing` is sent. Returns the run that the caller must pass to [`Self::refill`].
    pub(super) fn advance(&mut self) -> Option<Run> {
        if !self.outgoing.is_sent() {
            return None;
        }
        match self.later.pop_front()? {
            Part::InLog(run) => Some(run),
            Part::Kept(bytes) => {
                self.continue_with(bytes, None);
                None
            }
        }
    }

    pub(super) fn refill(&mut self, run: &Run, records: Bytes, reservation: FetchReservation) {
        assert_eq!(records.len(), run.size_bytes, "the response's length is already sent");
        let mut reserved = ResponseRecords::new(reservation);
        reserved.cover(run.group, std::slice::from_ref(&records));
        self.continue_with(records, Some(reserved));
    }

    fn continue_with(&mut self, bytes: Bytes, reserved: Option<ResponseRecords>) {
        self.outgoing = Outgoing::new(vec![bytes]);
        self.outgoing.advance(std::mem::take(&mut self.skip_bytes));
        self.reserved = reserved;
    }
}

fn into_parts(pieces: Vec<Bytes>, reserved: &ResponseRecords) -> Vec<Part> {
    let shares: HashMap<usize, &PartitionShare> = reserved.shares.iter().map(|share| (share.address, share)).collect();
    let mut pieces = pieces.into_iter().filter(|piece| !piece.is_empty());
    let mut parts = Vec::new();
    while let Some(piece) = pieces.next() {
        let Some(share) = shares.get(&piece.as_ptr().addr()) else {
            parts.push(Part::Kept(piece));
            continue;
        };

        let mut size_bytes = piece.len();
        let mut chunks = vec![piece];
        while size_bytes < share.size_bytes
            && let Some(chunk) = pieces.next()
        {
            size_bytes += chunk.len();
            chunks.push(chunk);
        }

        match Run::divide(share.group, &chunks) {
            Some(runs) => parts.extend(runs.into_iter().map(Part::InLog)),
            None => parts.extend(chunks.into_iter().map(Part::Kept)),
        }
    }
    parts
}

fn size_of_all(pieces: &[Bytes]) -> usize {
    pieces.iter().map(Bytes::len).sum()
}
