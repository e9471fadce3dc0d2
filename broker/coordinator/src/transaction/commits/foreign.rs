//! Follows a partition of another cluster's transaction log, for a source that reports no commits itself.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_messages::link::Commit;
use thalweg_protocol::StrBytes;

use super::table::{ChangeNumber, CommitTable};
use crate::LoadError;
use crate::transaction::load::LOG;
use crate::transaction::metadata::{Metadata, size_of_id, size_of_partition};
use crate::transaction::record_codec::{self, Record};
use crate::transaction::state::State;

/// The memory of the unfinished transactions of one partition. A further one is known only from its completion.
const UNFINISHED_BYTES_MAX: usize = 1 << 20;

#[derive(Default, Debug)]
pub struct ForeignLog {
    table: CommitTable,
    changes: ChangeNumber,
    /// The last change that [`Self::take_news`] has given.
    taken: ChangeNumber,
    /// The last records of the transactions that are open, or whose commit may lack markers.
    unfinished: BTreeMap<StrBytes, Metadata>,
    unfinished_bytes: usize,
}

impl ForeignLog {
    /// Takes whole batches, in the order of the log.
    pub fn read(&mut self, batches: &[u8]) -> Result<(), LoadError> {
        LOG.each_record(batches, record_codec::decode, |record| {
            if let Record::Transaction(id, metadata) = record {
                self.follow(id, metadata.map(|metadata| *metadata));
            }
        })
    }

    /// A commit counts from its completion on, because its markers are then in the partitions.
    fn follow(&mut self, id: StrBytes, record: Option<Metadata>) {
        let before = self.unfinished.remove(&id);
        self.unfinished_bytes -= before.as_ref().map_or(0, |before| size_bytes(&id, before));
        let Some(record) = record else { return };

        let decision = before.filter(|before| before.state == State::PrepareCommit);
        if let Some(decision) = decision.filter(|_| record.state == State::CompleteCommit) {
            self.table.follow(&id, &decision, &mut self.changes);
        } else if record.state != State::PrepareCommit {
            self.table.follow(&id, &record, &mut self.changes);
        }

        let size_bytes = size_bytes(&id, &record);
        let is_unfinished = matches!(record.state, State::Ongoing | State::PrepareCommit);
        if is_unfinished && self.unfinished_bytes + size_bytes <= UNFINISHED_BYTES_MAX {
            self.unfinished_bytes += size_bytes;
            self.unfinished.insert(id, record);
        }
    }

    /// The commits that have changed since the last call, or since [`Self::repeat_news`].
    pub fn take_news(&mut self) -> Vec<Commit> {
        let news = self.table.after(self.taken).map(|(_, commit)| commit.clone()).collect();
        self.taken = self.changes;
        news
    }

    /// Makes all commits news again.
    pub fn repeat_news(&mut self) {
        self.taken = ChangeNumber::default();
    }

    /// Whether a commit in one of these topics is decided, and its markers may be on their way.
    pub fn is_committing(&self, topics: &BTreeSet<String>) -> bool {
        let decided = self.unfinished.values().filter(|record| record.state == State::PrepareCommit);
        decided.flat_map(|record| &record.partitions).any(|partition| topics.contains(partition.topic.as_str()))
    }

    /// The producer and the transactional id of some unfinished transactions.
    pub fn open(&self) -> impl Iterator<Item = (i64, String)> {
        self.unfinished.iter().take(super::OPEN_NAMES_MAX).map(|(id, record)| (record.producer.id.0, id.to_string()))
    }
}

fn size_bytes(id: &str, record: &Metadata) -> usize {
    size_of_id(id) + record.partitions.iter().map(size_of_partition).sum::<usize>()
}
