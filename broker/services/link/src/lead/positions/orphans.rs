//! The copies of positions that the source has deleted. No cut has them, so in active-active the other site would take
//! them for commits of this site's consumers, and bring them back.

use serde::{Deserialize, Serialize};
use thalweg_model::metadata::Link;
use thalweg_protocol::link::{Cut, GroupOffsets};

use super::{Books, Read, remember_all};
use crate::{Record, Result, Site};

/// Topics have their names at the source.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Orphans {
    consumers: GroupOffsets,
    shares: GroupOffsets,
}

impl Orphans {
    pub(super) fn is_empty(&self) -> bool {
        self.consumers.is_empty() && self.shares.is_empty()
    }

    /// Adds the positions that only the earlier cut has, and forgets those that the source has again.
    pub(super) fn follow(&mut self, earlier: &Cut, cut: &Cut) {
        let kinds =
            [(&mut self.consumers, &earlier.groups, &cut.groups), (&mut self.shares, &earlier.shares, &cut.shares)];
        for (orphans, earlier, present) in kinds {
            *orphans = without(orphans, present);
            remember_all(orphans, without(earlier, present));
        }
    }

    /// Adds the stored orphans to those since this leader's election.
    pub(super) fn add_earlier(&mut self, earlier: Self) {
        let later = std::mem::replace(self, earlier);
        remember_all(&mut self.consumers, later.consumers);
        remember_all(&mut self.shares, later.shares);
    }

    /// Forgets those of the `known` orphans that have expired or were deleted, by this cluster's `own` positions.
    pub(super) fn prune(&mut self, known: &Self, own: Read, link: &Link) {
        let kinds =
            [(&mut self.consumers, &known.consumers, own.consumers), (&mut self.shares, &known.shares, own.shares)];
        for (orphans, known, own) in kinds {
            let gone = without(known, &in_mirrors(own, link));
            *orphans = without(orphans, &gone);
        }
    }
}

/// The positions in the link's mirrors, under the source's names.
fn in_mirrors(mut groups: GroupOffsets, link: &Link) -> GroupOffsets {
    for topics in groups.values_mut() {
        let mirrors = std::mem::take(topics).into_iter().filter(|(name, _)| name.starts_with(&link.spec.prefix));
        topics.extend(mirrors.map(|(name, offsets)| (link.source_name(&name).to_owned(), offsets)));
    }
    groups
}

/// The positions that a link has copied into this cluster: those of its stored cut, and its orphans.
pub(crate) async fn copied(site: &impl Site, link: &Link) -> Result<[GroupOffsets; 2]> {
    let cut: Cut = Record::Cut.load(site, link.id).await?.unwrap_or_default();
    let books: Books = Record::Positions.load(site, link.id).await?.unwrap_or_default();

    let Orphans { mut consumers, mut shares } = books.orphans;
    remember_all(&mut consumers, cut.groups);
    remember_all(&mut shares, cut.shares);
    Ok([consumers, shares])
}

/// The positions in partitions for which the same group has none in `other`.
fn without(all: &GroupOffsets, other: &GroupOffsets) -> GroupOffsets {
    let mut rest = GroupOffsets::new();
    for (group, topics) in all {
        for (topic, offsets) in topics {
            let others = other.get(group).and_then(|topics| topics.get(topic));
            for (index, at) in offsets.iter().filter(|(index, _)| others.is_none_or(|it| !it.contains_key(index))) {
                rest.entry(group.clone()).or_default().entry(topic.clone()).or_default().insert(*index, at.clone());
            }
        }
    }
    rest
}

#[cfg(test)]
mod tests {
    use thalweg_protocol::link::GroupOffset;

    use super::*;

    fn positions(partitions: &[i32]) -> GroupOffsets {
        let at = GroupOffset { offset: 9, metadata: String::new(), has_epoch: false };
        let offsets = partitions.iter().map(|index| (*index, at.clone())).collect();
        [("group".to_owned(), [("orders".to_owned(), offsets)].into())].into()
    }

    #[test]
    fn a_position_is_an_orphan_until_the_source_has_it_again() {
        let cut = |partitions| Cut { groups: positions(partitions), shares: positions(partitions), ..Cut::default() };
        let both = |partitions| Orphans { consumers: positions(partitions), shares: positions(partitions) };
        let mut orphans = Orphans::default();

        orphans.follow(&cut(&[0, 1]), &cut(&[0]));
        assert_eq!(orphans, both(&[1]));
        orphans.follow(&cut(&[0]), &Cut::default());
        assert_eq!(orphans, both(&[0, 1]));
        orphans.follow(&Cut::default(), &cut(&[0, 1]));
        assert!(orphans.is_empty());
    }
}
