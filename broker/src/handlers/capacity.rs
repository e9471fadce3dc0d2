//! How much of a kind the cluster's metadata may have: every node holds all of it in memory.

use thalweg_protocol::error::ErrorCode;

use super::topics::creation::Refused;

/// What is left of it, for one request. Requests that are under way at the same time do not see each other, and may go beyond it by what
/// one of them is allowed.
pub struct Room {
    what: &'static str,
    max: usize,
    left: usize,
}

impl Room {
    pub fn new(what: &'static str, count: usize, max: usize) -> Self {
        Self { what, max, left: max.saturating_sub(count) }
    }

    /// For one more.
    pub fn take(&mut self) -> Result<(), Refused> {
        let Self { what, max, .. } = *self;
        self.left = self.left.checked_sub(1).ok_or_else(|| {
            let message = format!("A cluster has at most {max} {what}: delete those that are not needed.");
            Refused::new(ErrorCode::PolicyViolation, message)
        })?;
        Ok(())
    }
}
