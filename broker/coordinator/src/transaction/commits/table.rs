//! [`CommitTable`]: the newest commits, one for each producer, in the order of their changes.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_messages::link::{Commit, CommitOutcome};
use thalweg_protocol::ProducerId;

use crate::group::OFFSETS_TOPIC;
use crate::transaction::metadata::Metadata;
use crate::transaction::state::State;

/// The sum of [`Commit::size_bytes`] in one table. That is about 1 800 commits of Flink.
pub(super) const TABLE_BYTES_MAX: usize = 256 << 10;
/// A larger commit is not kept, because it would displace too many others.
pub(super) const COMMIT_BYTES_MAX: usize = TABLE_BYTES_MAX / 4;

/// The order of the changes in a coordinator's tables.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct ChangeNumber(pub(super) u64);

impl ChangeNumber {
    pub(super) const fn advance(&mut self) -> Self {
        self.0 += 1;
        *self
    }
}

#[derive(Default, Debug)]
pub(super) struct CommitTable {
    by_change: BTreeMap<ChangeNumber, Commit>,
    /// The changes of each transactional id. It has several if other clusters have given it producer ids too.
    by_id: BTreeMap<String, Vec<ChangeNumber>>,
    size_bytes: usize,
}

impl CommitTable {
    pub(super) fn get(&self, id: &str, producer: ProducerId) -> Option<&Commit> {
        self.by_change.get(&self.change_of(id, producer)?)
    }

    fn change_of(&self, id: &str, producer: ProducerId) -> Option<ChangeNumber> {
        let is_of_producer =
            |change: &ChangeNumber| self.by_change.get(change).is_some_and(|commit| commit.producer == producer.0);
        self.by_id.get(id)?.iter().copied().find(is_of_producer)
    }

    /// The commits of a transactional id, oldest first.
    pub(super) fn of_id(&self, id: &str) -> impl Iterator<Item = &Commit> {
        self.by_id.get(id).into_iter().flatten().filter_map(|change| self.by_change.get(change))
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = &str> {
        self.by_id.keys().map(String::as_str)
    }

    /// Oldest first.
    pub(super) fn after(&self, change: ChangeNumber) -> impl Iterator<Item = (ChangeNumber, &Commit)> {
        let later = self.by_change.range(ChangeNumber(change.0.saturating_add(1))..);
        later.map(|(change, commit)| (*change, commit))
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Commit> {
        self.by_change.values()
    }

    pub(super) const fn size_bytes(&self) -> usize {
        self.size_bytes
    }

    /// Replaces the producer's commit. The table may be too large afterwards.
    pub(super) fn insert(&mut self, change: ChangeNumber, commit: Commit) {
        self.remove(&commit.id, ProducerId(commit.producer));
        self.size_bytes += commit.size_bytes();
        self.by_id.entry(commit.id.clone()).or_default().push(change);
        self.by_change.insert(change, commit);
    }

    pub(super) fn remove(&mut self, id: &str, producer: ProducerId) {
        if let Some(change) = self.change_of(id, producer) {
            self.remove_change(change);
        }
    }

    fn remove_change(&mut self, change: ChangeNumber) {
        let Some(commit) = self.by_change.remove(&change) else { return };
        self.size_bytes -= commit.size_bytes();

        let Some(changes) = self.by_id.get_mut(&commit.id) else { return };
        changes.retain(|other| *other != change);
        if changes.is_empty() {
            self.by_id.remove(&commit.id);
        }
    }

    /// Removes the oldest commits until the rest fits.
    pub(super) fn shrink(&mut self) {
        while self.size_bytes > TABLE_BYTES_MAX
            && let Some((oldest, _)) = self.by_change.first_key_value()
        {
            self.remove_change(*oldest);
        }
    }

    /// Follows a record of the transaction log.
    pub(super) fn follow(&mut self, id: &str, record: &Metadata, changes: &mut ChangeNumber) {
        match record.state {
            State::Ongoing => self.follow_start(id, record, changes),
            State::PrepareCommit | State::CompleteCommit => self.follow_commit(id, record, changes),
            _ => {}
        }
    }

    /// Before transactions V2, the next transaction has the same epoch as the last commit.
    fn follow_start(&mut self, id: &str, record: &Metadata, changes: &mut ChangeNumber) {
        let Some(change) = self.change_of(id, record.producer.id) else { return };
        let Some(commit) = self.by_change.get_mut(&change) else { return };
        if commit.epoch != record.producer.epoch.0 {
            return;
        }

        // Readers have withdrawn it once and for all, so such a producer's further transactions are no news.
        let was_confirmed = commit.outcome == CommitOutcome::Committed;
        commit.outcome = CommitOutcome::Withdrawn;
        if was_confirmed {
            let commit = commit.clone();
            self.insert(changes.advance(), commit);
        }
    }

    fn follow_commit(&mut self, id: &str, record: &Metadata, changes: &mut ChangeNumber) {
        let is_decision = record.state == State::PrepareCommit;
        let (producer, epoch) = committer(record);
        let same_epoch = self.get(id, producer).filter(|known| known.epoch == epoch).map(|known| known.outcome);

        let (change, outcome) = match (same_epoch, self.change_of(id, producer)) {
            (Some(CommitOutcome::Withdrawn), Some(change)) => (change, CommitOutcome::LatestOfEpoch),
            // This is the completion of a known decision.
            (Some(_), _) => return,
            (None, _) => (changes.advance(), CommitOutcome::Committed),
        };
        let topics = is_decision.then(|| topics_of(record));
        let mut commit = Commit { id: id.to_owned(), producer: producer.0, epoch, outcome, topics };
        if commit.size_bytes() > COMMIT_BYTES_MAX {
            commit.topics = None;
        }

        self.insert(change, commit);
        self.shrink();
    }
}

/// The producer id and epoch of the EndTxn. With transactions V2, the record has those of the next transaction.
pub(super) fn committer(record: &Metadata) -> (ProducerId, i16) {
    let epoch = record.producer.epoch.0;
    if !record.client_version.bumps_epochs() {
        return (record.producer.id, epoch);
    }

    let has_rotated = record.state == State::CompleteCommit && epoch == 0;
    if has_rotated { (record.previous_id, i16::MAX - 1) } else { (record.producer.id, epoch.saturating_sub(1)) }
}

fn topics_of(record: &Metadata) -> BTreeSet<String> {
    let mut topics = BTreeSet::new();
    for partition in &record.partitions {
        let topic = partition.topic.as_str();
        if topic != OFFSETS_TOPIC && !topics.contains(topic) {
            topics.insert(topic.to_owned());
        }
    }
    topics
}
