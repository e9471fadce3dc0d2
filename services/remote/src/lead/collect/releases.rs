//! Decides which objects a committed decision has given up. Sans-IO.
//!
//! Within one incarnation, only committed entries change a partition's list. So an object that has left the list
//! between two censuses was given up on purpose. After a recovery, the same difference may be a loss.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use thalweg_model::metadata::{ClusterImage, Generation};
use thalweg_protocol::{KafkaOffset, PartitionIndex};
use thalweg_raft_types::Incarnation;
use thalweg_raft_types::remote::{Extent, ObjectId, PageRef, SegmentList};
use uuid::Uuid;

/// The objects and pages that await a sweep. Further ones are left in the store as unnamed objects.
const QUEUED_NAMES_MAX: usize = 1 << 20;

/// The recoveries that a cluster had behind it at some moment. The default precedes all of them.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Lineage {
    pub(super) generation: Generation,
    /// The highest of any partition. Each later recovery has a higher one.
    pub(super) incarnation: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct PartitionId {
    pub(super) topic: Uuid,
    pub(super) index: PartitionIndex,
}

/// The partitions of the metadata, with their leaders' lists.
#[derive(Default)]
pub(super) struct Census {
    pub(super) lineage: Lineage,
    pub(super) partitions: BTreeMap<PartitionId, Counted>,
    /// The objects that are in flight, proposed or packed.
    pub(super) unlisted: BTreeSet<ObjectId>,
}

#[derive(Default)]
pub(super) struct Counted {
    pub(super) knowledge: Knowledge,
    pub(super) incarnation: Incarnation,
    /// A restored or recovered partition may name objects of other partitions.
    pub(super) borrows: bool,
    pub(super) list: SegmentList,
    /// The end of the partition's log, unless the list is unknown.
    pub(super) end: KafkaOffset,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(super) enum Knowledge {
    /// The current leader has reported the list.
    Current,
    /// The list is from an earlier census. The partition may have added objects of its own.
    Remembered,
    #[default]
    Unknown,
}

/// The names that one list has given up. Other lists may still have them.
pub(super) struct Release {
    pub(super) partition: PartitionId,
    /// At the time of that list, like `end`.
    pub(super) lineage: Lineage,
    pub(super) end: KafkaOffset,
    pub(super) borrows: bool,
    pub(super) names: Names,
}

#[derive(Default)]
pub(super) struct Names {
    pub(super) objects: Vec<ObjectId>,
    pub(super) pages: Vec<PageRef>,
}

#[derive(Default)]
pub(super) struct Releases {
    queue: Vec<Release>,
    name_count: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Verdict {
    /// The objects go, unless something else names them.
    Decided,
    /// An unavailable partition may name them.
    Waits,
    /// The state has gone backwards, so they are merely unnamed.
    Void,
}

/// Judges the releases that precede a census.
pub(super) struct Judge<'a> {
    census: &'a Census,
    /// The partitions with a list whose names are unknown.
    unknown: BTreeSet<PartitionId>,
    has_unknown_borrower: bool,
}

impl Lineage {
    pub(crate) fn of(image: &ClusterImage) -> Self {
        Self { generation: image.generation, incarnation: image.last_incarnation().0 }
    }

    pub(crate) fn is_unknown(&self) -> bool {
        *self == Self::default()
    }

    pub(super) fn has_recovery_after(self, earlier: Self) -> bool {
        self.generation != earlier.generation || self.incarnation > earlier.incarnation
    }
}

impl Names {
    /// The extents of `earlier` that `present` lacks. They may have moved into one of its pages.
    pub(super) fn dropped(earlier: &SegmentList, present: Option<&SegmentList>) -> Self {
        let mut names = Self::default();
        for extent in earlier.extents() {
            let successor = present.and_then(|list| list.after(extent.base_offset()).next());
            match extent {
                _ if successor == Some(extent) => {}
                Extent::Segment(segment) => names.objects.push(segment.object),
                Extent::Page(page) => names.pages.push(PageRef::clone(page)),
            }
        }
        names
    }
}

impl Releases {
    pub(super) fn push(&mut self, release: Release) {
        let count = release.names.objects.len() + release.names.pages.len();
        if count > 0 && self.name_count < QUEUED_NAMES_MAX {
            self.name_count += count;
            self.queue.push(release);
        }
    }

