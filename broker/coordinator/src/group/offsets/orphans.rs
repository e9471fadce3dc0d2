//! Offsets whose topic was deleted while their shard had no coordinator. A new topic of that name must not inherit them.
//!
//! An unknown topic alone proves nothing: the image may lag, and a restore stores offsets before it creates their topics.
//! So orphans are deleted only once another topic has their name, in an image that is known to be current.

use std::collections::BTreeSet;

use thalweg_protocol::StrBytes;
use uuid::Uuid;

use crate::Now;
use crate::group::classic::Group;
use crate::group::consumer::Cluster;
use crate::group::effect::Effect;
use crate::group::shard::GroupShard;

/// The names and ids of the topics that had offsets when the shard loaded, and that its image lacked.
#[derive(Debug, Default)]
pub(crate) struct Orphans {
    topics: BTreeSet<(StrBytes, Uuid)>,
    are_being_deleted: bool,
}

impl Orphans {
    fn displaced<'a>(&'a self, cluster: &'a Cluster) -> impl Iterator<Item = &'a (StrBytes, Uuid)> {
        self.topics.iter().filter(|(name, id)| cluster.topic(name).is_some_and(|topic| topic.id != *id))
    }
}

impl Group {
    fn partitions_of<'a>(&'a self, (name, id): &'a (StrBytes, Uuid)) -> impl Iterator<Item = i32> + 'a {
        let offsets = self.offsets.get(name).into_iter().flatten();
        offsets.filter(move |(_, offset)| offset.topic_id == *id).map(|(index, _)| *index)
    }
}

impl GroupShard {
    pub(crate) fn find_orphans(&mut self) {
        for group in self.groups.values() {
            let stored = group.offsets.iter();
            let stored = stored.flat_map(|(name, offsets)| offsets.values().map(move |offset| (name, offset.topic_id)));
            for (name, id) in stored.chain(group.pending.topics()) {
                if !id.is_nil() && self.cx.cluster.topic(name).is_none_or(|topic| topic.id != id) {
                    self.orphans.topics.insert((name.clone(), id));
                }
            }
        }
    }

    /// Whether the group's offsets may be those of an earlier topic.
    pub(crate) fn has_displaced_offsets(&self, group: &Group) -> bool {
        self.orphans.displaced(&self.cx.cluster).any(|topic| group.partitions_of(topic).next().is_some())
    }

    /// Whether the caller must now repeat [`Self::delete_displaced_offsets`]. One caller does so at a time.
    pub fn begin_deleting_orphans(&mut self) -> bool {
        self.has_any_displaced_offsets() && !std::mem::replace(&mut self.orphans.are_being_deleted, true)
    }

    /// Returns false while there is more work.
    pub fn end_deleting_orphans(&mut self) -> bool {
        self.orphans.are_being_deleted = self.has_any_displaced_offsets();
        !self.orphans.are_being_deleted
    }

    fn has_any_displaced_offsets(&self) -> bool {
        self.phase.check_serving().is_ok() && self.orphans.displaced(&self.cx.cluster).next().is_some()
    }

    /// The image must have been current at some time after the shard had loaded.
    pub fn delete_displaced_offsets(&mut self, now: Now) -> Vec<Effect> {
        self.begin(now);
        let displaced: Vec<_> = self.orphans.displaced(&self.cx.cluster).cloned().collect();
        for topic in displaced.iter().filter(|_| self.phase.check_serving().is_ok()) {
            let mut is_gone = true;
            for group in self.groups.values_mut() {
                let mut keys: Vec<_> = group.partitions_of(topic).map(|index| (topic.0.clone(), index)).collect();
                // An open transaction may still store its offset.
                is_gone &= keys.is_empty() && group.pending.topics().all(|(_, id)| id != topic.1);
                // A write in flight replaces the offset anyway.
                keys.retain(|key| !group.offsets_in_flight.contains_key(key));
                group.write_tombstones(keys, &mut self.cx);
            }
            if is_gone {
                self.orphans.topics.remove(topic);
            }
        }
        self.finish()
    }
}
