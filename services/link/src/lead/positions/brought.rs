//! The positions that a link has brought into this cluster's own topics, in active-active. The other site's link must not
//! copy them back, or they would undo a reset or a deletion there.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use thalweg_messages::link::{GroupOffset, GroupOffsets, GroupPosition};
use thalweg_service::cluster::TopicOffsets;

use super::book::GroupPartition;
use super::{Books, Read};
use crate::{GroupKind, Record, Result, Site};

/// Topics have their names in this cluster.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Brought {
    pub(crate) consumers: BTreeSet<GroupPosition>,
    pub(crate) shares: BTreeSet<GroupPosition>,
}

impl Brought {
    /// Those of all links from `cluster`.
    pub(crate) async fn load(site: &impl Site, cluster: &str) -> Result<Self> {
        let mut all = Self::default();
        let image = site.image();
        for link in image.links.values().filter(|link| link.source_cluster == cluster && !link.spec.prefix.is_empty()) {
            let books: Books = Record::Positions.load(site, link.id).await?.unwrap_or_default();
            all.extend(books.brought);
        }
        Ok(all)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.consumers.is_empty() && self.shares.is_empty()
    }

    pub(super) fn extend(&mut self, other: Self) {
        self.consumers.extend(other.consumers);
        self.shares.extend(other.shares);
    }

    /// Notes changes before they are written. Until then a cut finds the `present` positions, so those stay noted.
    pub(super) fn announce(&mut self, kind: GroupKind, group: &str, present: &TopicOffsets, changes: &TopicOffsets) {
        let noted = match kind {
            GroupKind::Consumer => &mut self.consumers,
            GroupKind::Share => &mut self.shares,
        };
        for (topic, offsets) in changes {
            for (partition, change) in offsets {
                let at = |offset| GroupPosition {
                    group: group.to_owned(),
                    topic: topic.clone(),
                    partition: *partition,
                    offset,
                };
                let present = present.get(topic).and_then(|offsets| offsets.get(partition)).map(|at| at.offset);

                let earlier: Vec<i64> = noted.range(at(i64::MIN)..=at(i64::MAX)).map(|known| known.offset).collect();
                for offset in earlier.into_iter().filter(|offset| Some(*offset) != present) {
                    noted.remove(&at(offset));
                }
                noted.insert(at(change.offset));
            }
        }
    }

    pub(super) fn forget(&mut self, topic: &str) {
        self.consumers.retain(|position| position.topic != topic);
        self.shares.retain(|position| position.topic != topic);
    }

    /// Forgets those of the `known` positions that their groups have left or committed themselves, by this cluster's `own`.
    pub(super) fn prune(&mut self, known: &Self, own: &Read) {
        let kinds =
            [(&mut self.consumers, &known.consumers, &own.consumers), (&mut self.shares, &known.shares, &own.shares)];
        for (noted, known, own) in kinds {
            noted.retain(|position| !known.contains(position) || find(own, position).is_some_and(|at| !at.has_epoch));
        }
    }
}

fn find<'a>(groups: &'a GroupOffsets, position: &GroupPosition) -> Option<&'a GroupOffset> {
    let key = GroupPartition { group: &position.group, topic: &position.topic, partition: position.partition };
    key.among(groups).filter(|at| at.offset == position.offset)
}

/// Removes the positions that are still as a link has brought them.
pub(crate) fn withhold(groups: &mut GroupOffsets, brought: &BTreeSet<GroupPosition>) {
    for position in brought {
        if find(groups, position).is_some()
            && let Some(topics) = groups.get_mut(&position.group)
        {
            topics.get_mut(&position.topic).and_then(|offsets| offsets.remove(&position.partition));
            topics.retain(|_, offsets| !offsets.is_empty());
        }
    }
    if !brought.is_empty() {
        groups.retain(|_, topics| !topics.is_empty());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(offset: i64) -> TopicOffsets {
        [("orders".to_owned(), [(0, GroupOffset { offset, metadata: String::new(), has_epoch: false })].into())].into()
    }

    fn group_at(offset: i64) -> GroupOffsets {
        [("group".to_owned(), at(offset))].into()
    }

    fn withheld(brought: &Brought) -> Vec<i64> {
        let is_withheld = |offset: &i64| {
            let mut groups = group_at(*offset);
            withhold(&mut groups, &brought.consumers);
            groups.is_empty()
        };
        (0..10).filter(is_withheld).collect()
    }

    #[test]
    fn a_position_is_withheld_from_its_announcement_until_the_group_has_left_it() {
        let mut brought = Brought::default();
        brought.announce(GroupKind::Consumer, "group", &at(1), &at(2));
        assert_eq!(withheld(&brought), [2]);
        brought.announce(GroupKind::Consumer, "group", &at(2), &at(3));
        assert_eq!(withheld(&brought), [2, 3]);

        // The write of 3 has failed.
        brought.announce(GroupKind::Consumer, "group", &at(2), &at(4));
        assert_eq!(withheld(&brought), [2, 4]);

        let known = brought.clone();
        brought.announce(GroupKind::Consumer, "group", &at(4), &at(5));
        brought.prune(&known, &Read { consumers: group_at(7), ..Read::default() });
        assert_eq!(withheld(&brought), [5]);
    }
}
