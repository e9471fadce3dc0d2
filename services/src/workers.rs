//! A service's runtime, and its threads for long computations. They yield to the reactors.

use std::io;
use std::sync::Arc;

use futures::future::BoxFuture;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{Semaphore, oneshot};

/// Enough for the deepest schema.
const STACK_BYTES: usize = 16 << 20;
const NICENESS: i32 = 10;

pub fn runtime(service: &str) -> io::Result<Runtime> {
    let mut builder = Builder::new_current_thread();
    builder.enable_io().enable_time().thread_name(format!("{service}-worker")).thread_stack_size(STACK_BYTES).build()
}

/// Starts the service's own thread. Its workers inherit the low priority.
pub fn start_thread(service: &str, run: impl FnOnce() + Send + 'static) -> io::Result<()> {
    let thread = std::thread::Builder::new().name(service.to_owned()).stack_size(STACK_BYTES).spawn(move || {
        if let Err(error) = rustix::process::nice(NICENESS) {
            tracing::debug!(%error, "cannot lower a service's priority");
        }
        run();
    });
    thread.map(drop)
}

/// A number of threads for one kind of work, so that no kind starves another.
pub struct Workers(Arc<Semaphore>);

impl Workers {
    pub fn new(count: usize) -> Self {
        Self(Arc::new(Semaphore::new(count)))
    }

    /// Work that has begun runs to its end, and keeps its thread, even if the caller leaves.
    pub async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        let (sender, result) = oneshot::channel();
        self.run_boxed(Box::new(move || drop(sender.send(work())))).await;
        result.await.expect("the work has run")
    }

    /// Not generic, because Tokio compiles its task machinery for each type of work.
    fn run_boxed(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let turn = Arc::clone(&self.0).acquire_owned().await;
            let done = tokio::task::spawn_blocking(move || {
                work();
                drop(turn);
            });
            done.await.expect("a panic ends the process, and the runtime never stops");
        })
    }
}
