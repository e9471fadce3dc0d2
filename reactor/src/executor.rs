//! A reactor's loop: run the ready tasks, enter the kernel, and sleep there if no task is ready.

use std::any::type_name;
use std::cell::{Cell, RefCell};
use std::future::{Future, poll_fn};
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::{Arc, mpsc};
use std::task::{Poll, Waker};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use slab::Slab;

use crate::backend::choose_backend;
use crate::classes::{Class, ReadyTasks};
use crate::driver::{Driver, Wait};
use crate::load::{LoadMeter, thread_cpu_time};
use crate::ring::Ring;
use crate::stalls::StallMeter;
use crate::timer::Timers;
use crate::wake::Inbox;

/// The most tasks that run between two polls for I/O.
const TASKS_PER_ROUND: usize = 32;
/// After this time, no further task begins before the next poll.
const ROUND_TIME_MAX: Duration = Duration::from_micros(500);
/// The same for background tasks, and the time after which [`yield_if_due`] yields. A record needs several polls.
const TIME_SLICE: Duration = Duration::from_micros(100);

/// Beside records, background work sleeps after this time. The kernel's workers that complete a write, and clients on
/// this host, would otherwise wait milliseconds for the CPU.
const BACKGROUND_STREAK_MAX: Duration = TIME_SLICE;
/// Any event ends that sleep.
const BACKGROUND_PAUSE: Duration = Duration::from_micros(30);
/// Without a step of [`Class::Records`] for this long, background work runs at full speed.
const RECORDS_RECENT: Duration = Duration::from_millis(5);

/// How long a stopping reactor waits for the kernel to release the memory of its operations.
const DRAIN_TIME_MAX: Duration = Duration::from_secs(5);

thread_local! {
    static CURRENT: RefCell<Option<Rc<Local>>> = const { RefCell::new(None) };
}

pub(crate) type Runnable = async_task::Runnable<Label>;

/// A task's class and name. Work that another core does for the task can take them over.
#[derive(Clone, Copy)]
pub struct Label {
    pub class: Class,
    /// For reports of stalls.
    name: &'static str,
}

impl Label {
    /// That of the task that was last resumed.
    ///
    /// # Panics
    /// When the thread has no reactor.
    pub fn current() -> Self {
        Local::current().running.get()
    }

    /// Like [`spawn_in`], but the first step too waits for its class's turn.
    pub fn schedule(self, future: impl Future<Output = ()> + 'static) -> Task<()> {
        let (task, handle) = new_task(self, Box::pin(future));
        task.schedule();
        handle
    }
}

/// The thread-local state of a reactor.
pub(crate) struct Local {
    ready: RefCell<ReadyTasks<Runnable>>,
    running: Cell<Label>,
    /// The time of the background steps after the last sleep.
    background_streak: Cell<Duration>,
    records_ran_at: Cell<Instant>,
    /// The time at which the running task was resumed.
    step_began: Cell<Instant>,
    pub(crate) stalls: RefCell<StallMeter>,
    /// Every unfinished task, so that shutdown can drop them.
    alive: RefCell<Slab<Waker>>,
    pub(crate) timers: Timers,
    pub(crate) driver: Rc<Driver>,
    inbox: Arc<Inbox>,
    idle_poll_max: Cell<Duration>,
    pub(crate) load: LoadMeter,
    /// The number of times that a task was resumed.
    pub(crate) runs: Cell<u64>,
}

impl Local {
    /// # Panics
    /// When the thread has no reactor.
    pub(crate) fn current() -> Rc<Self> {
        Self::try_current().unwrap_or_else(|| panic!("this thread has no reactor"))
    }

    /// `None` on other threads, and while a reactor's thread is exiting.
    pub(crate) fn try_current() -> Option<Rc<Self>> {
        CURRENT.try_with(|current| current.borrow().clone()).ok().flatten()
    }

    fn new() -> io::Result<Self> {
        Driver::new(choose_backend(None)?.backend).map(Self::with_driver)
    }

