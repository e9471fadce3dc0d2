//! The facts about a log that decide its uploads.

use thalweg_protocol::{KafkaOffset, TimestampMs};

use crate::log::PartitionLog;
use crate::time::after;

/// The time for which one read of an upload keeps compaction away.
const HOLD_MS: i64 = 20_000;

impl PartitionLog {
    /// About the size of the committed batches from `from` on.
    pub fn bytes_from(&self, from: KafkaOffset) -> u64 {
        let later = self.segments.iter().rev().take_while(|segment| segment.content.next_offset > from);
        let shares = later.map(|segment| {
            let count = |start: KafkaOffset| u128::from(segment.content.next_offset.since(start).unsigned_abs());
            let wanted = count(from.max(segment.base_offset));
            (u128::from(segment.content.size_bytes) * wanted / count(segment.base_offset).max(1)) as u64
        });
        let unflushed = match from <= self.flushed.next_offset {
            true => self.flushable_bytes,
            false => self.committed_batches().filter(|(it, _)| it.base_offset >= from).map(|(_, it)| it.len()).sum(),
        };
        shares.sum::<u64>() + unflushed as u64
    }

    /// The end of the sealed segments from `from` on that have waited long enough, or have enough bytes after them
    /// (`remote.copy.lag.*`). A negative limit is none.
    pub fn sealed_end(&self, from: KafkaOffset, now: TimestampMs, lag_ms: i64, lag_bytes: i64) -> KafkaOffset {
        let first = self.segments.partition_point(|segment| segment.content.next_offset <= from);
        let mut after_bytes: u64 = self.segments.range(first..).map(|segment| segment.content.size_bytes).sum();
        let due = self.segments.range(first..).take_while(|segment| {
            after_bytes -= segment.content.size_bytes;
            let is_old = lag_ms == 0 || lag_ms > 0 && now.0.saturating_sub(segment.largest_timestamp().0) >= lag_ms;
            segment.active.is_none() && (is_old || u64::try_from(lag_bytes).is_ok_and(|lag| after_bytes >= lag))
        });
        due.last().map_or(KafkaOffset::ZERO, |segment| segment.content.next_offset)
    }

    /// Keeps compaction from starting for a while, so that an upload sees one state of the segments.
    pub fn hold_compaction(&mut self) {
        self.transient.is_held_until = Some(after(self.shared.instant(), HOLD_MS));
    }

    /// Ends [`Self::hold_compaction`] early.
    pub fn release_compaction(&mut self) {
        self.transient.is_held_until = None;
    }

    /// The open transactions at [`Self::committed_offset`], with their first offsets.
    pub fn open_transactions(&self) -> Vec<(thalweg_protocol::ProducerId, KafkaOffset)> {
        self.transactions.open()
    }
}
