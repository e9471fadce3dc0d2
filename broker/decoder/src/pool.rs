//! The decoders of one use: their start, their replacement, and the count of their failures.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::child::Handler;
use crate::process::{Order, Process};
use crate::{Failure, Job, Limits, SchemaSource, Shelf, frame};

const IDLE_TIME_MAX: Duration = Duration::from_secs(120);
const TENDING_INTERVAL: Duration = Duration::from_secs(1);
/// A user can cause any number of failures.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// Clones share the decoders.
#[derive(Clone)]
pub struct Pool(Arc<Shared>);

struct Shared {
    purpose: &'static str,
    size: usize,
    /// `None` if jobs run in this process.
    limits: Option<Limits>,
    resident_bytes: Arc<AtomicUsize>,
    state: Mutex<State>,
    released: Condvar,
}

struct State {
    /// The last one has worked last, and is taken first. The others then reach their idle time.
    idle: Vec<Process>,
    busy: usize,
    /// A thread looks after the idle ones.
    is_tended: bool,
    jobs: u64,
    failures: Counts,
    warned_at: Option<Instant>,
}

/// By cause.
type Counts = [(&'static str, u64); Failure::CAUSES.len()];

pub struct Figures {
    pub purpose: &'static str,
    pub processes: usize,
    pub resident_bytes: usize,
    pub jobs: u64,
    pub failures: Counts,
}

impl Pool {
    pub(crate) fn new(purpose: &'static str, size: usize, limits: Limits) -> Self {
        Self::with(purpose, size, Some(limits))
    }

    /// For tests and fuzzers, whose programs cannot be decoders.
    pub fn in_this_process() -> Self {
        Self::with("test", 1, None)
    }

    fn with(purpose: &'static str, size: usize, limits: Option<Limits>) -> Self {
        let failures = Failure::CAUSES.map(|cause| (cause, 0));
        let state =
            Mutex::new(State { idle: Vec::new(), busy: 0, is_tended: false, jobs: 0, failures, warned_at: None });
        Self(Arc::new(Shared {
            purpose,
            size,
            limits,
            resident_bytes: Arc::default(),
            state,
            released: Condvar::new(),
        }))
    }

    /// The most jobs that run at once.
    pub fn size(&self) -> usize {
        self.0.size
    }

    /// The limit of each decoder.
    pub fn memory_bytes(&self) -> usize {
        self.0.limits.map_or(crate::DECODER_BYTES_MAX, |limits| limits.memory_bytes)
    }

    /// Blocks until a decoder is free and has run the job. The job finds `schemas` on its shelf.
    pub fn run<J: Job>(&self, job: &J, bytes: &[u8], schemas: &[SchemaSource]) -> Result<J::Output, Failure> {
        let order = Order { name: J::NAME, fields: &frame::encoded(job), bytes, schemas };
        let output = match self.0.limits {
            Some(limits) => self.run_order(&order, limits)?,
            None => {
                let mut shelf = Shelf::default();
                schemas.iter().for_each(|source| shelf.add(source));
                (Handler::of::<J>().run)(order.fields, bytes, &shelf)
            }
        };
        postcard::from_bytes(&output).map_err(|error| Failure::Crash(format!("its output is unreadable: {error}")))
    }

    fn run_order(&self, order: &Order<'_>, limits: Limits) -> Result<Vec<u8>, Failure> {
        let mut process = self.acquire();
        let has_others_schemas = process.is_some();
        let output = match self.attempt(&mut process, order, limits) {
            Err(Failure::Memory { .. }) if has_others_schemas => self.attempt(&mut process, order, limits),
            Err(failure @ Failure::Interruption(_)) => {
                self.count(&failure);
                self.attempt(&mut process, order, limits)
            }
            output => output,
        };

        self.release(process.filter(|process| !process.has_grown()));
        output.inspect_err(|failure| self.count(failure))
    }

    /// Starts a process if there is none, and leaves none after a failure.
    fn attempt(&self, place: &mut Option<Process>, order: &Order<'_>, limits: Limits) -> Result<Vec<u8>, Failure> {
        let start = || Process::start(limits, Arc::clone(&self.0.resident_bytes));
        let mut process = place.take().map_or_else(start, Ok).map_err(|error| Failure::Start(error.to_string()))?;
        let output = process.run(order)?;
        *place = Some(process);
        Ok(output)
    }

    /// Takes a place, with an idle process if one is alive.
    fn acquire(&self) -> Option<Process> {
        let waited = self.0.released.wait_while(self.state(), |state| state.busy == self.0.size);
        let mut state = waited.unwrap_or_else(PoisonError::into_inner);
        state.busy += 1;
        state.jobs += 1;
        let mut process = state.idle.pop()?;
        drop(state);

        process.interruption().inspect(|failure| self.count(failure)).is_none().then_some(process)
    }

    fn release(&self, process: Option<Process>) {
        let mut state = self.state();
        state.busy -= 1;
        state.idle.extend(process);
        assert!(state.busy + state.idle.len() <= self.0.size, "the decoders exceed their budget");
        self.0.released.notify_one();

        if !state.is_tended {
            let pool = self.clone();
            state.is_tended =
                std::thread::Builder::new().name("decoders".to_owned()).spawn(move || pool.tend()).is_ok();
        }
    }

    /// Reaps the idle processes that have ended, and ends those that are not needed. Returns when there is none.
    fn tend(&self) {
        let mut has_processes = true;
        while has_processes {
            std::thread::sleep(TENDING_INTERVAL);
            let mut state = self.state();
            let is_over =
                |process: &mut Process| process.idle_time() > IDLE_TIME_MAX || process.interruption().is_some();
            let over: Vec<_> = state.idle.extract_if(.., is_over).collect();
            has_processes = state.busy + state.idle.len() > 0;
            state.is_tended = has_processes;
            drop(state);

            over.into_iter().filter_map(|mut process| process.interruption()).for_each(|failure| self.count(&failure));
        }
    }

    fn count(&self, failure: &Failure) {
        let mut state = self.state();
        if let Some((_, count)) = state.failures.iter_mut().find(|(cause, _)| *cause == failure.cause()) {
            *count += 1;
        }
        if state.warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            state.warned_at = Some(Instant::now());
            tracing::warn!(purpose = self.0.purpose, %failure, "a decoder has ended");
        }
    }

    pub(crate) fn figures(&self) -> Figures {
        let state = self.state();
        Figures {
            purpose: self.0.purpose,
            processes: state.busy + state.idle.len(),
            resident_bytes: self.0.resident_bytes.load(Ordering::Relaxed),
            jobs: state.jobs,
            failures: state.failures,
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
