//! Generates a producer's batches at the run's rate.

use std::time::SystemTime;

use anyhow::Result;
use bytes::Bytes;
use thalweg_protocol::TimestampMs;
use thalweg_protocol::records::BatchBuilder;

use super::super::queue::Queue;
use super::super::record::RecordId;
use super::Producer;

impl Producer {
    /// Generates a batch for a partition, if records are due.
    pub(super) fn make(&mut self, partition: usize) -> Result<()> {
        let settings = &self.shared.settings;
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        let mut wanted = 1 + self.random % settings.batch_records;
        if let Some(rate) = settings.rate {
            #[expect(
                clippy::cast_possible_truncation,
                clippy::cast_sign_loss,
                reason = "whole records, never negative"
            )]
            let due = (self.shared.now().as_secs_f64() * rate / f64::from(settings.producers)) as u64;
            wanted = wanted.min(due.saturating_sub(self.made));
        }
        let count = if wanted == 0 { 0 } else { self.shared.take_records(wanted) };
        if count > 0 {
            let first = self.queues.get(partition).map_or(0, Queue::next_sequence);
            let bytes = self.build(partition, first, count)?;
            self.made += count;
            if let Some(queue) = self.queues.get_mut(partition) {
                queue.push(count, bytes);
            }
        }
        Ok(())
    }

    fn build(&mut self, partition: usize, first: u64, count: u64) -> Result<Bytes> {
        let settings = &self.shared.settings;
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let now = TimestampMs(i64::try_from(now.as_millis())?);
        let mut batch = BatchBuilder::new().with_compression(settings.compression);
        if let Some((id, epoch)) = self.identity {
            // Sequences wrap to 0 after the largest i32, as in Kafka.
            batch = batch.with_producer(id, epoch, i32::try_from(first & 0x7fff_ffff)?);
        }
        let partition = i32::try_from(partition)?;
        for sequence in first..first + count {
            let name = RecordId { producer: self.index, partition, sequence };
            settings.format.value(name, &mut self.scratch);
            let key = settings.format.key(name);
            batch.push(now, key.as_ref().map(<[u8; 12]>::as_slice), Some(&self.scratch), &[])?;
        }
        Ok(batch.build()?.freeze())
    }
}
