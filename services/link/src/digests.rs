//! An offer has only the groups whose offsets may have changed, so a few busy groups among many cost little. Sans-IO.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::rc::Rc;

use thalweg_coordinator::partition_for;
use thalweg_messages::link::{Digests, GroupOffsets};

const BUCKETS: u32 = 256;

/// The source's offsets, as a link has them.
#[derive(Default)]
pub(crate) struct KnownGroups {
    pub(crate) digests: Digests,
    groups: Rc<GroupOffsets>,
}

fn bucket_of(group: &str) -> i32 {
    partition_for(group, BUCKETS).0
}

/// Returns the groups of the buckets whose digests are not the known ones, and those digests.
pub(crate) fn changes(mut groups: GroupOffsets, known: &Digests) -> (GroupOffsets, Digests) {
    let mut hashers = BTreeMap::<i32, DefaultHasher>::new();
    for (group, topics) in &groups {
        let hasher = hashers.entry(bucket_of(group)).or_default();
        for (topic, offsets) in topics {
            (group, topic, offsets.len()).hash(hasher);
            offsets.iter().for_each(|(index, at)| (index, at.offset, &at.metadata).hash(hasher));
        }
    }

    let digests =
        (0..BUCKETS.cast_signed()).map(|bucket| (bucket, hashers.get(&bucket).map_or(0, DefaultHasher::finish)));
    let changed: Digests =
        digests.filter(|(bucket, digest)| known.get(bucket).copied().unwrap_or(0) != *digest).collect();
    groups.retain(|group, _| changed.contains_key(&bucket_of(group)));
    (groups, changed)
}

impl KnownGroups {
    /// Takes an offer's fields, and returns all groups.
    pub(crate) fn update(&mut self, groups: GroupOffsets, changed: Digests) -> Rc<GroupOffsets> {
        if changed.is_empty() {
            return Rc::clone(&self.groups);
        }

        let all = Rc::make_mut(&mut self.groups);
        all.retain(|group, _| !changed.contains_key(&bucket_of(group)));
        all.extend(groups);

        self.digests.extend(changed);
        self.digests.retain(|_, digest| *digest != 0);
        Rc::clone(&self.groups)
    }
}

#[cfg(test)]
mod tests {
    use thalweg_messages::link::GroupOffset;

    use super::*;

    fn offsets(groups: &[(&str, i64)]) -> GroupOffsets {
        let at = |offset| GroupOffset { offset, metadata: String::new(), has_epoch: false };
        let topics = |offset| [("t".to_owned(), [(0, at(offset))].into())].into();
        groups.iter().map(|(group, offset)| ((*group).to_owned(), topics(*offset))).collect()
    }

    #[test]
    fn only_changed_groups_travel_and_the_link_has_all() {
        let mut known = KnownGroups::default();
        for (source, sent) in [
            (&[("a", 1), ("b", 1)][..], 2),
            (&[("a", 1), ("b", 1)], 0),
            (&[("a", 2), ("b", 1)], 1),
            (&[("b", 1)], 0),
            (&[], 0),
        ] {
            let (groups, changed) = changes(offsets(source), &known.digests);
            assert_eq!(groups.len(), sent);
            assert_eq!(*known.update(groups, changed), offsets(source));
        }
    }
}
