//! The recent offsets of the groups whose pages are open. Two samples show a group's progress.

use std::cell::RefCell;
use std::collections::{HashMap, VecDeque};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::time::{Duration, Instant};

use thalweg_admin::groups::lag::GroupLag;
use thalweg_admin::groups::members::Described;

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
    /// A hash of its members' ids. The progress of other members says nothing of these.
    members: u64,
    at: Instant,
    /// The records before the lag, and the end offset.
    offsets: HashMap<(String, i32), (i64, i64)>,
}

/// The records that were read and that arrived, for each partition of a [`GroupLag`] that was seen before.
pub(super) struct Progress {
    pub(super) seconds: f64,
    /// The offsets have risen more than once, and lately. A reset moves them only once.
    pub(super) is_steady: bool,
    pub(super) partitions: Vec<Option<(i64, i64)>>,
}

impl Observations {
    /// Notes the offsets, and compares them with earlier ones.
    pub(super) fn compare(&self, group: &Described, lag: &GroupLag) -> Option<Progress> {
        self.compare_at(Observation::of(group, lag), lag)
    }

    fn compare_at(&self, now: Observation, lag: &GroupLag) -> Option<Progress> {
        let mut all = self.0.borrow_mut();
        all.retain(|it| now.at - it.at <= WINDOW_MAX && (it.group != now.group || it.members == now.members));
        while all.iter().map(|it| it.offsets.len() + 10).sum::<usize>() > PARTITIONS_MAX {
            all.pop_front();
        }

        let earlier: Vec<&Observation> = all.iter().filter(|it| it.group == now.group).collect();
        let progress = progress(&earlier, &now, lag);
        if earlier.last().is_none_or(|last| now.at - last.at >= INTERVAL_MIN) {
            all.push_back(now);
        }
        progress
    }
}

/// A long time gives better rates, but would hide that the group has just stopped.
fn progress(earlier: &[&Observation], now: &Observation, lag: &GroupLag) -> Option<Progress> {
    let recent = earlier.iter().rfind(|it| now.at - it.at >= WINDOW_MIN)?;
    let is_reading = now.has_read_since(recent);
    // The first ones may precede the group's first commits.
    let oldest = earlier.iter().find(|it| it.offsets.len() >= recent.offsets.len())?;
    let before = if is_reading { oldest } else { recent };

    let later = earlier.iter().skip(1).chain([&now]);
    let steps = earlier.iter().zip(later).filter(|(first, second)| second.has_read_since(first)).count();
    let moved = lag.partitions.iter().map(|it| {
        let key = (it.topic.clone(), it.partition);
        let ((read, end), (read_before, end_before)) = now.offsets.get(&key).zip(before.offsets.get(&key))?;
        Some((read - read_before, end - end_before))
    });
    Some(Progress {
        seconds: (now.at - before.at).as_secs_f64(),
        is_steady: is_reading && steps > 1,
        partitions: moved.collect(),
    })
}

impl Observation {
    fn of(group: &Described, lag: &GroupLag) -> Self {
        let hasher = BuildHasherDefault::<DefaultHasher>::default();
        let members = group.members.iter().fold(0, |all, member| all ^ hasher.hash_one(&member.member));
        let offsets = lag
            .partitions
            .iter()
            .filter_map(|it| Some(((it.topic.clone(), it.partition), (it.end_offset? - it.lag?, it.end_offset?))));
        Self { group: lag.group.clone(), members, at: Instant::now(), offsets: offsets.collect() }
    }

    fn has_read_since(&self, earlier: &Self) -> bool {
        self.offsets.iter().any(|(key, (read, _))| earlier.offsets.get(key).is_some_and(|(before, _)| read > before))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The last progress of a group that is seen every five seconds, with these members and offsets. -1 is none.
    fn last(seen: &[(u64, i64)]) -> Option<(u64, bool)> {
        let (all, start) = (Observations::default(), Instant::now());
        let compared = (0..).zip(seen).map(|(step, (members, read))| {
            let at = start + Duration::from_secs(5 * step);
            let offsets = (*read >= 0).then(|| (("t".to_owned(), 0), (*read, 100))).into_iter().collect();
            all.compare_at(Observation { group: "g".to_owned(), members: *members, at, offsets }, &GroupLag::default())
        });
        compared.collect::<Vec<_>>().pop()?.map(|progress| (progress.seconds as u64, progress.is_steady))
    }

    #[test]
    fn a_stop_and_a_reset_are_no_progress() {
        assert_eq!(last(&[(1, 0), (1, 1), (1, 2), (1, 3)]), Some((15, true)));
        assert_eq!(last(&[(1, -1), (1, 1), (1, 2), (1, 3)]), Some((10, true)), "the first commit came later");
        assert_eq!(last(&[(1, 0), (1, 1), (1, 2), (0, 3)]), None, "the member has left");
        assert_eq!(last(&[(1, 0), (1, 1), (1, 2), (1, 2), (1, 2)]), Some((10, false)), "the member has died");
        assert_eq!(last(&[(0, 0), (0, 0), (0, 50), (0, 50)]), Some((15, false)), "the offsets were reset");
    }
}