    pub(super) fn append(&mut self, other: &mut Self) {
        std::mem::take(other).queue.into_iter().for_each(|release| self.push(release));
    }

    pub(super) fn all(&self) -> &[Release] {
        &self.queue
    }

    pub(super) const fn is_crowded(&self) -> bool {
        self.name_count > QUEUED_NAMES_MAX / 2
    }

    pub(super) fn remove(&mut self, judge: &Judge<'_>, verdict: Verdict) {
        for release in std::mem::take(self).queue {
            if judge.verdict(&release) != verdict {
                self.push(release);
            }
        }
    }
}

impl Census {
    pub(super) fn is_whole(&self) -> bool {
        self.partitions.values().all(|counted| counted.knowledge == Knowledge::Current)
    }

    /// Keeps the earlier lists of unavailable partitions, and releases the names that the others have dropped.
    pub(super) fn succeed(&mut self, earlier: Self, releases: &mut Releases) {
        if earlier.lineage.generation != self.lineage.generation {
            return;
        }

        for (partition, before) in earlier.partitions {
            let names = match self.partitions.get_mut(&partition) {
                None => Names::dropped(&before.list, None),
                Some(present) if present.incarnation != before.incarnation => continue,
                Some(present) if present.knowledge == Knowledge::Current => {
                    Names::dropped(&before.list, Some(&present.list))
                }
                Some(present) => {
                    let knowledge = match before.knowledge {
                        Knowledge::Current | Knowledge::Remembered => Knowledge::Remembered,
                        Knowledge::Unknown => Knowledge::Unknown,
                    };
                    *present = Counted { knowledge, ..before };
                    continue;
                }
            };
            let end = before.list.end();
            releases.push(Release { partition, lineage: earlier.lineage, end, borrows: before.borrows, names });
        }
    }
}

impl<'a> Judge<'a> {
    /// `damaged` has the partitions with an unreadable page, in their own lists or in a cut.
    pub(super) fn new(census: &'a Census, damaged: &BTreeSet<PartitionId>) -> Self {
        let unheard = census.partitions.iter().filter(|(_, counted)| counted.knowledge == Knowledge::Unknown);
        let unknown: BTreeSet<_> = unheard.map(|(partition, _)| partition).chain(damaged).copied().collect();
        let may_borrow = |partition| census.partitions.get(partition).is_none_or(|counted| counted.borrows);
        let has_unknown_borrower = unknown.iter().any(may_borrow);
        Self { census, unknown, has_unknown_borrower }
    }

