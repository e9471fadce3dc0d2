//! A reactor's io_uring: submissions, completions and sleeping.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::future::Future;
use std::io;
use std::os::fd::{AsRawFd as _, BorrowedFd, FromRawFd as _, OwnedFd};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use io_uring::types::{Fd, SubmitArgs, Timespec};
use io_uring::{EnterFlags, IoUring, Probe, opcode, squeue};
use slab::Slab;

use crate::wake::Inbox;

/// The size of the submission queue. More operations take several system calls.
const SUBMISSIONS_MAX: u32 = 256;
/// The size of the completion queue. The kernel buffers any overflow.
const COMPLETIONS_MAX: u32 = 4096;

/// The memory of one ring, rounded up. Some kernels count it as locked, for each user.
pub const RING_LOCKED_BYTES: u64 = 96 * 1024;
/// The kernel frees a closed ring's memory late, also that of a killed process. So ENOMEM is retried for a second.
const NO_MEMORY_RETRIES: usize = 20;
const NO_MEMORY_PAUSE: Duration = Duration::from_millis(50);

/// The `user_data` of completions that belong to no task's operation.
const USER_DATA_CANCEL: u64 = u64::MAX;
const USER_DATA_EVENTFD: u64 = u64::MAX - 1;
const USER_DATA_MESSAGE: u64 = u64::MAX - 2;

/// The target of all eventfd reads. Its value is unused. It is static so that it outlives every ring.
static EVENTFD_COUNT: AtomicU64 = AtomicU64::new(0);

/// Whether entering the kernel may sleep.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Wait {
    No,
    /// Sleep until a completion arrives, for at most this long.
    For(Option<Duration>),
}

/// When the kernel may put completions into the queue.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum CompletionMode {
    /// Only within a system call of this thread (Linux 6.1).
    OnDemand,
    /// At any system call or interrupt of this thread (Linux 5.19).
    Cooperatively,
    /// By interrupting this thread.
    Anytime,
}

pub(crate) struct Ring {
    uring: RefCell<IoUring>,
    ops: RefCell<Slab<Slot>>,
    /// Empty between rounds, and kept to reuse its allocation.
    woken: RefCell<Vec<Waker>>,
    eventfd_armed: Cell<bool>,
    no_iowait: bool,
}

/// The state of a submitted operation.
enum Slot {
    Waiting(Option<Waker>),
    Done(i32),
    /// The future was dropped. Its resources are kept until the completion, because the kernel may still use them.
    Abandoned(Resources, ResultKind),
    /// A MSG_RING operation that wakes another reactor.
    WakeUp(Arc<Inbox>),
}

type Resources = Box<dyn Any>;

/// The meaning of an operation's result.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ResultKind {
    Count,
    /// A descriptor, which must be closed.
    Descriptor,
}

impl ResultKind {
    /// Disposes of the result of an abandoned operation.
    #[expect(unsafe_code, reason = "the kernel gives a descriptor as a number")]
    fn discard(self, result: i32) {
        if self == Self::Descriptor && result >= 0 {
            // SAFETY: the kernel has just opened this descriptor for an abandoned operation, so it has no other owner.
            drop(unsafe { OwnedFd::from_raw_fd(result) });
        }
    }
}

/// Creates this many rings at once, as reactors would, and enters the kernel with each.
///
/// # Errors
/// The kernel's: EPERM or ENOSYS if io_uring is forbidden, and ENOMEM above the limit on locked memory.
pub fn try_rings(count: usize) -> io::Result<()> {
    let rings = (0..count).map(|_| Ring::new()).collect::<io::Result<Vec<_>>>()?;
    rings.iter().try_for_each(|ring| match ring.system_call(Wait::For(Some(Duration::ZERO))) {
        Err(error) if !is_transient(&error) => Err(error),
        _ => Ok(()),
    })
}

