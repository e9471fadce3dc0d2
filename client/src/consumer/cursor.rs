//! A consumer's progress in one partition. Sans-IO. The HTTP proxy's reader uses it too.

use std::ops::Range;

use super::{Config, Start};
use crate::fetch::Position;
use crate::metadata::known;
use crate::offsets::Moment;

/// Metadata with an older leader epoch is ignored this many times in a row. A topic that was created again starts with
/// a low epoch, and brokers without topic ids give no other sign of that.
const STALE_ROUTINGS_MAX: u32 = 100;

/// The partition has no offset to continue at.
pub struct NoOffset;

/// A partition's ends in the latest response.
#[derive(Clone, Copy, Default)]
pub(super) struct Ends {
    /// The last stable offset for a reader of committed records, and otherwise the high watermark.
    pub(super) readable: Option<i64>,
    pub(super) high_watermark: Option<i64>,
}

pub struct Cursor {
    /// The partition can be fetched once this is an offset.
    start: Start,
    /// The record before the offset has this leader epoch, or an earlier one.
    last_epoch: Option<i32>,
    /// The leader's log does not know `last_epoch`, so it would not know the leader's own epoch either.
    has_dropped_epoch: bool,
    /// The partition's end before the search for a time.
    end_before_search: Option<Position>,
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
    /// The broker that the partition is fetched from.
    pub leader: Option<i32>,
    pub leader_epoch: Option<i32>,
    stale_routings: u32,
}

