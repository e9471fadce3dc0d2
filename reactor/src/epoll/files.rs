//! Operations on files, which epoll cannot wait for. Threads make the calls on the files' own descriptors, so O_DIRECT
//! and O_DSYNC apply as they do in a ring.
//!
//! **Invariant:** each drive has its own threads for each kind of work. A hanging drive holds up no other, and the WAL
//! waits for no flush, sync or read, nor for [`crate::unblock`].

use std::collections::BTreeMap;
use std::os::fd::RawFd;
use std::sync::{Arc, Mutex, PoisonError};

use crossbeam_queue::SegQueue;
use rustc_hash::FxHashMap;
use rustix::io::Errno;

use super::{completion, system_call};
use crate::call::{Completion, DriveId, FileCall, OpKey};
use crate::pool::Pool;
use crate::wake::Inbox;

/// A drive's queue depth for each of reads, writes and syncs.
const THREADS_MAX: usize = 32;
/// Urgent writes should never queue. Their callers keep far fewer than this in flight.
const URGENT_THREADS_MAX: usize = 1024;

/// The pools belong to the process, so that their threads do not multiply with the cores.
static DRIVES: Mutex<BTreeMap<DriveId, &'static Drive>> = Mutex::new(BTreeMap::new());

struct Drive {
    urgent_writes: Pool<Job>,
    writes: Pool<Job>,
    reads: Pool<Job>,
    syncs: Pool<Job>,
}

impl Drive {
    fn of(id: DriveId) -> &'static Self {
        let mut drives = DRIVES.lock().unwrap_or_else(PoisonError::into_inner);
        drives.entry(id).or_insert_with(|| Self::start(Job::run))
    }

    /// Each pool gets its first thread now. At a limit on threads, its first job could otherwise wait forever.
    fn start(run: fn(Job)) -> &'static Self {
        let drive: &'static Self = Box::leak(Box::new(Self::new(run)));
        for pool in [&drive.urgent_writes, &drive.writes, &drive.reads, &drive.syncs] {
            pool.ensure_thread();
        }
        drive
    }

    fn new(run: fn(Job)) -> Self {
        Self {
            urgent_writes: Pool::new("drive-urgent", URGENT_THREADS_MAX, run),
            writes: Pool::new("drive-write", THREADS_MAX, run),
            reads: Pool::new("drive-read", THREADS_MAX, run),
            syncs: Pool::new("drive-sync", THREADS_MAX, run),
        }
    }

    fn pool_for(&self, call: FileCall) -> &Pool<Job> {
        match call {
            FileCall::Write { is_urgent: true, .. } => &self.urgent_writes,
            FileCall::Write { is_urgent: false, .. } => &self.writes,
            FileCall::Read { .. } => &self.reads,
            FileCall::Fdatasync => &self.syncs,
        }
    }
}

struct Job {
    key: OpKey,
    file: RawFd,
    call: FileCall,
    results: Arc<Results>,
}

/// The way from the threads back to one reactor.
struct Results {
    completions: SegQueue<Completion>,
    inbox: Arc<Inbox>,
}

impl Job {
    #[expect(unsafe_code, reason = "the kernel is given pointers")]
    fn run(self) {
        // SAFETY: the caller of `Files::start` keeps the descriptor and the memory until the completion below.
        let outcome = system_call(|| unsafe {
            match self.call {
                FileCall::Write { from, len, position, .. } => {
                    libc::pwrite(self.file, from.cast(), len as usize, position.cast_signed())
                }
                FileCall::Read { into, len, position } => {
                    libc::pread(self.file, into.cast(), len as usize, position.cast_signed())
                }
                FileCall::Fdatasync => libc::fdatasync(self.file) as isize,
            }
        });
        self.complete(outcome);
    }

    fn complete(self, outcome: Result<u32, Errno>) {
        self.results.completions.push(completion(self.key, outcome));
        self.results.inbox.wake(None);
    }
}

/// One reactor's operations on files.
pub(super) struct Files {
    /// The part of [`DRIVES`] that this reactor has used, without the lock.
    drives: FxHashMap<DriveId, &'static Drive>,
    in_flight: FxHashMap<OpKey, &'static Pool<Job>>,
    /// Whether a job may be in a pool whose first thread could not start.
    lacks_thread: bool,
    results: Arc<Results>,
}

impl Files {
    pub(super) fn new(inbox: Arc<Inbox>) -> Self {
        let results = Arc::new(Results { completions: SegQueue::new(), inbox });
        Self { drives: FxHashMap::default(), in_flight: FxHashMap::default(), lacks_thread: false, results }
    }

