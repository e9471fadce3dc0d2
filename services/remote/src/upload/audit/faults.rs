//! Decides the consequences of an unreadable object. Sans-IO.

use std::ops::Range;

use thalweg_protocol::KafkaOffset;
use thalweg_raft_types::remote::Extent;
use thalweg_replica::orders::remote::Standing;

use crate::Error;

/// An audit stops looking for a partition's lost segments at this number.
const LOSSES_MAX: u64 = 100;

pub(super) struct Fault {
    pub(super) extent: Extent,
    pub(super) error: Error,
}

/// The readable offsets of a faulty extent. Either range may be empty.
pub(super) struct Remedy {
    pub(super) lost: Range<KafkaOffset>,
    pub(super) to_upload: Range<KafkaOffset>,
}

impl Remedy {
    pub(super) fn of(extent: &Extent, leader: &Standing, has_keys: bool) -> Self {
        let end = extent.next_offset().min(leader.end);
        let start = extent.base_offset().max(leader.log_start).min(end);
        // A node that lacks its key file must not turn encrypted objects into plain ones.
        let would_expose = extent.key() != 0 && !has_keys;
        let border = if would_expose { end } else { leader.local_start.clamp(start, end) };
        Self { lost: start..border, to_upload: border..end }
    }
}

/// A partition's unreadable segments that its leader cannot upload again.
#[derive(Clone, Default)]
pub(in crate::upload) struct Losses {
    pub(super) count: u64,
    /// From the first of them to the last.
    pub(super) offsets: Range<KafkaOffset>,
    pub(super) first_reason: String,
}

impl Losses {
    pub(super) fn add(&mut self, offsets: Range<KafkaOffset>, error: &Error) {
        if self.count == 0 {
            self.offsets = offsets.clone();
            self.first_reason = error.to_string();
        }
        self.offsets.start = self.offsets.start.min(offsets.start);
        self.offsets.end = self.offsets.end.max(offsets.end);
        self.count += 1;
    }

    pub(super) const fn is_full(&self) -> bool {
        self.count >= LOSSES_MAX
    }
}

#[cfg(test)]
mod tests {
    use thalweg_raft_types::remote::RemoteSegment;

    use super::*;

    /// The lost offsets, and those to upload, of a log that starts at 10 and is local from 20 on.
    fn remedy(offsets: Range<i64>, has_keys: bool) -> [Range<i64>; 2] {
        let leader = Standing {
            log_start: KafkaOffset(10),
            local_start: KafkaOffset(20),
            end: KafkaOffset(40),
            ..Standing::default()
        };
        let segment = RemoteSegment {
            base_offset: KafkaOffset(offsets.start),
            next_offset: KafkaOffset(offsets.end),
            key: 7,
            ..RemoteSegment::default()
        };
        let remedy = Remedy::of(&Extent::Segment(segment), &leader, has_keys);
        [remedy.lost, remedy.to_upload].map(|range| range.start.0..range.end.0)
    }

    #[test]
    fn the_local_offsets_are_uploaded_and_the_others_are_lost() {
        assert_eq!(remedy(0..5, true), [5..5, 5..5]);
        assert_eq!(remedy(5..15, true), [10..15, 15..15]);
        assert_eq!(remedy(15..25, true), [15..20, 20..25]);
        assert_eq!(remedy(25..30, true), [25..25, 25..30]);
    }

    #[test]
    fn a_node_without_keys_replaces_no_encrypted_object() {
        assert_eq!(remedy(25..30, false), [25..30, 30..30]);
    }
}
