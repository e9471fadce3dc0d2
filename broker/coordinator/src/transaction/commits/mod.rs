//! Lets a producer repeat its last commit in another cluster, as Flink does at each start (ADR 0083).
//!
//! A coordinator lists its own newest commits for links and cuts, and stores those that they bring.
//!
//! **Invariant:** a copied commit only answers a repeated EndTxn. It is kept apart from the transactional ids, so it
//! fences no producer, and no producer can continue with it.

mod codec;
mod foreign;
mod table;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use thalweg_messages::link::{Commit, CommitCursor, CommitOutcome, CommitReport};
use thalweg_protocol::{ProducerEpoch, ProducerId, TimestampMs};

pub(super) use self::codec::{CommitRecord, KEY_VERSION};
pub use self::foreign::ForeignLog;
use self::table::{COMMIT_BYTES_MAX, ChangeNumber, CommitTable, TABLE_BYTES_MAX, committer};
use super::ErrorCode;
use super::append::{Change, Completion};
use super::effect::{Effect, Producer};
use super::limits::ID_LENGTH_MAX;
use super::metadata::{Metadata, bumped};
use super::query::{Described, Listed};
use super::shard::TransactionShard;
use super::state::State;
use super::version::TransactionVersion;
use crate::Now;
use crate::codec::own;

/// A report names this many of a coordinator's open transactions.
const OPEN_NAMES_MAX: usize = 32;
/// A younger transaction is not named, so that busy producers do not change every report.
const OPEN_AGE_MIN_MS: i64 = 500;

#[derive(Default, Debug)]
pub(super) struct Commits {
    /// This coordinator's own. The transactions' records rebuild them.
    own: CommitTable,
    /// Those from links and restores, and own ones that are withdrawn. Each has a record.
    copied: CommitTable,
    changes: ChangeNumber,
    loaded_ms: i64,
    /// The appends of copied commits that are in flight.
    writes: usize,
}

impl Commits {
    /// Follows a durable record of a transactional id.
    pub(super) fn follow(&mut self, id: &str, record: &Metadata) {
        // The completion of a withdrawn commit must not bring it back.
        if record.state == State::CompleteCommit {
            let (producer, epoch) = committer(record);
            if self.copied.get(id, producer).is_some_and(|copied| copied.epoch == epoch) {
                return;
            }
        }
        self.own.follow(id, record, &mut self.changes);
    }

    /// Follows a durable record of a copied commit. It replaces what this coordinator knew of that producer.
    pub(super) fn apply(&mut self, record: CommitRecord) {
        match record {
            CommitRecord::Put(commit) => {
                self.own.remove(&commit.id, ProducerId(commit.producer));
                self.copied.insert(self.changes.advance(), commit);
            }
            CommitRecord::Remove { id, producer } => self.copied.remove(&id, producer),
        }
    }

    pub(super) const fn note_loaded(&mut self, now: TimestampMs) {
        self.loaded_ms = now.0;
    }

    /// Whether storing this commit would change an answer.
    fn is_news(&self, commit: &Commit) -> bool {
        let producer = ProducerId(commit.producer);
        let is_too_large = commit.id.len() > ID_LENGTH_MAX || commit.size_bytes() > COMMIT_BYTES_MAX;
        if is_too_large || self.own.get(&commit.id, producer).is_some() {
            return false;
        }

        match self.copied.get(&commit.id, producer) {
            Some(known) if known.outcome == CommitOutcome::Committed => {
                commit.epoch > known.epoch || commit.epoch == known.epoch && commit.outcome != known.outcome
            }
            _ => commit.outcome == CommitOutcome::Committed,
        }
    }

    /// The records that withdraw the commits in these topics.
    fn withdrawals(&self, topics: &BTreeSet<String>) -> Vec<Commit> {
        let standing = self.copied.all().filter(|commit| commit.outcome == CommitOutcome::Committed);
        let affected = standing.chain(self.own.all()).filter(|commit| commit.may_be_in(topics));
        affected.map(|commit| Commit { outcome: CommitOutcome::Withdrawn, ..commit.clone() }).collect()
    }

