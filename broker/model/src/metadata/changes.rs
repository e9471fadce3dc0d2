//! The changes to local replicas that follow from the difference between two images.

use std::sync::Arc;

use imbl::ordmap::DiffItem;
use thalweg_protocol::PartitionIndex;
use thalweg_raft_types::GroupId;

use super::{ClusterImage, PartitionInfo, Topic};

/// One change to the local replicas. Apply them in order: a new topic may reuse the name of a deleted one.
pub enum Change {
    /// The topic was deleted, with all its partitions.
    Gone(Arc<Topic>),
    /// This replica was reassigned to another node.
    Unlisted(GroupId),
    /// The topic's settings or target replicas changed.
    Altered(Arc<Topic>),
    /// A replica must be created here.
    Wanted(Arc<Topic>, PartitionIndex),
}

/// `hosts` returns whether a partition should have a replica here, and `is_here` whether it has one.
pub fn changes(
    before: &ClusterImage,
    image: &ClusterImage,
    hosts: impl Fn(&PartitionInfo) -> bool,
    is_here: impl Fn(GroupId) -> bool,
) -> Vec<Change> {
    let mut found = Vec::new();
    let wanted = |(topic, index)| Change::Wanted(topic, index);
    for item in before.topics.diff(&image.topics) {
        match item {
            DiffItem::Add(_, topic) => found.extend(topic.indexed(0, &hosts).into_iter().map(wanted)),
            DiffItem::Remove(_, topic) => found.push(Change::Gone(Arc::clone(topic))),
            DiffItem::Update { old: (_, old), new: (_, topic) } if !topic.continues(old) => {
                found.push(Change::Gone(Arc::clone(old)));
                found.extend(topic.indexed(0, &hosts).into_iter().map(wanted));
            }
            DiffItem::Update { old: (_, old), new: (_, topic) } => {
                let unlisted = topic.partitions.iter().filter(|info| !hosts(info) && is_here(info.group));
                found.extend(unlisted.map(|info| Change::Unlisted(info.group)));
                found.push(Change::Altered(Arc::clone(topic)));
                found.extend(topic.indexed(old.partitions.len(), &hosts).into_iter().map(wanted));
                // Existing partitions that gain a replica on this node.
                let given = topic.indexed(0, |info| hosts(info) && !is_here(info.group)).into_iter();
                let is_old = |index: PartitionIndex| usize::try_from(index.0).is_ok_and(|at| at < old.partitions.len());
                found.extend(given.filter(|(_, index)| is_old(*index)).map(wanted));
            }
        }
    }
    found
}

impl Topic {
    /// Comparing ids is not enough: a creation retried after a deletion has the same topic id but different groups.
    fn continues(&self, old: &Self) -> bool {
        let first_group = |topic: &Self| topic.partitions.first().map(|info| info.group);
        self.id == old.id && first_group(self) == first_group(old)
    }

    /// The partitions from index `from` on that satisfy `is_meant`.
    pub fn indexed(
        self: &Arc<Self>,
        from: usize,
        is_meant: impl Fn(&PartitionInfo) -> bool,
    ) -> Vec<(Arc<Self>, PartitionIndex)> {
        let indexed = self.partitions.iter().enumerate().skip(from).filter(|(_, info)| is_meant(info));
        indexed.filter_map(|(index, _)| Some((Arc::clone(self), PartitionIndex(i32::try_from(index).ok()?)))).collect()
    }
}
