//! A consumer's progress in one partition. Sans-IO.

use super::Start;
use crate::offsets::Moment;
use crate::{Error, Result};

pub(super) struct Cursor {
    /// The partition can be fetched once this is an offset.
    pub(super) position: Start,
    /// The lowest offset that a lookup may yield.
    floor: Option<i64>,
    /// The last stable offset or high watermark in the latest response.
    pub(super) end: Option<i64>,
    /// The broker whose fetch session has the partition.
    pub(super) leader: Option<i32>,
}

impl Cursor {
    /// `Tail` needs the end and the beginning. `Time` may fall back to the end.
    pub(super) const LOOKUPS_MAX: usize = 2;

    pub(super) const fn new(position: Start) -> Self {
        Self { position, floor: None, end: None, leader: None }
    }

    pub(super) fn reset(partition: i32, policy: Option<Start>) -> Result<Self> {
        policy.map(Self::new).ok_or(Error::NoOffset { partition })
    }

    pub(super) const fn offset(&self) -> Option<i64> {
        match self.position {
            Start::Offset(offset) => Some(offset),
            _ => None,
        }
    }

    pub(super) fn is_at_end(&self) -> bool {
        self.offset().zip(self.end).is_some_and(|(offset, end)| offset >= end)
    }

    /// The next ListOffsets lookup on the way to an offset.
    pub(super) const fn lookup(&self, read_committed: bool) -> Option<Moment> {
        match self.position {
            Start::Offset(_) => None,
            Start::Beginning => Some(Moment::Earliest),
            Start::End | Start::Tail(_) => Some(Moment::Latest { read_committed }),
            Start::Time(unix_ms) => Some(Moment::Time { unix_ms, read_committed }),
        }
    }

    pub(super) fn handle_lookup(&mut self, found: i64) {
        self.position = match self.position {
            Start::Tail(count) => {
                self.floor = Some(found.saturating_sub(count));
                Start::Beginning
            }
            Start::Time(_) if found < 0 => Start::End,
            _ => Start::Offset(self.floor.map_or(found, |floor| floor.max(found))),
        };
    }
}
