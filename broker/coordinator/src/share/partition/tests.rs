//! Examples, and random walks beside a model that keeps each offset by itself.

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

use std::collections::BTreeMap;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use thalweg_protocol::StrBytes;
use thalweg_protocol::error::ErrorCode;

use super::*;
use crate::MonotonicMs;

const NOW: MonotonicMs = MonotonicMs(1_000);

fn fresh(start_offset: i64) -> SharePartition {
    with_deliveries(2, start_offset)
}

fn limits(delivery_count_max: i16) -> ShareLimits {
    let limits = ShareLimits { lock_duration_ms: 100, records_in_flight_max: 20, ..ShareLimits::default() };
    ShareLimits { delivery_count_max, ..limits }
}

fn with_deliveries(delivery_count_max: i16, start_offset: i64) -> SharePartition {
    let limits = limits(delivery_count_max);
    SharePartition::new(&KeptState { start_offset, ..KeptState::default() }, limits, NOW)
}

fn member(name: &'static str) -> StrBytes {
    StrBytes::from_static_str(name)
}

/// What `name` is given of these batches, all that were read.
fn take(
    share: &mut SharePartition,
    name: &'static str,
    batches: &[(i64, i64)],
    max: i64,
    now: MonotonicMs,
) -> Vec<Acquired> {
    let read = Read { from: batches[0].0, until: batches.last().unwrap().1 + 1, batches };
    share.acquire(&member(name), &read, about(max), now)
}

fn about(records_max: i64) -> Wanted {
    Wanted { records_max, exactly: false, batch_size: 1_000 }
}

/// What is to be written down of an acknowledgement that renews nothing.
fn acked(share: &mut SharePartition, name: &str, batches: &[Acknowledgement]) -> Result<StateChange, ErrorCode> {
    share.acknowledge(name, batches, false, NOW).map(Option::unwrap)
}

fn ack(first: i64, last: i64, types: &[i8]) -> Acknowledgement {
    Acknowledgement { first, last, types: types.to_vec() }
}

#[test]
fn accepted_records_move_the_start() {
    let mut share = fresh(10);
    assert_eq!(share.next_offset(), Some(10));
    let acquired = take(&mut share, "a", &[(10, 14), (15, 19)], 5, NOW);
    assert_eq!(
        acquired,
        [Acquired { first: 10, last: 14, delivery_count: 1 }],
        "whole batches, and no more than wanted"
    );
    assert_eq!(share.next_offset(), Some(15));
    let change = acked(&mut share, "a", &[ack(12, 14, &[1])]).unwrap();
    assert_eq!(change.start_offset, 10, "the first two are still out");
    assert_eq!(change.batches, [StateBatch { first: 12, last: 14, state: 2, delivery_count: 1 }]);
    assert_eq!(change.delivery_complete_count, 3);
    let change = acked(&mut share, "a", &[ack(10, 11, &[1, 1])]).unwrap();
    assert_eq!(change, StateChange { start_offset: 15, delivery_complete_count: 0, batches: vec![] });
}

#[test]
fn released_records_come_again_until_they_were_delivered_too_often() {
    let mut share = fresh(0);
    take(&mut share, "a", &[(0, 3)], 10, NOW);
    acked(&mut share, "a", &[ack(0, 3, &[1, 2, 3, 0])]).unwrap();
    assert_eq!((share.start_offset(), share.next_offset()), (1, Some(1)));
    let again = take(&mut share, "b", &[(0, 3)], 10, NOW);
    assert_eq!(again, [Acquired { first: 1, last: 1, delivery_count: 2 }]);
    acked(&mut share, "b", &[ack(1, 1, &[2])]).unwrap();
    assert_eq!(share.start_offset(), 4, "twice is enough");
}

