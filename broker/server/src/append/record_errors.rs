//! Limits the errors of single records (KIP-467) across the batches of one request, and across all requests.

use std::iter::once;
use std::sync::atomic::{AtomicUsize, Ordering};

use thalweg_protocol::records::ProduceRejection;
use thalweg_protocol::shorten;

use crate::refused::{LONG_MESSAGES_BYTES, SHORT_MESSAGE_BYTES};

/// A compressed record takes a byte or two, and its error a hundred.
const RECORD_ERRORS_MAX: usize = 1000;
/// The errors in all requests. A small request pays only for its frame, and can wait behind an earlier one.
const CHARGED_BYTES_MAX: usize = 16 << 20;

static CHARGED_BYTES: AtomicUsize = AtomicUsize::new(0);

/// A part of the node's memory for errors, until it is dropped.
#[derive(Default)]
pub(crate) struct Charge(usize);

impl Charge {
    pub(crate) const fn is_empty(&self) -> bool {
        self.0 == 0
    }

    pub(crate) fn merge(&mut self, mut other: Self) {
        self.0 += std::mem::take(&mut other.0);
    }

    fn try_add(&mut self, bytes: usize) -> bool {
        let before_bytes = CHARGED_BYTES.fetch_add(bytes, Ordering::Relaxed);
        let added = Self(bytes);
        let fits = before_bytes + bytes <= CHARGED_BYTES_MAX;
        if fits {
            self.merge(added);
        }
        fits
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        if !self.is_empty() {
            CHARGED_BYTES.fetch_sub(self.0, Ordering::Relaxed);
        }
    }
}

/// The errors that a request's further batches may keep.
pub(crate) struct RecordErrors {
    left: usize,
    long_messages_bytes: usize,
    charge: Charge,
}

impl Default for RecordErrors {
    fn default() -> Self {
        Self { left: RECORD_ERRORS_MAX, long_messages_bytes: 0, charge: Charge::default() }
    }
}

impl RecordErrors {
    /// Beyond the limit, a batch keeps the error of its first invalid record. Only the first long messages stay whole.
    pub(crate) fn limit(&mut self, rejection: &mut ProduceRejection) {
        self.trim(rejection);

        let sizes = rejection.record_errors.iter().map(|error| size_of_val(error) + error.1.len());
        if !self.charge.try_add(rejection.message.len() + sizes.sum::<usize>()) {
            (self.left, self.long_messages_bytes) = (0, LONG_MESSAGES_BYTES);
            self.trim(rejection);
        }
    }

    /// For the errors so far. It must last until they are in a response.
    pub(crate) fn take_charge(&mut self) -> Charge {
        std::mem::take(&mut self.charge)
    }

    fn trim(&mut self, rejection: &mut ProduceRejection) {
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
    fn refusals_share_the_allowances_of_their_request_and_their_node() {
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

        let errors_kept = |errors: &mut RecordErrors| {
            let mut rejection = ProduceRejection::new(ErrorCode::InvalidRecord, "");
            rejection.record_errors.extend((0..100).map(|record| (record, long.clone())));
            errors.limit(&mut rejection);
            rejection.record_errors.len()
        };
        let mut waiting: Vec<_> = (0..200).map(|_| RecordErrors::default()).collect();
        let kept: Vec<_> = waiting.iter_mut().map(errors_kept).collect();
        assert_eq!((kept.first(), kept.last()), (Some(&100), Some(&1)));

        drop(waiting);
        assert_eq!(errors_kept(&mut RecordErrors::default()), 100);
    }
}
