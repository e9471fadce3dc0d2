//! A service's tasks and time limits.

use std::pin::pin;

use futures::future::{AbortHandle, Either, abortable, select};

use crate::cluster::Cluster;

/// A task that ends when this is dropped.
pub struct Task(AbortHandle);

impl Task {
    pub fn spawn(cluster: &impl Cluster, task: impl Future<Output = ()> + 'static) -> Self {
        let (task, handle) = abortable(task);
        cluster.spawn(async move { _ = task.await });
        Self(handle)
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// The result of `future`, or `None` if `limit` ends first.
pub async fn unless<T>(limit: impl Future<Output = ()>, future: impl Future<Output = T>) -> Option<T> {
    match select(pin!(future), pin!(limit)).await {
        Either::Left((result, _)) => Some(result),
        Either::Right(_) => None,
    }
}
