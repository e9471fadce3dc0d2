//! How long a partition in trouble may take to recover, as by an election, before a cut goes without it. Sans-IO.

use std::time::{Duration, Instant};

#[derive(Clone, Copy)]
pub(in crate::lead) struct Patience {
    pub(super) time: Duration,
    /// While mirrors advance towards their link's first cut.
    time_max: Duration,
    /// Also for a partition that was in trouble at the previous cut.
    pub(super) is_for_known_trouble: bool,
}

pub(in crate::lead) const CUT_PATIENCE: Patience =
    Patience { time: Duration::from_secs(4), time_max: Duration::from_secs(4), is_for_known_trouble: false };
pub(in crate::lead) const BACKUP_PATIENCE: Patience =
    Patience { time: Duration::from_secs(15), time_max: Duration::from_secs(60), is_for_known_trouble: true };

/// Begins with a round's first trouble.
pub(super) struct Wait {
    patience: Patience,
    began: Instant,
    advanced_at: Instant,
    progress: i64,
}

impl Wait {
    pub(super) const fn new(patience: Patience, now: Instant) -> Self {
        Self { patience, began: now, advanced_at: now, progress: 0 }
    }

    pub(super) const fn note_progress(&mut self, progress: i64, now: Instant) {
        if progress > self.progress {
            self.progress = progress;
            self.advanced_at = now;
        }
    }

    pub(super) fn is_over(&self, now: Instant) -> bool {
        now - self.advanced_at >= self.patience.time || now - self.began >= self.patience.time_max
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seconds_waited(patience: Patience, seconds_of_progress: u32) -> Option<u32> {
        let began = Instant::now();
        let mut wait = Wait::new(patience, began);
        (0..100).find(|&second| {
            let now = began + Duration::from_secs(1) * second;
            wait.note_progress(seconds_of_progress.min(second).into(), now);
            wait.is_over(now)
        })
    }

    #[test]
    fn progress_prolongs_only_a_backups_wait_and_only_up_to_a_minute() {
        assert_eq!(seconds_waited(BACKUP_PATIENCE, 0), Some(15));
        assert_eq!(seconds_waited(BACKUP_PATIENCE, 20), Some(35));
        assert_eq!(seconds_waited(BACKUP_PATIENCE, 100), Some(60));
        assert_eq!(seconds_waited(CUT_PATIENCE, 100), Some(4));
    }
}
