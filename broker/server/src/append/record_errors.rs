//! Limits the errors of single records (KIP-467) across the batches of one request.

use thalweg_protocol::records::ProduceRejection;

/// A compressed record takes a byte or two, and its error a hundred.
const RECORD_ERRORS_MAX: usize = 1000;

/// The errors that a request's further batches may keep.
pub(crate) struct RecordErrors {
    left: usize,
}

impl Default for RecordErrors {
    fn default() -> Self {
        Self { left: RECORD_ERRORS_MAX }
    }
}

impl RecordErrors {
    /// Beyond the limit, a batch keeps the error of its first invalid record.
    pub(crate) fn limit(&mut self, rejection: &mut ProduceRejection) {
        let errors = &mut rejection.record_errors;
        errors.truncate(self.left.max(1));
        errors.shrink_to_fit();
        self.left = self.left.saturating_sub(errors.len());
    }
}