#[test]
fn holds_end_with_time_and_with_their_member() {
    let mut share = fresh(0);
    take(&mut share, "a", &[(0, 4)], 10, NOW);
    take(&mut share, "b", &[(5, 9)], 10, MonotonicMs(1_050));
    assert_eq!(share.next_deadline(), Some(MonotonicMs(1_100)));
    assert_eq!(share.expire(MonotonicMs(1_099)), None);
    let change = share.expire(MonotonicMs(1_100)).unwrap();
    assert_eq!(change.batches, [StateBatch { first: 0, last: 4, state: 0, delivery_count: 1 }]);
    assert_eq!(acked(&mut share, "a", &[ack(0, 0, &[1])]), Err(ErrorCode::InvalidRecordState));
    assert!(share.release_member("b", NOW).is_some());
    assert_eq!(share.next_deadline(), None);
}

#[test]
fn bad_acknowledgements_change_nothing() {
    let mut share = fresh(0);
    take(&mut share, "a", &[(0, 9)], 10, NOW);
    let bad = [
        (ack(0, 9, &[]), ErrorCode::InvalidRequest),
        (ack(0, 9, &[1, 1]), ErrorCode::InvalidRequest),
        (ack(3, 2, &[1]), ErrorCode::InvalidRequest),
        (ack(-1, 2, &[1]), ErrorCode::InvalidRequest),
        (ack(i64::MIN, i64::MAX, &[1]), ErrorCode::InvalidRequest),
        (ack(0, i64::MAX, &[1]), ErrorCode::InvalidRequest),
        (ack(0, 0, &[4]), ErrorCode::InvalidRequest),
        (ack(0, 10, &[1]), ErrorCode::InvalidRequest),
    ];
    for (ack, code) in bad {
        assert_eq!(acked(&mut share, "a", std::slice::from_ref(&ack)), Err(code), "{ack:?}");
    }
    assert_eq!(acked(&mut share, "a", &[ack(0, 3, &[1]), ack(3, 5, &[1])]), Err(ErrorCode::InvalidRecordState));
    assert_eq!(acked(&mut share, "b", &[ack(0, 0, &[1])]), Err(ErrorCode::InvalidRecordState));
    assert_eq!(acked(&mut share, "a", &[ack(0, 9, &[1])]).unwrap().start_offset, 10);
}

#[test]
fn no_more_than_allowed_are_in_flight() {
    let mut share = fresh(0);
    take(&mut share, "a", &[(0, 24)], 100, NOW);
    assert_eq!(share.next_offset(), None);
    assert!(take(&mut share, "b", &[(25, 30)], 100, NOW).is_empty());
}

#[test]
fn what_holds_no_records_is_passed_over() {
    let mut share = fresh(0);
    let read = Read { from: 0, until: 12, batches: &[(2, 3), (6, 7)] };
    let acquired = share.acquire(&member("a"), &read, about(100), NOW);
    let pieces = [Acquired { first: 2, last: 3, delivery_count: 1 }, Acquired { first: 6, last: 7, delivery_count: 1 }];
    assert_eq!(acquired, pieces);
    assert_eq!((share.start_offset(), share.next_offset()), (2, Some(12)));
    let change = acked(&mut share, "a", &[ack(2, 3, &[2]), ack(6, 7, &[1])]).unwrap();
    assert_eq!((change.start_offset, share.next_offset()), (2, Some(2)));
    // They were compacted away meanwhile.
    let read = Read { from: 2, until: 14, batches: &[] };
    assert!(share.acquire(&member("a"), &read, about(100), NOW).is_empty());
    assert_eq!((share.start_offset(), share.next_offset()), (14, Some(14)));
    assert_eq!(share.progress_since(2), Some(StateChange { start_offset: 14, ..StateChange::default() }));
    assert_eq!(share.progress_since(14), None);
}

