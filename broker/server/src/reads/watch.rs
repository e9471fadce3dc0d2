//! Waits of fetches that a shutdown, or the requesting core, can end early.

use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::Instant;

use futures::future::{Either, select};
use thalweg_model::CoreId;
use thalweg_reactor::before;

use crate::clients::fetch::watch::Watch;
use crate::cores::Core;

/// A watch in its core's table, until this is dropped.
pub struct Registered {
    core: Core,
    name: (CoreId, u64),
    pub watch: Rc<Watch>,
}

impl Registered {
    pub fn new(core: &Core, name: (CoreId, u64)) -> Self {
        let watch = Rc::<Watch>::default();
        core.clients.watches.borrow_mut().insert(name, Rc::clone(&watch));
        Self { core: core.clone(), name, watch }
    }
}

impl Drop for Registered {
    fn drop(&mut self) {
        self.core.clients.watches.borrow_mut().remove(&self.name);
    }
}

/// The future's output, or `None` at the deadline or at shutdown. The future is polled at least once.
pub async fn until<T>(core: &Core, deadline: Instant, future: impl Future<Output = T>) -> Option<T> {
    match before(deadline, select(pin!(future), Shutdown { core, key: None })).await? {
        Either::Left((output, _)) => Some(output),
        Either::Right(_) => None,
    }
}

/// Resolves when the node stops.
struct Shutdown<'a> {
    core: &'a Core,
    /// Among the core's sleepers.
    key: Option<usize>,
}

impl Future for Shutdown<'_> {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        if self.core.shared.is_stopping() {
            return Poll::Ready(());
        }
        let mut sleepers = self.core.clients.sleepers.borrow_mut();
        match self.key.and_then(|key| sleepers.get_mut(key)) {
            Some(waker) => waker.clone_from(context.waker()),
            None => self.key = Some(sleepers.insert(context.waker().clone())),
        }
        Poll::Pending
    }
}

impl Drop for Shutdown<'_> {
    fn drop(&mut self) {
        if let Some(key) = self.key {
            self.core.clients.sleepers.borrow_mut().remove(key);
        }
    }
}

/// One request's waits on other cores. Dropping this cancels them, so a disconnected client leaks no waits.
pub struct Waits {
    core: Core,
    names: Vec<(CoreId, (CoreId, u64))>,
}

impl Waits {
    /// `names` has the waiting core and the key of each wait.
    pub fn new(core: &Core, names: Vec<(CoreId, (CoreId, u64))>) -> Self {
        Self { core: core.clone(), names }
    }

    pub fn call_off(&mut self) {
        for (owner, name) in self.names.drain(..) {
            self.core.tell(owner, move |core| core.clients.watches.borrow().get(&name).map_or((), |it| it.call_off()));
        }
    }
}

impl Drop for Waits {
    fn drop(&mut self) {
        self.call_off();
    }
}

/// Cancels all waits at shutdown.
pub(crate) fn call_off_all(core: &Core) {
    core.clients.watches.borrow().values().for_each(|watch| watch.call_off());
    core.clients.sleepers.borrow().iter().for_each(|(_, waker)| waker.wake_by_ref());
}

/// Notifies fetches of moved log starts. Retention moves them within the store, where no partition notices.
pub(crate) async fn run_log_starts(core: Core) {
    loop {
        for group in core.store.moved_starts().await {
            core.with_partition(group, |partition| partition.watchers.wake());
        }
    }
}
