//! A partition's part in a link: as a mirror, as a promoted one, or as a fenced source.

use std::ops::Range;

use bytes::{Bytes, BytesMut};
use thalweg_coordinator::{MonotonicMs, Now};
use thalweg_messages::link::{Stage, Stop};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::records::{BatchHeader, FILLER_OFFSETS_MAX, Marker, ProduceRejection, control, filler, stamp};
use thalweg_protocol::{KafkaOffset, ProducerEpoch, ProducerId, TimestampMs};
use thalweg_storage::log::LogConfig;
use thalweg_storage::log::producers::MIRRORED;

use super::{ACKS_ALL, AppendError, Host, Partition};
use crate::orders::OrderError;

/// For this long a fenced topic lets producers retry, so that they can be pointed at the other cluster.
const FENCE_RETRY_MS: i64 = 5 * 60_000;
/// Each filler of a wider gap takes a segment of its own.
const GAP_OFFSETS_MAX: i64 = 4096 * FILLER_OFFSETS_MAX as i64;

impl From<AppendError> for OrderError {
    fn from(error: AppendError) -> Self {
        match error {
            AppendError::Propose(error @ thalweg_raft::ProposeError::TooMuchUncommitted) => {
                Self::Unavailable(error.to_string())
            }
            _ => Self::Moved,
        }
    }
}

impl Partition {
    /// `None` unless a link copies the topic, or has promoted it.
    pub fn stage(&self) -> Option<Stage> {
        self.mirror.as_ref().map(|mirror| mirror.stage)
    }

    /// Whether only a link may change the records.
    pub fn is_mirror(&self) -> bool {
        self.stage().is_some_and(|stage| stage != Stage::Promoted)
    }

    /// Whether the link copies the partition again, and has yet to reach this offset.
    pub fn is_recopying_to(&self, offset: KafkaOffset) -> bool {
        let Some(mirror) = self.mirror.as_ref().filter(|_| self.is_mirror()) else { return false };
        let recopy_end = mirror.partitions.get(self.index() as usize).and_then(|known| known.recopy_end);
        recopy_end.is_some_and(|end| self.log.borrow().next_offset() < offset && offset.0 <= end)
    }

    /// Whether a fence keeps producers out, and all their earlier records are committed.
    pub(crate) fn is_fenced_off(&self) -> bool {
        let log = self.log.borrow();
        self.fence.is_some() && log.committed_offset() == log.next_offset()
    }

    /// A mirror keeps what its source keeps, and what a rewind may need.
    pub(super) fn held_for_link(&self, mut config: LogConfig) -> LogConfig {
        if let Some(mirror) = self.mirror.as_ref().filter(|_| self.is_mirror()) {
            let settled_end = mirror.partitions.get(self.index() as usize).map_or(0, |known| known.settled_end);
            config.has_bulk_appends = true;
            config.delete_enabled &= !mirror.follows_start && mirror.stage.is_copying();
            if mirror.has_cuts || mirror.stage == Stage::Returning {
                config.compact_before = settled_end;
            }
        }
        config
    }

    /// Refuses a producer's batch. During a switch the error is retriable, so that running producers outlast it.
    pub(super) fn check_linked(&mut self, records: &Bytes, now: Now) -> Result<(), ProduceRejection> {
        let refuse = |may_retry, reason: String| {
            let code = if may_retry { ErrorCode::LeaderNotAvailable } else { ErrorCode::PolicyViolation };
            Err(ProduceRejection::new(code, reason))
        };
        if let Some(fence) = &self.fence {
            let reason = format!("the topic is fenced: link `{}` has moved it to another cluster", fence.link);
            let until = *self.fence_retries_until.get_or_insert_with(|| retry_deadline(TimestampMs(fence.at_ms), now));
            return refuse(now.monotonic < until, reason);
        }
        let Some(mirror) = &self.mirror else { return Ok(()) };
        let (link, log) = (&mirror.link, self.log.borrow());
        match mirror.stage {
            Stage::Returning | Stage::Following => refuse(
                false,
                format!("the topic is a read-only mirror of link `{link}`; write to its source, or promote it"),
            ),
            Stage::Promoted => {
                let producer = BatchHeader::parse(records).ok().and_then(|it| log.producers().get(it.producer_id));
                match producer.is_some_and(|it| it.is_mirrored() && it.transaction_first_offset.is_some()) {
                    true => {
                        refuse(true, "the producer's transaction in the source cluster is being aborted".to_owned())
                    }
                    false => Ok(()),
                }
            }
            stage => refuse(true, format!("link `{link}` is {} the topic", stage.name())),
        }
    }

