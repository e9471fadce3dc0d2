//! Names the tasks that hold a core for too long. Sans-IO.
//!
//! A stall is measured in CPU time, so a thread that the host has preempted has none. Reading that clock is a system
//! call, so a step is measured from the last of regular readings.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

const STALL_MIN: Duration = Duration::from_millis(10);
/// A stall can appear shorter by this much.
const READING_INTERVAL: Duration = Duration::from_millis(1);

/// The steps of more than 10 ms of one kind of task, since the reactor's start.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct Stalls {
    pub count: u64,
    pub longest: Duration,
    /// The last one that was logged.
    logged: Duration,
}

pub(crate) struct StallMeter {
    read_at: Instant,
    cpu_time: Duration,
    pub(crate) by_task: BTreeMap<&'static str, Stalls>,
}

impl StallMeter {
    pub(crate) const fn new(now: Instant, cpu_time: Duration) -> Self {
        Self { read_at: now, cpu_time, by_task: BTreeMap::new() }
    }

    pub(crate) fn begin_step(&mut self, now: Instant, cpu_clock: impl FnOnce() -> Duration) {
        if now >= self.read_at + READING_INTERVAL {
            self.read_at = now;
            self.cpu_time = cpu_clock();
        }
    }

    /// A task is logged at its first stall, and at one of twice the logged length.
    pub(crate) fn end_step(
        &mut self,
        name: &'static str,
        began: Instant,
        time: Duration,
        cpu_clock: impl FnOnce() -> Duration,
    ) {
        if time <= STALL_MIN {
            return;
        }
        let held = cpu_clock().saturating_sub(self.cpu_time).saturating_sub(began - self.read_at);
        if held <= STALL_MIN {
            return;
        }

        let task = shortened(name);
        let stalls = self.by_task.entry(task).or_default();
        stalls.count += 1;
        stalls.longest = stalls.longest.max(held);
        if held >= stalls.logged * 2 {
            stalls.logged = held;
            tracing::info!(task, cpu_ms = held.as_millis(), "a task held its core");
        }
    }
}

/// The function in the type name of a future, with its module unless it is a method.
fn shortened(name: &'static str) -> &'static str {
    let own = name.find("thalweg_").and_then(|at| name.get(at..)).unwrap_or(name);
    let function = own.split("::{{closure}}").next().unwrap_or(own);
    let function = function.rsplit(">::").next().unwrap_or(function);
    let path = function.split('<').next().unwrap_or(function);

    let outer_end = path.rmatch_indices("::").nth(1).map_or(0, |(at, separator)| at + separator.len());
    path.get(outer_end..).unwrap_or(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_cpu_time_makes_a_stall() {
        let ms = Duration::from_millis;
        let mut now = Instant::now();
        let mut cpu_time = Duration::ZERO;
        let mut meter = StallMeter::new(now, cpu_time);

        for (task, time_ms, cpu_ms) in [("short", 9, 9), ("preempted", 500, 3), ("long", 40, 30), ("long", 11, 11)] {
            meter.begin_step(now, || cpu_time);
            cpu_time += ms(cpu_ms);
            meter.end_step(task, now, ms(time_ms), || cpu_time);
            now += ms(time_ms);
        }
        assert_eq!(meter.by_task, [("long", Stalls { count: 2, longest: ms(30), logged: ms(30) })].into());
    }

    #[test]
    fn a_task_is_named_after_its_function() {
        for (name, expected) in [
            ("Metadata", "Metadata"),
            ("thalweg_a::balance::run<thalweg_b::Core>::{{closure}}", "balance::run"),
            ("thalweg_a::turn::<impl thalweg_b::Core>::run_turns::{{closure}}::{{closure}}", "run_turns"),
            ("futures_util::Abortable<thalweg_a::peer::lane::run::{{closure}}>", "lane::run"),
        ] {
            assert_eq!(shortened(name), expected);
        }
    }
}