    fn with_driver(driver: Driver) -> Self {
        Self {
            ready: RefCell::default(),
            running: Cell::new(Label { class: Class::Records, name: "main" }),
            background_streak: Cell::default(),
            records_ran_at: Cell::new(Instant::now()),
            step_began: Cell::new(Instant::now()),
            stalls: RefCell::new(StallMeter::new(Instant::now(), thread_cpu_time())),
            alive: RefCell::default(),
            timers: Timers::default(),
            inbox: Arc::clone(&driver.inbox),
            driver: Rc::new(driver),
            idle_poll_max: Cell::new(Duration::ZERO),
            runs: Cell::new(0),
            load: LoadMeter::new(Instant::now()),
        }
    }

    /// Runs tasks until `done` is set.
    fn run_until(&self, done: &Cell<bool>) -> io::Result<()> {
        while !done.get() {
            let ended = self.run_round(done);
            if !done.get() {
                self.turn(ended)?;
            }
        }
        Ok(())
    }

    /// Runs the tasks between two polls for I/O. Returns the time afterwards.
    fn run_round(&self, done: &Cell<bool>) -> Instant {
        let began = Instant::now();
        let mut now = began;
        let mut has_run_urgent = false;

        for step in 0..TASKS_PER_ROUND {
            let Some(class) = self.ready.borrow().due() else { break };
            let is_over = match class {
                // The urgent tasks' operations reach the kernel first.
                Class::Background => has_run_urgent || now >= began + TIME_SLICE || step > 0 && self.has_events(),
                Class::Raft | Class::Records => now >= began + ROUND_TIME_MAX,
            };
            if is_over || done.get() {
                break;
            }
            has_run_urgent |= class != Class::Background;
            now = self.run_step(class, now);
        }
        now
    }

    /// Whether a poll would find work, as far as is visible without a system call.
    fn has_events(&self) -> bool {
        !self.inbox.is_empty() || self.driver.ring().is_some_and(Ring::has_completions)
    }

    /// Any event ends a background task's slice, because it may be a record's.
    fn is_slice_over(&self) -> bool {
        self.step_began.get().elapsed() >= TIME_SLICE
            || self.running.get().class == Class::Background && self.has_events()
    }

    /// Resumes the class's next task. Returns the time afterwards.
    fn run_step(&self, class: Class, began: Instant) -> Instant {
        let Some(task) = self.ready.borrow_mut().pop_of(class) else { return began };
        let name = task.metadata().name;
        self.runs.update(|runs| runs + 1);
        self.running.set(*task.metadata());
        self.step_began.set(began);
        self.stalls.borrow_mut().begin_step(began, thread_cpu_time);

        task.run();

        let ended = Instant::now();
        let time = ended - began;
        self.ready.borrow_mut().charge(class, time);
        match class {
            Class::Background => self.background_streak.update(|streak| streak + time),
            Class::Records => self.records_ran_at.set(ended),
            Class::Raft => {}
        }
        self.stalls.borrow_mut().end_step(name, began, time, thread_cpu_time);
        ended
    }

    fn next(&self) -> Option<Runnable> {
        self.ready.borrow_mut().pop()
    }

    fn make_ready(&self, task: Runnable) {
        self.ready.borrow_mut().push(task.metadata().class, task);
    }

    /// Polls for completions, expired timers and wake-ups from other threads. If no task is ready, it sleeps at most
    /// until the next timer is due.
    fn turn(&self, mut now: Instant) -> io::Result<()> {
        self.load.end_turn(now);
        let pauses = self.is_pause_due(now);
        let asleep =
            (pauses || self.ready.borrow().is_empty() && !self.poll_idly(&mut now)?) && self.inbox.try_mark_asleep();
        let wait = match asleep {
            true if pauses => Wait::For(Some(BACKGROUND_PAUSE)),
            true => Wait::For(self.timers.next_in(now)),
            false => Wait::No,
        };
        let entered = self.driver.enter(wait);
        if asleep {
            self.background_streak.take();
            self.inbox.mark_awake();
            now = Instant::now();
        }
        self.load.begin_turn(now);
        self.timers.fire(now);
        self.take_inbox();
        entered
    }

