//! The check that no task holds a broker's core.

use std::collections::BTreeMap;

use crate::Broker;

const STEP_MAX_SECONDS: f64 = 0.05;
const ROUNDS_MAX: usize = 3;

/// By task: the CPU time of its longest step, in seconds.
pub type LongSteps = BTreeMap<String, f64>;

impl Broker {
    /// The tasks that have taken too much CPU time in one step.
    pub fn long_steps(&self) -> LongSteps {
        let (_, page) = self.admin_get("/metrics").unwrap();
        let series = page.lines().filter_map(|line| line.strip_prefix("thalweg_core_longest_stall_seconds"));
        let steps = series.map(|series| series.rsplit_once(' ').unwrap());
        let steps = steps.map(|(task, seconds)| (task.to_owned(), seconds.parse().unwrap()));
        steps.filter(|(_, seconds)| *seconds > STEP_MAX_SECONDS).collect()
    }
}

/// Fails if the same task has a long step in every round. Each round must do the same work on a fresh broker.
///
/// A virtual machine counts its host's stalls as CPU time. Those hit any task, while a task's own long step recurs.
#[track_caller]
pub fn assert_short_steps(mut round: impl FnMut() -> LongSteps) {
    let mut recurring = round();
    for _ in 1..ROUNDS_MAX {
        if recurring.is_empty() {
            return;
        }
        let again = round();
        recurring.retain(|task, _| again.contains_key(task));
    }
    assert!(recurring.is_empty(), "these tasks hold their core: {recurring:?}");
}
