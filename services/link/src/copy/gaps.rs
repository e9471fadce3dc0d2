//! The gaps that compaction leaves between a source's batches.
//!
//! A consumer learns of a truncation from the end of its epoch (KIP-320). A gap in which the epoch changes therefore gets
//! a filler for each of the source's epochs.

use std::ops::Range;

use bytes::Bytes;
use thalweg_client::metadata::Topic;
use thalweg_protocol::records::{BatchHeader, FILLER_OFFSETS_MAX, filler};
use thalweg_protocol::{KafkaOffset, LeaderEpoch};

use crate::{Error, Result, SourceCluster};

/// Earlier epochs of one gap count as the epoch before it.
const EPOCHS_PER_GAP_MAX: usize = 32;

/// Whether these batches have fewer records than offsets.
pub(super) fn lack_records(batches: &[Bytes], offsets: Range<i64>) -> bool {
    let headers = batches.iter().filter_map(|batch| BatchHeader::parse(batch).ok());
    headers.map(|header| i64::from(header.records_count)).sum::<i64>() < offsets.end - offsets.start
}

/// Adds fillers where the epoch changes in a gap after `from`. The append covers the rest with the epoch before them.
pub(super) async fn fill(
    source: &impl SourceCluster,
    describe: &dyn Fn() -> Result<Topic>,
    batches: Vec<Bytes>,
    mut from: KafkaOffset,
    last_epoch: &mut LeaderEpoch,
) -> Result<Vec<Bytes>> {
    let mut filled = Vec::with_capacity(batches.len());
    for batch in batches {
        let header = BatchHeader::parse(&batch).map_err(|_| Error::Moved)?;
        let width = header.base_offset.since(from);
        if header.leader_epoch > *last_epoch && (1..i64::from(FILLER_OFFSETS_MAX)).contains(&width) {
            filled.extend(
                fillers(source, &describe()?, from..header.base_offset, *last_epoch, header.leader_epoch).await?,
            );
        }

        from = from.max(header.next_offset());
        *last_epoch = header.leader_epoch.max(*last_epoch);
        filled.push(batch);
    }
    Ok(filled)
}

/// Walks back from the epoch after the gap to the one before it.
async fn fillers(
    source: &impl SourceCluster,
    topic: &Topic,
    gap: Range<KafkaOffset>,
    before: LeaderEpoch,
    after: LeaderEpoch,
) -> Result<Vec<Bytes>> {
    let partition = topic.partitions.first().ok_or(Error::Moved)?;
    let mut fillers = Vec::new();
    let mut epoch = after;
    let mut end = gap.end;

    for _ in 0..EPOCHS_PER_GAP_MAX {
        let earlier = match epoch.0 {
            0 => None,
            _ => source.epoch_end(&topic.name, partition, LeaderEpoch(epoch.0 - 1)).await?,
        };
        let start = earlier.map_or(gap.start, |earlier| earlier.end.clamp(gap.start, end));
        if start < end {
            fillers.push(filler(start, end, epoch));
        }

        // Each epoch before the last has an offset, so one without any is below the source's first.
        let has_advanced = start < end || epoch == after;
        match earlier
            .filter(|earlier| has_advanced && start > gap.start && (before.0 + 1..epoch.0).contains(&earlier.epoch.0))
        {
            Some(earlier) => (epoch, end) = (earlier.epoch, start),
            None => break,
        }
    }

    fillers.reverse();
    Ok(fillers)
}
