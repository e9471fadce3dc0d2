//! The run's timeline: consecutive steps, each with an unmeasured and a measured part.
//!
//! Times are nanoseconds since the run began. Steps begin at whole seconds, so all share one grid of seconds.

use std::time::Duration;

use super::scenario::Scenario;

pub(crate) const SECOND_NS: u64 = 1_000_000_000;

/// A step's rate and times.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) struct StepPlan {
    /// Records per second, over all producers.
    pub(crate) rate: Option<u64>,
    pub(crate) begins_ns: u64,
    /// The start of the measurement, after the warm-up or the settling time.
    pub(crate) measured_ns: u64,
    pub(crate) ends_ns: u64,
}

#[derive(Clone, Debug)]
pub(crate) struct Plan {
    step_plans: Vec<StepPlan>,
}

/// The step that a record or request belongs to, and whether it is measured.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct StepPosition {
    pub(crate) step: usize,
    /// False during a warm-up and after the end.
    pub(crate) counted: bool,
}

impl Plan {
    pub(crate) fn new(scenario: &Scenario) -> Self {
        let mut begins_ns = 0;
        let step_plans = scenario.rates().into_iter().enumerate().map(|(step, rate)| {
            let before = if step == 0 { scenario.warmup_s } else { scenario.settle_s };
            let measured_ns = begins_ns + before * SECOND_NS;
            let ends_ns = measured_ns + scenario.duration_s * SECOND_NS;
            StepPlan { rate, begins_ns: std::mem::replace(&mut begins_ns, ends_ns), measured_ns, ends_ns }
        });
        Self { step_plans: step_plans.collect() }
    }

    pub(crate) fn step_plans(&self) -> &[StepPlan] {
        &self.step_plans
    }

    pub(crate) fn ends_ns(&self) -> u64 {
        self.step_plans.last().map_or(0, |last| last.ends_ns)
    }

    /// The start of the first measurement.
    pub(crate) fn measured_ns(&self) -> u64 {
        self.step_plans.first().map_or(0, |first| first.measured_ns)
    }

    /// The position of an event at this time.
    pub(crate) fn position(&self, at_ns: u64) -> StepPosition {
        let step = self.step_plans.partition_point(|step_plan| step_plan.ends_ns <= at_ns);
        match self.step_plans.get(step) {
            Some(step_plan) => StepPosition { step, counted: at_ns >= step_plan.measured_ns },
            None => StepPosition { step: self.step_plans.len().saturating_sub(1), counted: false },
        }
    }

    /// The start and end of the period whose times have the same position as this one.
    pub(crate) fn bounds(&self, at_ns: u64) -> (u64, u64) {
        let position = self.position(at_ns);
        match self.step_plans.get(position.step) {
            Some(step_plan) if position.counted => (step_plan.measured_ns, step_plan.ends_ns),
            Some(step_plan) if at_ns < step_plan.measured_ns => (step_plan.begins_ns, step_plan.measured_ns),
            _ => (self.ends_ns(), u64::MAX),
        }
    }

    /// A step's measured time, if the run ended at `ended_ns`.
    pub(crate) fn measured(&self, step: usize, ended_ns: u64) -> Duration {
        let measured = self.step_plans.get(step).map(|step_plan| {
            let ended_ns = ended_ns.min(step_plan.ends_ns);
            ended_ns.saturating_sub(step_plan.measured_ns)
        });
        Duration::from_nanos(measured.unwrap_or(0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::scenario::Produce;

    #[test]
    fn steps_follow_each_other_and_only_their_measured_part_counts() {
        let produce = Produce { steps: vec![10, 20], ..Produce::default() };
        let scenario =
            Scenario { warmup_s: 5, settle_s: 2, duration_s: 10, produce: Some(produce), ..Scenario::default() };
        let plan = Plan::new(&scenario);
        let position = |s: u64| {
            let StepPosition { step, counted } = plan.position(s * SECOND_NS);
            (step, counted)
        };
        let seen = [0, 4, 5, 14, 15, 16, 17, 26, 27, 99].map(position);
        let first = [(0, false), (0, false), (0, true), (0, true)];
        let second = [(1, false), (1, false), (1, true), (1, true), (1, false), (1, false)];
        assert_eq!(seen, [&first[..], &second[..]].concat().as_slice());
        assert_eq!((plan.measured_ns(), plan.ends_ns()), (5 * SECOND_NS, 27 * SECOND_NS));
        assert_eq!(plan.measured(0, 7 * SECOND_NS), Duration::from_secs(2));
        assert_eq!(plan.measured(1, 99 * SECOND_NS), Duration::from_secs(10));
        for s in 0..40 {
            let (from, until) = plan.bounds(s * SECOND_NS);
            assert!((from..until).contains(&(s * SECOND_NS)));
            assert_eq!(plan.position(from), plan.position(until - 1));
        }
    }
}
