//! The recent offsets of the groups whose pages are open. Two samples show a group's progress.

use std::cell::RefCell;
use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

use thalweg_admin::groups::lag::GroupLag;

/// Consumers commit every 5 s by default, so a shorter time without a commit means nothing.
const WINDOW_MIN: Duration = Duration::from_secs(10);
const WINDOW_MAX: Duration = Duration::from_secs(60);
const INTERVAL_MIN: Duration = Duration::from_secs(4);
/// Of all observations together.
const PARTITIONS_MAX: usize = 50_000;

/// Oldest first.
#[derive(Default)]
pub(crate) struct Observations(RefCell<VecDeque<Observation>>);

struct Observation {
    group: String,
    at: Instant,
    /// The records before the lag, and the end offset.
    offsets: HashMap<(String, i32), (i64, i64)>,
}

/// The records that were read and that arrived, for each partition of a [`GroupLag`] that was seen before.
pub(super) struct Progress {
    pub(super) seconds: f64,
    pub(super) partitions: Vec<Option<(i64, i64)>>,
}

impl Observations {
    /// Notes the offsets, and compares them with the oldest ones that are known.
    pub(super) fn compare(&self, lag: &GroupLag) -> Option<Progress> {
        let (mut all, at) = (self.0.borrow_mut(), Instant::now());
        let measured = lag
            .partitions
            .iter()
            .map(|it| Some(((it.topic.clone(), it.partition), (it.end_offset? - it.lag?, it.end_offset?))));
        let measured: Vec<_> = measured.collect();
        let size = |all: &VecDeque<Observation>| all.iter().map(|it| it.offsets.len() + 10).sum::<usize>();
        while all.front().is_some_and(|oldest| at - oldest.at > WINDOW_MAX) || size(&all) > PARTITIONS_MAX {
            all.pop_front();
        }
        let oldest = all.iter().find(|it| it.group == lag.group).filter(|it| at - it.at >= WINDOW_MIN);
        let progress = oldest.map(|before| {
            let moved = measured.iter().map(|now| {
                let (key, (read, end)) = now.as_ref()?;
                before.offsets.get(key).map(|(read_before, end_before)| (read - read_before, end - end_before))
            });
            Progress { seconds: (at - before.at).as_secs_f64(), partitions: moved.collect() }
        });
        if all.iter().rfind(|it| it.group == lag.group).is_none_or(|last| at - last.at >= INTERVAL_MIN) {
            all.push_back(Observation {
                group: lag.group.clone(),
                at,
                offsets: measured.into_iter().flatten().collect(),
            });
        }
        progress
    }
}