    pub(crate) fn check_appendable(&self, core: &impl Host) -> Result<(), OrderError> {
        self.check_writable(core, ACKS_ALL).map_err(|rejection| match rejection.code {
            ErrorCode::NotLeaderOrFollower => OrderError::Moved,
            _ => OrderError::Unavailable(rejection.message),
        })
    }

    /// Appends a source's batch as it is. The leader's epoch must be above the batch's.
    pub(crate) fn append_mirrored(&mut self, core: &impl Host, batch: Bytes) -> Result<(), OrderError> {
        let end = self.log.borrow().next_offset();
        let header =
            self.log.borrow().check_mirrored(&batch).map_err(|problem| Stop::Invalid { offset: end.0, problem })?;
        let is_known = !header.has_producer_id() || self.log.borrow().producers().get(header.producer_id).is_some();
        if !is_known && !core.has_room_for_producer() {
            let why = "the node has no memory for more idempotent producers; raise thalweg.state.memory.bytes";
            return Err(OrderError::Unavailable(why.to_owned()));
        }
        if header.base_offset < end {
            return Err(OrderError::Moved);
        }
        self.fill_to(core, header.base_offset)?;
        core.note_produced(self.group, batch.len() as u64, header.records_count.unsigned_abs().into());
        self.propose_stamped(core, batch, None)?;
        Ok(())
    }

    pub(crate) fn fill_to(&mut self, core: &impl Host, offset: KafkaOffset) -> Result<(), OrderError> {
        let (mut end, epoch) = (self.log.borrow().next_offset(), self.log.borrow().filler_epoch());
        if offset.since(end) > GAP_OFFSETS_MAX {
            return Err(Stop::Invalid { offset: offset.0, problem: format!("it follows offset {end}") }.into());
        }
        while end < offset {
            self.propose_stamped(core, filler(end, offset, epoch), None)?;
            end = self.log.borrow().next_offset();
        }
        Ok(())
    }

    /// Ends the transactions that were open when the topic was promoted.
    pub(crate) fn abort_mirrored(&mut self, core: &impl Host, now: TimestampMs) -> Result<(), OrderError> {
        let open = self.log.borrow().mirrored_transactions();
        for (producer, epoch) in open {
            self.check_appendable(core)?;
            self.lead_append(core, abort_marker(producer, epoch, now)?)?;
        }
        Ok(())
    }

    /// Ends the open transactions with markers that take the place of the source's deleted records.
    pub(crate) fn abort_within(
        &mut self,
        core: &impl Host,
        gap: Range<i64>,
        now: TimestampMs,
    ) -> Result<(), OrderError> {
        if self.log.borrow().next_offset().0 != gap.start {
            return Err(OrderError::Moved);
        }
        let open = self.log.borrow().mirrored_transactions();
        for ((producer, epoch), offset) in open.into_iter().zip(gap) {
            self.check_appendable(core)?;
            let mut marker = abort_marker(producer, epoch, now)?;
            stamp(&mut marker, KafkaOffset(offset), self.log.borrow().filler_epoch());
            self.append_mirrored(core, marker.freeze())?;
        }
        Ok(())
    }
}

/// With its coordinator epoch, the producer still counts as mirrored.
fn abort_marker(producer: ProducerId, epoch: ProducerEpoch, now: TimestampMs) -> Result<BytesMut, OrderError> {
    let marker = control::marker_batch(Marker::Abort, MIRRORED, producer, epoch, now);
    marker.map(BytesMut::from).map_err(|error| OrderError::Unavailable(error.to_string()))
}

/// The end of a fence's time for retries. A date in the future counts as the present (ADR 0048).
fn retry_deadline(fenced_at: TimestampMs, now: Now) -> MonotonicMs {
    let age_ms = now.agreed_date().map_or(0, |date| date.0.saturating_sub(fenced_at.0));
    now.monotonic.plus(FENCE_RETRY_MS - age_ms.clamp(0, FENCE_RETRY_MS))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fence_leaves_the_rest_of_its_time_for_retries() {
        let left_ms = |age_ms, is_agreed| {
            let now = Now { monotonic: MonotonicMs(7), date: TimestampMs(age_ms), is_agreed };
            retry_deadline(TimestampMs(0), now).since(now.monotonic)
        };
        assert_eq!(left_ms(1000, true), FENCE_RETRY_MS - 1000);
        assert_eq!(left_ms(2 * FENCE_RETRY_MS, true), 0);
        assert_eq!(left_ms(2 * FENCE_RETRY_MS, false), FENCE_RETRY_MS);
        assert_eq!(left_ms(-FENCE_RETRY_MS, true), FENCE_RETRY_MS);
    }
}