    /// Puts these commits, or the first that fill half of the table, and removes the oldest to make room.
    fn records_for(&self, commits: Vec<Commit>) -> Vec<CommitRecord> {
        let mut puts = Vec::new();
        let mut added_bytes = 0;
        for commit in commits {
            if added_bytes + commit.size_bytes() > TABLE_BYTES_MAX / 2 {
                break;
            }
            added_bytes += commit.size_bytes();
            puts.push(commit);
        }

        let replaced = puts.iter().filter_map(|commit| self.copied.get(&commit.id, ProducerId(commit.producer)));
        let replaced_bytes: usize = replaced.map(Commit::size_bytes).sum();
        let mut size_bytes = (self.copied.size_bytes() + added_bytes).saturating_sub(replaced_bytes);

        let mut records = Vec::new();
        for oldest in self.copied.all().filter(|old| !puts.iter().any(|new| new.is_of_same_producer(old))) {
            if size_bytes <= TABLE_BYTES_MAX {
                break;
            }
            size_bytes -= oldest.size_bytes();
            records.push(CommitRecord::Remove { id: oldest.id.clone(), producer: ProducerId(oldest.producer) });
        }
        records.extend(puts.into_iter().map(CommitRecord::Put));
        records
    }

    /// Whether a transactional id's record shows a commit that a rewind or a restore has withdrawn.
    fn has_withdrawn(&self, id: &str, record: &Metadata) -> bool {
        if record.state != State::CompleteCommit {
            return false;
        }

        let (producer, epoch) = committer(record);
        let Some(copied) = self.copied.get(id, producer) else { return false };
        let is_back = copied.outcome == CommitOutcome::Committed && copied.epoch == epoch;
        !is_back && self.own.get(id, producer).is_none()
    }

    fn newest_copied(&self, id: &str) -> Option<&Commit> {
        self.copied.of_id(id).filter(|commit| commit.outcome == CommitOutcome::Committed).last()
    }
}

impl TransactionShard {
    /// The commits that have changed after the cursor. A cut calls it as its hold begins, and so has all of them.
    #[must_use]
    pub fn report_commits(&self, group: u64, after: Option<CommitCursor>, now: Now) -> CommitReport {
        let Commits { own, copied, changes, loaded_ms, .. } = &self.commits;
        let cursor =
            CommitCursor { coordinator_epoch: self.coordinator_epoch, loaded_ms: *loaded_ms, change: changes.0 };
        let is_of_this_load = |known: &CommitCursor| CommitCursor { change: cursor.change, ..*known } == cursor;
        let after = ChangeNumber(after.filter(is_of_this_load).map_or(0, |known| known.change));

        let mut changed: Vec<_> = own.after(after).chain(copied.after(after)).collect();
        changed.sort_by_key(|(change, _)| *change);

        let mut report = CommitReport::default();
        report.commits.extend(changed.into_iter().map(|(_, commit)| commit.clone()));
        report.cursors.push((group, cursor));

        // Flink's timeouts are long, so its transactions have the latest deadlines.
        let ongoing = self.ongoing.iter().rev().filter_map(|(_, id)| self.transactions.get(id));
        let lasting = ongoing.filter(|open| now.date.0.saturating_sub(open.current.started_at.0) >= OPEN_AGE_MIN_MS);
        report.open.extend(lasting.take(OPEN_NAMES_MAX).map(|open| (open.current.producer.id.0, open.id.to_string())));
        report
    }

    /// Withdraws the commits in these topics, whose records may be gone. Returns `None` once that is durable.
    /// Until then the caller must carry out the effects, and call again.
    pub fn withdraw_commits(&mut self, topics: &BTreeSet<String>, now: Now) -> Option<Vec<Effect>> {
        let withdrawals = self.commits.withdrawals(topics);
        self.write_commits(withdrawals, now)
    }

    /// Stores another cluster's commits, whose records are in this one, and takes those off the list that it has.
    /// Returns as [`Self::withdraw_commits`] does. The list has one commit for each producer at most.
    pub fn copy_commits(&mut self, commits: &mut Vec<Commit>, now: Now) -> Option<Vec<Effect>> {
        if self.check_serving().is_ok() && self.commits.writes == 0 {
            commits.retain(|commit| self.commits.is_news(commit));
        }
        self.write_commits(commits.clone(), now)
    }

