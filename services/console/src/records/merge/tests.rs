//! Searches over generated logs, with gaps, small responses and steps that end anywhere.

#![expect(clippy::indexing_slicing, reason = "tests")]

use std::cell::Cell;
use std::time::{Duration, Instant};

use futures::executor::block_on;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::{Bounds, step};
use crate::records::sift::{Keep, Match, Read};
use crate::records::topic_reader::{Extent, Fetch, Want};

/// Timestamp, partition and offset.
type Found = (i64, usize, i64);

struct Logs {
    /// Each record, and whether it matches.
    records: Vec<Vec<(Found, bool)>>,
    record_bytes: usize,
    rounds: Cell<usize>,
}

impl Fetch<Found> for Logs {
    async fn round(&self, wants: &[Want], keep: Keep) -> Vec<Result<Read<Found>, String>> {
        self.rounds.set(self.rounds.get() + 1);
        let mut room = (crate::limits::FETCH_BYTES / self.record_bytes).max(1);
        let read = |(position, want): (usize, &Want)| {
            let mut read = Read::at(want.offsets.start);
            let fitting = (want.bytes_max / self.record_bytes).min(room).max(usize::from(position == 0));
            let log = &self.records[want.slot];
            let later = &log[log.partition_point(|((.., offset), _)| *offset < want.offsets.start)..];
            for (found @ (timestamp_ms, _, offset), matches) in later.iter().copied().take(fitting) {
                (room, read.next) = (room.saturating_sub(1), (offset + 1).min(want.offsets.end));
                if offset >= want.offsets.end {
                    break;
                }
                (read.records, read.bytes) = (read.records + 1, read.bytes + self.record_bytes);
                read.times_ms = Some((read.times_ms.map_or(timestamp_ms, |(first, _)| first), timestamp_ms));
                read.matches.extend(matches.then_some(Match { offset, timestamp_ms, item: found }));
                match keep {
                    Keep::First(most) if read.matches.len() >= most => break,
                    Keep::Last(most) if read.matches.len() > most => read.is_cut = read.matches.pop_front().is_some(),
                    _ => {}
                }
            }
            Ok(read)
        };
        wants.iter().enumerate().map(read).collect()
    }
}

fn generate(random: &mut StdRng) -> Logs {
    let (partitions, share) =
        ([1, 3, 40, 700][random.random_range(0..4)], [0.002, 0.1, 1.0][random.random_range(0..3)]);
    let mut records = vec![Vec::<(Found, bool)>::new(); partitions];
    for time in 0..random.random_range(0..1500) {
        let slot = random.random_range(0..partitions).min(random.random_range(0..partitions));
        let gap = if random.random_bool(0.01) { 1 << random.random_range(0..40) } else { 1 };
        let offset = records[slot].last().map_or(0, |((.., offset), _)| offset + gap);
        records[slot].push(((time, slot, offset), random.random_bool(share)));
    }
    Logs { records, record_bytes: [10, 30_000, 2 << 20][random.random_range(0..3)], rounds: Cell::new(0) }
}

/// All steps of a search.
fn search(logs: &Logs, is_backward: bool, bounds: Bounds) -> Vec<Found> {
    let ends = logs.records.iter().map(|log| log.last().map_or(0, |((.., offset), _)| offset + 1));
    let extent =
        |(partition, end)| Extent { partition, leader: partition % 3, start: 0, stable: end / 2, end, failure: None };
    let extents: Vec<_> = (0..).zip(ends).map(extent).collect();
    let (mut ranges, mut found) = (extents.iter().map(|it| it.start..it.end).collect(), Vec::new());
    for _ in 0..100_000 {
        let step = block_on(step(logs, &extents, ranges, is_backward, bounds));
        assert_eq!(step.failures, []);
        assert!(step.matches.len() <= bounds.matches);
        found.extend(step.matches);
        if step.is_finished {
            return found;
        }
        ranges = step.unread;
    }
    panic!("the search makes no progress");
}

fn patient() -> Bounds {
    Bounds { matches: 50, deadline: Instant::now() + Duration::from_secs(86_400), bytes: usize::MAX, may_reorder: true }
}

#[test]
fn every_match_is_shown_once_and_in_order_unless_time_is_short() {
    for seed in 0..40 {
        let mut random = StdRng::seed_from_u64(seed);
        let (logs, is_backward) = (generate(&mut random), seed % 2 == 0);
        let mut expected: Vec<_> =
            logs.records.iter().flatten().filter(|(_, matches)| *matches).map(|(it, _)| *it).collect();
        expected.sort_unstable();
        let mut found = search(&logs, is_backward, patient());
        if is_backward {
            found.reverse();
        }
        assert_eq!(found, expected, "seed {seed}");
        let mut hurried = search(&logs, is_backward, Bounds { bytes: 0, ..patient() });
        hurried.sort_unstable();
        assert_eq!(hurried, expected, "seed {seed}, in a hurry");
    }
}

#[test]
fn a_long_log_takes_about_one_fetch_for_each_full_response() {
    let records = vec![(0..200_000).map(|offset| ((offset, 0, offset), offset == 7)).collect()];
    let logs = Logs { records, record_bytes: 100, rounds: Cell::new(0) };
    assert_eq!(search(&logs, true, patient()), [(7, 0, 7)]);
    assert!(logs.rounds.get() < 35, "{} fetches for 20 MB", logs.rounds.get());
}