#[test]
fn goes_on_from_what_was_kept() {
    let mut share = fresh(0);
    take(&mut share, "a", &[(0, 9)], 100, NOW);
    let change = acked(&mut share, "a", &[ack(4, 5, &[1]), ack(7, 7, &[2])]).unwrap();
    let kept = KeptState { start_offset: change.start_offset, batches: change.batches, ..KeptState::default() };
    let again = SharePartition::new(&kept, share.limits, NOW);
    assert_eq!((again.start_offset(), again.next_offset(), again.end_offset()), (0, Some(0), 8));
}

/// First and last offsets of what comes each time that all of it is released again, until nothing does.
fn retries(share: &mut SharePartition, batches: &[(i64, i64)]) -> Vec<(i64, i64)> {
    let mut seen = Vec::new();
    while share.next_offset().is_some_and(|next| next <= batches.last().unwrap().1) {
        let pieces = take(share, "a", batches, 100, NOW);
        seen.push((pieces[0].first, pieces.last().unwrap().last));
        pieces.iter().for_each(|piece| drop(acked(share, "a", &[ack(piece.first, piece.last, &[2])]).unwrap()));
    }
    seen
}

#[test]
fn what_was_given_out_often_comes_in_ever_smaller_pieces() {
    let mut share = with_deliveries(5, 0);
    let alone = |offsets: std::ops::Range<i64>| offsets.map(|at| (at, at));
    let expected = [(0, 7), (0, 7), (0, 7), (0, 3)].into_iter().chain(alone(0..4)).chain([(4, 7)]).chain(alone(4..8));
    assert_eq!(retries(&mut share, &[(0, 7)]), expected.collect::<Vec<_>>());
    // Up to two deliveries there is nothing in between.
    assert_eq!(retries(&mut fresh(0), &[(0, 7)]), [(0, 7), (0, 7)]);
}

#[test]
fn what_was_given_out_often_comes_without_others() {
    let mut share = with_deliveries(6, 0);
    let batches = [(0, 3), (4, 9)];
    for _ in 0..3 {
        take(&mut share, "a", &batches[..1], 100, NOW);
        acked(&mut share, "a", &[ack(0, 3, &[2])]).unwrap();
    }
    let mut next =
        || take(&mut share, "a", &batches, 100, NOW).iter().map(|it| (it.first, it.last)).collect::<Vec<_>>();
    assert_eq!([next(), next(), next()], [[(0, 1)], [(2, 3)], [(4, 9)]], "half of it, the rest of it, what is new");
    acked(&mut share, "a", &[ack(0, 9, &[2])]).unwrap();
    // Two are tried the fifth time, and are a quarter each of what they came in; a new leader goes on with what was kept.
    let mut next =
        || take(&mut share, "a", &batches, 100, NOW).iter().map(|it| (it.first, it.last)).collect::<Vec<_>>();
    assert_eq!([next(), next()], [[(0, 0)], [(1, 1)]]);
}

/// Records of one batch that were tried less often may come with those that were more often, as far as there is room.
#[test]
fn what_came_together_may_come_together_again() {
    let mut share = with_deliveries(5, 0);
    for last in [7, 7, 1] {
        let read = Read { from: 0, until: 8, batches: &[(0, 7)] };
        let wanted = Wanted { records_max: last + 1, exactly: true, batch_size: 1 };
        assert_eq!(share.acquire(&member("a"), &read, wanted, NOW).last().unwrap().last, last);
        acked(&mut share, "a", &[ack(0, last, &[2])]).unwrap();
    }
    let pieces = take(&mut share, "a", &[(0, 7), (8, 9)], 100, NOW);
    let piece = |first, last, delivery_count| Acquired { first, last, delivery_count };
    assert_eq!(pieces, [piece(0, 1, 4), piece(2, 3, 3)], "half of it");
    let rest = take(&mut share, "a", &[(0, 7), (8, 9)], 100, NOW);
    assert_eq!(rest, [piece(4, 7, 3), piece(8, 9, 1)], "none of these was tried often");
}

