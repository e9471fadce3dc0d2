//! Drives that crawl or hang: operations wait for ticks of the caller's clock.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::task::{Poll, Waker};

use crate::io::Backlog;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Access {
    /// Of an open file.
    Read,
    /// Also a sync, and any operation on a path.
    Write,
}

/// The operations that are slow.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Slowness {
    pub below: PathBuf,
    pub access: Access,
    /// The duration of each. With `u32::MAX` they hang.
    pub ticks: u32,
}

/// Delays the operations of one handle to a [`super::SimDisk`].
#[derive(Default)]
pub struct Brake {
    backlogs: Vec<Rc<Backlog>>,
    slowness: RefCell<Option<Slowness>>,
    ticks: Cell<u32>,
    waiting: RefCell<Vec<Waker>>,
}

impl Brake {
    pub fn new(backlogs: Vec<Rc<Backlog>>) -> Rc<Self> {
        Rc::new(Self { backlogs, ..Self::default() })
    }

    pub fn backlogs(&self) -> &[Rc<Backlog>] {
        &self.backlogs
    }

    /// Also applies to the operations that are waiting.
    pub fn set(&self, slowness: Option<Slowness>) {
        self.slowness.replace(slowness);
        self.waiting.take().into_iter().for_each(Waker::wake);
    }

    pub fn tick(&self) {
        self.ticks.update(|ticks| ticks + 1);
        self.waiting.take().into_iter().for_each(Waker::wake);
    }

    /// Waits as long as an operation on `path` takes.
    pub async fn pass(&self, path: &Path, access: Access) {
        if self.ticks_for(path, access) == 0 {
            return;
        }
        let began = self.ticks.get();
        let _in_flight = Backlog::of(&self.backlogs, path).map(|backlog| backlog.begin());
        poll_fn(|context| {
            if self.ticks.get() - began >= self.ticks_for(path, access) {
                return Poll::Ready(());
            }
            self.waiting.borrow_mut().push(context.waker().clone());
            Poll::Pending
        })
        .await;
    }

    fn ticks_for(&self, path: &Path, access: Access) -> u32 {
        match &*self.slowness.borrow() {
            Some(slowness) if slowness.access == access && path.starts_with(&slowness.below) => slowness.ticks,
            _ => 0,
        }
    }
}