impl Ring {
    pub(crate) fn new() -> io::Result<Self> {
        for _ in 0..NO_MEMORY_RETRIES {
            match Self::with_best_mode() {
                Err(error) if error.kind() == io::ErrorKind::OutOfMemory => std::thread::sleep(NO_MEMORY_PAUSE),
                result => return result,
            }
        }
        Self::with_best_mode()
    }

    /// Creates a ring with the newest completion mode that this kernel supports.
    fn with_best_mode() -> io::Result<Self> {
        Self::with_mode(CompletionMode::OnDemand)
            .or_else(|_| Self::with_mode(CompletionMode::Cooperatively))
            .or_else(|_| Self::with_mode(CompletionMode::Anytime))
    }

    pub(crate) fn with_mode(mode: CompletionMode) -> io::Result<Self> {
        let mut builder = IoUring::builder();
        builder.setup_cqsize(COMPLETIONS_MAX).dontfork();
        match mode {
            CompletionMode::OnDemand => builder.setup_single_issuer().setup_defer_taskrun().setup_taskrun_flag(),
            CompletionMode::Cooperatively => builder.setup_coop_taskrun().setup_taskrun_flag(),
            CompletionMode::Anytime => &mut builder,
        };
        let uring = builder.build(SUBMISSIONS_MAX)?;
        let params = uring.params();
        if !(params.is_feature_ext_arg() && params.is_feature_nodrop()) {
            return Err(io::Error::new(
                io::ErrorKind::Unsupported,
                "this kernel's io_uring is too old; 5.11 is needed",
            ));
        }
        let no_iowait = params.is_feature_no_iowait();
        Ok(Self {
            uring: RefCell::new(uring),
            ops: RefCell::default(),
            woken: RefCell::default(),
            eventfd_armed: Cell::new(false),
            no_iowait,
        })
    }

    /// A descriptor to which other rings can send messages, if the kernel supports MSG_RING (Linux 5.18).
    #[expect(unsafe_code, reason = "the ring lends its descriptor as a number")]
    pub(crate) fn message_fd(&self) -> io::Result<Option<OwnedFd>> {
        let uring = self.uring.borrow();
        let mut probe = Probe::new();
        if uring.submitter().register_probe(&mut probe).is_err() || !probe.is_supported(opcode::MsgRingData::CODE) {
            return Ok(None);
        }
        // SAFETY: the ring is open while it is borrowed.
        let borrowed = unsafe { BorrowedFd::borrow_raw(uring.as_raw_fd()) };
        borrowed.try_clone_to_owned().map(Some)
    }

    /// Wakes another reactor with this ring's next system call.
    #[expect(unsafe_code, reason = "an operation is pushed")]
    pub(crate) fn send_wake_up(&self, inbox: Arc<Inbox>) {
        let Some(ring) = inbox.ring() else { return inbox.signal_eventfd() };
        let message = opcode::MsgRingData::new(Fd(ring.as_raw_fd()), 0, USER_DATA_MESSAGE, None).build();
        let key = self.ops.borrow_mut().insert(Slot::WakeUp(Arc::clone(&inbox)));
        // SAFETY: it has no pointers.
        unsafe { self.push(message.user_data(key as u64)) };
    }

    /// Whether any operation is outstanding.
    pub(crate) fn is_busy(&self) -> bool {
        !self.ops.borrow().is_empty()
    }

    /// Whether a completion is pending, as far as is visible without a system call.
    pub(crate) fn has_completions(&self) -> bool {
        let mut uring = self.uring.borrow_mut();
        !uring.completion().is_empty() || uring.submission().taskrun()
    }

