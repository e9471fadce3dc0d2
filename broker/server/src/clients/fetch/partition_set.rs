//! The partitions of a fetch session, or of one fetch without a session. Sans-IO: `handlers::fetch::gather` drives it.
//!
//! | state | meaning | ends when |
//! |---|---|---|
//! | changed | The partition needs a look. An error keeps it here. | its owner has looked |
//! | backlog | It has records of a known extent. | they are read, or it changes |
//! | idle | The client has all records. It is in no list, and costs nothing. | its watch fires, or the client names it |
//!
//! **Invariant:** a partition that is not changed has a watch on its core, or its slot is in [`Changes`].
//!
//! A partition that returned records is changed until the client moves on. Offsets count as told only in
//! [`PartitionSet::tell`]. A request can therefore be dropped at any point, and the next one repeats its news.

use std::collections::BTreeMap;
use std::sync::Arc;

use indexmap::IndexMap;
use thalweg_protocol::messages::TopicName;
use thalweg_protocol::{Few, KafkaOffset, LeaderEpoch};
use thalweg_replica::partition::Changes;
use thalweg_storage::log::Extent;
use uuid::Uuid;

use super::response_budget::{ReadLimits, ResponseBudget, Unfit};
use super::result::{Offsets, Outcome, PartitionRead};

/// The memory of one partition: its entry, and an allowance for the hash table, the lists and its watch.
pub const PARTITION_BYTES: usize = size_of::<(Key, Entry)>() + 160;

/// Identifies a partition: by topic id from v13 on, by topic name before.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Key {
    pub topic: TopicName,
    pub topic_id: Uuid,
    pub partition: i32,
}

/// The client's latest fetch parameters for a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Wanted {
    pub fetch_offset: i64,
    pub max_bytes: i32,
    pub current_leader_epoch: i32,
    pub last_fetched_epoch: i32,
}

impl Wanted {
    pub fn size_max_bytes(&self) -> usize {
        usize::try_from(self.max_bytes).unwrap_or(0)
    }
}

/// The order in which partitions are served. A partition that returned records goes last, as in Kafka. A busy partition
/// thus starves no other, and a large batch eventually comes first.
type ServeOrder = u64;

#[derive(Debug)]
struct Entry {
    wanted: Wanted,
    order: ServeOrder,
    /// As of the last look.
    offsets: Offsets,
    /// As of the last response; unknown before it, and after an error.
    told: Offsets,
    /// The end of the partition at its last read, if nothing has happened since. A client that continues there needs no
    /// look.
    served_up_to: Option<KafkaOffset>,
}

/// The records and errors of one request, by slot.
pub type Outcomes = BTreeMap<usize, Outcome>;

/// Lives on the connection's core. The lists hold slots, which are positions in `entries`.
#[derive(Default, Debug)]
pub struct PartitionSet {
    entries: IndexMap<Key, Entry>,
    changes: Arc<Changes>,
    changed: BTreeMap<ServeOrder, usize>,
    backlog: BTreeMap<ServeOrder, (usize, Extent)>,
    /// The sum of [`weight`] over the backlog.
    backlog_weight: u64,
    /// The partitions that the next response includes.
    untold: BTreeMap<ServeOrder, usize>,
    next_order: ServeOrder,
}

/// An extent's part in the client's minimum size. Waiting cannot add to a read that is cut already.
fn weight(extent: &Extent) -> u64 {
    if extent.is_cut { u64::from(u32::MAX) } else { extent.size_bytes as u64 }
}

impl PartitionSet {
    pub fn with_capacity(partitions: usize) -> Self {
        Self { entries: IndexMap::with_capacity(partitions), ..Self::default() }
    }

    pub fn count(&self) -> usize {
        self.entries.len()
    }

    pub fn changes(&self) -> &Arc<Changes> {
        &self.changes
    }

