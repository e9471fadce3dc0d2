//! The parts of a source, and the sets of them that commits tie together. Sans-IO.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_model::internal_topics::OFFSETS_TOPIC;
use thalweg_model::metadata::Link;
use thalweg_protocol::lean::LeanCollect as _;
use thalweg_protocol::link::{Tie, TiedSets};

/// The unit that moves from one cut to a later one.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Part {
    /// By its name at the source.
    Topic(String),
    /// A partition of `__consumer_offsets`, which stands for the offsets of its groups.
    Coordinator(i32),
}

impl Part {
    pub(crate) fn local_name(&self, link: &Link) -> String {
        match self {
            Self::Topic(name) => link.mirror_name(name),
            Self::Coordinator(_) => OFFSETS_TOPIC.to_owned(),
        }
    }
}

pub(super) fn parts_of(tie: &Tie) -> impl Iterator<Item = Part> {
    tie.topics.iter().cloned().map(Part::Topic).chain(tie.coordinators.iter().copied().map(Part::Coordinator))
}

/// Disjoint sets of parts.
pub(super) struct Components {
    parts: Vec<Part>,
    numbers: BTreeMap<Part, u64>,
    sets: TiedSets,
}

impl Components {
    pub(super) fn of(ties: &[&Tie]) -> Self {
        let parts: BTreeSet<Part> = ties.iter().flat_map(|tie| parts_of(tie)).lean_collect();
        let numbers: BTreeMap<Part, u64> = parts.iter().cloned().zip(0..).lean_collect();

        let mut sets = TiedSets::default();
        for tie in ties {
            sets.tie(&parts_of(tie).filter_map(|part| numbers.get(&part).copied()).collect::<Vec<_>>());
        }
        Self { parts: parts.into_iter().collect(), numbers, sets }
    }

    /// Whether a commit names the part.
    pub(super) fn has(&self, part: &Part) -> bool {
        self.numbers.contains_key(part)
    }

    /// Empty for a part that no commit names.
    pub(super) fn tied_to(&self, part: &Part) -> impl Iterator<Item = &Part> + use<'_> {
        self.named(self.numbers.get(part).map_or(&[], |number| self.sets.set_of(*number)))
    }

    /// The sets with a wanted part.
    pub(super) fn ties_with(&self, is_wanted: &dyn Fn(&Part) -> bool) -> Vec<Tie> {
        let mut ties = Vec::new();
        for set in self.sets.sets().filter(|set| self.named(set).any(is_wanted)) {
            let mut tie = Tie::default();
            for part in self.named(set) {
                match part {
                    Part::Topic(name) => tie.topics.insert(name.clone()),
                    Part::Coordinator(index) => tie.coordinators.insert(*index),
                };
            }
            ties.push(tie);
        }
        ties
    }

    fn named<'a>(&'a self, set: &'a [u64]) -> impl Iterator<Item = &'a Part> {
        set.iter().filter_map(|number| self.parts.get(*number as usize))
    }
}
