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
pub(crate) struct Orphans(BTreeSet<(StrBytes, Uuid)>);

impl Orphans {
    fn displaced<'a>(&'a self, cluster: &'a Cluster) -> impl Iterator<Item = &'a (StrBytes, Uuid)> {
        self.0.iter().filter(|(name, id)| cluster.topic(name).is_some_and(|topic| topic.id != *id))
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
        for (name, partitions) in self.groups.values().flat_map(|group| group.offsets.iter()) {
            let present = self.cx.cluster.topic(name).map(|topic| topic.id);
            let ids = partitions.values().map(|offset| offset.topic_id);
            let unknown = ids.filter(|id| !id.is_nil() && Some(*id) != present);
            self.orphans.0.extend(unknown.map(|id| (name.clone(), id)));
        }
    }

    /// Whether the group's offsets may be those of an earlier topic.
    pub(crate) fn has_displaced_offsets(&self, group: &Group) -> bool {
        self.orphans.displaced(&self.cx.cluster).any(|topic| group.partitions_of(topic).next().is_some())
    }

    /// False once the shard is unloaded.
    #[must_use]
    pub fn has_orphans(&self) -> bool {
        !self.orphans.0.is_empty() && self.phase.check_serving().is_ok()
    }

    /// Whether [`Self::delete_displaced_offsets`] has work.
    #[must_use]
    pub fn has_any_displaced_offsets(&self) -> bool {
        self.orphans.displaced(&self.cx.cluster).next().is_some()
    }

    /// The image must have been current at some time after the shard had loaded. Repeat it until there is no more work.
    pub fn delete_displaced_offsets(&mut self, now: Now) -> Vec<Effect> {
        self.begin(now);
        let displaced: Vec<_> = self.orphans.displaced(&self.cx.cluster).cloned().collect();
        for topic in displaced.iter().filter(|_| self.phase.check_serving().is_ok()) {
            let mut is_gone = true;
            for group in self.groups.values_mut() {
                let mut keys: Vec<_> = group.partitions_of(topic).map(|index| (topic.0.clone(), index)).collect();
                is_gone &= keys.is_empty();
                // A write in flight replaces the offset anyway.
                keys.retain(|key| !group.offsets_in_flight.contains_key(key));
                group.write_tombstones(keys, &mut self.cx);
            }
            if is_gone {
                self.orphans.0.remove(topic);
            }
        }
        self.finish()
    }
}
