//! Waiting for a state that a cluster reaches by itself.

use std::time::{Duration, Instant};

/// Enough for a machine that stalls.
const PATIENCE: Duration = Duration::from_secs(90);

/// Repeats `attempt` until it succeeds. Its last error is the test's failure.
#[track_caller]
pub fn eventually<T>(mut attempt: impl FnMut() -> Result<T, String>) -> T {
    let (deadline, mut pause) = (Instant::now() + PATIENCE, Duration::from_millis(20));
    loop {
        match attempt() {
            Ok(found) => return found,
            Err(last) => assert!(Instant::now() < deadline, "{last:.3000}"),
        }
        std::thread::sleep(pause);
        pause = (pause * 5 / 4).min(Duration::from_millis(200));
    }
}

/// Repeats `attempt` until it finds something.
#[track_caller]
pub fn soon<T>(mut attempt: impl FnMut() -> Option<T>) -> T {
    eventually(|| attempt().ok_or_else(|| format!("nothing was found in {PATIENCE:?}")))
}
