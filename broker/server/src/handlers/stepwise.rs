//! Work on a client's lists that does not hold a core. A short list costs no reading of the clock and no worker.

use std::collections::HashSet;

use futures::channel::oneshot;
use thalweg_protocol::StrBytes;
use thalweg_reactor::{spawn, unblock, yield_if_due};

use crate::cores::Core;
use crate::request::Context;

/// Lets other tasks run during a loop, when its time slice is over.
pub struct Pace {
    items_per_check: usize,
    items_left: usize,
}

impl Default for Pace {
    /// For items with a name of any length.
    fn default() -> Self {
        Self::every(8)
    }
}

impl Pace {
    /// For the partitions of Produce and Fetch, which each take a bounded time.
    pub const fn of_partitions() -> Self {
        Self::every(256)
    }

    const fn every(items_per_check: usize) -> Self {
        Self { items_per_check, items_left: items_per_check }
    }

    /// Call it before each item.
    pub async fn advance(&mut self) {
        if self.items_left == 0 {
            self.items_left = self.items_per_check;
            yield_if_due().await;
        }
        self.items_left -= 1;
    }
}

/// Maps a list at the default [`Pace`].
pub async fn map<T, U>(items: impl IntoIterator<Item = T>, mut convert: impl FnMut(T) -> U) -> Vec<U> {
    let items = items.into_iter();
    let mut converted = Vec::with_capacity(items.size_hint().0);
    let mut pace = Pace::default();
    for item in items {
        pace.advance().await;
        converted.push(convert(item));
    }
    converted
}

/// Filters a list at the default [`Pace`].
pub async fn filter<T>(items: Vec<T>, mut is_kept: impl FnMut(&T) -> bool) -> Vec<T> {
    let mut kept = Vec::new();
    let mut pace = Pace::default();
    for item in items {
        pace.advance().await;
        if is_kept(&item) {
            kept.push(item);
        }
    }
    kept
}

/// Runs `work` on a worker if the request or its response is large, and otherwise at once. Unlike
/// [`Context::compute`], it waits for no administrative request.
pub async fn apart<T: Send + 'static>(context: &Context, work: impl FnOnce() -> T + Send + 'static) -> T {
    if context.memory.is_large() { unblock(work).await } else { work() }
}

/// Runs the work on a client's regular expression on a worker. Even a short expression can take seconds.
pub async fn with_pattern<T: Send + 'static>(core: &Core, work: impl FnOnce() -> T + Send + 'static) -> T {
    let turn = core.budgets.patterns.take(1).await;
    let (sender, done) = oneshot::channel();
    // The worker keeps running after a client disconnects, so a detached task holds the permit.
    let working = async move {
        let _ = sender.send(unblock(work).await);
        drop(turn);
    };
    spawn(working).detach();

    match done.await {
        Ok(output) => output,
        // Only the end of the reactor drops the task, and it drops the caller too.
        Err(oneshot::Canceled) => std::future::pending().await,
    }
}

/// Removes the items that repeat an earlier one's name, and keeps the order.
pub fn once<T>(mut items: Vec<T>, name: impl Fn(&T) -> &StrBytes) -> Vec<T> {
    if items.len() > 1 {
        let mut seen = HashSet::new();
        items.retain(|item| seen.insert(name(item).clone()));
    }
    items
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_asks_twice_is_answered_once() {
        let asked = ["b", "a", "b", "b", "c", "a"].map(StrBytes::from_static_str).to_vec();
        assert_eq!(once(asked, |id| id), ["b", "a", "c"].map(StrBytes::from_static_str));
    }
}
