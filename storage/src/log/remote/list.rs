//! The replicated list of a partition's remote segments. Sans-IO.

use bytes::{Buf as _, BufMut as _};
use thalweg_protocol::{KafkaOffset, LeaderEpoch};
use thalweg_raft_types::remote::{RemoteChange, SegmentList, put_epochs, take_epochs};

use crate::types::RaftIndex;

const IS_RESTORED: u8 = 4;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Tiering {
    #[default]
    Never = 0,
    /// Replicas may delete what the store has.
    On = 1,
    /// They may have done so.
    Ended = 2,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RemoteList {
    segments: SegmentList,
    pub tiering: Tiering,
    pub is_restored: bool,
    /// The last entry that the list includes.
    pub(in crate::log) applied: RaftIndex,
    /// The leader epochs that begin before the local start, which Raft's terms no longer tell.
    pub(in crate::log) epochs: Vec<(LeaderEpoch, KafkaOffset)>,
}

impl RemoteList {
    /// The list of a partition that a recovery continues from the store.
    pub fn recovered(
        segments: SegmentList,
        tiering: Tiering,
        epochs: Vec<(LeaderEpoch, KafkaOffset)>,
        applied: RaftIndex,
    ) -> Self {
        Self { segments, tiering, is_restored: true, applied, epochs }
    }

    /// The last entry that the list includes.
    pub fn applied(&self) -> RaftIndex {
        self.applied
    }

    pub fn is_empty(&self) -> bool {
        self.segments.is_empty()
    }

    /// Whether no entry has concerned the list.
    pub fn is_unused(&self) -> bool {
        self.applied == RaftIndex::ZERO
    }

    /// Whether a replica may lack records that the list has.
    pub fn may_have_sole_copies(&self) -> bool {
        self.is_restored || self.tiering != Tiering::Never
    }

    pub fn segments(&self) -> &SegmentList {
        &self.segments
    }

    pub fn size_bytes(&self) -> u64 {
        self.segments.size_bytes()
    }

    /// The offset after the last segment, or 0.
    pub fn end(&self) -> KafkaOffset {
        self.segments.end()
    }

    /// Every change applies to every list, so replicas cannot disagree about one.
    pub(super) fn apply(&mut self, index: RaftIndex, change: RemoteChange) {
        self.applied = index;
        match change {
            RemoteChange::Add(added) => self.segments.splice(added.into()),
            RemoteChange::Splice(added) => self.segments.splice(added),
            RemoteChange::Truncate(offset) => self.segments.truncate(offset),
            RemoteChange::Tiering(true) => self.tiering = Tiering::On,
            RemoteChange::Tiering(false) => self.tiering = Tiering::Ended,
            RemoteChange::Restored { epochs, .. } => (self.is_restored, self.epochs) = (true, epochs),
        }
    }

    /// Follows a log that now ends at `offset`, with its last stable offset.
    pub(in crate::log) fn rewind(&mut self, offset: KafkaOffset, stable: KafkaOffset) {
        self.segments.truncate(offset);
        self.epochs.retain(|(_, first)| *first < offset);
        self.segments.cap_stable_offsets(stable);
    }

    /// Follows a committed log start.
    pub(in crate::log) fn forget_before(&mut self, offset: KafkaOffset) {
        self.segments.forget_before(offset);
        self.epochs.drain(..self.epochs.partition_point(|(_, first)| *first <= offset).saturating_sub(1));
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        out.put_u64_le(self.applied.0);
        out.put_u8(self.tiering as u8 | if self.is_restored { IS_RESTORED } else { 0 });
        put_epochs(&self.epochs, &mut out);
        self.segments.put(&mut out);
        out
    }

    /// Leaves the bytes after the list in `data`.
    pub fn decode(data: &mut &[u8]) -> Option<Self> {
        let (applied, flags) = (RaftIndex(data.try_get_u64_le().ok()?), data.try_get_u8().ok()?);
        let tiering = *[Tiering::Never, Tiering::On, Tiering::Ended].get(usize::from(flags & !IS_RESTORED))?;
        let epochs = take_epochs(data)?;
        let segments = SegmentList::take(data)?;
        let is_restored = flags & IS_RESTORED != 0;
        Some(Self { segments, tiering, is_restored, applied, epochs })
    }
}

#[cfg(test)]
mod tests {
    use thalweg_raft_types::remote::RemoteSegment;

    use super::*;

    /// Each offset has ten bytes.
    fn add(list: &mut RemoteList, base: i64, next: i64) -> (Vec<(i64, i64)>, u64) {
        let (base_offset, next_offset, size_bytes) = (KafkaOffset(base), KafkaOffset(next), 10 * (next - base) as u32);
        let segment = RemoteSegment { base_offset, next_offset, size_bytes, ..RemoteSegment::default() };
        list.apply(list.applied.next(), RemoteChange::Add(vec![segment]));
        assert_eq!(RemoteList::decode(&mut list.encode().as_slice()).as_ref(), Some(&*list));
        let ranges = list.segments.walk().map(|extent| (extent.base_offset().0, extent.next_offset().0));
        (ranges.collect(), list.size_bytes())
    }

    /// Situations 10 and 13.
    #[test]
    fn overlapping_uploads_count_once() {
        let list = &mut RemoteList::default();
        add(list, 0, 10);
        assert_eq!(add(list, 10, 20), (vec![(0, 10), (10, 20)], 200));
        assert_eq!(add(list, 15, 30), (vec![(0, 10), (10, 15), (15, 30)], 300));
        assert_eq!(add(list, 0, 20), (vec![(0, 20), (20, 30)], 300));
        assert_eq!(add(list, 40, 50), (vec![(40, 50)], 100));
        assert_eq!(add(list, 0, 10), (vec![(40, 50)], 100));
        list.forget_before(KafkaOffset(50));
        assert_eq!((list.is_empty(), list.size_bytes()), (true, 0));
    }
}
