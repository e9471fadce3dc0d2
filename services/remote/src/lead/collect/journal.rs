//! The objects that a node's leaders have recorded after the last census. Sans-IO.
//!
//! A merge or a trim can take an object out of its list before any census has seen it there.

use std::cell::RefCell;

use serde::{Deserialize, Serialize};
use thalweg_model::metadata::ClusterImage;
use thalweg_protocol::{KafkaOffset, PartitionIndex};
use thalweg_raft_types::remote::{Extent, ObjectId, RemoteChange};
use thalweg_replica::orders::remote::Standing;
use uuid::Uuid;

use super::releases::{Census, Lineage, Names, PartitionId, Release};

/// Further objects are released only if a census or a cut sees them.
const RECORDED_MAX: usize = 16_384;

#[derive(Default)]
pub(crate) struct Journal(RefCell<Vec<Recorded>>);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Recorded {
    topic: Uuid,
    partition: i32,
    lineage: Lineage,
    next_offset: i64,
    owner: u64,
    serial: Uuid,
}

impl Journal {
    /// The change must be committed.
    pub(crate) fn note(&self, image: &ClusterImage, leader: &Standing, change: &RemoteChange) {
        let mut recorded = self.0.borrow_mut();
        let note = |extent: Extent| {
            if recorded.len() < RECORDED_MAX {
                recorded.push(Recorded {
                    topic: Uuid::from_bytes(leader.topic_id),
                    partition: leader.partition.0,
                    lineage: Lineage { generation: image.generation, incarnation: leader.incarnation.0 },
                    next_offset: extent.next_offset().0,
                    owner: extent.object().owner,
                    serial: Uuid::from_bytes(extent.object().serial),
                });
            }
        };

        match change {
            RemoteChange::Add(segments) => segments.iter().copied().map(Extent::Segment).for_each(note),
            RemoteChange::Splice(list) => list.extents().iter().cloned().for_each(note),
            _ => {}
        }
    }

    pub(crate) fn take(&self) -> Vec<Recorded> {
        self.0.take()
    }
}

impl Recorded {
    /// `None` if the census shows the object. Only a later census can judge the release: its topic may be younger than
    /// this one.
    pub(super) fn release(&self, census: &Census) -> Option<Release> {
        let partition = PartitionId { topic: self.topic, index: PartitionIndex(self.partition) };
        let object = ObjectId { owner: self.owner, serial: self.serial.into_bytes() };
        let present = census.partitions.get(&partition);
        let last_offset = KafkaOffset(self.next_offset.saturating_sub(1));
        if present.and_then(|counted| counted.list.after(last_offset).next()).map(Extent::object) == Some(object) {
            return None;
        }

        Some(Release {
            partition,
            lineage: self.lineage,
            end: KafkaOffset(self.next_offset),
            borrows: present.is_none_or(|counted| counted.borrows),
            names: Names { objects: vec![object], pages: Vec::new() },
        })
    }
}
