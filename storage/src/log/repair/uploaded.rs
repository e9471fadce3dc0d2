//! The remote store as the last source of a repair. Each replica applies local retention by its own segments, so the
//! peers may have deleted a range that this one still has.

use thalweg_protocol::records::batches;
use thalweg_protocol::{KafkaOffset, TimestampMs};

use super::message::{RepairAnswer, RepairRequest};
use crate::error::StorageError;
use crate::log::LogRef;
use crate::log::remote::read::block;
use crate::log::remote::{Tiering, find_remote_segment};

/// Reads the first batches of the range. The answer ends at any trace of compaction, because an object does not tell
/// which tombstones were purged.
pub(crate) async fn read_uploaded(log: &LogRef, request: RepairRequest) -> Result<RepairAnswer, StorageError> {
    let nothing = RepairAnswer::nothing(request);
    if log.borrow().remote.tiering != Tiering::On {
        return Ok(nothing);
    }

    let from = request.from.max(log.borrow().log_start);
    let Some(segment) = find_remote_segment(log, from).await? else { return Ok(nothing) };
    let Some((bytes, _)) = block(log, segment, from, TimestampMs::NONE, false).await? else { return Ok(nothing) };

    let mut up_to = from;
    let mut size_bytes = 0;
    for batch in batches(&bytes).map_while(Result::ok) {
        let header = batch.header;
        let is_whole = header.next_offset().since(header.base_offset) == i64::from(header.records_count);
        if up_to >= request.up_to || header.base_offset > up_to || !is_whole {
            break;
        }
        up_to = header.next_offset();
        size_bytes += header.size_bytes();
    }

    let first_damaged = KafkaOffset(i64::MAX);
    Ok(RepairAnswer { from, up_to, first_damaged, batches: bytes.slice(..size_bytes), ..nothing })
}
