//! The problems that a node has found with itself. `thalweg cluster health` and the console show them.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use thalweg_messages::admin::Concern;

/// At most one concern for each subject.
#[derive(Default)]
pub struct Concerns {
    by_subject: Mutex<BTreeMap<String, Concern>>,
}

impl Concerns {
    /// Replaces an earlier concern with the same subject.
    pub fn raise(&self, concern: Concern) {
        self.lock().insert(concern.subject.clone(), concern);
    }

    pub fn clear(&self, subject: &str) {
        self.lock().remove(subject);
    }

    pub fn all(&self) -> Vec<Concern> {
        self.lock().values().cloned().collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Concern>> {
        self.by_subject.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