    /// # Safety
    /// As for [`super::Epoll::start`].
    #[expect(unsafe_code, reason = "a thread is given pointers")]
    pub(super) unsafe fn start(&mut self, key: OpKey, file: RawFd, drive: DriveId, call: FileCall) {
        let drive = *self.drives.entry(drive).or_insert_with(|| Drive::of(drive));
        let pool = drive.pool_for(call);
        self.in_flight.insert(key, pool);

        let has_thread = pool.push(Job { key, file, call, results: Arc::clone(&self.results) });
        self.lacks_thread |= !has_thread;
    }

    /// A job that a thread has begun runs to its end.
    pub(super) fn cancel(&self, key: OpKey) {
        let Some(pool) = self.in_flight.get(&key) else { return };
        if let Some(job) = pool.withdraw(|job| job.key == key && Arc::ptr_eq(&job.results, &self.results)) {
            job.complete(Err(Errno::CANCELED));
        }
    }

    /// Returns whether the pool of each job has a thread now.
    pub(super) fn start_missing_threads(&mut self) -> bool {
        if self.lacks_thread {
            self.lacks_thread = !self.in_flight.values().all(|pool| pool.ensure_thread());
        }
        !self.lacks_thread
    }

    pub(super) fn has_completions(&self) -> bool {
        !self.results.completions.is_empty()
    }

    pub(super) fn next_completion(&mut self) -> Option<Completion> {
        let completion = self.results.completions.pop()?;
        self.in_flight.remove(&completion.key);
        Some(completion)
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use std::os::unix::fs::FileExt as _;
    use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
    use std::time::Duration;

    use super::*;
    use crate::driver::Driver;
    use crate::executor::{Local, run_with};
    use crate::ops::OpenFile;
    use crate::{ALIGNMENT_BYTES, AlignedBuffer, Backend, sleep, within};

    const HANGING: DriveId = DriveId(u64::MAX);
    const HEALTHY: DriveId = DriveId(u64::MAX - 1);

    static HANGS: AtomicBool = AtomicBool::new(true);
    static STUCK_JOBS: AtomicUsize = AtomicUsize::new(0);

    fn hang_in_ordinary_writes(job: Job) {
        if matches!(job.call, FileCall::Write { is_urgent: false, .. }) {
            STUCK_JOBS.fetch_add(1, Ordering::SeqCst);
            while HANGS.load(Ordering::SeqCst) {
                std::thread::sleep(Duration::from_millis(5));
            }
        }
        job.run();
    }

    fn block_of(byte: u8) -> AlignedBuffer {
        let mut block = AlignedBuffer::for_writing(ALIGNMENT_BYTES);
        block.as_mut_slice().fill(byte);
        block
    }

    async fn until(condition: impl Fn() -> bool) {
        while !condition() {
            sleep(Duration::from_millis(1)).await;
        }
    }

    #[test]
    fn hanging_writes_keep_their_buffers_and_hold_up_no_other_drive() {
        DRIVES.lock().unwrap().insert(HANGING, Box::leak(Box::new(Drive::new(hang_in_ordinary_writes))));
        let file = tempfile::tempfile().unwrap();
        let stuck_file = Arc::new(OpenFile { fd: file.try_clone().unwrap().into(), drive: HANGING });
        let file_on = |drive| Arc::new(OpenFile { fd: tempfile::tempfile().unwrap().into(), drive });

        let steps = async move {
            let driver = &Local::current().driver;
            let positions = (0..).step_by(ALIGNMENT_BYTES).take(2 * THREADS_MAX);
            let writes: Vec<_> = positions.map(|at| driver.write(&stuck_file, at, block_of(1), 0, false)).collect();
            until(|| STUCK_JOBS.load(Ordering::SeqCst) == THREADS_MAX).await;

            driver.write(&file_on(HEALTHY), 0, block_of(2), 0, false).await.0.unwrap();
            driver.write(&file_on(HANGING), 0, block_of(2), 0, true).await.0.unwrap();

            // These blocks would reuse any buffer that was released too early.
            drop((writes, stuck_file));
            sleep(Duration::from_millis(5)).await;
            let _blocks: Vec<_> = (0..4 * THREADS_MAX).map(|_| block_of(3)).collect();
            HANGS.store(false, Ordering::SeqCst);
            until(|| !driver.is_busy()).await;
        };
        run_with(Driver::new(Backend::Epoll).unwrap(), within(Duration::from_secs(60), steps)).unwrap();

        let mut written = vec![0; THREADS_MAX * ALIGNMENT_BYTES];
        assert_eq!(file.metadata().unwrap().len(), written.len() as u64, "the queued writes were cancelled");
        file.read_exact_at(&mut written, 0).unwrap();
        assert!(written.iter().all(|byte| *byte == 1));
    }
}