impl Cursor {
    pub const fn new(start: Start, config: &Config) -> Self {
        Self {
            start,
            last_epoch: None,
            has_dropped_epoch: false,
            end_before_search: None,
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
    pub fn assigned(committed: Option<Position>, earlier: Option<Self>, config: &Config) -> Result<Self, NoOffset> {
        // Without a committed offset, a second reset to the end would skip the records written meanwhile.
        let position = committed.or_else(|| earlier.as_ref()?.position());
        let start = position.map(|position| Start::Offset(position.offset)).or(config.reset).ok_or(NoOffset)?;
        let (stop, stops_at_end) = earlier.map_or((config.until.offset, false), |it| (it.stop, it.stops_at_end));
        let last_epoch = position.and_then(|position| position.epoch);
        Ok(Self { last_epoch, is_given: false, stop, stops_at_end, ..Self::new(start, config) })
    }

    pub const fn start(&self) -> Start {
        self.start
    }

    /// Moves the cursor at its caller's wish. Earlier progress still counts as such.
    pub const fn seek(&mut self, start: Start, config: &Config) {
        *self = Self { has_advanced: self.has_advanced, ..Self::new(start, config) };
    }

    pub const fn move_to(&mut self, position: Position) {
        self.start = Start::Offset(position.offset);
        // No record comes before the first one.
        self.last_epoch = if position.offset > 0 { position.epoch } else { None };
    }

    /// Moves past records that the caller has consumed some time after their fetch.
    pub fn advance(&mut self, next: Position) {
        let Some(position) = self.position().filter(|position| position.offset < next.offset) else { return };
        // As in the log, a batch with a lower epoch or none counts as part of the epoch before it.
        self.move_to(Position { epoch: next.epoch.max(position.epoch), ..next });
        self.has_advanced = true;
    }

    /// Whether records were read. A position that was only looked up or set is no progress.
    pub const fn has_advanced(&self) -> bool {
        self.has_advanced
    }

    pub const fn position(&self) -> Option<Position> {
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

    /// The leader has accepted the offset in `leader_epoch`, so no record before it has a later epoch. The cursor then
    /// notices lost records before it has read any.
    pub fn confirm_offset(&mut self) {
        if let Some(Position { offset, epoch: None }) = self.position()
            && !self.has_dropped_epoch
        {
            self.move_to(Position { offset, epoch: self.leader_epoch });
        }
    }

    /// For a log that may know the offset, and not the epoch. Returns whether there was one.
    pub const fn drop_epoch(&mut self) -> bool {
        let had_epoch = self.last_epoch.take().is_some();
        self.has_dropped_epoch |= had_epoch;
        had_epoch
    }

    /// The partition has no leader. Its end is then that of `leader_epoch`, since further records need a later one.
    /// The check for a truncation takes the cursor back there from the end that it finds later.
    pub fn note_outage(&mut self) {
        if self.start == Start::End {
            self.last_epoch = self.last_epoch.or(self.leader_epoch);
        }
    }

    /// Whether a record that is written now would be skipped.
    pub fn awaits_end(&self) -> bool {
        self.start == Start::End && self.last_epoch.is_none()
    }

    pub fn handle_out_of_range(&mut self, config: &Config) -> Result<(), NoOffset> {
        let after_deletion = (config.skips_deleted && !self.is_given).then_some(Start::Beginning);
        self.lost = self.position().map(|position| position.offset);
        (self.start, self.last_epoch, self.floor) = (config.reset.or(after_deletion).ok_or(NoOffset)?, None, None);
        Ok(())
    }

    /// Whether the metadata's leader is as recent as any that this cursor has seen (KIP-320).
    pub fn accept_leader_epoch(&mut self, epoch: Option<i32>) -> bool {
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
    pub fn handle_epoch_end(&mut self, end: Position) -> Option<i64> {
        let former = self.position()?;
        self.move_to(Position { offset: known(end.offset)?.min(former.offset), epoch: end.epoch });
        if end.offset >= former.offset {
            return None;
        }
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
            Start::Time(unix_ms) if self.end_before_search.is_some() => Some(Moment::Time { unix_ms, read_committed }),
            // A time after the last record means the end. That is looked up first, so no record can come between.
            Start::End | Start::Tail(_) | Start::Time(_) => Some(Moment::Latest { read_committed }),
        }
    }

    /// Returns the range from the offset that was out of range to its replacement, if the lookup was for that.
    pub(super) fn handle_lookup(&mut self, found: Position, config: &Config) -> Result<Option<Range<i64>>, NoOffset> {
        match (self.start, self.end_before_search.take()) {
            (Start::Tail(count), _) => {
                self.floor = Some(found.offset.saturating_sub(count));
                self.start = Start::Beginning;
            }
            (Start::Time(_), None) => self.end_before_search = Some(found),
            (Start::Time(_), Some(end)) if found.offset < 0 => self.move_to(end),
            (Start::End, _) => self.move_to(Position { epoch: self.last_epoch.or(found.epoch), ..found }),
            _ => self.start = Start::Offset(self.floor.map_or(found.offset, |floor| floor.max(found.offset))),
        }
        match self.position().and_then(|position| Some(self.lost.take()?..position.offset)) {
            // The offset was after the end, not deleted.
            Some(moved) if moved.end < moved.start && config.reset.is_none() => Err(NoOffset),
            moved => Ok(moved.filter(|moved| moved.start != moved.end)),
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
        for (earliest, expected) in [(40, Some(Some(10..40))), (0, None)] {
            let mut cursor = read_up_to(10, 1, &config);
            assert!(cursor.handle_out_of_range(&config).is_ok());
            assert_eq!(cursor.handle_lookup(Position { offset: earliest, epoch: None }, &config).ok(), expected);
        }
    }

    #[test]
    fn a_time_after_the_last_record_means_the_end_before_the_search() {
        let config = Config::default();
        let end = Position { offset: 10, epoch: Some(3) };
        let mut cursor = Cursor::new(Start::Time(5), &config);
        assert_eq!(cursor.lookup(false), Some(Moment::Latest { read_committed: false }));
        assert!(cursor.handle_lookup(end, &config).is_ok());
        assert_eq!(cursor.lookup(false), Some(Moment::Time { unix_ms: 5, read_committed: false }));
        assert!(cursor.handle_lookup(Position { offset: -1, epoch: None }, &config).is_ok());
        assert_eq!(cursor.position(), Some(end));
        assert!(!cursor.has_advanced());
    }

    #[test]
    fn a_given_offset_takes_its_leaders_epoch_unless_the_log_has_refused_one() {
        let mut cursor = Cursor::new(Start::Offset(10), &Config::default());
        assert!(cursor.accept_leader_epoch(Some(3)));
        cursor.confirm_offset();
        assert_eq!(cursor.position(), Some(Position { offset: 10, epoch: Some(3) }));

        assert!(cursor.drop_epoch());
        cursor.confirm_offset();
        assert!(!cursor.drop_epoch());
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
