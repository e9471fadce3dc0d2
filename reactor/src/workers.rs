//! The threads for blocking work. One of them never ends, so a limit on threads only makes the work queue.

use std::time::Duration;

use async_task::Runnable;

use crate::pool::Pool;

/// Calls on a hanging drive hold a thread each, and must leave enough for the others.
const THREADS_MAX: usize = 500;
const RETRY_PAUSE: Duration = Duration::from_millis(10);

static WORKERS: Pool<Runnable> = Pool::new("worker", THREADS_MAX, |work| _ = work.run());

/// Runs blocking work on a worker thread, and returns its result to the caller's core. Dropping the future cancels work
/// that has not begun.
pub async fn unblock<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    start(Box::new(work)).await
}

/// Takes a box, so that the task is compiled once for each type of result.
fn start<T: Send + 'static>(work: Box<dyn FnOnce() -> T + Send>) -> async_task::Task<T> {
    let builder = async_task::Builder::new().propagate_panic(true);
    let (runnable, task) = builder.spawn(|()| async { work() }, enqueue);
    runnable.schedule();
    task
}

fn enqueue(work: Runnable) {
    // Only a process's first call can find no thread.
    let mut has_thread = WORKERS.push(work);
    while !has_thread {
        std::thread::sleep(RETRY_PAUSE);
        has_thread = WORKERS.ensure_thread();
    }
}