    fn write_commits(&mut self, commits: Vec<Commit>, now: Now) -> Option<Vec<Effect>> {
        if self.check_serving().is_err() || self.commits.writes > 0 {
            return Some(Vec::new());
        }
        if commits.is_empty() {
            return None;
        }

        self.begin(now);
        let records = self.commits.records_for(commits);
        self.commits.writes += 1;
        self.append(Change::Commits(records), Completion::Copied);
        Some(self.finish())
    }

    pub(super) fn settle_commits(&mut self, records: Vec<CommitRecord>, is_durable: bool) {
        self.commits.writes -= 1;
        if is_durable {
            records.into_iter().for_each(|record| self.commits.apply(record));
        }
    }

    /// The answer to a commit by a producer whose last one is copied or withdrawn. `None` leaves it to the usual rules.
    pub(super) fn repeat_copied(
        &self,
        id: &str,
        producer: Producer,
        version: TransactionVersion,
    ) -> Option<Result<Producer, ErrorCode>> {
        let copied = self.commits.copied.get(id, producer.id)?;
        if self.commits.own.get(id, producer.id).is_some() {
            return None;
        }

        // After a failback or a restore, this cluster may know the producer too.
        let current = self.transaction(id).map(|transaction| &transaction.current);
        let current = current.filter(|current| current.producer.id == producer.id);
        if current.is_some_and(|current| current.producer == producer && current.state != State::CompleteCommit) {
            return None;
        }

        if copied.outcome == CommitOutcome::Committed && copied.epoch == producer.epoch.0 {
            let next = Producer { id: producer.id, epoch: bumped(producer.epoch) };
            return Some(Ok(if version.bumps_epochs() { next } else { Producer::NONE }));
        }
        // Flink takes the other errors of a commit for final, and goes on without the records.
        Some(Err(ErrorCode::InvalidProducerIdMapping))
    }

    /// Whether the id's last transaction has committed, and is known as the only one of this producer's epoch.
    /// A fork of the coordinator's log cannot have changed that outcome.
    pub(super) fn has_completed_alone(&self, id: &str, producer: Producer) -> bool {
        let Some(current) = self.transaction(id).map(|transaction| &transaction.current) else { return false };
        let Some(commit) = self.commits.own.get(id, producer.id) else { return false };

        // Compaction has removed the topics' names together with any earlier transactions of the epoch.
        let is_history_known = current.client_version.bumps_epochs() || commit.topics.is_some();
        current.state == State::CompleteCommit
            && committer(current) == (producer.id, producer.epoch.0)
            && commit.outcome == CommitOutcome::Committed
            && is_history_known
    }

    /// The producer and the state that an operator sees, who picks Flink's checkpoint by them.
    /// A withdrawn commit gives way to the id's copied one, or else leaves the id empty.
    pub(super) fn visible_state(&self, id: &str, current: &Metadata) -> (Producer, State) {
        if !self.commits.has_withdrawn(id, current) {
            return (current.producer, current.state);
        }
        match self.describe_copied(id) {
            Some(copied) => (copied.producer, copied.state),
            None => (current.producer, State::Empty),
        }
    }

    /// For a transactional id that has no producer in this cluster.
    pub(super) fn describe_copied(&self, id: &str) -> Option<Described> {
        let commit = self.commits.newest_copied(id)?;
        Some(Described {
            producer: Producer { id: ProducerId(commit.producer), epoch: ProducerEpoch(commit.epoch) },
            state: State::CompleteCommit,
            timeout_ms: 0,
            started_at: TimestampMs::NONE,
            partitions: Vec::new(),
        })
    }

    /// The transactional ids that [`Self::describe_copied`] knows.
    pub(super) fn list_copied(&self) -> impl Iterator<Item = Listed> {
        let unused = self.commits.copied.ids().filter(|id| self.transaction(id).is_none());
        unused.filter_map(|id| self.commits.newest_copied(id)).map(|commit| Listed {
            id: own(&commit.id),
            producer_id: ProducerId(commit.producer),
            state: State::CompleteCommit,
        })
    }
}