    pub(super) fn verdict(&self, release: &Release) -> Verdict {
        // A recovery of the metadata can lose a topic, which then looks like a deleted one.
        if release.lineage.generation != self.census.lineage.generation {
            return Verdict::Void;
        }

        if let Some(present) = self.census.partitions.get(&release.partition) {
            if present.incarnation.0 > release.lineage.incarnation {
                return Verdict::Void;
            }
            if present.knowledge != Knowledge::Current || self.unknown.contains(&release.partition) {
                return Verdict::Waits;
            }
            if present.end < release.end {
                return Verdict::Void;
            }
        }

        // Two lists share an object only if one of them borrows.
        let may_be_shared = self.has_unknown_borrower || release.borrows && !self.unknown.is_empty();
        if may_be_shared { Verdict::Waits } else { Verdict::Decided }
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use thalweg_raft_types::remote::RemoteSegment;

    use super::*;

    /// A partition with one object for each offset, whose `owner` is that offset.
    fn led(offsets: Range<i64>) -> Counted {
        let segment = |offset: i64| RemoteSegment {
            object: ObjectId { owner: offset.unsigned_abs(), ..ObjectId::default() },
            base_offset: KafkaOffset(offset),
            next_offset: KafkaOffset(offset + 1),
            ..RemoteSegment::default()
        };
        let end = KafkaOffset(offsets.end);
        let list = offsets.map(segment).collect::<Vec<_>>().into();
        Counted { knowledge: Knowledge::Current, list, end, ..Counted::default() }
    }

    fn offline() -> Counted {
        Counted::default()
    }

    fn restored(counted: Counted) -> Counted {
        Counted { borrows: true, ..counted }
    }

    fn recovered(counted: Counted) -> Counted {
        Counted { incarnation: Incarnation(7), ..counted }
    }

    fn census(partitions: Vec<Counted>) -> Census {
        let mut census = Census::default();
        for (counted, index) in partitions.into_iter().zip(0..) {
            census.lineage.incarnation = census.lineage.incarnation.max(counted.incarnation.0);
            census.partitions.insert(PartitionId { topic: Uuid::nil(), index: PartitionIndex(index) }, counted);
        }
        census
    }

    /// The objects that may go after these censuses.
    fn decided(history: impl IntoIterator<Item = Census>) -> Vec<u64> {
        let mut releases = Releases::default();
        let mut last = Census::default();
        for mut next in history {
            next.succeed(last, &mut releases);
            last = next;
        }

        let judge = Judge::new(&last, &BTreeSet::new());
        let decided = releases.all().iter().filter(|release| judge.verdict(release) == Verdict::Decided);
        decided.flat_map(|release| &release.names.objects).map(|object| object.owner).collect()
    }

    #[test]
    fn only_a_list_that_has_moved_forward_releases_objects() {
        for (name, later, expected) in [
            ("unchanged", vec![led(0..3)], vec![]),
            ("trimmed", vec![led(2..5)], vec![0, 1]),
            ("rewound", vec![led(0..1)], vec![]),
            ("offline", vec![offline()], vec![]),
            ("trimmed, then offline", vec![led(2..3), offline()], vec![]),
            ("offline, then trimmed", vec![offline(), led(1..3)], vec![0]),
            ("recovered", vec![recovered(led(5..9))], vec![]),
            ("recovered while offline", vec![recovered(offline()), recovered(led(5..9))], vec![]),
            ("trimmed, then recovered", vec![led(2..3), recovered(led(2..3))], vec![]),
            ("recovered, then trimmed", vec![recovered(led(1..3)), recovered(led(2..3))], vec![1]),
        ] {
            let history = [led(0..3)].into_iter().chain(later).map(|counted| census(vec![counted]));
            assert_eq!(decided(history), expected, "{name}");
        }
    }

    #[test]
    fn a_topic_that_the_metadata_has_lost_is_not_a_deleted_one() {
        assert_eq!(decided([vec![led(0..2)], vec![]].map(census)), [0, 1]);

        let lineage = Lineage { generation: Generation { date: 0, number: 1, node: 1 }, incarnation: 0 };
        assert!(decided([census(vec![led(0..2)]), Census { lineage, ..Census::default() }]).is_empty());
    }

    #[test]
    fn an_offline_partition_holds_back_only_the_objects_that_it_may_share() {
        for (name, before, after, expected) in [
            ("unrelated", vec![offline(), led(0..1)], offline(), vec![0]),
            ("its copy is deleted", vec![offline(), restored(led(0..1))], offline(), vec![]),
            ("its original is deleted", vec![restored(offline()), led(0..1)], restored(offline()), vec![]),
            ("its list is remembered", vec![restored(led(5..6)), led(0..1)], restored(offline()), vec![0]),
        ] {
            assert_eq!(decided([before, vec![after]].map(census)), expected, "{name}");
        }
    }
}
