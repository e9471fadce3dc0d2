//! The parts of a source, and the sets of them that commits tie together. Sans-IO.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_coordinator::partition_for;
use thalweg_messages::link::{LoggedTie, Tie, TieLog, TiedSets};
use thalweg_model::internal_topics::OFFSETS_TOPIC;
use thalweg_model::metadata::Link;

/// The unit that moves from one cut to a later one.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Part {
    /// By its name at the source.
    Topic(String),
    /// The offsets of a group that a tie names. It is never ahead of its coordinator.
    Group(String),
    /// A partition of `__consumer_offsets`, which stands for the offsets of its other groups.
    Coordinator(i32),
}

impl Part {
    pub(crate) fn coordinator_of(group: &str, coordinators: u32) -> Self {
        Self::Coordinator(partition_for(group, coordinators).0)
    }

    pub(crate) fn local_name(&self, link: &Link) -> String {
        match self {
            Self::Topic(name) => link.mirror_name(name),
            Self::Group(_) | Self::Coordinator(_) => OFFSETS_TOPIC.to_owned(),
        }
    }
}

pub(crate) fn parts_of(tie: &Tie) -> impl Iterator<Item = Part> {
    let topics = tie.topics.iter().cloned().map(Part::Topic);
    let groups = tie.groups.iter().cloned().map(Part::Group);
    topics.chain(groups).chain(tie.coordinators.iter().copied().map(Part::Coordinator))
}

pub(crate) fn tie_of<'a>(parts: impl IntoIterator<Item = &'a Part>) -> Tie {
    let mut tie = Tie::default();
    for part in parts {
        match part {
            Part::Topic(name) => tie.topics.insert(name.clone()),
            Part::Group(name) => tie.groups.insert(name.clone()),
            Part::Coordinator(index) => tie.coordinators.insert(*index),
        };
    }
    tie
}

/// Adds a step with these ties. The entries after each earlier step then tie the same existing parts as all ties that
/// were added after it.
pub(crate) fn append(log: &mut TieLog, ties: Vec<Tie>, exists: &dyn Fn(&Part) -> bool) {
    if ties.is_empty() {
        return;
    }
    log.last_step.0 += 1;
    let added = ties.into_iter().map(|tie| LoggedTie { step: log.last_step, tie });
    let entries: Vec<LoggedTie> = added.chain(std::mem::take(&mut log.entries)).collect();

    let mut later = Components::apart(&entries.iter().map(|entry| &entry.tie).collect::<Vec<_>>());
    for LoggedTie { step, tie } in &entries {
        // One part stands for each set that later entries have joined.
        let mut delegates = BTreeSet::new();
        for part in parts_of(tie) {
            delegates.extend(later.tied_to(&part).chain([&part]).find(|part| exists(part)).cloned());
        }

        if delegates.len() > 1 || delegates.iter().any(|part| !later.has(part)) {
            log.entries.push(LoggedTie { step: *step, tie: tie_of(&delegates) });
        }
        later.join(tie);
    }
}

/// Disjoint sets of parts.
pub(crate) struct Components {
    parts: Vec<Part>,
    numbers: BTreeMap<Part, u64>,
    sets: TiedSets,
}

impl Components {
    /// `coordinators` is their number at the source. One that a tie names is tied to all its groups.
    pub(crate) fn of(ties: &[&Tie], coordinators: u32) -> Self {
        let mut components = Self::apart(ties);
        for tie in ties {
            components.join(tie);
        }

        for (part, number) in &components.numbers {
            if let Part::Group(name) = part
                && let Some(coordinator) = components.numbers.get(&Part::coordinator_of(name, coordinators))
            {
                components.sets.tie(&[*number, *coordinator]);
            }
        }
        components
    }

    pub(crate) fn of_log(log: &TieLog) -> Self {
        let logged: Vec<&Tie> = log.entries.iter().map(|entry| &entry.tie).collect();
        Self::of(&logged, log.coordinators)
    }

    /// Numbers the parts of these ties, and joins none.
    fn apart(ties: &[&Tie]) -> Self {
        let parts: BTreeSet<Part> = ties.iter().flat_map(|tie| parts_of(tie)).collect();
        let numbers = parts.iter().cloned().zip(0..).collect();
        Self { parts: parts.into_iter().collect(), numbers, sets: TiedSets::default() }
    }

    fn join(&mut self, tie: &Tie) {
        let numbers: Vec<u64> = parts_of(tie).filter_map(|part| self.numbers.get(&part).copied()).collect();
        self.sets.tie(&numbers);
    }

    /// Whether a commit names the part.
    pub(crate) fn has(&self, part: &Part) -> bool {
        self.tied_to(part).next().is_some()
    }

    /// Empty for a part that no commit names.
    pub(crate) fn tied_to(&self, part: &Part) -> impl Iterator<Item = &Part> + use<'_> {
        self.named(self.numbers.get(part).map_or(&[], |number| self.sets.set_of(*number)))
    }

    /// The sets with a wanted part.
    pub(crate) fn ties_with(&self, is_wanted: &dyn Fn(&Part) -> bool) -> Vec<Tie> {
        let wanted = self.sets.sets().filter(|set| self.named(set).any(is_wanted));
        wanted.map(|set| tie_of(self.named(set))).collect()
    }

    fn named<'a>(&'a self, set: &'a [u64]) -> impl Iterator<Item = &'a Part> {
        set.iter().filter_map(|number| self.parts.get(*number as usize))
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use thalweg_messages::link::TieStep;

    use super::*;

    /// Has the coordinators whose bits are set.
    fn tie(bits: u32) -> Tie {
        Tie { coordinators: (0..4).filter(|index| bits >> index & 1 == 1).collect(), ..Tie::default() }
    }

    #[test]
    fn a_log_stays_short_and_ties_the_same_parts_after_each_step() {
        let existing = [1, 2, 3].map(Part::Coordinator);
        let sets = |ties: Vec<&Tie>| {
            let components = Components::of(&ties, 4);
            existing.each_ref().map(|part| tie_of(components.tied_to(part).filter(|tied| existing.contains(tied))))
        };

        for bits in 0..1 << 12 {
            let ties = [bits, bits >> 4, bits >> 8].map(tie);
            let mut log = TieLog::default();
            for (step, added) in ties.iter().enumerate() {
                // The fourth part is deleted before the last step.
                append(&mut log, vec![added.clone()], &|part| step < 2 || existing.contains(part));
            }

            for step in 0..=3 {
                let logged = log.after(TieStep(step as u64)).unwrap().collect();
                assert_eq!(sets(logged), sets(ties.iter().skip(step).collect()), "{ties:?} after {step}");
            }
            append(&mut log, vec![tie(0b1111)], &|part| existing.contains(part));
            assert_eq!(log.entries, [LoggedTie { step: TieStep(4), tie: tie(0b1110) }]);
        }
    }
}
