//! The threads that validate batches, and the turns of topics on them.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use thalweg_service::hooks::Batch;
use thalweg_service::workers::Workers;
use tokio::sync::Semaphore;

pub(crate) struct Validators {
    of_ids: Workers,
    /// One for each decoder.
    of_payloads: Workers,
    /// A topic leaves one decoder to the others, however long its payloads take.
    turns_per_topic: usize,
    /// Of the topics that have a batch here.
    turns: Mutex<HashMap<Arc<str>, Arc<Semaphore>>>,
}

impl Validators {
    pub(crate) fn new(cores: usize, decoders: usize) -> Self {
        assert!(decoders > 1, "one topic must not hold all decoders");
        Self {
            of_ids: Workers::new(cores),
            of_payloads: Workers::new(decoders),
            turns_per_topic: decoders - 1,
            turns: Mutex::default(),
        }
    }

    pub(super) async fn run<T: Send + 'static>(
        &self,
        batch: Batch,
        check: impl FnOnce(&Batch) -> T + Send + 'static,
    ) -> T {
        if !batch.rules.checks_payloads() {
            return self.of_ids.run(move || check(&batch)).await;
        }

        let topic = Arc::clone(&batch.topic);
        let first = || Arc::new(Semaphore::new(self.turns_per_topic));
        let of_topic = Arc::clone(self.turns().entry(Arc::clone(&topic)).or_insert_with(first));
        let turn = of_topic.acquire_owned().await;
        let checked = self.of_payloads.run(move || check(&batch)).await;
        drop(turn);

        let mut turns = self.turns();
        if turns.get(&topic).is_some_and(|of_topic| Arc::strong_count(of_topic) == 1) {
            turns.remove(&topic);
        }
        checked
    }

    fn turns(&self) -> MutexGuard<'_, HashMap<Arc<str>, Arc<Semaphore>>> {
        self.turns.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
