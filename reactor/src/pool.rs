//! A queue of blocking jobs, with threads that start on demand and end when they are idle.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, Once, PoisonError};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use rustix::process::getpid;
use rustix::thread::{sched_getaffinity, sched_setaffinity};

/// A thread ends after this time without a job, unless it is its pool's last. Under a limit on threads, another pool
/// may wait for its place.
const IDLE_TIME_MAX: Duration = Duration::from_secs(1);

/// Shared by all cores. Its lock is never held during a job.
pub(crate) struct Pool<Job> {
    thread_name: &'static str,
    threads_max: usize,
    run: fn(Job),
    state: Mutex<State<Job>>,
}

struct State<Job> {
    jobs: VecDeque<Job>,
    threads: usize,
    /// A stack, so that the warmest thread gets the next job and the surplus ones end.
    idle: Vec<Thread>,
}

impl<Job: Send> Pool<Job> {
    pub(crate) const fn new(thread_name: &'static str, threads_max: usize, run: fn(Job)) -> Self {
        let state = State { jobs: VecDeque::new(), threads: 0, idle: Vec::new() };
        Self { thread_name, threads_max, run, state: Mutex::new(state) }
    }

    /// Queues a job. Returns whether the pool has a thread. If not, the job waits for [`Self::ensure_thread`].
    #[must_use]
    pub(crate) fn push(&'static self, job: Job) -> bool {
        let mut state = self.lock();
        state.jobs.push_back(job);

        if let Some(thread) = state.idle.pop() {
            drop(state);
            thread.unpark();
            return true;
        }
        if state.threads < self.threads_max {
            self.try_start_thread(&mut state);
        }
        state.threads > 0
    }

    /// Tries to start the first thread. Returns whether the pool has one.
    pub(crate) fn ensure_thread(&'static self) -> bool {
        let mut state = self.lock();
        if state.threads == 0 {
            self.try_start_thread(&mut state);
        }
        state.threads > 0
    }

    /// Takes back a job that no thread has begun.
    pub(crate) fn withdraw(&self, is_wanted: impl Fn(&Job) -> bool) -> Option<Job> {
        let mut state = self.lock();
        let index = state.jobs.iter().position(is_wanted)?;
        state.jobs.remove(index)
    }

    /// A limit on threads says nothing about a drive, so it delays jobs and fails none.
    fn try_start_thread(&'static self, state: &mut State<Job>) {
        static WARNING: Once = Once::new();

        let builder = thread::Builder::new().name(self.thread_name.to_owned());
        match builder.spawn(|| self.work()) {
            Ok(_) => state.threads += 1,
            Err(error) => WARNING.call_once(|| {
                tracing::warn!(%error, "cannot start a thread, so I/O waits: raise `ulimit -u`, TasksMax= or the container's limit on processes");
            }),
        }
    }

    fn work(&self) {
        // A thread inherits the single CPU of a pinned core. The main thread has all those of the process.
        let _ = sched_getaffinity(Some(getpid())).and_then(|cpus| sched_setaffinity(None, &cpus));

        while let Some(job) = self.next_job() {
            (self.run)(job);
        }
    }

    /// Waits for a job. `None` ends the calling thread.
    fn next_job(&self) -> Option<Job> {
        let this_thread = thread::current();
        let idle_since = Instant::now();
        let mut state = self.lock();
        loop {
            if let Some(job) = state.jobs.pop_front() {
                return Some(job);
            }
            if state.threads > 1 && idle_since.elapsed() >= IDLE_TIME_MAX {
                state.threads -= 1;
                return None;
            }

            state.idle.push(this_thread.clone());
            let is_last = state.threads == 1;
            drop(state);
            if is_last {
                thread::park()
            } else {
                thread::park_timeout(IDLE_TIME_MAX)
            }

            state = self.lock();
            state.idle.retain(|thread| thread.id() != this_thread.id());
        }
    }

    fn lock(&self) -> MutexGuard<'_, State<Job>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