    fn is_pause_due(&self, now: Instant) -> bool {
        self.background_streak.get() >= BACKGROUND_STREAK_MAX
            && now < self.records_ran_at.get() + RECORDS_RECENT
            && self.ready.borrow().has_only_background()
    }

    /// Busy-polls for as long as [`poll_before_sleep`] allows, and returns whether it found work. Advances `now`.
    fn poll_idly(&self, now: &mut Instant) -> io::Result<bool> {
        let time_max = self.idle_poll_max.get();
        if time_max.is_zero() {
            return Ok(false);
        }
        self.driver.enter(Wait::No)?;
        if !self.ready.borrow().is_empty() {
            return Ok(true);
        }
        let began = Instant::now();
        let until = began + self.timers.next_in(began).map_or(time_max, |due| due.min(time_max));
        let has_work = loop {
            *now = Instant::now();
            let has_work = self.driver.has_completions()? || !self.inbox.is_empty();
            if has_work || *now >= until {
                break has_work;
            }
            std::hint::spin_loop();
        };
        self.load.note_polled(*now - began);
        Ok(has_work)
    }

    fn take_inbox(&self) {
        while let Some(task) = self.inbox.pop() {
            self.make_ready(task);
        }
    }

    /// Drops every task, which cancels their operations, and waits until the kernel uses none of their memory.
    fn shut_down(&self) {
        let began = Instant::now();
        // Loop, because dropping a task may spawn or wake others, and another thread may be waking one concurrently.
        while !self.alive.borrow().is_empty() && began.elapsed() < DRAIN_TIME_MAX {
            let wakers: Vec<Waker> = self.alive.borrow().iter().map(|(_, waker)| waker.clone()).collect();
            wakers.into_iter().for_each(Waker::wake);
            self.take_inbox();
            while let Some(task) = self.next() {
                drop(task);
                self.take_inbox();
            }
        }
        while self.driver.is_busy() && began.elapsed() < DRAIN_TIME_MAX {
            if self.driver.enter(Wait::For(Some(Duration::from_millis(10)))).is_err() {
                break;
            }
        }
    }
}

/// Queues a woken task on its reactor.
fn schedule(inbox: &Arc<Inbox>, task: Runnable) {
    match Local::try_current() {
        Some(local) if Arc::ptr_eq(&local.inbox, inbox) => local.make_ready(task),
        local => inbox.push(task, local.as_ref().and_then(|local| local.driver.ring())),
    }
}

/// A running task. Dropping the handle cancels the task, unless it was detached with [`Task::detach`].
pub struct Task<T>(async_task::Task<T, Label>);

impl<T> Task<T> {
    pub fn detach(self) {
        self.0.detach();
    }
}

impl<T> Future for Task<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, context: &mut std::task::Context<'_>) -> Poll<T> {
        Pin::new(&mut self.0).poll(context)
    }
}

/// Spawns a task of [`Class::Records`] on this core, and polls it once before returning.
///
/// The first step can run past an `.await` whose answer another thread has already sent. A task that is spawned while a
/// `RefCell` is borrowed must therefore yield first.
///
/// # Panics
/// When the thread has no reactor.
pub fn spawn<F: Future + 'static>(future: F) -> Task<F::Output>
where
    F::Output: 'static,
{
    spawn_in(Class::Records, future)
}

/// Like [`spawn`]. The class applies from the task's second step on.
pub fn spawn_in<F: Future<Output: 'static> + 'static>(class: Class, future: F) -> Task<F::Output> {
    spawn_boxed(Label { class, name: type_name::<F>() }, Box::pin(future))
}

/// Runs all of a future in another class than the caller's. `name` identifies its stalls.
pub async fn run_in<T: 'static>(class: Class, name: &'static str, future: Pin<Box<dyn Future<Output = T>>>) -> T {
    let (task, handle) = new_task(Label { class, name }, future);
    task.schedule();
    handle.await
}

