//! The invariants of every run. Each check describes its violation, and a test shows that each one can fail.

use std::collections::BTreeMap;

use thalweg_raft_types::{RaftIndex, Term};

use crate::disk::Image;

#[derive(Default)]
pub(crate) struct Checker {
    leaders: BTreeMap<Term, u64>,
    /// The term of each entry applied by any node, and the hash of the log up to it.
    applied: BTreeMap<RaftIndex, (Term, u64)>,
    commits: BTreeMap<u64, RaftIndex>,
    /// The entries acknowledged to clients.
    acknowledged: BTreeMap<RaftIndex, Term>,
}

type Verdict = Result<(), String>;

impl Checker {
    /// Election safety, and leader completeness: a leader's log has every entry applied by any node.
    pub(crate) fn leads(&mut self, node: u64, term: Term, log: &Image) -> Verdict {
        let first = *self.leaders.entry(term).or_insert(node);
        if first != node {
            return Err(format!("term {term} has two leaders, {first} and {node}"));
        }
        for (index, (term, _)) in self.applied.range(log.base..) {
            let found = log.term_at(*index);
            if found != Some(*term) {
                return Err(format!("leader {node} has term {found:?} at {index}, where term {term} is committed"));
            }
        }
        Ok(())
    }

    /// An acknowledged entry is the one committed at its index.
    pub(crate) fn acknowledges(&mut self, node: u64, index: RaftIndex, term: Term) -> Verdict {
        self.acknowledged.insert(index, term);
        match self.applied.get(&index) {
            Some((committed, _)) if *committed == term => Ok(()),
            found => Err(format!("node {node} acknowledged {index} of term {term}, where {found:?} is committed")),
        }
    }

    pub(crate) fn acknowledged(&self) -> usize {
        self.acknowledged.len()
    }

    /// State machine safety: all nodes apply the same entry at an index.
    pub(crate) fn applies(&mut self, node: u64, index: RaftIndex, term: Term, hash: u64) -> Verdict {
        let first = *self.applied.entry(index).or_insert((term, hash));
        if first == (term, hash) { Ok(()) } else { Err(format!("node {node} applied a different entry at {index}")) }
    }

    /// The commit index of a node falls only when it restarts.
    pub(crate) fn commits(&mut self, node: u64, commit: RaftIndex) -> Verdict {
        let before = self.commits.insert(node, commit).unwrap_or_default();
        if commit >= before {
            Ok(())
        } else {
            Err(format!("node {node} lowered its commit index from {before} to {commit}"))
        }
    }

    pub(crate) fn restarted(&mut self, node: u64) {
        self.commits.remove(&node);
    }

    /// Log matching: where two logs have the same term at an index, they are the same up to it.
    pub(crate) fn logs_match(&self, one: &Image, other: &Image) -> Verdict {
        let low = one.base.max(other.base).0 + 1;
        let high = one.last().min(other.last()).0;
        let mut matches_later = false;
        for index in (low..=high).rev().map(RaftIndex) {
            let (left, right) = (one.entry(index).unwrap(), other.entry(index).unwrap());
            matches_later |= left.term == right.term;
            if matches_later && left != right {
                return Err(format!("logs that agree later differ at {index}: {left:?} and {right:?}"));
            }
        }
        Ok(())
    }

    /// A quiescent member under a quiescent leader knows the leader's whole log to be committed.
    pub(crate) fn check_quiescent(&self, node: u64, commit: RaftIndex, last: RaftIndex) -> Verdict {
        if commit == last {
            Ok(())
        } else {
            Err(format!("node {node} is quiescent at commit {commit}, but its leader's log ends at {last}"))
        }
    }

    pub(crate) fn applied_last(&self) -> RaftIndex {
        self.applied.last_key_value().map_or(RaftIndex(0), |(index, _)| *index)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use thalweg_raft::Membership;
    use thalweg_raft_types::{EntryKind, LogEntry};

    use super::*;
    use crate::fault::Fault;

    fn log(entries: &[(u64, &'static str)]) -> Image {
        let mut image = Image::new(Membership { voters: vec![1], ..Membership::default() }, Fault::None);
        image.entries = entries
            .iter()
            .zip(1..)
            .map(|((term, data), index)| LogEntry {
                index: RaftIndex(index),
                term: Term(*term),
                kind: EntryKind::Batch,
                data: Bytes::from_static(data.as_bytes()),
            })
            .collect();
        image
    }

    #[test]
    fn every_check_detects_a_violation() {
        let mut checker = Checker::default();
        checker.leads(1, Term(1), &log(&[])).unwrap();
        checker.leads(2, Term(1), &log(&[])).unwrap_err();
        checker.applies(1, RaftIndex(1), Term(1), 7).unwrap();
        checker.applies(2, RaftIndex(1), Term(1), 7).unwrap();
        checker.applies(3, RaftIndex(1), Term(1), 8).unwrap_err();
        checker.acknowledges(1, RaftIndex(1), Term(1)).unwrap();
        checker.acknowledges(2, RaftIndex(1), Term(2)).unwrap_err();
        checker.acknowledges(1, RaftIndex(2), Term(1)).unwrap_err();
        checker.leads(2, Term(2), &log(&[(1, "a")])).unwrap();
        checker.leads(3, Term(3), &log(&[])).unwrap_err();
        checker.leads(3, Term(3), &log(&[(2, "b")])).unwrap_err();
        checker.commits(1, RaftIndex(5)).unwrap();
        checker.commits(1, RaftIndex(4)).unwrap_err();
        checker.restarted(1);
        checker.commits(1, RaftIndex(3)).unwrap();
        checker.check_quiescent(2, RaftIndex(4), RaftIndex(4)).unwrap();
        checker.check_quiescent(2, RaftIndex(3), RaftIndex(4)).unwrap_err();
        checker.logs_match(&log(&[(1, "a"), (2, "x")]), &log(&[(1, "a"), (3, "y")])).unwrap();
        checker.logs_match(&log(&[(1, "a"), (2, "x")]), &log(&[(1, "b"), (2, "x")])).unwrap_err();
        checker.logs_match(&log(&[(1, "a"), (2, "x")]), &log(&[(1, "a"), (2, "y")])).unwrap_err();
    }
}