    /// Adds a partition, or replaces its parameters.
    pub fn want(&mut self, key: Key, wanted: Wanted) {
        let (place, order) = (self.entries.entry(key), self.next_order);
        self.next_order += 1;
        let (slot, unknown) = (place.index(), Offsets::UNKNOWN);
        let entry = place.or_insert(Entry { wanted, order, offsets: unknown, told: unknown, served_up_to: None });
        let is_caught_up = entry.served_up_to == Some(KafkaOffset(wanted.fetch_offset))
            && wanted.current_leader_epoch == entry.wanted.current_leader_epoch
            && LeaderEpoch(wanted.last_fetched_epoch) == LeaderEpoch::NONE;
        entry.wanted = wanted;
        if is_caught_up {
            self.changed.remove(&entry.order);
        } else {
            self.change(slot);
        }
    }

    /// Removes a partition. Returns false if it was not here.
    pub fn forget(&mut self, key: &Key) -> bool {
        let Some((slot, _, entry)) = self.entries.swap_remove_full(key) else { return false };
        self.unlist(entry.order);
        // The last entry has taken the slot. Its next look renews its watch, which names the former slot.
        self.change(slot);
        self.shrink();
        true
    }

    /// Frees the capacity that [`PARTITION_BYTES`] does not count.
    pub fn shrink(&mut self) {
        if self.entries.len() * 3 < self.entries.capacity() {
            self.entries.shrink_to(self.entries.len() + self.entries.len() / 4);
        }
    }

    /// Makes the next round look at a partition.
    pub fn change(&mut self, slot: usize) {
        let Some((_, entry)) = self.entries.get_index_mut(slot) else { return };
        let order = entry.order;
        entry.served_up_to = None;
        self.unlist(order);
        self.changed.insert(order, slot);
    }

    fn unlist(&mut self, order: ServeOrder) {
        self.changed.remove(&order);
        self.untold.remove(&order);
        if let Some((_, extent)) = self.backlog.remove(&order) {
            self.backlog_weight -= weight(&extent);
        }
    }

    pub fn get(&self, slot: usize) -> Option<(&Key, Wanted)> {
        self.entries.get_index(slot).map(|(key, entry)| (key, entry.wanted))
    }

    /// The slots that need a look, in serving order. They stay changed until [`Self::note`].
    pub fn changed(&mut self) -> Few<(usize, Option<ReadLimits>)> {
        self.changes.take().into_iter().for_each(|slot| self.change(slot));
        self.changed.values().map(|slot| (*slot, None)).collect()
    }

    /// Whether the backlog has records, and at least `size_min_bytes` of them.
    pub fn has_backlog(&self, size_min_bytes: usize) -> bool {
        !self.backlog.is_empty() && self.backlog_weight >= size_min_bytes as u64
    }

    /// The memory for the first batch of the backlog.
    pub fn memory_min_bytes(&self) -> usize {
        self.backlog.values().next().map_or(0, |(_, extent)| extent.memory_min_bytes())
    }

    /// The slots of the backlog that fit a response, in serving order.
    pub fn allot(&self, mut budget: ResponseBudget) -> Few<(usize, Option<ReadLimits>)> {
        let mut allotted = Few::new();
        for (slot, extent) in self.backlog.values() {
            match budget.allot(extent, self.get(*slot).map_or(0, |(_, wanted)| wanted.size_max_bytes())) {
                Ok(read_limits) => allotted.push((*slot, Some(read_limits))),
                Err(Unfit::Batch) => {}
                Err(Unfit::Response) => break,
            }
        }
        allotted
    }