/// Generic only over the output: a task's own code is large, and would be compiled again for each type of future.
fn spawn_boxed<T: 'static>(label: Label, future: Pin<Box<dyn Future<Output = T>>>) -> Task<T> {
    let (task, handle) = new_task(label, future);
    task.run();
    handle
}

fn new_task<T: 'static>(label: Label, future: Pin<Box<dyn Future<Output = T>>>) -> (Runnable, Task<T>) {
    let local = Local::current();
    let mut alive = local.alive.borrow_mut();
    let place = alive.vacant_entry();
    let done = TaskGuard(place.key());
    let future = async move {
        let _done = done;
        future.await
    };
    let inbox = Arc::clone(&local.inbox);
    let builder = async_task::Builder::new().metadata(label);
    let (task, handle) = builder.spawn_local(|_| future, move |task| schedule(&inbox, task));
    place.insert(task.waker());
    (task, Task(handle))
}

/// Removes a task from `Local::alive` when its future is dropped.
struct TaskGuard(usize);

impl Drop for TaskGuard {
    fn drop(&mut self) {
        if let Some(local) = Local::try_current() {
            local.alive.borrow_mut().try_remove(self.0);
        }
    }
}

/// Makes this reactor busy-poll for up to `time_max` before it sleeps. The default, zero, disables polling.
///
/// An event within that time finds the core awake and its caches warm, at the cost of the CPU time spent polling.
///
/// # Panics
/// When the thread has no reactor.
pub fn poll_before_sleep(time_max: Duration) {
    Local::current().idle_poll_max.set(time_max);
}

/// Yields if the task has used up its time slice. A long loop calls this every few microseconds. Other executors
/// have no slices.
///
/// Tasks are not preempted, so a long computation also belongs in [`Class::Background`] or on a worker thread.
pub async fn yield_if_due() {
    if Local::try_current().is_some_and(|local| local.is_slice_over()) {
        yield_now().await;
    }
}

/// The time for which the running task has held its core. Zero on a thread without a reactor.
pub fn step_time() -> Duration {
    Local::try_current().map_or(Duration::ZERO, |local| local.step_began.get().elapsed())
}