    /// Queues an operation; it goes to the kernel with the next [`Ring::enter`].
    ///
    /// # Safety
    /// Every pointer in `entry` must stay valid for as long as `resources` lives, wherever that is moved to.
    #[expect(unsafe_code, reason = "the kernel is given pointers")]
    pub(crate) unsafe fn submit<T: Unpin + 'static>(
        self: &Rc<Self>,
        entry: squeue::Entry,
        resources: T,
        result_kind: ResultKind,
    ) -> Op<T> {
        let key = self.ops.borrow_mut().insert(Slot::Waiting(None));
        // SAFETY: the caller guarantees the pointers, and the op keeps `resources` until the completion.
        unsafe { self.push(entry.user_data(key as u64)) };
        Op { ring: Rc::clone(self), key, resources: Some(resources), result_kind }
    }

    /// # Safety
    /// As for [`Ring::submit`].
    #[expect(unsafe_code, reason = "the kernel is given pointers")]
    unsafe fn push(&self, entry: squeue::Entry) {
        loop {
            let mut uring = self.uring.borrow_mut();
            // SAFETY: the caller guarantees the pointers.
            if unsafe { uring.submission().push(&entry) }.is_ok() {
                return;
            }
            let submitted = uring.submit();
            drop(uring);
            match submitted {
                Ok(_) => {}
                // Older kernels refuse submissions until the completion queue has room.
                Err(error) if is_transient(&error) => self.reap(),
                Err(error) => panic!("cannot submit to io_uring: {error}"),
            }
        }
    }

    /// Submits the queued operations, sleeps as `wait` allows, and wakes the tasks whose operations completed. Makes no
    /// system call if there is nothing to submit or wait for.
    ///
    /// # Errors
    /// When the ring itself has failed.
    pub(crate) fn enter(&self, wait: Wait, eventfd: BorrowedFd<'_>) -> io::Result<()> {
        if matches!(wait, Wait::For(_)) {
            self.arm_eventfd(eventfd);
        }
        let entered = self.system_call(wait);
        self.reap();
        match entered {
            Err(error) if !is_transient(&error) => Err(error),
            _ => Ok(()),
        }
    }

    #[expect(unsafe_code, reason = "the crate's safe calls cannot pass NO_IOWAIT")]
    fn system_call(&self, wait: Wait) -> io::Result<()> {
        let mut uring = self.uring.borrow_mut();
        let sleeps = wait != Wait::No && uring.completion().is_empty();
        let (queued, must_enter) = {
            let submission = uring.submission();
            (submission.len(), submission.taskrun() || submission.cq_overflow())
        };
        if queued == 0 && !sleeps && !must_enter {
            return Ok(());
        }
        let mut flags = EnterFlags::GETEVENTS | EnterFlags::EXT_ARG;
        if self.no_iowait {
            // A reactor that waits for completions is idle, not waiting for a disk.
            flags |= EnterFlags::NO_IOWAIT;
        }
        let limit = match wait {
            Wait::For(Some(limit)) if sleeps => Some(Timespec::from(limit)),
            _ => None,
        };
        let arguments = SubmitArgs::new();
        let arguments = match &limit {
            Some(limit) => arguments.timespec(limit),
            None => arguments,
        };
        // SAFETY: EXT_ARG declares the argument to be a `SubmitArgs`, which outlives the call.
        unsafe { uring.submitter().enter(queued as u32, u32::from(sleeps), flags.bits(), Some(&arguments)) }?;
        Ok(())
    }

    /// Submits a read of the eventfd, unless one from an earlier sleep is still in flight.
    #[expect(unsafe_code, reason = "the kernel is given a pointer")]
    fn arm_eventfd(&self, eventfd: BorrowedFd<'_>) {
        if self.eventfd_armed.replace(true) {
            return;
        }
        let read = opcode::Read::new(Fd(eventfd.as_raw_fd()), EVENTFD_COUNT.as_ptr().cast(), size_of::<u64>() as u32);
        // SAFETY: the counter is static.
        unsafe { self.push(read.build().user_data(USER_DATA_EVENTFD)) };
    }

    fn reap(&self) {
        let (mut woken, mut freed) = (self.woken.take(), Vec::new());
        {
            let mut uring = self.uring.borrow_mut();
            let mut ops = self.ops.borrow_mut();
            for done in uring.completion() {
                match done.user_data() {
                    USER_DATA_CANCEL | USER_DATA_MESSAGE => {}
                    USER_DATA_EVENTFD => self.eventfd_armed.set(false),
                    key => complete(&mut ops, key as usize, done.result(), &mut woken, &mut freed),
                }
            }
        }
        // Only after the borrows end, because a waker or a dropped resource may use the ring.
        drop(freed);
        woken.drain(..).for_each(Waker::wake);
        self.woken.replace(woken);
    }

    /// Cancels an operation whose future was dropped, and keeps its resources until the completion.
    #[expect(unsafe_code, reason = "an operation is pushed")]
    fn abandon(&self, key: usize, resources: Resources, result_kind: ResultKind) {
        let mut ops = self.ops.borrow_mut();
        match ops.get_mut(key) {
            Some(slot @ Slot::Waiting(_)) => *slot = Slot::Abandoned(resources, result_kind),
            // The operation has already completed.
            _ => {
                if let Some(Slot::Done(result)) = ops.try_remove(key) {
                    result_kind.discard(result);
                }
                return;
            }
        }
        drop(ops);
        // SAFETY: it has no pointers.
        unsafe { self.push(opcode::AsyncCancel::new(key as u64).build().user_data(USER_DATA_CANCEL)) };
    }
}

