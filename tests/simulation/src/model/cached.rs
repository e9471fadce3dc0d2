//! The promise of write caching, within one history: a batch that a leader acknowledged or served before its commit is
//! lost only if a majority of its voters crashed before they had written it.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use thalweg_protocol::records::BatchHeader;
use thalweg_protocol::{NodeId, ProducerId};
use thalweg_raft_types::{LogEntry, RaftIndex, Term};

type Position = (RaftIndex, Term);

#[derive(Clone, Default)]
pub(super) struct Cached {
    /// The exposed batches whose fate is open, each with its voters.
    pending: BTreeMap<Position, (Bytes, Vec<NodeId>)>,
    /// The hosts that crashed while an entry was only in their memory.
    dropped: BTreeMap<Position, BTreeSet<NodeId>>,
    /// The exposed batches that other entries replaced.
    pub(super) lost: BTreeMap<Position, Bytes>,
}

impl Cached {
    pub(super) fn expose(&mut self, entry: LogEntry, voters: &[NodeId]) {
        if !self.lost.contains_key(&(entry.index, entry.term)) {
            self.pending.entry((entry.index, entry.term)).or_insert_with(|| (entry.data, voters.to_vec()));
        }
    }

    pub(super) fn drop_from(&mut self, host: NodeId, positions: Vec<Position>) {
        positions.into_iter().for_each(|position| _ = self.dropped.entry(position).or_default().insert(host));
    }

    fn is_forfeit(&self, position: &Position, voters: &[NodeId]) -> bool {
        let dropped = self.dropped.get(position).into_iter().flatten();
        dropped.filter(|host| voters.contains(host)).count() > voters.len() / 2
    }

    /// Settles the batches that a committed entry decides. Returns true if the entry is one of them.
    pub(super) fn commit(&mut self, entry: &LogEntry) -> Result<bool, String> {
        let was_exposed = self.pending.remove(&(entry.index, entry.term)).is_some();
        let is_replaced =
            |(index, term): &Position| *index == entry.index || *index > entry.index && *term < entry.term;
        let replaced: Vec<_> = self.pending.keys().copied().filter(is_replaced).collect();
        for position in replaced {
            let Some((batch, voters)) = self.pending.remove(&position) else { continue };
            self.check_forfeit(&position, &voters)?;
            self.lost.insert(position, batch);
        }
        Ok(was_exposed)
    }

    /// At the end every exposed batch is committed or forfeit.
    pub(super) fn conclude(&self) -> Result<(), String> {
        self.pending.iter().try_for_each(|(position, (_, voters))| self.check_forfeit(position, voters))
    }

    fn check_forfeit(&self, position: &Position, voters: &[NodeId]) -> Result<(), String> {
        let dropped = self.dropped.get(position);
        let lost = || format!("the cached entry {position:?} is lost, although only {dropped:?} of {voters:?} crashed");
        self.is_forfeit(position, voters).then_some(()).ok_or_else(lost)
    }

    /// The exposed batches that are not committed.
    pub(super) fn uncommitted(&self) -> impl Iterator<Item = &Bytes> {
        self.pending.values().map(|(batch, _)| batch).chain(self.lost.values())
    }

    /// Whether one of the producer's exposed batches is lost, or may be.
    pub(super) fn may_lose(&self, producer: ProducerId) -> bool {
        let forfeit = self.pending.iter().filter(|(position, (_, voters))| self.is_forfeit(position, voters));
        let mut batches = forfeit.map(|(_, (batch, _))| batch).chain(self.lost.values());
        batches.any(|batch| BatchHeader::parse(batch).unwrap().producer_id == producer)
    }
}
