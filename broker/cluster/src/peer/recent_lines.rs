//! Log deduplication for peer errors. Peers retry and unknown clients may connect thousands of times, so a core logs
//! each line once in 10 minutes, and at most 100 distinct lines in that time.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// The time after which a line is logged again.
const REPEAT_AFTER: Duration = Duration::from_secs(600);

/// The limit on remembered lines. At the limit, new lines are suppressed.
const REMEMBERED_MAX: usize = 100;

/// Owned by one core.
#[derive(Default)]
pub(super) struct RecentLines {
    at: RefCell<BTreeMap<String, Instant>>,
}

impl RecentLines {
    /// Whether to log this line now.
    pub(super) fn is_news(&self, line: &str, now: Instant) -> bool {
        let mut at = self.at.borrow_mut();
        if at.get(line).is_some_and(|logged| now.saturating_duration_since(*logged) < REPEAT_AFTER) {
            return false;
        }
        if at.len() >= REMEMBERED_MAX {
            at.retain(|_, logged| now.saturating_duration_since(*logged) < REPEAT_AFTER);
        }
        if at.len() >= REMEMBERED_MAX {
            return false;
        }
        at.insert(line.to_owned(), now);
        true
    }

    /// Forgets a resolved error, so that a recurrence is logged.
    pub(super) fn forget(&self, line: &str) {
        self.at.borrow_mut().remove(line);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_line_once_in_a_while_and_only_so_many() {
        let (lines, now) = (RecentLines::default(), Instant::now());
        assert!(lines.is_news("a", now) && !lines.is_news("a", now) && lines.is_news("b", now));
        assert!(lines.is_news("a", now + REPEAT_AFTER));
        lines.forget("a");
        assert!(lines.is_news("a", now + REPEAT_AFTER));
        let told = (0..1000).filter(|line| lines.is_news(&line.to_string(), now)).count();
        assert_eq!(told, REMEMBERED_MAX - 2);
        assert!(lines.is_news("later", now + REPEAT_AFTER * 2));
    }
}
