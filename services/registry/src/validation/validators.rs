//! The threads that validate batches, and the turns of topics on them.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use thalweg_service::hooks::Batch;
use thalweg_service::workers::Workers;
use tokio::sync::Semaphore;

pub(crate) struct Validators {
    of_ids: Workers,
    /// One for each decoder.
    of_payloads: Workers,
    /// A topic leaves one decoder to the others, however long its payloads take.
    turns_per_topic: usize,
    /// A further topic removes those without a batch here.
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

        let turn = self.turns_of(&batch.topic).acquire_owned().await;
        let work = move || {
            let checked = check(&batch);
            drop(turn);
            checked
        };
        self.of_payloads.run(work).await
    }

    fn turns_of(&self, topic: &Arc<str>) -> Arc<Semaphore> {
        let mut turns = self.turns.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(of_topic) = turns.get(topic) {
            return Arc::clone(of_topic);
        }

        turns.retain(|_, of_topic| Arc::strong_count(of_topic) > 1);
        let of_topic = Arc::new(Semaphore::new(self.turns_per_topic));
        turns.insert(Arc::clone(topic), Arc::clone(&of_topic));
        of_topic
    }
}
