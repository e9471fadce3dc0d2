//! The profiler's timers and its signal handler.

#![expect(unsafe_code, reason = "per-thread timers and a signal's context have no safe interface")]

use std::collections::HashMap;
use std::ffi::{c_int, c_void};
use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::{io, mem, ptr};

use super::unwind::Registers;

/// 99 Hz, which avoids lockstep with periodic work.
const PERIOD: libc::timespec = libc::timespec { tv_sec: 0, tv_nsec: 1_000_000_000 / 99 };
/// Deeper stacks lose their outermost frames.
const STACK_COPY_BYTES: usize = 64 << 10;
const SLOT_COUNT: usize = 256;

/// Empty while no profile runs. The handler only uses `try_lock`, which is one atomic operation and never waits.
static SLOTS: [Mutex<Option<Slot>>; SLOT_COUNT] = [const { Mutex::new(None) }; SLOT_COUNT];
/// Samples that found no free slot.
static LOST: AtomicU64 = AtomicU64::new(0);
static RUNNING: Mutex<()> = Mutex::new(());

struct Slot {
    /// `/proc/self/mem`. A read past the end of a stack is short, where a plain copy would fault.
    memory: Arc<File>,
    stack: Vec<u8>,
    sample: Option<Sample>,
}

struct Sample {
    thread_id: i32,
    registers: Registers,
    stack_size_bytes: usize,
}

/// Samples threads until it is dropped. A process has at most one.
pub(super) struct Sampler {
    /// The name and timer of each thread, by id.
    threads: HashMap<i32, (String, Timer)>,
    _exclusive: MutexGuard<'static, ()>,
}

impl Sampler {
    pub(super) fn new() -> io::Result<Self> {
        if !cfg!(any(target_arch = "x86_64", target_arch = "aarch64")) {
            return Err(io::Error::other("only x86-64 and AArch64 are supported"));
        }
        let exclusive = RUNNING.try_lock().map_err(|_| io::Error::other("another profile is running"))?;
        let memory = Arc::new(File::open("/proc/self/mem")?);
        install_handler()?;
        LOST.store(0, Ordering::Relaxed);
        fill_slots(|| Some(Slot { memory: Arc::clone(&memory), stack: vec![0; STACK_COPY_BYTES], sample: None }));
        Ok(Self { threads: HashMap::new(), _exclusive: exclusive })
    }