#[test]
fn random_walks_agree_with_a_model() {
    for seed in 0..300 {
        let mut dice = StdRng::seed_from_u64(seed);
        let often = [2, 3, 6][dice.random_range(0..3)];
        let mut share = with_deliveries(often, 0);
        share.limits.dead_letters = seed % 2 == 1;
        let mut kept = KeptState::default();
        // State and holder of every offset that was given out; what is done with stays.
        let mut model: BTreeMap<i64, (i8, Option<&str>, i16)> = BTreeMap::new();
        let mut log = 0;
        for _ in 0..200 {
            let name = ["a", "b", "c"][dice.random_range(0..3)];
            match dice.random_range(0..6) {
                0..=1 => {
                    let Some(from) = share.next_offset() else { continue };
                    log = log.max(from + dice.random_range(1..6));
                    let batches: Vec<(i64, i64)> = (from..log).map(|at| (at, at)).collect();
                    for got in take(&mut share, name, &batches, dice.random_range(1..5), NOW) {
                        for offset in got.first..=got.last {
                            let entry = model.entry(offset).or_insert((0, None, 0));
                            assert_eq!((entry.0, entry.1), (0, None), "{offset} was given to two");
                            *entry = (0, Some(name), entry.2 + 1);
                            assert_eq!(entry.2, got.delivery_count);
                        }
                    }
                }
                2..=4 => {
                    let held: Vec<i64> = model.iter().filter(|(_, it)| it.1 == Some(name)).map(|(at, _)| *at).collect();
                    if held.is_empty() {
                        continue;
                    }
                    let offset = held[dice.random_range(0..held.len())];
                    let kind = dice.random_range(0..4);
                    let change = acked(&mut share, name, &[ack(offset, offset, &[kind])]).unwrap();
                    let count = model[&offset].2;
                    let state = match kind {
                        1 => 2,
                        2 if count < often => 0,
                        _ => 4,
                    };
                    model.insert(offset, (state, None, count));
                    keep(&mut kept, change);
                }
                _ => {
                    if let Some(change) = share.release_member(name, NOW) {
                        keep(&mut kept, change);
                    }
                    for it in model.values_mut().filter(|it| it.1 == Some(name)) {
                        *it = if it.2 < often { (0, None, it.2) } else { (4, None, it.2) };
                    }
                }
            }
            // Letters are written sooner or later.
            if dice.random_bool(0.5)
                && let Some(change) = share.archive(&[(0, log)])
            {
                keep(&mut kept, change);
            }
            let waits = |offset| !share.given_up_within(offset, offset).is_empty();
            let start = (0..).find(|offset| model.get(offset).is_none_or(|it| it.0 == 0) || waits(*offset)).unwrap();
            assert_eq!(share.start_offset(), start, "seed {seed}");
        }
        // A new leader knows what was done with.
        let again = SharePartition::new(&kept, share.limits, NOW);
        assert_eq!(again.start_offset(), share.start_offset(), "seed {seed}");
    }
}

#[test]
fn as_many_as_wanted_and_not_one_more() {
    let mut share = fresh(0);
    let wanted = |records_max| Wanted { records_max, exactly: true, batch_size: 1 };
    let read = Read { from: 0, until: 12, batches: &[(0, 4), (5, 9)] };
    let acquired = share.acquire(&member("a"), &read, wanted(7), NOW);
    assert_eq!(acquired, [Acquired { first: 0, last: 6, delivery_count: 1 }], "one piece, in the middle of a batch");
    assert_eq!((share.next_offset(), share.end_offset()), (Some(7), 7), "what was read behind it is still to come");
    assert_eq!(acked(&mut share, "a", &[ack(0, 3, &[2])]).unwrap().start_offset, 0);
    let again = share.acquire(&member("b"), &read, wanted(2), NOW);
    assert_eq!(again, [Acquired { first: 0, last: 1, delivery_count: 2 }]);
    let read = Read { from: 2, until: 12, batches: &[(0, 4), (5, 9)] };
    let rest = share.acquire(&member("b"), &read, wanted(9), NOW);
    let pieces = [Acquired { first: 2, last: 3, delivery_count: 2 }, Acquired { first: 7, last: 9, delivery_count: 1 }];
    assert_eq!(rest, pieces);
    assert_eq!(share.end_offset(), 12, "there were no records behind them");
}