    /// Records an owner's result. Its records or its error go to `outcomes`.
    pub fn note(&mut self, PartitionRead { slot, offsets, outcome }: PartitionRead, outcomes: &mut Outcomes) {
        let Some((_, entry)) = self.entries.get_index_mut(slot) else { return };
        entry.offsets = offsets;
        entry.served_up_to = if let Outcome::Records(records) = &outcome { Some(records.end) } else { None };
        let (order, mut is_news) = (entry.order, entry.told != offsets);
        self.unlist(order);
        match outcome {
            Outcome::AtEnd => {}
            Outcome::Available(extent) => {
                self.backlog_weight += weight(&extent);
                self.backlog.insert(order, (slot, extent));
            }
            Outcome::Records(_) | Outcome::Failed(_) | Outcome::Diverged(..) | Outcome::Redirected(_) => {
                is_news = true;
                self.changed.insert(order, slot);
                outcomes.insert(slot, outcome);
            }
        }
        if is_news {
            self.untold.insert(order, slot);
        }
    }

    /// The next partition of the response. Its offsets then count as told.
    pub fn tell(&mut self, outcomes: &mut Outcomes) -> Option<(&Key, Offsets, Outcome)> {
        let slot = loop {
            let (_, slot) = self.untold.pop_first()?;
            if slot < self.entries.len() {
                break slot;
            }
        };
        let (key, entry) = self.entries.get_index_mut(slot)?;
        let outcome = outcomes.remove(&slot).unwrap_or(Outcome::AtEnd);
        let is_ordinary = matches!(outcome, Outcome::AtEnd | Outcome::Records(_));
        entry.told = if is_ordinary { entry.offsets } else { Offsets::UNKNOWN };
        if matches!(outcome, Outcome::Records(_)) {
            self.changed.remove(&entry.order);
            entry.order = self.next_order;
            self.next_order += 1;
            self.changed.insert(entry.order, slot);
        }
        Some((key, entry.offsets, outcome))
    }
}

