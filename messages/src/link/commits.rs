//! The last commit of each transactional producer, which links and cuts carry so that it can be repeated (ADR 0083).

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// The last commit of one producer id under one transactional id.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Commit {
    pub id: String,
    pub producer: i64,
    /// The epoch that the producer's EndTxn has named.
    pub epoch: i16,
    pub outcome: CommitOutcome,
    /// The topics of its records. `None` if compaction of the transaction log has removed their names.
    pub topics: Option<BTreeSet<String>>,
}

/// What a repeated EndTxn with a commit's producer id and epoch would ask for.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CommitOutcome {
    /// This commit, which is the only one of its epoch.
    Committed,
    /// This commit, unless the producer has gone on. It uses one epoch for many transactions.
    LatestOfEpoch,
    /// A later transaction of the same epoch, or one whose records were removed. It must not succeed.
    Withdrawn,
}

impl Commit {
    /// Bounds its size in memory, in a record and in JSON, apart from escapes.
    pub fn size_bytes(&self) -> usize {
        let topics = self.topics.iter().flatten().map(|topic| topic.len() + 16);
        96 + self.id.len() + topics.sum::<usize>()
    }

    pub fn is_of_same_producer(&self, other: &Self) -> bool {
        self.producer == other.producer && self.id == other.id
    }

    /// A commit whose topics are unknown may have records in any.
    pub fn may_be_in(&self, topics: &BTreeSet<String>) -> bool {
        !topics.is_empty() && self.topics.as_ref().is_none_or(|own| !own.is_disjoint(topics))
    }
}

/// How far a reader has come in one coordinator's commits. Each load of the coordinator numbers them anew.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CommitCursor {
    pub coordinator_epoch: i32,
    pub loaded_ms: i64,
    /// The number of the last change that the reader has.
    pub change: u64,
}

/// Asks the coordinators for the commits that have changed after these cursors.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CommitQuery {
    /// With the Raft group of each coordinator.
    pub after: Vec<(u64, CommitCursor)>,
}

/// The answer to a [`CommitQuery`].
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CommitReport {
    /// Those of one producer are in the order of their changes.
    pub commits: Vec<Commit>,
    /// Of the coordinators that have answered.
    pub cursors: Vec<(u64, CommitCursor)>,
    /// The producer and the transactional id of some transactions that have been open for a while.
    pub open: Vec<(i64, String)>,
}

impl CommitReport {
    pub fn is_empty(&self) -> bool {
        self.cursors.is_empty()
    }

    pub fn add(&mut self, other: Self) {
        self.commits.extend(other.commits);
        self.cursors.extend(other.cursors);
        self.open.extend(other.open);
    }
}
