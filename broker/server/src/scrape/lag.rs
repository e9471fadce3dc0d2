//! Measures the records after committed offsets. The coordinator asks each partition's leader.

use std::rc::Rc;
use std::time::{Duration, Instant};

use thalweg_admin::groups::lag::{missed, unread, waits_at};
use thalweg_cluster::peer::ask_peer;
use thalweg_cluster::requests::lag::{Backlog, Position};
use thalweg_cluster::requests::{PeerRequest, PeerResponse};
use thalweg_model::CoreId;
use thalweg_model::limits::PEER_ANSWER_TIME_MAX;
use thalweg_protocol::records::BatchHeader;
use thalweg_protocol::{KafkaOffset, NodeId, TimestampMs};
use thalweg_raft_types::GroupId;
use thalweg_reactor::{join_all, within, yield_now};
use thalweg_replica::collections::Grouped;
use thalweg_storage::log::{LogRef, find_remote_segment, read};

use super::per_core::ITEMS_PER_STEP;
use crate::cores::Core;
use crate::metrics::recorder::Timestamps;

const POSITIONS_PER_REQUEST: usize = 1024;

/// A core reads timestamps for one request for this time. The other positions get a lag without an age.
const READ_TIME_MAX: Duration = Duration::from_secs(1);

/// A scrape waits this long for a page of a list of remote segments. A later scrape finds it in the cache.
const PAGE_TIME_MAX: Duration = Duration::from_millis(100);

/// The search for the first record gives up after this many batches without one, such as transaction markers.
const SKIPPED_BATCHES_MAX: usize = 16;

const TIMESTAMPS_KEPT_MAX: usize = 1 << 15;

/// Asks a leader. Omits the positions that it does not serve, and all that remain after a failure.
pub(super) async fn backlogs_on(core: &Core, node: NodeId, positions: &[Position]) -> Vec<(Position, Backlog)> {
    let mut found = Vec::with_capacity(positions.len());
    for some in positions.chunks(POSITIONS_PER_REQUEST).map(<[_]>::to_vec) {
        if node == core.shared.config.node_id {
            found.extend(backlogs_here(core, some).await);
            continue;
        }
        let reply = ask_peer(core, node, PeerRequest::Backlogs(some), PEER_ANSWER_TIME_MAX).await;
        let Ok(PeerResponse::Backlogs(backlogs)) = reply else { break };
        found.extend(backlogs);
    }
    found
}

/// Measures the positions in the partitions that this node leads.
pub(crate) async fn backlogs_here(core: &Core, positions: Vec<Position>) -> Vec<(Position, Backlog)> {
    let mut by_owner = Grouped::<CoreId, Position>::default();
    for position in positions {
        by_owner.push(core.owner(GroupId(position.group)), position);
    }
    let asked = by_owner.into_iter().map(|(owner, positions)| core.on(owner, |core| measure_all(core, positions)));
    join_all(asked).await.into_iter().flatten().flatten().collect()
}

async fn measure_all(core: Core, positions: Vec<Position>) -> Vec<(Position, Backlog)> {
    let deadline = Instant::now() + READ_TIME_MAX;
    let mut found = Vec::with_capacity(positions.len());
    for step in positions.chunks(ITEMS_PER_STEP) {
        yield_now().await;
        for position in step {
            found.extend(measure(&core, *position, deadline).await.map(|backlog| (*position, backlog)));
        }
    }
    found
}

async fn measure(core: &Core, position: Position, deadline: Instant) -> Option<Backlog> {
    let group = GroupId(position.group);
    let (log, stable) = core.with_partition(group, |partition| {
        partition.serves().then(|| (Rc::clone(&partition.log), partition.last_stable_offset()))
    })??;
    let start = log.borrow().log_start_offset();
    let unread = unread(position.offset, start.0..log.borrow().high_watermark().0);
    let (from, end) = (KafkaOffset(unread.start), KafkaOffset(unread.end));
    let records = end.since(from).unsigned_abs();
    if position.offset == Position::UNCOMMITTED {
        return Some(Backlog { records, age_ms: 0, deleted: 0, awaits_transaction: false });
    }

    let timestamp =
        if from < end { timestamp_at(&core.recorder.timestamps, &log, from, end, deadline).await } else { None };
    let age_ms = timestamp.filter(|at| at.0 >= 0).map_or(0, |at| core.wall_clock().0 - at.0);
    Some(Backlog {
        records,
        age_ms: u64::try_from(age_ms).unwrap_or(0),
        deleted: missed(position.offset, start.0).end.abs_diff(position.offset),
        awaits_transaction: stable < end && waits_at(position.offset, stable.0),
    })
}

async fn timestamp_at(
    timestamps: &Timestamps,
    log: &LogRef,
    from: KafkaOffset,
    end: KafkaOffset,
    deadline: Instant,
) -> Option<TimestampMs> {
    let key = (log.borrow().group(), from);
    if let Some(known) = timestamps.borrow().get(&key) {
        return Some(*known);
    }
    if Instant::now() >= deadline {
        return None;
    }
    let timestamp = read_timestamp(log, from, end).await?;
    let mut known = timestamps.borrow_mut();
    if known.len() >= TIMESTAMPS_KEPT_MAX {
        known.clear();
    }
    known.insert(key, timestamp);
    Some(timestamp)
}

/// The timestamp of the first batch with records. A consumer that stands before a final marker has read everything.
async fn read_timestamp(log: &LogRef, mut from: KafkaOffset, end: KafkaOffset) -> Option<TimestampMs> {
    for _ in 0..SKIPPED_BATCHES_MAX {
        // A scrape reads no remote records. The segment's newest record is at most as old as the wanted one.
        if log.borrow().remote_segment_for(from).is_some() {
            let found = within(PAGE_TIME_MAX, find_remote_segment(log, from)).await?;
            return found.ok()?.map(|segment| segment.max_timestamp);
        }
        let header = BatchHeader::parse(read(log, from, end, 1).await.ok()?.batches.first()?).ok()?;
        if header.records_count > 0 && !header.attributes.is_control() {
            return Some(header.max_timestamp);
        }
        from = header.next_offset();
    }
    None
}
