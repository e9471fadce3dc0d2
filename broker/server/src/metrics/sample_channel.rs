//! Carries samples from a core to the thread that scrapes. The core works only on request.

use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use futures::StreamExt as _;
use futures::channel::mpsc;

/// A sample, and the time at which the core began to take it.
pub(crate) struct Taken<T> {
    pub(crate) at: Instant,
    pub(crate) sample: T,
}

pub(crate) struct SampleChannel<T> {
    state: Mutex<State<T>>,
    published: Condvar,
}

struct State<T> {
    /// `None` until the core has opened its storage.
    requests: Option<mpsc::Sender<()>>,
    latest: Option<Arc<Taken<T>>>,
}

impl<T> Default for SampleChannel<T> {
    fn default() -> Self {
        Self { state: Mutex::new(State { requests: None, latest: None }), published: Condvar::new() }
    }
}

impl<T> SampleChannel<T> {
    /// Takes a sample for each request. Runs on the core.
    pub(crate) async fn serve(&self, take: impl AsyncFn() -> T) {
        let (sender, mut requests) = mpsc::channel(0);
        self.lock().requests = Some(sender);
        while requests.next().await.is_some() {
            let taken = Arc::new(Taken { at: Instant::now(), sample: take().await });
            let _outdated = self.lock().latest.replace(taken);
            self.published.notify_all();
        }
    }

    /// Requests a sample, unless the latest one began at `since` or later.
    pub(crate) fn request(&self, since: Instant) {
        let mut state = self.lock();
        if state.is_behind(since)
            && let Some(requests) = &mut state.requests
        {
            // A full queue already holds a request.
            let _ = requests.try_send(());
        }
    }

    /// Blocks until the requested sample or the deadline comes. Returns the latest sample in either case.
    pub(crate) fn wait(&self, since: Instant, deadline: Instant) -> Option<Arc<Taken<T>>> {
        let left = deadline.saturating_duration_since(Instant::now());
        let waited = self.published.wait_timeout_while(self.lock(), left, |state| state.is_behind(since));
        waited.unwrap_or_else(PoisonError::into_inner).0.latest.clone()
    }

    fn lock(&self) -> MutexGuard<'_, State<T>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T> State<T> {
    /// Whether the core runs and has no sample from `since` on.
    fn is_behind(&self, since: Instant) -> bool {
        self.requests.as_ref().is_some_and(|requests| !requests.is_closed())
            && self.latest.as_ref().is_none_or(|taken| taken.at < since)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::pin::pin;

    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn a_stuck_core_leaves_its_last_sample_and_one_request() {
        let (channel, count) = (SampleChannel::default(), Cell::new(0));
        let mut core = pin!(channel.serve(async || count.replace(count.get() + 1)));
        let mut run_core = || assert!(core.as_mut().now_or_never().is_none());
        let scrape = || {
            let now = Instant::now();
            channel.request(now);
            channel.wait(now, now).map(|taken| taken.sample)
        };
        run_core();
        assert_eq!(scrape(), None);
        run_core();
        assert_eq!([scrape(), scrape(), scrape()], [Some(0); 3]);
        run_core();
        assert_eq!(count.get(), 2);
    }
}
