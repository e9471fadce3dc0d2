//! Starts a reactor's operations on its back end, and turns their completions into futures.

use std::cell::RefCell;
use std::future::Future;
use std::io;
use std::os::fd::OwnedFd;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use crate::backend::Backend;
use crate::call::{Call, OpKey};
use crate::epoll::Epoll;
use crate::ring::Ring;
use crate::slots::{ResultKind, Slots};
use crate::wake::Inbox;

/// Whether entering the kernel may sleep.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Wait {
    No,
    /// Sleep until a completion arrives, for at most this long.
    For(Option<Duration>),
}

pub(crate) struct Driver {
    engine: Engine,
    slots: Rc<Slots>,
    pub(crate) inbox: Arc<Inbox>,
}

enum Engine {
    Ring(Ring),
    Epoll(RefCell<Epoll>),
}

impl Driver {
    pub(crate) fn new(backend: Backend) -> io::Result<Self> {
        match backend {
            Backend::IoUring => Self::with_ring(Ring::new()?),
            Backend::Epoll => {
                let inbox = Arc::new(Inbox::new(None)?);
                let engine = Engine::Epoll(RefCell::new(Epoll::new(&inbox)?));
                Ok(Self { engine, slots: Rc::default(), inbox })
            }
        }
    }

    pub(crate) fn with_ring(ring: Ring) -> io::Result<Self> {
        let inbox = Arc::new(Inbox::new(ring.message_fd()?)?);
        Ok(Self { slots: Rc::clone(&ring.slots), engine: Engine::Ring(ring), inbox })
    }

    pub(crate) fn ring(&self) -> Option<&Ring> {
        match &self.engine {
            Engine::Ring(ring) => Some(ring),
            Engine::Epoll(_) => None,
        }
    }

    /// Starts an operation, with the next [`Self::enter`] at the latest.
    ///
    /// # Safety
    /// The call's descriptor and pointers must stay valid for as long as `resources` lives, wherever that is moved to.
    #[expect(unsafe_code, reason = "the kernel is given pointers")]
    #[inline]
    pub(crate) unsafe fn submit<T: Unpin + 'static>(
        self: &Rc<Self>,
        call: Call,
        resources: T,
        result_kind: ResultKind,
    ) -> Op<T> {
        let key = self.slots.insert();
        // SAFETY: the op keeps `resources` until the completion, or else its slot does.
        unsafe {
            match &self.engine {
                Engine::Ring(ring) => ring.start(key, call),
                Engine::Epoll(epoll) => epoll.borrow_mut().start(key, call),
            }
        }
        Op { driver: Rc::clone(self), key, resources: Some(resources), result_kind }
    }

    /// Starts the operations that a ring has only queued. If the ring has failed, the next turn reports that.
    pub(crate) fn flush(&self) {
        if let Engine::Ring(ring) = &self.engine {
            let _ = ring.enter(Wait::No, self.inbox.eventfd());
        }
    }

    /// Starts the queued operations, sleeps as `wait` allows, and wakes the tasks whose operations completed.
    ///
    /// # Errors
    /// When the back end itself has failed.
    pub(crate) fn enter(&self, wait: Wait) -> io::Result<()> {
        match &self.engine {
            Engine::Ring(ring) => ring.enter(wait, self.inbox.eventfd()),
            Engine::Epoll(epoll) => {
                let entered = epoll.borrow_mut().enter(wait);
                self.slots.complete_all(|report| {
                    while let Some(completion) = epoll.borrow_mut().next_completion() {
                        report(completion);
                    }
                });
                entered
            }
        }
    }

    /// Whether any operation is outstanding.
    pub(crate) fn is_busy(&self) -> bool {
        !self.slots.is_empty()
    }

    /// Whether a completion is pending. A ring shows that in memory, while epoll needs a system call for its sockets.
    ///
    /// # Errors
    /// As for [`Self::enter`].
    pub(crate) fn has_completions(&self) -> io::Result<bool> {
        match &self.engine {
            Engine::Ring(ring) => Ok(ring.has_completions()),
            Engine::Epoll(epoll) => {
                let mut epoll = epoll.borrow_mut();
                epoll.enter(Wait::No)?;
                Ok(epoll.has_completions())
            }
        }
    }

    /// Forgets a socket that leaves this reactor and stays open.
    pub(crate) fn release(&self, socket: &OwnedFd) {
        if let Engine::Epoll(epoll) = &self.engine {
            epoll.borrow().release(socket);
        }
    }

    fn cancel(&self, key: OpKey) {
        match &self.engine {
            Engine::Ring(ring) => ring.cancel(key),
            Engine::Epoll(epoll) => epoll.borrow_mut().cancel(key),
        }
    }
}

/// An operation in flight, with the resources that it uses. Resolves to the kernel's result and those resources.
pub(crate) struct Op<T: 'static> {
    driver: Rc<Driver>,
    key: OpKey,
    resources: Option<T>,
    result_kind: ResultKind,
}

impl<T: Unpin + 'static> Future for Op<T> {
    type Output = (io::Result<u32>, T);

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        assert!(this.resources.is_some(), "an operation was polled after completion");
        let result = ready!(this.driver.slots.poll(this.key, context.waker()));

        let Some(resources) = this.resources.take() else { panic!("an operation was polled after completion") };
        let result = u32::try_from(result).map_err(|_| io::Error::from_raw_os_error(-result));
        Poll::Ready((result, resources))
    }
}

impl<T: 'static> Drop for Op<T> {
    fn drop(&mut self) {
        let Some(resources) = self.resources.take() else { return };
        let is_in_flight = self.driver.slots.abandon(self.key, Box::new(resources), self.result_kind);
        if is_in_flight {
            self.driver.cancel(self.key);
        }
    }
}
