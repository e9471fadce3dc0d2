//! A service's tasks and time limits.

use std::pin::pin;

use futures::future::{AbortHandle, Either, FutureExt as _, LocalBoxFuture, abortable, select};

use crate::cluster::Cluster;

/// A task that ends when this is dropped.
pub struct Task(AbortHandle);

impl Task {
    pub fn spawn(cluster: &impl Cluster, task: impl Future<Output = ()> + 'static) -> Self {
        let (task, handle) = abortable(task.boxed_local());
        cluster.spawn(task.map(drop));
        Self(handle)
    }

    /// Like [`spawn_local`].
    pub fn local(task: impl Future<Output = ()> + 'static) -> Self {
        let (task, handle) = abortable(task.boxed_local());
        spawn_local(task.map(drop));
        Self(handle)
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Starts a task on this thread's `LocalSet`. Tokio compiles its task machinery for each type of future, and the box
/// makes them one type.
pub fn spawn_local(task: impl Future<Output = ()> + 'static) {
    fn spawn_boxed(task: LocalBoxFuture<'static, ()>) {
        tokio::task::spawn_local(task);
    }

    spawn_boxed(Box::pin(task));
}

/// The result of `future`, or `None` if `limit` ends first.
pub async fn unless<T>(limit: impl Future<Output = ()>, future: impl Future<Output = T>) -> Option<T> {
    match select(pin!(future), pin!(limit)).await {
        Either::Left((result, _)) => Some(result),
        Either::Right(_) => None,
    }
}