    /// Starts the timers of new threads, and deletes those of ended ones.
    pub(super) fn watch_threads(&mut self) -> io::Result<()> {
        let mut known = mem::take(&mut self.threads);
        for entry in fs::read_dir("/proc/self/task")?.flatten() {
            let Ok(id) = entry.file_name().to_string_lossy().parse() else { continue };
            if let Some(thread) = known.remove(&id) {
                self.threads.insert(id, thread);
                continue;
            }
            let Ok(name) = fs::read_to_string(entry.path().join("comm")) else { continue };
            // The workers of io_uring run in the kernel and take no signals.
            if name.starts_with("iou-") {
                continue;
            }
            match Timer::start(id) {
                Ok(timer) => drop(self.threads.insert(id, (name.trim().to_owned(), timer))),
                // The thread has just ended.
                Err(error) if matches!(error.raw_os_error(), Some(libc::EINVAL | libc::ESRCH)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Passes each new sample's thread name, registers and stack to `take`.
    pub(super) fn drain(&self, mut take: impl FnMut(&str, Registers, &[u8])) {
        for mut guard in SLOTS.iter().filter_map(|slot| slot.try_lock().ok()) {
            if let Some(slot) = guard.as_mut()
                && let Some(sample) = slot.sample.take()
            {
                let name = self.threads.get(&sample.thread_id).map_or("[ended]", |(name, _)| name);
                take(name, sample.registers, slot.stack.get(..sample.stack_size_bytes).unwrap_or_default());
            }
        }
    }

    /// Stops, and returns the number of lost samples.
    pub(super) fn finish(self) -> u64 {
        LOST.load(Ordering::Relaxed)
    }
}

impl Drop for Sampler {
    fn drop(&mut self) {
        self.threads.clear();
        fill_slots(|| None);
    }
}

fn fill_slots(content: impl Fn() -> Option<Slot>) {
    for slot in &SLOTS {
        *slot.lock().unwrap_or_else(PoisonError::into_inner) = content();
    }
}

/// A POSIX timer. Unlike that of `setitimer`, it does not survive the `exec` with which a node restarts itself.
struct Timer(libc::timer_t);

impl Timer {
    fn start(thread_id: i32) -> io::Result<Self> {
        // Linux encodes a thread's CPU clock as the inverted id, CPUCLOCK_PERTHREAD_MASK and CPUCLOCK_SCHED.
        let clock = (!thread_id << 3) | 4 | 2;
        // SAFETY: zero is valid for every field of this C struct.
        let mut event: libc::sigevent = unsafe { mem::zeroed() };
        event.sigev_notify = libc::SIGEV_THREAD_ID;
        event.sigev_signo = libc::SIGPROF;
        event.sigev_notify_thread_id = thread_id;
        let mut id = ptr::null_mut();
        // SAFETY: both pointers are valid during the call.
        check(unsafe { libc::timer_create(clock, &raw mut event, &raw mut id) })?;
        let timer = Self(id);
        let times = libc::itimerspec { it_interval: PERIOD, it_value: PERIOD };
        // SAFETY: the timer exists, and the pointer for the old value may be null.
        check(unsafe { libc::timer_settime(timer.0, 0, &raw const times, ptr::null_mut()) })?;
        Ok(timer)
    }
}

impl Drop for Timer {
    fn drop(&mut self) {
        // SAFETY: the timer exists and is deleted only here.
        unsafe { libc::timer_delete(self.0) };
    }
}

/// The handler stays after the profile, because the default action of a late signal would end the process.
fn install_handler() -> io::Result<()> {
    // SAFETY: zero is valid for every field of this C struct, and is the empty signal mask.
    let mut action: libc::sigaction = unsafe { mem::zeroed() };
    action.sa_sigaction = on_signal as *const () as usize;
    action.sa_flags = libc::SA_SIGINFO | libc::SA_RESTART;
    // SAFETY: the handler has the signature for SA_SIGINFO, and is async-signal-safe.
    check(unsafe { libc::sigaction(libc::SIGPROF, &raw const action, ptr::null_mut()) })
}

fn check(result: c_int) -> io::Result<()> {
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

extern "C" fn on_signal(_: c_int, _: *mut libc::siginfo_t, context: *mut c_void) {
    // SAFETY: the kernel passes the interrupted context, and `errno` belongs to this thread.
    unsafe {
        let errno = *libc::__errno_location();
        take_sample(registers(&(*context.cast::<libc::ucontext_t>()).uc_mcontext));
        *libc::__errno_location() = errno;
    }
}

/// Runs in the signal handler, so it must not allocate, wait or panic.
fn take_sample(registers: Registers) {
    for mut guard in SLOTS.iter().filter_map(|slot| slot.try_lock().ok()) {
        if let Some(slot) = guard.as_mut().filter(|slot| slot.sample.is_none()) {
            let stack_size_bytes = slot.memory.read_at(&mut slot.stack, registers.stack_pointer).unwrap_or(0);
            let thread_id = rustix::thread::gettid().as_raw_nonzero().get();
            slot.sample = Some(Sample { thread_id, registers, stack_size_bytes });
            return;
        }
    }
    LOST.fetch_add(1, Ordering::Relaxed);
}

#[cfg(target_arch = "x86_64")]
fn registers(context: &libc::mcontext_t) -> Registers {
    let [address, stack_pointer, frame_pointer] = [libc::REG_RIP, libc::REG_RSP, libc::REG_RBP]
        .map(|index| context.gregs.get(index as usize).map_or(0, |value| *value as u64));
    Registers { address, stack_pointer, frame_pointer, link: None }
}

#[cfg(target_arch = "aarch64")]
fn registers(context: &libc::mcontext_t) -> Registers {
    let [.., frame_pointer, link] = context.regs;
    Registers { address: context.pc, stack_pointer: context.sp, frame_pointer, link: Some(link) }
}

#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
fn registers(_: &libc::mcontext_t) -> Registers {
    Registers { address: 0, stack_pointer: 0, frame_pointer: 0, link: None }
}
