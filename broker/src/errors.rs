//! The one place where our errors become Kafka's codes.

use std::cell::RefCell;
use std::collections::HashMap;
use std::time::{Duration, Instant};

use thalweg_protocol::error::ErrorCode;
use thalweg_storage::StorageError;

/// How often the same error is logged: clients ask again at once.
const SAME_AGAIN_AFTER: Duration = Duration::from_secs(10);
const REMEMBERED_MAX: usize = 100;

thread_local! {
    /// What was logged lately.
    static TOLD: RefCell<HashMap<String, Instant>> = RefCell::default();
}

/// A storage error, as a client is told of it. Whatever it was, it is the broker's trouble and worth a retry.
pub fn of_storage(error: &StorageError) -> ErrorCode {
    if matches!(error, StorageError::LogReplaced { .. }) {
        // The replica began anew, or migrated to another core.
        return ErrorCode::NotLeaderOrFollower;
    }
    let text = error.to_string();
    if is_news(&text, Instant::now()) {
        tracing::error!(error = text, "a request failed on storage");
    }
    ErrorCode::KafkaStorageError
}

/// The same for records that were to be read, and of which there is no other replica: where they are damaged, asking again does not help.
pub fn of_last_copy(error: &StorageError) -> ErrorCode {
    match (of_storage(error), error) {
        (_, StorageError::SegmentDamaged { .. }) => ErrorCode::CorruptMessage,
        (code, _) => code,
    }
}

/// Whether a line was not logged lately on this core.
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

/// Ends the process at once: going on could lose or corrupt what was acknowledged. What is durable stays so.
pub fn fatal(why: &str) -> ! {
    tracing::error!("fatal: {why}");
    // The log line may go through a buffer that a hard exit would lose.
    eprintln!("thalwegd: fatal: {why}");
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
