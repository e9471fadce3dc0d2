//! Compares a kept replica with the store's copies of its partition. Sans-IO.
//!
//! **Invariant:** the log's end falls only if a later leader has replaced its last records, and no committed log start is undone.

use thalweg_model::metadata::{Forks, Missed, Vintage};
use thalweg_protocol::KafkaOffset;
use thalweg_raft_types::RaftIndex;
use thalweg_replica::orders::recovery::LogState;

#[derive(PartialEq, Eq, Debug)]
pub(super) enum Decision {
    /// The store adds nothing.
    Keep,
    /// The replica has the newest records, but its list is old or lost.
    Relist(LogState),
    /// The replica has missed a deletion up to this offset.
    Trim(KafkaOffset),
    /// The store has later records, or those of a later leader in place of the replica's.
    Restart(LogState),
}

/// `copies` has the heads first, and then the cut. `needs_list` is whether the store may have records
/// before the replica's first file.
pub(super) fn decide(kept: &LogState, copies: &[LogState], needs_list: bool) -> Decision {
    // Such a log starts with its first file, although no entry has moved its start there.
    let has_lost_list = needs_list && kept.list_index == RaftIndex::ZERO;
    let with_kept_start = |copy: LogState| {
        if has_lost_list || !agree(kept, &copy) { copy } else { starting_at(copy, kept.start) }
    };

    if let Some(latest) = latest(copies)
        && (latest.end > kept.end || !agree(kept, &latest))
        && is_later(&latest, kept)
    {
        return Decision::Restart(with_kept_start(latest));
    }

    let improves_list = |copy: &&LogState| {
        let is_newer = copy.list_index > kept.list_index || has_lost_list && copy.start < kept.start;
        let joins_the_drive = kept.local_start <= copy.end && copy.end <= kept.end;
        is_newer && joins_the_drive && is_whole(copy) && agree(kept, copy)
    };
    if let Some(copy) = copies.iter().find(improves_list) {
        return Decision::Relist(with_kept_start(copy.clone()));
    }

    let starts = copies.iter().filter(|copy| shares_history(kept, copy)).map(|copy| copy.start);
    match starts.max() {
        Some(start) if kept.start < start && start <= kept.end => Decision::Trim(start),
        _ => Decision::Keep,
    }
}

/// The copy with the latest records, from the highest log start of its history on. Among equals it is the first.
pub(super) fn latest(copies: &[LogState]) -> Option<LogState> {
    let whole = copies.iter().filter(|copy| is_whole(copy));
    let latest = whole.reduce(|best, copy| if is_later(copy, best) { copy } else { best })?;
    let start = copies.iter().filter(|copy| agree(copy, latest)).map(|copy| copy.start).max()?;
    Some(starting_at(latest.clone(), start))
}

/// The part of a copy that no failback has removed. `None` if that is of no use.
pub(super) fn without_removed(copy: LogState, forks: Option<&Forks>, vintage: Vintage) -> Option<LogState> {
    match forks.and_then(|forks| forks.failbacks_since(vintage)) {
        Some(missed) => ending_at(copy, missed),
        None => Some(copy),
    }
}

/// As a replica's rewind does.
fn ending_at(mut copy: LogState, Missed { offset, stable }: Missed) -> Option<LogState> {
    let stable = stable.filter(|_| copy.start < offset || copy.end <= offset)?;
    let offset = offset.min(copy.end);
    copy.list.truncate(offset);
    copy.list.cap_stable_offsets(stable);
    copy.open.retain(|(_, first)| *first < offset);
    Some(LogState {
        local_start: offset,
        end: offset,
        epochs: copy.epochs_before(offset),
        names_the_uncommitted: false,
        ..copy
    })
}

fn is_whole(copy: &LogState) -> bool {
    KafkaOffset::ZERO <= copy.start && copy.start <= copy.end && copy.list.covers(copy.start, copy.end)
}

/// As in Raft, the epoch counts first: an earlier recovery may have given up a longer log.
fn is_later(one: &LogState, other: &LogState) -> bool {
    match one.last_epoch().zip(other.last_epoch()) {
        Some((own, others)) if own != others => own > others,
        _ => one.end > other.end,
    }
}

/// Whether one continues the other, as far as their epochs tell.
fn agree(one: &LogState, other: &LogState) -> bool {
    let end = one.end.min(other.end);
    one.epoch_before(end).zip(other.epoch_before(end)).is_none_or(|(own, others)| own == others)
}

/// Stricter than [`agree`]: both must have the same last epoch before the lower end.
pub(super) fn shares_history(one: &LogState, other: &LogState) -> bool {
    let end = one.end.min(other.end);
    one.epoch_before(end).is_some() && one.epoch_before(end) == other.epoch_before(end)
}

fn starting_at(copy: LogState, start: KafkaOffset) -> LogState {
    let start = start.clamp(copy.start, copy.end);
    LogState { start, list: copy.list.slice(start, copy.end), ..copy }
}

#[cfg(test)]
pub(super) mod tests {
    use std::ops::Range;

    use thalweg_protocol::LeaderEpoch;
    use thalweg_raft_types::remote::RemoteSegment;

    use super::*;

