//! The numbers of an instance's pages, by which a client says what it has received.
//!
//! **Invariant:** no two pages have the same number. A poll that its client has given up can still arrive, and replace
//! the last page with a longer one. The client's next poll must not confirm that one.

use std::ops::Range;

use thalweg_messages::relay::Birth;

use super::{ConsumedPartition, Positions};
use crate::error::{Code, Result};

/// An instance's numbers follow from its birth, and so differ from its predecessor's. They stay exact in JavaScript.
const NUMBERS_PER_MS: u64 = 1000;

pub(super) struct Pages {
    /// The numbers of this instance's pages.
    issued: Range<u64>,
    /// The last page that the client has received, or 0.
    received: u64,
    /// The latest run of pages that commits cover. A page that a later poll has replaced is not among them.
    covered: Range<u64>,
    /// A later page, which the positions have moved past.
    unconfirmed: Option<Sent>,
}

struct Sent {
    number: u64,
    /// The positions before it.
    starts: Positions,
}

impl Pages {
    pub(super) const fn new(birth: Birth) -> Self {
        let first = birth.unix_ms.unsigned_abs() * NUMBERS_PER_MS + 1;
        Self { issued: first..first, received: 0, covered: first..first, unconfirmed: None }
    }

    pub(super) const fn received(&self) -> u64 {
        self.received
    }

    pub(super) const fn issue_number(&mut self) -> u64 {
        let number = self.issued.end;
        self.issued.end += 1;
        number
    }

    pub(super) fn note_sent(&mut self, number: u64, starts: Positions) {
        assert!(self.unconfirmed.is_none(), "each poll settles the page before its own");
        self.unconfirmed = Some(Sent { number, starts });
    }

    /// For a commit. It fails if the commit would not cover that page.
    pub(super) fn confirm(&mut self, number: u64) -> Result<()> {
        if self.unconfirmed.take_if(|sent| sent.number == number).is_some() {
            self.received = number;
            self.cover(number);
        }

        if number != 0 && !self.covered.contains(&number) {
            return Err(Code::WrongState
                .because(format_args!("Page {number} is unknown, or a later poll has replaced it. Poll again.")));
        }
        Ok(())
    }

    /// Decides whether the last page has arrived, and returns its starts if it must be read again.
    /// A client that names no page has received all.
    pub(super) fn settle(&mut self, named: Option<u64>) -> Result<Positions> {
        let received = match named {
            Some(number) if self.issued.contains(&number) => number,
            // An earlier instance's page confirms nothing.
            Some(_) => 0,
            None => self.unconfirmed.as_ref().map_or(self.received, |sent| sent.number),
        };
        if received < self.received {
            return Err(Code::WrongState.because(format_args!(
                "Page {} is confirmed, and only the records after it can be repeated.",
                self.received
            )));
        }

        self.received = received;
        if self.unconfirmed.take_if(|sent| sent.number == received).is_some() {
            self.cover(received);
        }
        Ok(self.unconfirmed.take().map(|lost| lost.starts).unwrap_or_default())
    }

    const fn cover(&mut self, number: u64) {
        let first = if number == self.covered.end { self.covered.start } else { number };
        self.covered = first..number + 1;
    }

    pub(super) fn unconfirmed_starts(&self) -> Positions {
        self.unconfirmed.as_ref().map(|sent| sent.starts.clone()).unwrap_or_default()
    }

    /// Leaves a partition out of a repetition of the last page.
    pub(super) fn forget_start(&mut self, topic_partition: &ConsumedPartition) {
        if let Some(sent) = &mut self.unconfirmed {
            sent.starts.remove(topic_partition);
        }
    }
}
