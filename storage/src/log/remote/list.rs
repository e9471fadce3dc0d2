//! The replicated list of a partition's remote segments. Sans-IO.

use std::collections::VecDeque;

use bytes::{Buf as _, BufMut as _};
use thalweg_protocol::{KafkaOffset, LeaderEpoch};
use thalweg_raft_types::remote::{RemoteChange, RemoteSegment, put_epochs, take_epochs};

use crate::types::RaftIndex;

const END: KafkaOffset = KafkaOffset(i64::MAX);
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
    /// Each begins where the one before it ends.
    segments: VecDeque<RemoteSegment>,
    size_bytes: u64,
    pub tiering: Tiering,
    pub is_restored: bool,
    /// The last entry that the list includes.
    pub(in crate::log) applied: RaftIndex,
    /// The leader epochs that begin before the local start, which Raft's terms no longer tell.
    pub(in crate::log) epochs: Vec<(LeaderEpoch, KafkaOffset)>,
}

impl RemoteList {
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

    pub fn segments(&self) -> &VecDeque<RemoteSegment> {
        &self.segments
    }

    pub fn size_bytes(&self) -> u64 {
        self.size_bytes
    }

    /// The offset after the last segment, or 0.
    pub fn end(&self) -> KafkaOffset {
        self.segments.back().map_or(KafkaOffset::ZERO, |last| last.next_offset)
    }

    /// The segments that end after `offset`.
    pub fn from(&self, offset: KafkaOffset) -> impl Iterator<Item = &RemoteSegment> + use<'_> {
        self.segments.range(self.segments.partition_point(|segment| segment.next_offset <= offset)..)
    }

    /// Every change applies to every list, so replicas cannot disagree about one.
    pub(super) fn apply(&mut self, index: RaftIndex, change: RemoteChange) {
        self.applied = index;
        match change {
            RemoteChange::Add(added) => self.add(added),
            RemoteChange::Truncate(offset) => self.truncate(offset),
            RemoteChange::Tiering(true) => self.tiering = Tiering::On,
            RemoteChange::Tiering(false) => self.tiering = Tiering::Ended,
            RemoteChange::Restored { epochs, .. } => (self.is_restored, self.epochs) = (true, epochs),
        }
    }

    fn add(&mut self, added: Vec<RemoteSegment>) {
        let Some((from, up_to)) = added.first().zip(added.last()).map(|(a, z)| (a.base_offset, z.next_offset)) else {
            return;
        };
        if self.segments.front().is_some_and(|first| up_to < first.base_offset) {
            return;
        }
        let later: Vec<_> = self.from(up_to).filter_map(|segment| segment.within(up_to, END)).collect();
        // A leader leaves a hole only before the log start.
        self.truncate(if from > self.end() { KafkaOffset::ZERO } else { from });
        added.into_iter().chain(later).for_each(|segment| self.push(segment));
    }

    fn push(&mut self, segment: RemoteSegment) {
        self.size_bytes += u64::from(segment.size_bytes);
        self.segments.push_back(segment);
    }

    fn truncate(&mut self, offset: KafkaOffset) {
        while let Some(last) = self.segments.back().copied().filter(|last| last.next_offset > offset) {
            self.segments.pop_back();
            self.size_bytes -= u64::from(last.size_bytes);
            last.within(KafkaOffset::ZERO, offset).into_iter().for_each(|rest| self.push(rest));
        }
    }

    /// Follows a log that now ends at `offset`, with its last stable offset.
    pub(in crate::log) fn rewind(&mut self, offset: KafkaOffset, stable: KafkaOffset) {
        self.truncate(offset);
        self.epochs.retain(|(_, first)| *first < offset);
        for segment in self.segments.iter_mut().rev().take_while(|segment| segment.next_offset > stable) {
            segment.stable_offset = segment.stable_offset.min(stable);
        }
    }

    /// Follows a committed log start.
    pub(in crate::log) fn forget_before(&mut self, offset: KafkaOffset) {
        let count = self.segments.partition_point(|segment| segment.next_offset <= offset);
        self.size_bytes -= self.segments.drain(..count).map(|segment| u64::from(segment.size_bytes)).sum::<u64>();
        self.epochs.drain(..self.epochs.partition_point(|(_, first)| *first <= offset).saturating_sub(1));
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        out.put_u64_le(self.applied.0);
        out.put_u8(self.tiering as u8 | if self.is_restored { IS_RESTORED } else { 0 });
        put_epochs(&self.epochs, &mut out);
        RemoteSegment::put_list(self.segments.iter(), &mut out);
        out
    }

    /// Leaves the bytes after the list in `data`.
    pub fn decode(data: &mut &[u8]) -> Option<Self> {
        let (applied, flags) = (RaftIndex(data.try_get_u64_le().ok()?), data.try_get_u8().ok()?);
        let tiering = *[Tiering::Never, Tiering::On, Tiering::Ended].get(usize::from(flags & !IS_RESTORED))?;
        let (epochs, segments) = (take_epochs(data)?, RemoteSegment::take_list(data)?);
        let size_bytes = segments.iter().map(|segment| u64::from(segment.size_bytes)).sum();
        let is_restored = flags & IS_RESTORED != 0;
        Some(Self { segments: segments.into(), size_bytes, tiering, is_restored, applied, epochs })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each offset has ten bytes.
    fn add(list: &mut RemoteList, base: i64, next: i64) -> (Vec<(i64, i64)>, u64) {
        let (base_offset, next_offset, size_bytes) = (KafkaOffset(base), KafkaOffset(next), 10 * (next - base) as u32);
        let segment = RemoteSegment { base_offset, next_offset, size_bytes, ..RemoteSegment::default() };
        list.apply(list.applied.next(), RemoteChange::Add(vec![segment]));
        assert_eq!(RemoteList::decode(&mut list.encode().as_slice()).as_ref(), Some(&*list));
        (list.segments.iter().map(|it| (it.base_offset.0, it.next_offset.0)).collect(), list.size_bytes)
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
