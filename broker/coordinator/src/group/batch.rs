//! Builds record batches from a group's changes, within their limits.

use bytes::Bytes;
use thalweg_protocol::records::BatchBuilder;
use thalweg_protocol::{ProducerEpoch, ProducerId, TimestampMs};

use super::append::Change;
use super::record::Record;
use super::{ErrorCode, record_codec};
use crate::batch::{self, TOMBSTONE_BYTES};

/// The size of an offset's value besides its metadata, at most.
const OFFSET_VALUE_BYTES: usize = 64;

#[derive(Clone, Copy, Debug)]
pub(crate) struct BatchLimits {
    /// For the records that hold a client's input.
    pub(crate) from_client_bytes: usize,
    /// For a whole batch, if it is higher.
    pub(crate) derived_bytes: usize,
}

/// Builds one batch of all changes. `producer` is set for transactional records.
pub(crate) fn of_changes(
    producer: Option<(ProducerId, ProducerEpoch)>,
    changes: &[Change],
    limits: BatchLimits,
    now: TimestampMs,
) -> Result<Bytes, ErrorCode> {
    let all = || changes.iter().map(Change::to_record);
    if let Ok(batch) = build(producer, all(), limits.from_client_bytes, now) {
        return Ok(batch);
    }

    let from_client: Vec<&Change> = changes.iter().filter(|change| change.is_from_client()).collect();
    // The upgrade of a classic group writes all its members, and each was accepted on its own.
    for input in from_client.chunk_by(|change, _| !matches!(change, Change::Modern { .. })) {
        build(producer, input.iter().copied().map(largest_input), limits.from_client_bytes, now)?;
    }
    build(producer, all(), limits.derived_bytes, now)
}

/// The change's record. One of a classic group keeps only its largest member, because each was accepted on its own.
fn largest_input(change: &Change) -> Record {
    let mut record = change.to_record();
    if let Record::Group(_, Some(group)) = &mut record {
        let members = std::mem::take(&mut group.members).into_iter();
        group.members.extend(members.max_by_key(|member| member.subscription.len() + member.assignment.len()));
    }
    record
}

/// Divides offsets and tombstones into parts of about `size_bytes`. The records of a group other than its offsets stay
/// together, because the group cannot be loaded from some of them.
pub(crate) fn split(changes: Vec<Change>, size_bytes: usize) -> Vec<Vec<Change>> {
    let mut parts = Vec::new();
    let mut part: Vec<Change> = Vec::new();
    let mut part_bytes = 0;

    for change in changes {
        let may_end = |last: &Change| {
            matches!(last, Change::Offset { .. } | Change::HeldOffset { .. }) || last.group() != change.group()
        };
        if part_bytes >= size_bytes && part.last().is_some_and(may_end) {
            parts.push(std::mem::take(&mut part));
            part_bytes = 0;
        }

        part_bytes += TOMBSTONE_BYTES + change.group().len();
        part_bytes += match &change {
            Change::Offset { key, value: None } => key.topic.len(),
            Change::Offset { key, value: Some(value) } | Change::HeldOffset { key, value, .. } => {
                key.topic.len() + OFFSET_VALUE_BYTES + value.metadata.len()
            }
            _ => 0,
        };
        part.push(change);
    }
    parts.push(part);
    parts
}

/// See [`batch::build`].
pub(crate) fn build(
    producer: Option<(ProducerId, ProducerEpoch)>,
    records: impl Iterator<Item = Record>,
    size_max_bytes: usize,
    now: TimestampMs,
) -> Result<Bytes, ErrorCode> {
    // Kafka's group coordinator writes a base sequence of 0, though there is no producer id.
    let builder = match producer {
        None => BatchBuilder::new().with_producer(ProducerId::NONE, ProducerEpoch(-1), 0),
        Some((id, epoch)) => BatchBuilder::new().with_producer(id, epoch, 0).transactional(),
    };
    batch::build(builder, records.map(|record| record_codec::encode(&record)), size_max_bytes, now)
}