/// Records an operation's result. Adds its waker to `woken`, or its resources to `freed` if it was abandoned.
fn complete(ops: &mut Slab<Slot>, key: usize, result: i32, woken: &mut Vec<Waker>, freed: &mut Vec<Resources>) {
    match ops.get_mut(key) {
        Some(slot @ Slot::Waiting(_)) => {
            if let Slot::Waiting(waker) = std::mem::replace(slot, Slot::Done(result)) {
                woken.extend(waker);
            }
        }
        Some(Slot::Abandoned(..) | Slot::WakeUp(_)) => match ops.remove(key) {
            Slot::Abandoned(resources, result_kind) => {
                result_kind.discard(result);
                freed.push(resources);
            }
            Slot::WakeUp(inbox) if result < 0 => inbox.signal_eventfd(), // MSG_RING failed
            _ => {}
        },
        Some(Slot::Done(_)) | None => debug_assert!(false, "operation {key} completed twice"),
    }
}

/// Whether the call should be retried: it was interrupted or timed out, or the kernel is briefly short of resources.
fn is_transient(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EINTR | libc::ETIME | libc::EAGAIN | libc::EBUSY))
}

/// An operation in flight, with the resources that it uses. Resolves to the kernel's result and those resources.
pub(crate) struct Op<T: 'static> {
    ring: Rc<Ring>,
    key: usize,
    resources: Option<T>,
    result_kind: ResultKind,
}

impl<T: Unpin + 'static> Future for Op<T> {
    type Output = (io::Result<u32>, T);

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        assert!(this.resources.is_some(), "an operation was polled after completion");
        let mut ops = this.ring.ops.borrow_mut();
        let result = match ops.get_mut(this.key) {
            Some(Slot::Done(result)) => *result,
            Some(Slot::Waiting(waker)) => {
                if !waker.as_ref().is_some_and(|waker| waker.will_wake(context.waker())) {
                    *waker = Some(context.waker().clone());
                }
                return Poll::Pending;
            }
            Some(Slot::Abandoned(..) | Slot::WakeUp(_)) | None => panic!("an operation was polled after completion"),
        };
        ops.remove(this.key);
        drop(ops);
        let Some(resources) = this.resources.take() else { panic!("an operation was polled after completion") };
        let result = u32::try_from(result).map_err(|_| io::Error::from_raw_os_error(-result));
        Poll::Ready((result, resources))
    }
}

impl<T: 'static> Drop for Op<T> {
    fn drop(&mut self) {
        if let Some(resources) = self.resources.take() {
            self.ring.abandon(self.key, Box::new(resources), self.result_kind);
        }
    }
}

impl Drop for Ring {
    fn drop(&mut self) {
        let ops = self.ops.get_mut();
        if !ops.is_empty() {
            // These operations did not complete in time. Leak their memory, because the kernel may still use it.
            std::mem::forget(std::mem::take(ops));
        }
    }
}
