//! Building a shard from its partition's log.

use super::codec;
use super::shard::ShareStateShard;
use crate::Phase;
use crate::load::{LoadError, LogOf};

/// The maximum decompressed size of a batch during loading.
const LOAD_BATCH_SIZE_MAX_BYTES: usize = 64 * 1024 * 1024;

const LOG: LogOf = LogOf { topic: super::STATE_TOPIC, batch_size_max_bytes: LOAD_BATCH_SIZE_MAX_BYTES };

impl ShareStateShard {
    /// Replays record batches of the partition, in order, from its start.
    pub fn load(&mut self, batch: &[u8]) -> Result<(), LoadError> {
        LOG.each_batch(batch, |view| {
            if view.header.attributes.is_control() {
                return Ok(());
            }
            for record in LOG.records(view)? {
                let record = record?;
                let Some(key) = record.key.as_deref() else { continue };
                let decoded = LOG.decoded(&record, codec::decode(key, record.value.as_deref()))?;
                self.durable.replay(&decoded);
                self.snapshots.note(&decoded, record.offset);
            }
            Ok(())
        })
    }

    /// Starts serving, after the log has been replayed.
    pub fn loaded(&mut self) {
        self.current = self.durable.clone();
        self.phase = Phase::Serving;
        self.take_stock();
    }
}
