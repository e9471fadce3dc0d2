//! Finds the offset up to which two logs of one partition have the same records.
//!
//! The leader epochs give a candidate, as for a follower in Kafka (KIP-101, KIP-279). Two clusters may have used the same
//! number for an epoch, so the batches before the candidate are compared too.

mod side;

use thalweg_protocol::records::{BatchHeader, is_filler};
use thalweg_protocol::{KafkaOffset, LeaderEpoch};

pub(crate) use self::side::Side;
use crate::{EpochEnd, Error, Result};

/// Each step passes an epoch with records. Beyond this many, the whole log counts as different.
const STEPS_MAX: usize = 200;

pub(crate) trait Log {
    fn extent(&self) -> Extent;
    async fn epoch_end(&self, epoch: LeaderEpoch) -> Result<Option<EpochEnd>>;
    async fn batch_at(&self, offset: KafkaOffset) -> Result<Option<BatchHeader>>;
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Extent {
    pub(crate) start: KafkaOffset,
    pub(crate) end: KafkaOffset,
    /// The leader's.
    pub(crate) epoch: LeaderEpoch,
}

/// The records from `own_from` on are known to exist in only one of the logs. In doubt the result is too low, which
/// costs a copy and loses nothing.
pub(crate) async fn find(ours: &impl Log, theirs: &impl Log, own_from: Option<KafkaOffset>) -> Result<KafkaOffset> {
    let our = ours.extent();
    let their = theirs.extent();
    let limit = our.end.min(their.end).min(own_from.unwrap_or(our.end));
    let nothing_shared = our.start.min(limit);

    let mut epoch = our.epoch.min(their.epoch);
    for _ in 0..STEPS_MAX {
        if epoch.0 < 0 || limit <= our.start {
            break;
        }
        let mut own = ours.epoch_end(epoch).await?.ok_or(Error::Moved)?;
        if own.epoch < epoch {
            // The end for a missing epoch is where its readers continue, which can precede the end of the epoch found.
            own = ours.epoch_end(own.epoch).await?.ok_or(Error::Moved)?;
        }
        let before_own = LeaderEpoch(own.epoch.0 - 1);
        if own.epoch == our.epoch && !has_records(ours, own).await? {
            epoch = before_own;
            continue;
        }

        let other = theirs.epoch_end(own.epoch).await?.ok_or(Error::Moved)?;
        if other.epoch < own.epoch {
            epoch = other.epoch;
            continue;
        }

        let fork = own.end.min(other.end).min(limit);
        if fork <= our.start {
            return Ok(fork);
        }
        if fork <= their.start {
            // They have deleted their epochs with the records.
            return Ok(if own_from.is_some() { fork } else { nothing_shared });
        }
        if !differ_before(ours, theirs, fork).await? {
            return Ok(fork);
        }
        epoch = before_own;
    }
    Ok(nothing_shared)
}

/// Only a leader's own epoch can be listed without any.
async fn has_records(log: &impl Log, last: EpochEnd) -> Result<bool> {
    if last.epoch.0 == 0 {
        return Ok(true);
    }
    Ok(log.epoch_end(LeaderEpoch(last.epoch.0 - 1)).await?.is_none_or(|before| before.end < last.end))
}

/// False also if compaction has removed one of the two batches.
async fn differ_before(ours: &impl Log, theirs: &impl Log, fork: KafkaOffset) -> Result<bool> {
    let last = KafkaOffset(fork.0 - 1);
    let is_comparable =
        |batch: &BatchHeader| batch.base_offset <= last && !is_filler(batch) && batch.leader_epoch != LeaderEpoch::NONE;

    let Some(own) = ours.batch_at(last).await?.filter(is_comparable) else { return Ok(false) };
    let other = theirs.batch_at(last).await?.filter(is_comparable);
    Ok(other.is_some_and(|other| !may_stand_for(&other, &own)))
}

/// Whether the source's first batch at the last offset of `last` fits it. Compaction removes records and whole batches.
pub(crate) fn may_stand_for(found: &BatchHeader, last: &BatchHeader) -> bool {
    if found.base_offset >= last.next_offset() {
        return found.leader_epoch >= last.leader_epoch;
    }
    let place = |it: &BatchHeader| (it.base_offset, it.last_offset(), it.leader_epoch, it.producer_id);
    let is_compacted = found.records_count != last.records_count || found.delete_horizon() != last.delete_horizon();
    place(found) == place(last) && (found.crc == last.crc || is_compacted)
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use futures::FutureExt as _;
    use thalweg_protocol::TimestampMs;
    use thalweg_protocol::records::BatchBuilder;

    use super::*;

    /// A word is a record: its epoch and a letter. `-` is a deleted record. The leader's epoch follows the `/`.
    struct Text(&'static str);

    impl Text {
        fn words(&self) -> impl Iterator<Item = &str> {
            self.0.split('/').next().unwrap().split_whitespace()
        }

        fn epochs(&self) -> impl Iterator<Item = (KafkaOffset, LeaderEpoch)> {
            let numbered = self.words().zip(0..).filter(|(word, _)| *word != "-");
            numbered.map(|(word, offset)| {
                (KafkaOffset(offset), LeaderEpoch(word.trim_end_matches(char::is_alphabetic).parse().unwrap()))
            })
        }
    }

    impl Log for Text {
        fn extent(&self) -> Extent {
            Extent {
                start: KafkaOffset(self.words().filter(|word| *word == "-").count() as i64),
                end: KafkaOffset(self.words().count() as i64),
                epoch: LeaderEpoch(self.0.rsplit("/ ").next().unwrap().parse().unwrap()),
            }
        }

        async fn epoch_end(&self, epoch: LeaderEpoch) -> Result<Option<EpochEnd>> {
            let extent = self.extent();
            let all = || self.epochs().chain([(extent.end, extent.epoch)]);
            let floor = all().map(|(_, own)| own).filter(|own| *own <= epoch).last();
            let end = all().find(|(_, own)| *own > epoch).map_or(extent.end, |(offset, _)| offset);
            // As after a restore or a failover, the readers of an unknown history start again.
            let is_unknown =
                floor.is_some_and(|floor| epoch.0 - floor.0 > 5000) && all().all(|(_, own)| own.0 != epoch.0 + 1);
            let end = if is_unknown { extent.start } else { end };
            Ok(Some(EpochEnd { epoch: floor.unwrap_or(epoch), end }))
        }

        async fn batch_at(&self, offset: KafkaOffset) -> Result<Option<BatchHeader>> {
            let Some((_, epoch)) = self.epochs().find(|(at, _)| *at == offset) else { return Ok(None) };
            let mut builder = BatchBuilder::new().with_base_offset(offset).with_leader_epoch(epoch);
            builder.push(TimestampMs(1), None, self.words().nth(offset.0 as usize).map(str::as_bytes), &[]).unwrap();
            Ok(BatchHeader::parse(&builder.build().unwrap()).ok())
        }
    }

    #[test]
    fn the_fork_is_the_end_of_the_last_shared_record() {
        for (ours, theirs, own_from, fork, situation) in [
            ("0a 0b 0c / 0", "0a 0b 1000x / 1000", Some(2), 2, "a failback"),
            ("0a 1s 1t 1u / 1", "0a 0b 0c / 1000", Some(3), 1, "the old site has lost cached records"),
            ("0a / 1", "0a 0b / 1000", Some(2), 1, "and has written no others"),
            ("0a 2b 2c / 2", "0a 1x 1y / 1000", None, 1, "each has an epoch that the other lacks"),
            ("0a 1000x / 1000", "0a 0b 0c / 0", Some(1), 1, "a rehearsal"),
            ("0a 0b 0c / 1000", "0a 0b 1000x 1000y / 1000", None, 2, "a second standby that was further"),
            ("0a 1000s / 1000", "0a 1000x / 1000", None, 1, "two promoted standbys"),
            ("0a 0b 30000s / 30000", "0a 0b 20000x / 20000", None, 2, "two standbys that have failed over"),
            ("0a 0b / 0", "0x 0y / 0", None, 0, "nothing in common"),
            ("0a 0b 0c / 0", "- - - - 1000x / 1000", Some(2), 2, "the source has deleted the shared part"),
            ("- 0b 0c / 0", "- - - - 1000x / 1000", None, 1, "and its end is unknown"),
            ("- - - 0d / 0", "0a 1000x / 1000", Some(1), 1, "this cluster has deleted it"),
        ] {
            let found = find(&Text(ours), &Text(theirs), own_from.map(KafkaOffset)).now_or_never().unwrap();
            assert_eq!(found.unwrap(), KafkaOffset(fork), "{situation}");
        }
    }
}
