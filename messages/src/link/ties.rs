//! The sets of partitions that transactions tie together.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{MetadataVersion, Tie};

/// The ties of the commits that a link has copied, for the next link of a chain. Its names are the source's.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TieLog {
    pub last_step: TieStep,
    /// Newest first. An entry has only what the later ones do not imply, so each part adds at most two entries.
    pub entries: Vec<LoggedTie>,
    /// The number of partitions of the source's `__consumer_offsets`.
    pub coordinators: u32,
    /// The sealed mirrors whose commits after the cut are all in its `ties`, each with the beginning of its copy.
    pub sealed: BTreeMap<String, MetadataVersion>,
}

/// Counts the moves of a link's cut that have brought commits.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TieStep(pub u64);

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LoggedTie {
    pub step: TieStep,
    pub tie: Tie,
}

impl TieLog {
    /// `None` for a step that this log has never had, as after a recovery of its record.
    pub fn after(&self, step: TieStep) -> Option<impl Iterator<Item = &Tie>> {
        let later = self.entries.iter().take_while(move |entry| entry.step > step);
        (step <= self.last_step).then(|| later.map(|entry| &entry.tie))
    }
}

/// Disjoint sets of Raft groups.
#[derive(Clone, Default, Debug)]
pub struct TiedSets {
    /// The key of each group's set in `members`.
    keys: BTreeMap<u64, u64>,
    members: BTreeMap<u64, Vec<u64>>,
}

impl TiedSets {
    /// Joins the sets of these groups.
    pub fn tie(&mut self, groups: &[u64]) {
        // The smaller sets move, so each group moves a logarithmic number of times.
        let Some(largest) = groups.iter().max_by_key(|group| self.set_of(**group).len()) else { return };
        let key = *self.keys.get(largest).unwrap_or(largest);

        for group in groups {
            let moved = match self.keys.get(group) {
                Some(own) if *own == key => continue,
                Some(own) => self.members.remove(own).unwrap_or_default(),
                None => vec![*group],
            };
            self.keys.extend(moved.iter().map(|member| (*member, key)));
            self.members.entry(key).or_default().extend(moved);
        }
    }

    /// Empty for a group that was never tied.
    pub fn set_of(&self, group: u64) -> &[u64] {
        self.keys.get(&group).and_then(|key| self.members.get(key)).map_or(&[], Vec::as_slice)
    }

    pub fn sets(&self) -> impl Iterator<Item = &Vec<u64>> {
        self.members.values()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ties_are_transitive() {
        let mut tied = TiedSets::default();
        for groups in [&[1, 2][..], &[3, 4, 4], &[5], &[], &[6, 2, 3], &[1, 4]] {
            tied.tie(groups);
        }

        assert_eq!([1, 4, 5, 6, 7].map(|group| tied.set_of(group).len()), [5, 5, 1, 5, 0]);
        assert_eq!(tied.sets().count(), 2);
    }
}
