//! The run's timeline: consecutive steps, each with an unmeasured and a measured part.
//!
//! Times are nanoseconds since the run began. Steps begin at whole seconds, so all share one grid of seconds.

use std::time::Duration;

use super::scenario::Scenario;

pub(crate) const SECOND_NS: u64 = 1_000_000_000;

/// A step's rate and times.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) struct Stretch {
    /// Records per second, over all producers.
    pub(crate) rate: Option<u64>,
    pub(crate) begins_ns: u64,
    /// The start of the measurement, after the warm-up or the settling time.
    pub(crate) measured_ns: u64,
    pub(crate) ends_ns: u64,
}

#[derive(Clone, Debug)]
pub(crate) struct Plan {
    stretches: Vec<Stretch>,
}

/// The step that a record or request belongs to, and whether it is measured.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Place {
    pub(crate) step: usize,
    /// False during a warm-up and after the end.
    pub(crate) counted: bool,
}

impl Plan {
    pub(crate) fn new(scenario: &Scenario) -> Self {
        let mut begins_ns = 0;
        let stretches = scenario.rates().into_iter().enumerate().map(|(step, rate)| {
            let before = if step == 0 { scenario.warmup_s } else { scenario.settle_s };
            let measured_ns = begins_ns + before * SECOND_NS;
            let ends_ns = measured_ns + scenario.duration_s * SECOND_NS;
            Stretch { rate, begins_ns: std::mem::replace(&mut begins_ns, ends_ns), measured_ns, ends_ns }
        });
        Self { stretches: stretches.collect() }
    }

    pub(crate) fn stretches(&self) -> &[Stretch] {
        &self.stretches
    }

    pub(crate) fn ends_ns(&self) -> u64 {
        self.stretches.last().map_or(0, |last| last.ends_ns)
    }

    /// The start of the first measurement.
    pub(crate) fn measured_ns(&self) -> u64 {
        self.stretches.first().map_or(0, |first| first.measured_ns)
    }

    /// The place of an event at this time.
    pub(crate) fn place(&self, at_ns: u64) -> Place {
        let step = self.stretches.partition_point(|stretch| stretch.ends_ns <= at_ns);
        match self.stretches.get(step) {
            Some(stretch) => Place { step, counted: at_ns >= stretch.measured_ns },
            None => Place { step: self.stretches.len().saturating_sub(1), counted: false },
        }
    }

    /// The start and end of the period whose times have the same place as this one.
    pub(crate) fn bounds(&self, at_ns: u64) -> (u64, u64) {
        let place = self.place(at_ns);
        match self.stretches.get(place.step) {
            Some(stretch) if place.counted => (stretch.measured_ns, stretch.ends_ns),
            Some(stretch) if at_ns < stretch.measured_ns => (stretch.begins_ns, stretch.measured_ns),
            _ => (self.ends_ns(), u64::MAX),
        }
    }

    /// A step's measured time, if the run ended at `ended_ns`.
    pub(crate) fn measured(&self, step: usize, ended_ns: u64) -> Duration {
        let measured = self.stretches.get(step).map(|stretch| {
            let ended_ns = ended_ns.min(stretch.ends_ns);
            ended_ns.saturating_sub(stretch.measured_ns)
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
        let place = |s: u64| {
            let Place { step, counted } = plan.place(s * SECOND_NS);
            (step, counted)
        };
        let seen = [0, 4, 5, 14, 15, 16, 17, 26, 27, 99].map(place);
        let first = [(0, false), (0, false), (0, true), (0, true)];
        let second = [(1, false), (1, false), (1, true), (1, true), (1, false), (1, false)];
        assert_eq!(seen, [&first[..], &second[..]].concat().as_slice());
        assert_eq!((plan.measured_ns(), plan.ends_ns()), (5 * SECOND_NS, 27 * SECOND_NS));
        assert_eq!(plan.measured(0, 7 * SECOND_NS), Duration::from_secs(2));
        assert_eq!(plan.measured(1, 99 * SECOND_NS), Duration::from_secs(10));
        for s in 0..40 {
            let (from, until) = plan.bounds(s * SECOND_NS);
            assert!((from..until).contains(&(s * SECOND_NS)));
            assert_eq!(plan.place(from), plan.place(until - 1));
        }
    }
}
