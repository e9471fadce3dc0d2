//! Limits on the number of objects of one kind in the cluster's metadata. Every node holds all of them in memory.

use thalweg_protocol::error::ErrorCode;

use crate::refused::Refused;

/// The remaining capacity, as one request sees it. Concurrent requests count separately, so together they can exceed
/// the limit.
pub struct MetadataCapacity {
    what: &'static str,
    max: usize,
    left: usize,
}

impl MetadataCapacity {
    pub fn new(what: &'static str, count: usize, max: usize) -> Self {
        Self { what, max, left: max.saturating_sub(count) }
    }

    /// Reserves capacity for one object.
    pub fn take(&mut self) -> Result<(), Refused> {
        let Self { what, max, .. } = *self;
        self.left = self.left.checked_sub(1).ok_or_else(|| {
            let message = format!("A cluster can have at most {max} {what}: delete unused ones.");
            Refused::new(ErrorCode::PolicyViolation, message)
        })?;
        Ok(())
    }
}
