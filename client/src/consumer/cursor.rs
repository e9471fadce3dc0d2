//! A consumer's progress in one partition. Sans-IO.

use super::{Config, Start};
use crate::fetch::Position;
use crate::offsets::Moment;

/// Metadata with an older leader epoch is ignored this many times in a row. A topic that was created again starts with
/// a low epoch, and brokers without topic ids give no other sign of that.
const STALE_ROUTINGS_MAX: u32 = 100;

/// The partition has no offset to continue at.
pub(super) struct NoOffset;

/// A partition's ends in the latest response.
#[derive(Clone, Copy, Default)]
pub(super) struct Ends {
    /// The last stable offset for a reader of committed records, and otherwise the high watermark.
    pub(super) readable: Option<i64>,
    pub(super) high_watermark: Option<i64>,
}

pub(super) struct Cursor {
    /// The partition can be fetched once this is an offset.
    start: Start,
    /// The leader epoch of the record before the offset.
    last_epoch: Option<i32>,
    /// The lowest offset that a lookup may yield.
    floor: Option<i64>,
    /// The caller chose the offset, and no fetch has confirmed it.
    is_given: bool,
    /// The offset that was out of range, while its replacement is looked up.
    lost: Option<i64>,
    /// A fetch has moved the offset after the last [`Self::take_progress`].
    has_advanced: bool,
    ends: Ends,
    /// The first offset that is not read.
    stop: Option<i64>,
    /// `stop` includes an end of the partition.
    stops_at_end: bool,
    /// The broker whose fetch session has the partition.
    pub(super) leader: Option<i32>,
    pub(super) leader_epoch: Option<i32>,
    stale_routings: u32,
}

impl Cursor {
    /// `Tail` needs the end and the beginning. `Time` may fall back to the end.
    pub(super) const LOOKUPS_MAX: usize = 2;

    pub(super) const fn new(start: Start, config: &Config) -> Self {
        Self {
            start,
            last_epoch: None,
            floor: None,
            is_given: matches!(start, Start::Offset(_)),
            lost: None,
            has_advanced: false,
            ends: Ends { readable: None, high_watermark: None },
            stop: config.until.offset,
            stops_at_end: false,
            leader: None,
            leader_epoch: None,
            stale_routings: 0,
        }
    }

    /// The cursor of a partition that a group assigns. `earlier` is from the last time that this member had it.
    pub(super) fn assigned(
        committed: Option<Position>,
        earlier: Option<Self>,
        config: &Config,
    ) -> Result<Self, NoOffset> {
        // Without a committed offset, a second reset to the end would skip the records written meanwhile.
        let position = committed.or_else(|| earlier.as_ref()?.position());
        let start = position.map(|position| Start::Offset(position.offset)).or(config.reset).ok_or(NoOffset)?;
        let (stop, stops_at_end) = earlier.map_or((config.until.offset, false), |it| (it.stop, it.stops_at_end));
        let last_epoch = position.and_then(|position| position.epoch);
        Ok(Self { last_epoch, is_given: false, stop, stops_at_end, ..Self::new(start, config) })
    }

    pub(super) const fn position(&self) -> Option<Position> {
        match self.start {
            Start::Offset(offset) => Some(Position { offset, epoch: self.last_epoch }),
            _ => None,
        }
    }

    pub(super) fn take_progress(&mut self) -> Option<Position> {
        self.position().filter(|_| std::mem::take(&mut self.has_advanced))
    }

    pub(super) fn is_at_end(&self) -> bool {
        self.position().zip(self.ends.readable).is_some_and(|(position, end)| position.offset >= end)
    }

    /// The first offset of an open transaction that keeps this cursor from its stop.
    pub(super) fn awaited_transaction(&self) -> Option<i64> {
        let is_held = self.stops_at_end && self.is_at_end() && !self.is_finished();
        self.ends.readable.filter(|_| is_held && self.ends.readable < self.ends.high_watermark)
    }

    pub(super) fn is_finished(&self) -> bool {
        self.position().is_some_and(|position| self.stops_before(position.offset))
    }

    pub(super) fn needs_routing(&self) -> bool {
        self.leader.is_none() && !self.is_finished()
    }

    pub(super) fn stops_before(&self, offset: i64) -> bool {
        self.stop.is_some_and(|stop| offset >= stop)
    }

    pub(super) fn stop_at(&mut self, offset: i64) {
        self.stop = Some(self.stop.map_or(offset, |stop| stop.min(offset)));
    }

    /// Only the first end that is known counts, so a busy partition ends too. It is the high watermark, because
    /// acknowledged records can lie behind an open transaction.
    pub(super) fn stop_at_end(&mut self) {
        if let Some(end) = self.ends.high_watermark.filter(|_| !self.stops_at_end) {
            self.stops_at_end = true;
            self.stop_at(end);
        }
    }

    pub(super) fn handle_fetch(&mut self, position: Position, ends: Ends) {
        self.has_advanced |= self.start != Start::Offset(position.offset);
        (self.start, self.last_epoch, self.ends, self.is_given) =
            (Start::Offset(position.offset), position.epoch, ends, false);
    }

