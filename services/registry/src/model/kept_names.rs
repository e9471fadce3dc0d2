//! The record names that validation keeps beside a definition. They can be far larger than its text, because they may
//! come from an import, so they have a budget of their own.

use std::sync::atomic::{AtomicUsize, Ordering};

use thalweg_schema::RecordNames;

use crate::limits::RECORD_NAMES_BYTES_MAX;

static KEPT_BYTES: AtomicUsize = AtomicUsize::new(0);

pub(crate) struct KeptNames(RecordNames);

impl KeptNames {
    /// `None` if the budget has no room for them.
    pub(crate) fn new(names: RecordNames) -> Option<Self> {
        let size_bytes = names.size_bytes();
        let before_bytes = KEPT_BYTES.fetch_add(size_bytes, Ordering::Relaxed);
        // Dropping it gives the bytes back.
        let counted = Self(names);
        (before_bytes + size_bytes <= RECORD_NAMES_BYTES_MAX).then_some(counted)
    }

    pub(crate) const fn names(&self) -> &RecordNames {
        &self.0
    }
}

impl Drop for KeptNames {
    fn drop(&mut self) {
        KEPT_BYTES.fetch_sub(self.0.size_bytes(), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_beyond_the_budget_are_not_kept_until_others_go() {
        let keep = || {
            let title = "x".repeat(RECORD_NAMES_BYTES_MAX / 3 + 1);
            serde_json::from_value(serde_json::json!({ "One": title })).ok().and_then(KeptNames::new)
        };
        let [first, second, third] = [keep(), keep(), keep()];
        assert!(first.is_some() && second.is_some() && third.is_none());

        drop(first);
        assert!(keep().is_some());
    }
}
