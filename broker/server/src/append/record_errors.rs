//! Limits the errors of single records (KIP-467) across the batches of one request.

use std::iter::once;

use thalweg_protocol::records::ProduceRejection;
use thalweg_protocol::shorten;

use crate::request::{LONG_MESSAGES_BYTES, SHORT_MESSAGE_BYTES};

/// A compressed record takes a byte or two, and its error a hundred.
const RECORD_ERRORS_MAX: usize = 1000;

/// The errors that a request's further batches may keep.
pub(crate) struct RecordErrors {
    left: usize,
    long_messages_bytes: usize,
}

impl Default for RecordErrors {
    fn default() -> Self {
        Self { left: RECORD_ERRORS_MAX, long_messages_bytes: 0 }
    }
}

impl RecordErrors {
    /// Beyond the limit, a batch keeps the error of its first invalid record. Only the first long messages stay whole.
    pub(crate) fn limit(&mut self, rejection: &mut ProduceRejection) {
        let errors = &mut rejection.record_errors;
        errors.truncate(self.left.max(1));
        errors.shrink_to_fit();
        self.left = self.left.saturating_sub(errors.len());

        let messages = once(&mut rejection.message).chain(errors.iter_mut().map(|(_, message)| message));
        for message in messages.filter(|message| message.len() > SHORT_MESSAGE_BYTES) {
            self.long_messages_bytes += message.len();
            if self.long_messages_bytes > LONG_MESSAGES_BYTES {
                *message = shorten(message, SHORT_MESSAGE_BYTES).into_owned();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use thalweg_protocol::ErrorCode;

    use super::*;

    #[test]
    fn many_refusals_share_one_allowance_for_long_messages() {
        let long = "x".repeat(1000);
        let mut errors = RecordErrors::default();
        let sizes = (0..1000).map(|_| {
            let mut rejection = ProduceRejection::new(ErrorCode::InvalidRecord, long.clone());
            rejection.record_errors.push((0, long.clone()));
            errors.limit(&mut rejection);
            rejection.message.len() + rejection.record_errors.iter().map(|(_, why)| why.len()).sum::<usize>()
        });

        let sizes: Vec<_> = sizes.collect();
        assert_eq!(sizes.first(), Some(&2000));
        assert!(sizes.iter().sum::<usize>() < LONG_MESSAGES_BYTES + 1000 * 2 * (SHORT_MESSAGE_BYTES + "…".len()));
    }
}
