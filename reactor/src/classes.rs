//! The ready tasks of a core, in classes that share its time. Sans-IO.
//!
//! Each class has a clock that runs while its tasks do, and the slower the larger its share is. The class whose clock
//! is furthest behind runs next. An idle class saves no time up.

use std::collections::VecDeque;
use std::time::Duration;

/// A longer step is probably a stall of the host, for which its class should not pay.
const CHARGE_MAX: Duration = Duration::from_millis(10);

/// A class of work. Busy classes share a core in the ratio 8 : 4 : 1, and the tasks of one class run in order.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Class {
    /// The traffic and the timers by which other nodes judge this one.
    Raft,
    /// The default.
    Records,
    Background,
}

impl Class {
    const fn clock_speed(self) -> u64 {
        match self {
            Self::Raft => 1,
            Self::Records => 2,
            Self::Background => 8,
        }
    }
}

pub(crate) struct ReadyTasks<T> {
    raft: Queue<T>,
    records: Queue<T>,
    background: Queue<T>,
    /// The clock of the class that was chosen last, at that moment.
    present_ns: u64,
}

struct Queue<T> {
    tasks: VecDeque<T>,
    clock_ns: u64,
}

impl<T> Default for ReadyTasks<T> {
    fn default() -> Self {
        let empty = || Queue { tasks: VecDeque::new(), clock_ns: 0 };
        Self { raft: empty(), records: empty(), background: empty(), present_ns: 0 }
    }
}

impl<T> ReadyTasks<T> {
    pub(crate) fn push(&mut self, class: Class, task: T) {
        let present_ns = self.present_ns;
        let queue = self.queue(class);
        queue.clock_ns = queue.clock_ns.max(present_ns);
        queue.tasks.push_back(task);
    }

    /// `None` if no task is ready. Of classes with equal clocks, the more urgent one is due.
    pub(crate) fn due(&self) -> Option<Class> {
        let mut due = None;
        let mut earliest_ns = u64::MAX;
        for (class, queue) in
            [(Class::Raft, &self.raft), (Class::Records, &self.records), (Class::Background, &self.background)]
        {
            if !queue.tasks.is_empty() && queue.clock_ns < earliest_ns {
                due = Some(class);
                earliest_ns = queue.clock_ns;
            }
        }
        due
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.due().is_none()
    }

    pub(crate) fn has_only_background(&self) -> bool {
        self.raft.tasks.is_empty() && self.records.tasks.is_empty() && !self.background.tasks.is_empty()
    }

    pub(crate) fn pop(&mut self) -> Option<T> {
        self.pop_of(self.due()?)
    }

    /// For the class that is due.
    pub(crate) fn pop_of(&mut self, class: Class) -> Option<T> {
        self.present_ns = self.queue(class).clock_ns;
        self.queue(class).tasks.pop_front()
    }

    /// Counts a step of one of the class's tasks. A coarse clock may show no time for it.
    pub(crate) fn charge(&mut self, class: Class, time: Duration) {
        let time_ns = time.min(CHARGE_MAX).subsec_nanos().max(1);
        self.queue(class).clock_ns += u64::from(time_ns) * class.clock_speed();
    }

    const fn queue(&mut self, class: Class) -> &mut Queue<T> {
        match class {
            Class::Raft => &mut self.raft,
            Class::Records => &mut self.records,
            Class::Background => &mut self.background,
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    const ALL: [Class; 3] = [Class::Raft, Class::Records, Class::Background];

    /// Runs tasks that are ready again at once. Returns the steps of each class.
    fn run(ready: &mut ReadyTasks<Class>, steps: usize) -> [usize; 3] {
        let mut order = Vec::new();
        for _ in 0..steps {
            let class = ready.pop().unwrap();
            ready.push(class, class);
            ready.charge(class, Duration::from_micros(100));
            order.push(class);
        }
        ALL.map(|class| order.iter().filter(|ran| **ran == class).count())
    }

    #[test]
    fn the_number_of_its_tasks_gives_a_class_no_more_time() {
        let mut ready = ReadyTasks::default();
        for class in [Class::Background; 400].into_iter().chain(ALL) {
            ready.push(class, class);
        }
        assert_eq!(run(&mut ready, 1300), [800, 400, 100]);
    }

    #[test]
    fn a_class_that_was_idle_runs_next_and_has_saved_nothing_up() {
        let mut ready = ReadyTasks::default();
        ready.push(Class::Background, Class::Background);
        run(&mut ready, 1000);

        ready.push(Class::Raft, Class::Raft);
        assert_eq!(run(&mut ready, 9), [9, 0, 0]);
        assert_eq!(run(&mut ready, 90), [80, 0, 10]);
    }
}