    pub(super) fn handle_out_of_range(&mut self, config: &Config) -> Result<(), NoOffset> {
        let after_deletion = (config.skips_deleted && !self.is_given).then_some(Start::Beginning);
        self.lost = self.position().map(|position| position.offset);
        (self.start, self.last_epoch, self.floor) = (config.reset.or(after_deletion).ok_or(NoOffset)?, None, None);
        Ok(())
    }

    /// Whether the metadata's leader is as recent as any that this cursor has seen (KIP-320).
    pub(super) fn accept_leader_epoch(&mut self, epoch: Option<i32>) -> bool {
        let is_stale = epoch.is_some() && epoch < self.leader_epoch && self.stale_routings < STALE_ROUTINGS_MAX;
        (self.stale_routings, self.leader_epoch) =
            if is_stale { (self.stale_routings + 1, self.leader_epoch) } else { (0, epoch) };
        !is_stale
    }

    /// The epoch of the last record, if a later leader may have truncated it.
    pub(super) fn epoch_to_validate(&self) -> Option<i32> {
        self.last_epoch.filter(|epoch| Some(*epoch) < self.leader_epoch && self.position().is_some())
    }

    /// Handles the end of the last record's epoch in the leader's log. Returns the former offset if that was after it.
    pub(super) fn handle_epoch_end(&mut self, end: Position) -> Option<i64> {
        let former = self.position().filter(|position| (0..position.offset).contains(&end.offset))?;
        (self.start, self.last_epoch) = (Start::Offset(end.offset), end.epoch);
        if self.stops_at_end {
            self.stop_at(end.offset);
        }
        Some(former.offset)
    }

    /// The next ListOffsets lookup on the way to an offset.
    pub(super) const fn lookup(&self, read_committed: bool) -> Option<Moment> {
        match self.start {
            Start::Offset(_) => None,
            Start::Beginning => Some(Moment::Earliest),
            Start::End | Start::Tail(_) => Some(Moment::Latest { read_committed }),
            Start::Time(unix_ms) => Some(Moment::Time { unix_ms, read_committed }),
        }
    }

    /// Returns the offset that was out of range and its replacement, if the lookup was for that.
    pub(super) fn handle_lookup(&mut self, found: i64, config: &Config) -> Result<Option<(i64, i64)>, NoOffset> {
        self.start = match self.start {
            Start::Tail(count) => {
                self.floor = Some(found.saturating_sub(count));
                Start::Beginning
            }
            Start::Time(_) if found < 0 => Start::End,
            _ => Start::Offset(self.floor.map_or(found, |floor| floor.max(found))),
        };
        match self.position().and_then(|position| Some((self.lost.take()?, position.offset))) {
            // The offset was after the end, not deleted.
            Some((lost, offset)) if offset < lost && config.reset.is_none() => Err(NoOffset),
            moved => Ok(moved.filter(|(lost, offset)| lost != offset)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_up_to(offset: i64, epoch: i32, config: &Config) -> Cursor {
        let mut cursor = Cursor::new(Start::Offset(0), config);
        assert!(cursor.accept_leader_epoch(Some(epoch)));
        cursor.handle_fetch(
            Position { offset, epoch: Some(epoch) },
            Ends { readable: Some(90), high_watermark: Some(100) },
        );
        cursor
    }

    #[test]
    fn the_end_lies_behind_an_open_transaction() {
        let mut cursor = read_up_to(90, 1, &Config::default());
        cursor.stop_at_end();
        assert_eq!((cursor.is_finished(), cursor.awaited_transaction()), (false, Some(90)));

        let ends = Ends { readable: Some(100), high_watermark: Some(120) };
        cursor.handle_fetch(Position { offset: 100, epoch: Some(1) }, ends);
        cursor.stop_at_end();
        assert_eq!((cursor.is_finished(), cursor.awaited_transaction()), (true, None));
    }

    #[test]
    fn deleted_records_are_skipped_but_an_offset_after_the_end_is_an_error() {
        let config = Config { skips_deleted: true, ..Config::default() };
        assert!(Cursor::new(Start::Offset(5), &config).handle_out_of_range(&config).is_err());
        for (earliest, expected) in [(40, Some(Some((10, 40)))), (0, None)] {
            let mut cursor = read_up_to(10, 1, &config);
            assert!(cursor.handle_out_of_range(&config).is_ok());
            assert_eq!(cursor.handle_lookup(earliest, &config).ok(), expected);
        }
    }

    #[test]
    fn a_later_leader_is_asked_for_a_truncation_and_an_earlier_one_is_ignored() {
        let mut cursor = read_up_to(10, 3, &Config::default());
        assert_eq!(cursor.epoch_to_validate(), None);
        assert!(!cursor.accept_leader_epoch(Some(2)) && cursor.accept_leader_epoch(Some(4)));
        assert_eq!(cursor.epoch_to_validate(), Some(3));
        let end = |offset| Position { offset, epoch: Some(3) };
        assert_eq!([-1, 10, 7].map(|offset| cursor.handle_epoch_end(end(offset))), [None, None, Some(10)]);
        assert_eq!(cursor.position(), Some(end(7)));
    }
}