#[test]
fn pieces_are_as_large_as_members_want_them() {
    let mut share = fresh(0);
    let wanted = Wanted { records_max: 100, exactly: false, batch_size: 3 };
    let read = Read { from: 0, until: 9, batches: &[(0, 1), (2, 3), (4, 4), (5, 8)] };
    let pieces = share.acquire(&member("a"), &read, wanted, NOW);
    let sizes: Vec<_> = pieces.iter().map(|piece| (piece.first, piece.last)).collect();
    assert_eq!(sizes, [(0, 3), (4, 8)], "whole batches, until there are enough");
}

#[test]
fn holds_are_renewed_from_now_on() {
    let mut share = fresh(0);
    take(&mut share, "a", &[(0, 9)], 10, NOW);
    let later = MonotonicMs(1_060);
    assert_eq!(
        share.acknowledge("a", &[ack(0, 4, &[4])], false, later),
        Err(ErrorCode::InvalidRequest),
        "it has to be said"
    );
    assert_eq!(share.acknowledge("b", &[ack(0, 4, &[4])], true, later), Err(ErrorCode::InvalidRecordState));
    assert_eq!(share.acknowledge("a", &[ack(0, 4, &[4])], true, later), Ok(None), "there is nothing to write down");
    let change = share.acknowledge("a", &[ack(5, 6, &[4, 1])], true, later).unwrap().unwrap();
    assert_eq!(change.batches, [StateBatch { first: 6, last: 6, state: 2, delivery_count: 1 }]);
    let expired = share.expire(MonotonicMs(1_100)).unwrap();
    assert_eq!(expired.batches, [StateBatch { first: 7, last: 9, state: 0, delivery_count: 1 }]);
    assert_eq!(share.next_deadline(), Some(MonotonicMs(1_160)));
    share.limits.may_renew = false;
    assert_eq!(share.acknowledge("a", &[ack(0, 0, &[4])], true, later), Err(ErrorCode::InvalidRecordState));
}

#[test]
fn what_is_given_up_waits_for_its_letter() {
    let mut share = fresh(0);
    share.limits.dead_letters = true;
    take(&mut share, "a", &[(0, 5)], 10, NOW);
    let change = acked(&mut share, "a", &[ack(0, 5, &[3, 3, 1, 0, 2, 3])]).unwrap();
    assert_eq!(change.given_up().collect::<Vec<_>>(), [(0, 1), (5, 5)]);
    assert_eq!((change.start_offset, change.delivery_complete_count), (0, 2), "the group is not done with them");
    let mut kept = KeptState::default().merged(&change);
    take(&mut share, "a", &[(4, 4)], 1, NOW);
    let change = share.release_member("a", NOW).unwrap();
    kept = kept.merged(&change);
    let given_up = |first, last, delivery_count, reason| GivenUp { first, last, delivery_count, reason };
    let all = [
        given_up(0, 1, 1, Reason::Rejected),
        given_up(4, 4, 2, Reason::DeliveredTooOften),
        given_up(5, 5, 1, Reason::Rejected),
    ];
    assert_eq!(share.given_up_within(i64::MIN, i64::MAX), all);
    assert_eq!(share.given_up_within(1, 4), [given_up(1, 1, 1, Reason::Rejected), all[1]]);
    assert_eq!(share.next_offset(), Some(6), "nobody is given them again");
    // Another leader finds the same.
    let mut again = SharePartition::new(&kept, share.limits, NOW);
    assert_eq!(again.given_up_within(i64::MIN, i64::MAX), all);
    let change = again.archive(&[(0, 1), (5, 5)]).unwrap();
    assert_eq!((change.start_offset, change.given_up().count()), (4, 0));
    assert!(again.has_given_up());
    assert_eq!(again.archive(&[(4, 4)]).unwrap().start_offset, 6);
    assert!(!again.has_given_up() && again.archive(&[(0, 5)]).is_none(), "each is archived once");
}

