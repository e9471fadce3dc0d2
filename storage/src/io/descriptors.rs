//! Waits for a file descriptor instead of failing.
//!
//! EMFILE and ENFILE say nothing about a file or its drive, and a call that fails with them has changed nothing. The
//! rest of storage therefore never sees them. The counters are static, because the limit belongs to the process.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use thalweg_reactor::{sleep, unblock};

const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// A call warns once a minute while it waits.
const RETRIES_PER_WARNING: u64 = 3000;

static RETRIES: AtomicU64 = AtomicU64::new(0);

/// The calls of this process that found no descriptor, and were repeated.
pub fn retries() -> u64 {
    RETRIES.load(Ordering::Relaxed)
}

/// Whether the process or the host is out of descriptors.
pub fn is_shortage(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EMFILE | libc::ENFILE))
}

/// Repeats `call` until it gets its descriptors. Blocks.
///
/// # Errors
/// Any other error of `call`.
pub fn with_retries<T>(mut call: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let mut retries = 0;
    loop {
        match call() {
            Err(error) if is_shortage(&error) => note_retry(&error, &mut retries),
            outcome => return outcome,
        }
        std::thread::sleep(RETRY_PAUSE);
    }
}

/// Like [`with_retries`], on a worker thread. The pauses hold no thread, because the users of open files need those to
/// finish.
pub(super) async fn on_worker<T: Send + 'static>(
    call: impl FnOnce() -> io::Result<T> + Clone + Send + 'static,
) -> io::Result<T> {
    let mut retries = 0;
    loop {
        match unblock(call.clone()).await {
            Err(error) if is_shortage(&error) => note_retry(&error, &mut retries),
            outcome => return outcome,
        }
        sleep(RETRY_PAUSE).await;
    }
}

fn note_retry(error: &io::Error, retries_of_call: &mut u64) {
    if retries_of_call.is_multiple_of(RETRIES_PER_WARNING) {
        tracing::warn!(%error, "storage waits for a file descriptor: raise `ulimit -n`, LimitNOFILE= or fs.file-max");
    }
    *retries_of_call += 1;
    RETRIES.fetch_add(1, Ordering::Relaxed);
}
