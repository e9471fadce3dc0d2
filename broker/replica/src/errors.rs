//! Maps storage errors to Kafka's error codes, and exits the process on fatal errors.

use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use thalweg_protocol::error::ErrorCode;
use thalweg_storage::StorageError;

/// Minimum interval between log lines for the same error. Clients retry at once and would flood the log.
const SAME_AGAIN_AFTER: Duration = Duration::from_secs(10);
const REMEMBERED_MAX: usize = 100;

thread_local! {
    /// Recently logged lines, with the time of each.
    static TOLD: RefCell<HashMap<String, Instant>> = RefCell::default();
}

/// The error code that a client receives for a storage error. The fault is the broker's, so the code is retriable.
pub fn of_storage(error: &StorageError) -> ErrorCode {
    if matches!(error, StorageError::LogReplaced { .. }) {
        // The replica was rebuilt, or migrated to another core.
        return ErrorCode::NotLeaderOrFollower;
    }
    let text = error.to_string();
    if is_news(&text, Instant::now()) {
        tracing::error!(error = text, "a request failed on storage");
    }
    ErrorCode::KafkaStorageError
}

/// Like [`of_storage`], for a read from a partition's only replica. A damaged segment is CORRUPT_MESSAGE, because a
/// retry cannot succeed.
pub fn of_last_copy(error: &StorageError) -> ErrorCode {
    match (of_storage(error), error) {
        (_, StorageError::SegmentDamaged { .. }) => ErrorCode::CorruptMessage,
        (code, _) => code,
    }
}

/// Whether to log this line. False if this core logged it within [`SAME_AGAIN_AFTER`].
pub fn is_news(text: &str, now: Instant) -> bool {
    TOLD.with_borrow_mut(|told| {
        told.retain(|_, at| now.duration_since(*at) < SAME_AGAIN_AFTER);
        let is_news = !told.contains_key(text);
        if is_news && told.len() < REMEMBERED_MAX {
            told.insert(text.to_owned(), now);
        }
        is_news
    })
}

static PANICS_ON_FATAL: AtomicBool = AtomicBool::new(false);
static EXIT_REPORT: OnceLock<fn(&str)> = OnceLock::new();

/// Names the function that writes and flushes the last line of [`fatal`].
pub fn report_fatal_with(report: fn(&str)) {
    EXIT_REPORT.get_or_init(|| report);
}

/// Makes [`fatal`] panic instead. The simulation has many nodes and runs in one process.
pub fn panic_on_fatal() {
    PANICS_ON_FATAL.store(true, Ordering::Relaxed);
}

/// Exits the process at once, because continuing could lose or corrupt acknowledged data. Durable data is unaffected.
pub fn fatal(why: &str) -> ! {
    assert!(!PANICS_ON_FATAL.load(Ordering::Relaxed), "fatal: {why}");
    tracing::error!("fatal: {why}");
    match EXIT_REPORT.get() {
        Some(report) => report(&format!("fatal: {why}")),
        None => eprintln!("fatal: {why}"),
    }
    std::process::exit(70);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_is_said_now_and_then() {
        let now = Instant::now();
        let later = |seconds| now + Duration::from_secs(seconds);
        let said = [("a", 0), ("b", 1), ("a", 9), ("b", 10), ("a", 10)].map(|(text, at)| is_news(text, later(at)));
        assert_eq!(said, [true, true, false, false, true]);
    }
}