#[test]
fn a_record_that_retention_has_deleted_still_gets_its_letter() {
    let mut share = fresh(0);
    share.limits.dead_letters = true;
    take(&mut share, "a", &[(0, 2)], 10, NOW);
    let mut kept = KeptState::default().merged(&acked(&mut share, "a", &[ack(0, 2, &[2, 3, 2])]).unwrap());

    keep(&mut kept, share.log_starts_at(8).unwrap());
    assert_eq!((share.start_offset(), share.next_offset()), (1, Some(8)));
    assert_eq!(share.log_starts_at(8), None);

    let mut at_next_leader = SharePartition::new(&kept, share.limits, NOW);
    assert_eq!(at_next_leader.log_starts_at(8), None);
    assert_eq!(at_next_leader.archive(&[(1, 1)]).unwrap().start_offset, 8);
}

fn keep(kept: &mut KeptState, change: StateChange) {
    *kept = kept.merged(&change);
}

fn with_delays() -> SharePartition {
    let mut share = with_deliveries(4, 0);
    share.limits.backoff = Some(Backoff { first_ms: 1_000, factor: 2.0, max_ms: 60_000, jitter: 0.0 });
    share
}

#[test]
fn a_released_record_waits_longer_each_time_and_also_at_the_next_leader() {
    let mut share = with_delays();
    take(&mut share, "a", &[(0, 0)], 10, NOW);
    let mut kept = KeptState::default().merged(&acked(&mut share, "a", &[ack(0, 0, &[2])]).unwrap());
    assert_eq!(share.expire(MonotonicMs(1_999)), None);
    assert_eq!(take(&mut share, "a", &[(0, 0)], 10, MonotonicMs(1_999)), []);

    assert_eq!(share.expire(MonotonicMs(2_000)), None, "there is nothing to store");
    assert_eq!(take(&mut share, "a", &[(0, 0)], 10, MonotonicMs(2_000)).len(), 1);
    keep(&mut kept, share.expire(MonotonicMs(2_100)).unwrap());
    assert_eq!(share.next_deadline(), Some(MonotonicMs(4_100)), "an expired lock is a failed attempt");

    let at_next_leader = SharePartition::new(&kept, share.limits, MonotonicMs(50));
    assert_eq!((at_next_leader.next_offset(), at_next_leader.next_deadline()), (Some(1), Some(MonotonicMs(2_050))));
}

#[test]
fn a_delayed_record_holds_up_no_later_ones_and_takes_no_growing_memory() {
    let mut share = with_delays();
    for offset in 0..1_000 {
        assert_eq!(take(&mut share, "a", &[(offset, offset)], 10, NOW).len(), 1, "offset {offset}");
        acked(&mut share, "a", &[ack(offset, offset, &[if offset == 0 { 2 } else { 1 }])]).unwrap();
    }
    assert_eq!((share.start_offset(), share.runs_count()), (0, 2));
    assert!(share.portions.len() <= 81, "{}", share.portions.len());
}

#[test]
fn delayed_records_and_their_runs_have_a_limit() {
    // One record in `step` fails.
    for (step, expected) in [(1, 20), (2, 20), (5, 47)] {
        let mut share = with_delays();
        while let Some(offset) = share.next_offset().filter(|offset| *offset < 1_000) {
            take(&mut share, "a", &[(offset, offset)], 10, NOW);
            acked(&mut share, "a", &[ack(offset, offset, &[if offset % step == 0 { 2 } else { 1 }])]).unwrap();
        }
        assert_eq!(share.end_offset(), expected, "one in {step}");
    }
}
