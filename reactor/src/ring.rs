//! A reactor's io_uring: submissions, completions and sleeping.

use std::cell::{Cell, RefCell};
use std::io;
use std::os::fd::{AsRawFd as _, BorrowedFd, OwnedFd};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use io_uring::types::{Fd, FsyncFlags, SubmitArgs, Timespec};
use io_uring::{EnterFlags, IoUring, Probe, opcode, squeue};

use crate::call::{Call, Completion, FileCall, OpKey, Patience, SocketCall};
use crate::driver::Wait;
use crate::slots::Slots;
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
    /// Shared with the driver. The ring also reaps on its own, when its queues are full.
    pub(crate) slots: Rc<Slots>,
    eventfd_armed: Cell<bool>,
    no_iowait: bool,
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

        // Old kernels allow 64 KiB of locked memory by default. More would not help them, as the smallest ring shows.
        if let Ok(smallest) = IoUring::new(1) {
            require_features(&smallest)?;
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
        require_features(&uring)?;
        let no_iowait = uring.params().is_feature_no_iowait();
        Ok(Self { uring: RefCell::new(uring), slots: Rc::default(), eventfd_armed: Cell::new(false), no_iowait })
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
        let OpKey(key) = self.slots.insert_wake_up(inbox);
        // SAFETY: it has no pointers.
        unsafe { self.push(message.user_data(key as u64)) };
    }

    /// Whether a completion is pending, as far as is visible without a system call.
    pub(crate) fn has_completions(&self) -> bool {
        let mut uring = self.uring.borrow_mut();
        !uring.completion().is_empty() || uring.submission().taskrun()
    }

    /// Queues an operation; it goes to the kernel with the next [`Ring::enter`].
    ///
    /// # Safety
    /// The call's descriptor and pointers must stay valid until its completion.
    #[expect(unsafe_code, reason = "the kernel is given pointers")]
    #[inline]
    pub(crate) unsafe fn start(&self, OpKey(key): OpKey, call: Call) {
        let entry = match call {
            Call::File(file, _, call) => file_entry(Fd(file), call),
            Call::Socket(socket, call) => socket_entry(Fd(socket), call),
        };
        // SAFETY: the caller guarantees the pointers.
        unsafe { self.push(entry.user_data(key as u64)) };
    }

    /// # Safety
    /// As for [`Ring::start`].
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
        self.slots.complete_all(|report| {
            for done in self.uring.borrow_mut().completion() {
                match done.user_data() {
                    USER_DATA_CANCEL | USER_DATA_MESSAGE => {}
                    USER_DATA_EVENTFD => self.eventfd_armed.set(false),
                    key => report(Completion { key: OpKey(key as usize), result: done.result() }),
                }
            }
        });
    }

    /// Asks the kernel to end an operation early. Its completion arrives in any case.
    #[expect(unsafe_code, reason = "an operation is pushed")]
    pub(crate) fn cancel(&self, OpKey(key): OpKey) {
        // SAFETY: it has no pointers.
        unsafe { self.push(opcode::AsyncCancel::new(key as u64).build().user_data(USER_DATA_CANCEL)) };
    }
}

/// Whether the call should be retried: it was interrupted or timed out, or the kernel is briefly short of resources.
fn is_transient(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EINTR | libc::ETIME | libc::EAGAIN | libc::EBUSY))
}

fn require_features(uring: &IoUring) -> io::Result<()> {
    if uring.params().is_feature_ext_arg() && uring.params().is_feature_nodrop() {
        return Ok(());
    }
    Err(io::Error::new(io::ErrorKind::Unsupported, "this kernel's io_uring is too old; 5.11 is needed"))
}

#[inline]
fn file_entry(file: Fd, call: FileCall) -> squeue::Entry {
    match call {
        FileCall::Write { from, len, position, .. } => opcode::Write::new(file, from, len).offset(position).build(),
        FileCall::Read { into, len, position } => opcode::Read::new(file, into, len).offset(position).build(),
        FileCall::Fdatasync => opcode::Fsync::new(file).flags(FsyncFlags::DATASYNC).build(),
    }
}

#[inline]
fn socket_entry(socket: Fd, call: SocketCall) -> squeue::Entry {
    let flags = |patience| match patience {
        Patience::None => libc::MSG_DONTWAIT,
        Patience::FirstByte => 0,
        Patience::AllBytes => libc::MSG_WAITALL,
    };
    match call {
        SocketCall::Receive { into, len, patience } => {
            opcode::Recv::new(socket, into, len).flags(flags(patience)).build()
        }
        SocketCall::Send { from, len, patience } => {
            opcode::Send::new(socket, from, len).flags(flags(patience) | libc::MSG_NOSIGNAL).build()
        }
        SocketCall::SendMessage { header, patience } => {
            opcode::SendMsg::new(socket, header).flags((flags(patience) | libc::MSG_NOSIGNAL) as u32).build()
        }
        SocketCall::Poll { events } => opcode::PollAdd::new(socket, events).build(),
        SocketCall::Connect { address, len } => opcode::Connect::new(socket, address, len).build(),
        SocketCall::Accept => {
            opcode::Accept::new(socket, std::ptr::null_mut(), std::ptr::null_mut()).flags(libc::SOCK_CLOEXEC).build()
        }
    }
}