#[cfg(test)]
pub(super) mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use thalweg_protocol::error::ErrorCode;
    use thalweg_raft_types::GroupId;

    use super::*;
    use crate::clients::fetch::result::Records;

    pub(crate) fn key(partition: i32) -> Key {
        Key { topic: TopicName::default(), topic_id: Uuid::from_u128(7), partition }
    }

    pub(crate) fn wanted(fetch_offset: i64) -> Wanted {
        Wanted { fetch_offset, max_bytes: 100, current_leader_epoch: -1, last_fetched_epoch: -1 }
    }

    /// A set with the ends of its partitions. A record has 100 bytes, and a negative end is an error.
    struct Model {
        set: PartitionSet,
        ends: Vec<i64>,
        looked_at: Vec<i32>,
    }

    impl Model {
        /// The first response has been sent.
        fn new(count: i32) -> Self {
            let mut set = PartitionSet::default();
            (0..count).for_each(|index| set.want(key(index), wanted(0)));
            let mut model = Self { set, ends: vec![0; count as usize], looked_at: Vec::new() };
            assert_eq!(model.fetch(0).len(), count as usize);
            model
        }

        fn move_end(&mut self, partition: i32, end: i64) {
            *self.ends.get_mut(partition as usize).unwrap() = end;
            self.set.changes.push(self.set.entries.get_index_of(&key(partition)).unwrap());
        }

        fn round(&mut self, slots: Few<(usize, Option<ReadLimits>)>, outcomes: &mut Outcomes) {
            for (slot, read_limits) in slots {
                let (key, wanted) = self.set.get(slot).unwrap();
                let end = *self.ends.get(key.partition as usize).unwrap();
                self.looked_at.push(key.partition);
                let (group, chunks, aborted) = (GroupId(1), Vec::new(), Vec::new());
                let outcome = match read_limits {
                    _ if end < 0 => Outcome::Failed(ErrorCode::NotLeaderOrFollower),
                    _ if wanted.fetch_offset >= end => Outcome::AtEnd,
                    None => Outcome::Available(Extent { size_bytes: 100, size_max_bytes: 100, ..Extent::default() }),
                    Some(_) => {
                        let end = KafkaOffset(end);
                        Outcome::Records(Records { group, chunks, size_bytes: 100, held_bytes: 100, end, aborted })
                    }
                };
                let offsets = Offsets { high_watermark: end, ..Offsets::UNKNOWN };
                self.set.note(PartitionRead { slot, offsets, outcome }, outcomes);
            }
        }

        fn gather(&mut self, size_bytes: usize) -> Outcomes {
            let (mut outcomes, changed) = (Outcomes::new(), self.set.changed());
            self.looked_at.clear();
            self.round(changed, &mut outcomes);
            self.round(self.set.allot(ResponseBudget::new(size_bytes, size_bytes)), &mut outcomes);
            outcomes
        }

        /// The partitions of the response, each with whether it has records.
        fn fetch(&mut self, size_bytes: usize) -> Vec<(i32, bool)> {
            let mut outcomes = self.gather(size_bytes);
            let mut told = Vec::new();
            while let Some((key, _, outcome)) = self.set.tell(&mut outcomes) {
                told.push((key.partition, matches!(outcome, Outcome::Records(_))));
            }
            told
        }
    }

    #[test]
    fn only_changed_partitions_are_looked_at() {
        let mut model = Model::new(5000);
        assert_eq!((model.fetch(1000), model.looked_at.len()), (vec![], 0));
        model.move_end(77, 1);
        assert_eq!((model.fetch(1000), &model.looked_at), (vec![(77, true)], &vec![77, 77]));
        model.set.want(key(77), wanted(1));
        assert_eq!((model.fetch(1000), model.looked_at.len()), (vec![], 0), "the client is at the known end");
    }

    #[test]
    fn a_change_after_the_read_is_not_hidden_by_a_client_at_the_known_end() {
        let mut model = Model::new(2);
        model.move_end(0, 1);
        model.fetch(1000);
        model.move_end(0, 2);
        model.set.changed();
        model.set.want(key(0), wanted(1));
        assert_eq!(model.fetch(1000), [(0, true)]);
    }

    #[test]
    fn a_backlog_is_served_in_turn_without_looks_at_the_rest() {
        let mut model = Model::new(6);
        (0..6).for_each(|partition| model.move_end(partition, 9));
        assert_eq!(model.fetch(200).len(), 6, "all have new offsets");
        assert_eq!((model.fetch(200), &model.looked_at), (vec![(2, true), (3, true)], &vec![0, 1, 2, 3]));
        assert_eq!(model.fetch(300), [(4, true), (5, true), (0, true)]);
    }

    #[test]
    fn the_news_of_a_dropped_response_is_repeated() {
        let mut model = Model::new(3);
        model.set.want(key(1), wanted(5));
        model.move_end(0, 1);
        model.move_end(1, 5);
        drop(model.gather(1000));
        assert_eq!(model.fetch(1000), [(0, true), (1, false)]);
        assert_eq!(model.fetch(1000), [(0, true)], "the client has not moved on");
    }

    #[test]
    fn an_error_is_repeated_and_so_is_its_end() {
        let mut model = Model::new(2);
        model.move_end(1, -1);
        assert_eq!([model.fetch(0), model.fetch(0)], [[(1, false)], [(1, false)]]);
        model.ends = vec![0, 0];
        assert_eq!([model.fetch(0), model.fetch(0)], [vec![(1, false)], vec![]]);
    }

    #[test]
    fn a_repeated_partition_keeps_the_memory_of_one() {
        let mut set = PartitionSet::with_capacity(1000);
        (0..1000).for_each(|offset| set.want(key(0), wanted(offset)));
        set.shrink();
        assert!(set.entries.capacity() <= 3);
        assert_eq!(set.get(0), Some((&key(0), wanted(999))));
    }

    #[test]
    fn the_partition_that_takes_a_freed_slot_is_watched_again() {
        let mut model = Model::new(3);
        model.move_end(2, 1);
        assert!(model.set.forget(&key(0)) && !model.set.forget(&key(0)));
        assert_eq!(model.fetch(1000), [(2, true)]);
    }
}