/// Lets the other ready tasks of its class run first.
pub async fn yield_now() {
    let mut yielded = false;
    poll_fn(|context| {
        if yielded {
            return Poll::Ready(());
        }
        yielded = true;
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// Runs a reactor on this thread until the future completes, then drops all other tasks.
///
/// # Errors
/// When the back end cannot be created.
///
/// # Panics
/// When the thread already has a reactor, or the back end fails later: no task can continue without it.
pub fn run<F: Future + 'static>(future: F) -> io::Result<F::Output>
where
    F::Output: 'static,
{
    Ok(enter(Rc::new(Local::new()?), future))
}

/// Like [`run`], whichever back end the process has chosen.
#[cfg(test)]
pub(crate) fn run_with<F: Future<Output: 'static> + 'static>(driver: Driver, future: F) -> F::Output {
    enter(Rc::new(Local::with_driver(driver)), future)
}

fn enter<F: Future + 'static>(local: Rc<Local>, future: F) -> F::Output
where
    F::Output: 'static,
{
    let before = CURRENT.with(|current| current.replace(Some(Rc::clone(&local))));
    assert!(before.is_none(), "this thread is a reactor already");
    let (output, done) = (Rc::new(RefCell::new(None)), Rc::new(Cell::new(false)));
    let (out, finished) = (Rc::clone(&output), Rc::clone(&done));
    spawn(async move {
        let result = future.await;
        *out.borrow_mut() = Some(result);
        finished.set(true);
    })
    .detach();
    let ran = local.run_until(&done);
    local.shut_down();
    CURRENT.with(|current| current.replace(None));
    let result = output.borrow_mut().take();
    match (ran, result) {
        (Ok(()), Some(result)) => result,
        (ran, _) => panic!("the back end failed: {ran:?}"),
    }
}

/// Starts a thread that runs a reactor until the future returned by `make` completes.
///
/// # Errors
/// When the thread cannot be spawned or pinned to `cpu`, or the back end cannot be created.
pub fn spawn_thread<F, T>(
    name: &str,
    cpu: Option<usize>,
    make: impl FnOnce() -> F + Send + 'static,
) -> io::Result<Thread<T>>
where
    F: Future<Output = T> + 'static,
    T: Send + 'static,
{
    let (report, started) = mpsc::channel();
    let body = move || {
        let local = pin_to(cpu).and_then(|()| Local::new());
        let local = match local {
            Ok(local) => Rc::new(local),
            Err(error) => {
                let _ = report.send(Err(error));
                return None;
            }
        };
        let _ = report.send(Ok(()));
        // The future is created on the reactor's thread, so it need not be `Send`.
        Some(enter(local, async move { make().await }))
    };
    let thread = std::thread::Builder::new().name(name.to_owned()).spawn(body)?;
    match started.recv() {
        Ok(Ok(())) => {}
        Ok(Err(error)) => return Err(error),
        Err(_) => return Err(io::Error::other("the reactor thread exited during startup")),
    }
    Ok(Thread(thread))
}

/// A reactor's thread.
pub struct Thread<T>(JoinHandle<Option<T>>);

impl<T> Thread<T> {
    /// Waits for the thread to exit.
    ///
    /// # Errors
    /// When it panicked.
    pub fn join(self) -> std::thread::Result<T> {
        self.0.join().map(|result| match result {
            Some(result) => result,
            None => unreachable!("a reactor that started has a result"),
        })
    }
}

fn pin_to(cpu: Option<usize>) -> io::Result<()> {
    let Some(cpu) = cpu else { return Ok(()) };
    let mut set = rustix::thread::CpuSet::new();
    set.set(cpu);
    Ok(rustix::thread::sched_setaffinity(None, &set)?)
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::file::File;
    use crate::ring::CompletionMode;
    use crate::{Backend, sleep, unblock};

    #[test]
    fn a_pulse_overtakes_a_flood_and_a_long_step_is_named() {
        let (steps_before_pulse, stalls) = run(async {
            let steps = Rc::new(Cell::new(0));
            let request = |_| {
                let steps = Rc::clone(&steps);
                let work = async move {
                    let until = thread_cpu_time() + Duration::from_millis(15);
                    while thread_cpu_time() < until {}
                    steps.update(|steps| steps + 1);
                };
                spawn(run_in(Class::Background, "flood", Box::pin(work)))
            };
            let flood: Vec<_> = (0..5).map(request).collect();

            let steps_before_pulse = run_in(Class::Raft, "pulse", Box::pin(async move { steps.get() })).await;
            crate::join_all(flood).await;
            (steps_before_pulse, crate::stalls())
        })
        .unwrap();
        assert_eq!(steps_before_pulse, 0);
        assert_eq!(stalls.get("flood").unwrap().count, 5);
    }

    /// Newer kernels also support the modes of older ones, so one kernel can test them all.
    #[test]
    fn every_completion_mode_serves_files_timers_and_other_threads() {
        if choose_backend(None).unwrap().backend == Backend::Epoll {
            return println!("this host denies io_uring, so it has no mode");
        }
        for mode in [CompletionMode::OnDemand, CompletionMode::Cooperatively, CompletionMode::Anytime] {
            let Ok(ring) = Ring::with_mode(mode) else {
                assert_ne!(mode, CompletionMode::Anytime, "every kernel supports this mode");
                println!("this kernel lacks the mode {mode:?}: left out");
                continue;
            };
            let file = tempfile::tempfile().unwrap();
            file.set_len(8192).unwrap();
            let read = run_with(Driver::with_ring(ring).unwrap(), async move {
                let file = File::new(file);
                let mut read = 0;
                for _ in 0..100 {
                    read += file.read_at(0, 8192).await.unwrap().len();
                    sleep(Duration::from_micros(50)).await;
                    read += unblock(|| 1).await;
                }
                read
            });
            assert_eq!(read, 100 * 8193, "{mode:?}");
        }
    }
}
