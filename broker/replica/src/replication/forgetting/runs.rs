//! A node's account of its latest runs, and its peers' memory of them. Sans-IO. Format:
//! `docs/internals/formats/reach.md`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// So many fit into one slot.
const RUNS_MAX: usize = 24;
const FORMER_DIRECTORIES_MAX: usize = 8;
/// The progress of a run whose write-ahead logs were replaced. No memory exceeds it.
const UNKNOWN_PROGRESS: u64 = u64::MAX;

/// One process of a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Run {
    pub(super) number: u64,
    /// Random. A node from an older copy uses numbers again, but no id.
    pub(super) id: u64,
    pub(super) directory: Uuid,
    /// The sum of the durable sequences of all cores.
    pub(super) progress: u64,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Runs {
    /// Oldest first, each with the progress that the next start found.
    earlier: Vec<Run>,
    pub(super) current: Run,
}

impl Runs {
    pub(super) const fn only(current: Run) -> Self {
        Self { earlier: Vec::new(), current }
    }

    pub(super) fn followed_by(self, next: Run, found_progress: Option<u64>) -> Self {
        let mut earlier = self.earlier;
        earlier.push(Run { progress: found_progress.unwrap_or(UNKNOWN_PROGRESS), ..self.current });
        earlier.drain(..(earlier.len() + 1).saturating_sub(RUNS_MAX));
        Self { earlier, current: next }
    }

    /// Checks that these runs include all that a peer has `seen`.
    fn include(&self, seen: &Run) -> Result<(), Contradiction> {
        let all = || self.earlier.iter().chain([&self.current]);
        // A node with another directory claims nothing of the former one.
        let is_claimed = all().any(|run| run.directory == seen.directory && run.number <= seen.number);
        if !is_claimed || seen.id == self.current.id {
            return Ok(());
        }

        match self.earlier.iter().find(|run| run.id == seen.id) {
            None => Err(Contradiction::UnknownRun { number: seen.number }),
            Some(run) if run.progress < seen.progress => {
                Err(Contradiction::LostRecords { count: seen.progress - run.progress })
            }
            Some(_) => Ok(()),
        }
    }
}

/// A peer's proof that a node has forgotten.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum Contradiction {
    #[error("it has seen start {number} of this node, of which the files know nothing")]
    UnknownRun { number: u64 },
    #[error("it has seen {count} more records in this node's write-ahead logs")]
    LostRecords { count: u64 },
    #[error("it has seen this node continue with other directories")]
    FormerDirectory,
}

/// This node's memory of its peers' runs.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub(super) struct Memory {
    /// Identifies this node's files on their file system. A copy of them has another.
    pub(super) place: Option<u64>,
    pub(super) peers: BTreeMap<i32, Peer>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Peer {
    last: Run,
    /// Newest first.
    former_directories: Vec<Uuid>,
}

impl Memory {
    /// Remembers a peer's current run, unless its account contradicts the memory.
    pub(super) fn hear(&mut self, node: i32, runs: &Runs) -> Result<(), Contradiction> {
        let current = runs.current;
        let peer = self.peers.entry(node).or_insert(Peer { last: current, former_directories: Vec::new() });
        if peer.former_directories.contains(&current.directory) {
            return Err(Contradiction::FormerDirectory);
        }
        runs.include(&peer.last)?;

        if peer.last.directory != current.directory {
            peer.former_directories.insert(0, peer.last.directory);
            peer.former_directories.truncate(FORMER_DIRECTORIES_MAX);
        }
        if peer.last.id != current.id || peer.last.progress < current.progress {
            peer.last = current;
        }
        Ok(())
    }

    /// Takes the peer's next account as it is. Runs count from 1, so none claims run 0.
    pub(super) fn pardon(&mut self, node: i32) {
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.last.number = 0;
            peer.former_directories.clear();
        }
    }

    pub(super) fn differs_only_in_progress(&self, other: &Self) -> bool {
        let id = |peer: &Peer| peer.last.id;
        self.place == other.place && self.peers.values().map(id).eq(other.peers.values().map(id))
    }
}

/// Whether enough peers have checked a node that started from copied files. A majority without the node shares a member
/// with every majority that it was part of.
pub(super) const fn vouch_for_copy(confirmed: usize, peers: usize) -> bool {
    confirmed >= peers || confirmed * 2 > peers + 1
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use thalweg_storage::store::losses::Slots;

    use super::*;

    fn run(number: u64, id: u64, progress: u64) -> Run {
        Run { number, id, directory: Uuid::nil(), progress }
    }

    fn memory_of(seen: Run) -> Memory {
        let mut memory = Memory::default();
        memory.hear(1, &Runs::only(seen)).unwrap();
        memory
    }

    #[test]
    fn a_node_must_account_for_all_that_a_peer_has_seen() {
        let seen = run(5, 50, 100);
        let restarted = |found| Runs::only(seen).followed_by(run(6, 60, 900), found);
        let older = Runs::only(run(4, 40, 0)).followed_by(run(5, 51, 0), Some(80));
        let unknown = Err(Contradiction::UnknownRun { number: 5 });

        for (runs, expected) in [
            (Runs::only(run(5, 50, 99)), Ok(())),
            (restarted(Some(100)), Ok(())),
            (restarted(None), Ok(())),
            (Runs::only(run(40, 400, 0)), Ok(())),
            (restarted(Some(97)), Err(Contradiction::LostRecords { count: 3 })),
            (older.clone(), unknown),
            (older.followed_by(run(6, 61, 0), Some(900)), unknown),
            (Runs::only(run(1, 10, 0)), unknown),
        ] {
            assert_eq!(memory_of(seen).hear(1, &runs), expected, "{runs:?}");
        }
    }

    #[test]
    fn a_directory_that_was_replaced_does_not_return() {
        let mut memory = memory_of(run(5, 50, 100));
        let wiped = Run { directory: Uuid::max(), ..run(1, 10, 0) };
        assert_eq!(memory.hear(1, &Runs::only(wiped)), Ok(()));
        assert_eq!(memory.hear(1, &Runs::only(run(6, 60, 100))), Err(Contradiction::FormerDirectory));
    }

    #[test]
    fn a_copy_needs_a_majority_without_itself() {
        let needed = |peers| (0..=peers).find(|confirmed| vouch_for_copy(*confirmed, peers)).unwrap();
        assert_eq!([0, 1, 2, 3, 4, 6].map(needed), [0, 1, 2, 3, 3, 4]);
    }

    #[test]
    fn the_formats_are_frozen_and_all_runs_fit_into_a_slot() {
        let text = r#"{"number":1,"id":2,"directory":"00000000-0000-0000-0000-000000000000","progress":3}"#;
        let runs = format!(r#"{{"earlier":[],"current":{text}}}"#);
        let memory = format!(r#"{{"place":null,"peers":{{"1":{{"last":{text},"former_directories":[]}}}}}}"#);
        assert_eq!(serde_json::to_string(&Runs::only(run(1, 2, 3))).unwrap(), runs);
        assert_eq!(serde_json::to_string(&memory_of(run(1, 2, 3))).unwrap(), memory);

        let longest = run(u64::MAX, u64::MAX, u64::MAX);
        let runs = (0..100).fold(Runs::only(longest), |runs, _| runs.followed_by(longest, None));
        assert!(serde_json::to_vec(&runs).unwrap().len() <= Slots::VALUE_MAX_BYTES);
    }
}