    pub(in crate::recovery) fn head(offsets: Range<i64>, epoch: i32, list_index: u64) -> LogState {
        let log = replica(offsets, epoch, list_index);
        let segment = RemoteSegment { base_offset: log.start, next_offset: log.end, ..RemoteSegment::default() };
        LogState { local_start: log.end, list: vec![segment].into(), ..log }
    }

    fn cut(offsets: Range<i64>, epoch: i32) -> LogState {
        head(offsets, epoch, 0)
    }

    fn replica(offsets: Range<i64>, epoch: i32, list_index: u64) -> LogState {
        let start = KafkaOffset(offsets.start);
        LogState {
            start,
            local_start: start,
            end: KafkaOffset(offsets.end),
            epochs: vec![(LeaderEpoch(epoch), start)],
            list_index: RaftIndex(list_index),
            ..LogState::default()
        }
    }

    fn outcome(kept: &LogState, copies: &[LogState], needs_list: bool) -> String {
        match decide(kept, copies, needs_list) {
            Decision::Keep => "keep".to_owned(),
            Decision::Trim(start) => format!("trim to {start}"),
            Decision::Relist(copy) => format!("relist {}..{}", copy.start, copy.end),
            Decision::Restart(copy) => format!("restart {}..{}", copy.start, copy.end),
        }
    }

    #[test]
    fn a_replica_behind_the_store_continues_after_the_latest_copy() {
        let empty = replica(0..0, 10_000, 0);
        assert_eq!(outcome(&empty, &[], true), "keep");
        assert_eq!(outcome(&empty, &[head(0..40, 1, 9), cut(0..50, 1)], true), "restart 0..50");
        assert_eq!(outcome(&replica(0..20, 1, 3), &[head(0..60, 1, 9), cut(0..50, 1)], true), "restart 0..60");
        assert_eq!(outcome(&replica(0..50, 1, 0), &[cut(0..50, 1)], false), "keep");
    }

    #[test]
    fn a_copy_from_before_a_failback_gives_its_shared_records() {
        let mut rehearsed = head(2..19, 1, 9);
        rehearsed.epochs.push((LeaderEpoch(500_000), KafkaOffset(7)));
        let missed =
            |offset, stable: Option<i64>| Missed { offset: KafkaOffset(offset), stable: stable.map(KafkaOffset) };
        assert_eq!(ending_at(rehearsed.clone(), missed(7, None)), None);
        assert_eq!(ending_at(rehearsed.clone(), missed(19, None)), None, "its log start may be undone");
        assert_eq!(ending_at(rehearsed.clone(), missed(2, Some(2))), None);

        let shared = Vec::from_iter(ending_at(rehearsed, missed(7, Some(5))));
        assert_eq!(outcome(&replica(0..0, 9, 0), &shared, true), "restart 2..7");
        assert_eq!(outcome(&replica(2..12, 1, 9), &shared, true), "keep");
    }

    #[test]
    fn trimmed_records_do_not_return() {
        assert_eq!(outcome(&replica(0..0, 9, 0), &[head(30..40, 1, 9), cut(0..50, 1)], true), "restart 30..50");
        assert_eq!(outcome(&replica(10..20, 1, 0), &[cut(0..50, 1)], false), "restart 10..50");
        assert_eq!(outcome(&replica(50..50, 1, 0), &[cut(0..50, 1)], false), "keep");
        assert_eq!(outcome(&replica(0..20, 1, 0), &[cut(15..20, 1)], false), "trim to 15");
    }

    #[test]
    fn a_history_that_was_given_up_does_not_return() {
        let given_up = head(3..90, 1, 9);
        assert_eq!(outcome(&replica(0..3, 10_001, 20), std::slice::from_ref(&given_up), true), "keep");
        assert_eq!(outcome(&replica(0..5, 10_001, 2), std::slice::from_ref(&given_up), true), "keep");
        assert_eq!(outcome(&replica(0..95, 10_001, 2), std::slice::from_ref(&given_up), true), "keep");
        assert_eq!(outcome(&replica(0..0, 20_001, 0), &[given_up, cut(0..5, 10_001)], true), "restart 0..5");
    }

    #[test]
    fn only_a_later_leaders_whole_copy_replaces_a_longer_log() {
        assert_eq!(outcome(&replica(0..60, 1, 3), &[head(0..50, 2, 9)], true), "restart 0..50");
        assert_eq!(outcome(&replica(0..60, 1, 9), &[head(0..50, 1, 9)], true), "keep");
        let partial = LogState { start: KafkaOffset::ZERO, ..head(10..50, 1, 9) };
        assert_eq!(outcome(&replica(0..20, 1, 3), &[partial], true), "keep");
    }

    #[test]
    fn an_old_or_lost_list_is_replaced() {
        assert_eq!(outcome(&replica(0..60, 1, 3), &[head(10..50, 1, 9)], true), "relist 10..50");
        assert_eq!(outcome(&replica(0..60, 1, 9), &[head(0..50, 1, 9), cut(0..55, 1)], true), "keep");
        assert_eq!(outcome(&replica(50..60, 1, 0), &[head(0..50, 1, 9)], true), "relist 0..50");
        assert_eq!(outcome(&replica(50..60, 1, 0), &[head(0..40, 1, 9), cut(0..55, 1)], true), "relist 0..55");
    }
}
