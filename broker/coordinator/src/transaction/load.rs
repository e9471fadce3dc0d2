//! Loading a shard from its partition's log, and unloading it.

use thalweg_protocol::StrBytes;

use super::ErrorCode;
use super::effect::Effect;
use super::limits::LOAD_BATCH_SIZE_MAX_BYTES;
use super::metadata::{Metadata, Transaction};
use super::record_codec::{self, Record};
use super::shard::TransactionShard;
use super::state::State;
use crate::load::{LoadError, LogOf};
use crate::{Now, Phase};

pub(super) const LOG: LogOf = LogOf { topic: super::STATE_TOPIC, batch_size_max_bytes: LOAD_BATCH_SIZE_MAX_BYTES };

impl TransactionShard {
    /// Replays the partition's batches, in order from its start. `batch` must hold whole batches with verified
    /// checksums.
    pub fn load(&mut self, batch: &[u8]) -> Result<(), LoadError> {
        LOG.each_record(batch, record_codec::decode, |record| match record {
            Record::Transaction(id, metadata) => self.replay(id, metadata.map(|metadata| *metadata)),
            Record::Commit(record) => self.commits.apply(record),
            Record::Other(_) => {}
        })
    }

    fn replay(&mut self, id: StrBytes, metadata: Option<Metadata>) {
        match metadata {
            // This state is never written, because an id ends with a tombstone.
            Some(metadata) if metadata.state == State::Dead => drop(self.transactions.swap_remove(&id)),
            Some(metadata) => {
                self.commits.follow(&id, &metadata);
                let inherited = !metadata.partitions.is_empty();
                let mut transaction = Transaction::new(id.clone(), metadata);
                transaction.inherited = inherited;
                self.transactions.insert(id, transaction);
            }
            None => drop(self.transactions.swap_remove(&id)),
        }
    }

    /// Starts serving after the log has been replayed, and resumes the decided transactions.
    pub fn loaded(&mut self, now: Now) -> Vec<Effect> {
        self.begin(now);
        self.phase = Phase::Serving;
        self.commits.note_loaded(now.date);
        self.inherit_deadlines();
        self.transactions.values_mut().for_each(|transaction| transaction.weigh(&self.memory));
        self.abort_at = Some(self.after(self.config.abort_interval_ms));
        self.schedule_expiry();
        self.resume_marking();
        self.finish()
    }

    /// Fails all pending requests and drops the state, after leadership is lost. To lead again, load a new shard.
    pub fn unload(&mut self) -> Vec<Effect> {
        self.phase = Phase::Unloaded;
        self.fail_appends(ErrorCode::NotCoordinator);
        self.transactions.clear();
        self.end_hold();
        self.ongoing.clear();
        self.retries.clear();
        (self.abort_at, self.expiry_at) = (None, None);
        let mut effects = self.finish();
        // Only the leader may append records and write markers.
        effects.retain(|effect| matches!(effect, Effect::Reply { .. }));
        effects
    }
}
