//! Counts the rare events. Runs without them prove little.

use std::collections::BTreeMap;

use thalweg_raft_types::Limit;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Count {
    Acknowledged,
    /// Times that a leader served cached batches before their commit.
    Exposures,
    /// Times that a leader acknowledged batches before its own write.
    EarlyCommits,
    /// Cached batches that the crashes of a majority lost.
    LostCached,
    /// Partitions in which readers of an earlier history have resumed by their epochs.
    OutsideReaders,
    Crashes,
    /// Writes that were still in flight when the next process started.
    LateWrites,
    /// Crashes after direct appends.
    DirectCrashes,
    /// Crashes between an entry and its term.
    TornTerms,
    FailedSyncs,
    /// Batches that a full or damaged replica rejected.
    Refusals,
    /// Full drives on which retention made room.
    RoomsMade,
    /// Hosts with a full drive that transferred all their leaders.
    Reliefs,
    DeadDrives,
    /// Leaderships that left a drive which hung or crawled.
    SlowLeaders,
    /// Times that all drives were slow together.
    CommonStalls,
    Wipes,
    /// Hosts with missing or older files.
    Forgettings,
    TopicsOnWipedHosts,
    CorruptBatches,
    CorruptIndexes,
    /// Corrupt bytes in a checkpoint, a write-ahead log or the controller's log.
    CorruptNodeFiles,
    Recoveries,
    MetadataRecoveries,
    /// Runs that began with two lines of the metadata.
    SplitMetadata,
    /// Replicas with records that were set aside after a recovery of the metadata.
    Quarantined,
    /// Starts of the controller from a snapshot and a cut log.
    SnapshotStarts,
    /// Snapshots of the controller that a follower installed.
    SnapshotTransfers,
    /// Starts with missing or damaged snapshots of the controller.
    HarmedSnapshots,
    Migrations,
    /// Copies of a host that were started beside it.
    Copies,
    Topics,
    Reassignments,
    Deletions,
    /// Replicas that started from a snapshot.
    Snapshots,
    Reads,
    /// Reads that skipped compacted records.
    CompactedReads,
    /// Transactions over several partitions.
    Transactions,
    OffsetFetches,
    StagedOffsetFetches,
    ShareReads,
    /// Offsets that a coordinator has lowered to a fork.
    LoweredGroups,
    /// Reads of a log's end whose leadership was proven.
    EndReads,
    /// Reads that would have been out of date, and were refused.
    DeposedReads,
    /// Runs in which this limit was lowered and reached.
    Overflowed(Limit),
    /// Backups that were restored and compared.
    Restores,
    /// Cuts that were chosen at random, restored and compared.
    RestoredCuts,
    /// Recovered partitions that continued after the records of the remote store.
    StoreRecoveries,
    Failovers,
    /// Mirrors that had stopped at a fork, and were sent back to it.
    Repairs,
    /// The commands of the operator of three clusters.
    LinkCommands,
    /// Under that operator: the mirrors that were sealed, and the topics that went back to a fork.
    Seals,
    Returns,
    /// Switches after which the transactions were compared.
    WholeSwitches,
    /// Cuts of a healthy topic that advanced while another topic's was held.
    CutsBesideTrouble,
    /// Rewinds of one partition, in a failover or a failback.
    Rewinds,
    /// Records that a failback has set aside.
    SetAside,
    /// Blocks that were read from the remote store.
    RemoteReads,
    /// Objects that were deleted there.
    Collected,
}

/// The least number of each event in 100 runs.
const RATES_MIN: [(Count, usize); 42] = [
    (Count::Exposures, 200),
    (Count::EarlyCommits, 100),
    (Count::LostCached, 1),
    (Count::Acknowledged, 2000),
    (Count::Crashes, 200),
    (Count::LateWrites, 25),
    (Count::DirectCrashes, 60),
    (Count::TornTerms, 10),
    (Count::FailedSyncs, 25),
    (Count::Refusals, 100),
    (Count::RoomsMade, 1),
    (Count::Reliefs, 10),
    (Count::DeadDrives, 10),
    (Count::SlowLeaders, 15),
    (Count::CommonStalls, 3),
    (Count::Wipes, 5),
    (Count::Forgettings, 5),
    (Count::TopicsOnWipedHosts, 1),
    (Count::CorruptBatches, 30),
    (Count::CorruptIndexes, 30),
    (Count::CorruptNodeFiles, 2),
    (Count::Recoveries, 10),
    (Count::MetadataRecoveries, 3),
    (Count::SplitMetadata, 3),
    (Count::Quarantined, 3),
    (Count::SnapshotStarts, 200),
    (Count::SnapshotTransfers, 30),
    (Count::HarmedSnapshots, 30),
    (Count::Migrations, 200),
    (Count::Copies, 20),
    (Count::Topics, 200),
    (Count::Reassignments, 100),
    (Count::Deletions, 30),
    (Count::Snapshots, 10),
    (Count::Reads, 1000),
    (Count::CompactedReads, 30),
    (Count::Transactions, 100),
    (Count::OffsetFetches, 500),
    (Count::StagedOffsetFetches, 100),
    (Count::ShareReads, 100),
    (Count::EndReads, 300),
    (Count::DeposedReads, 20),
];

/// A rate is enforced once it amounts to this many events.
const EXPECTED_MIN: usize = 20;

#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub(super) struct Seen(BTreeMap<Count, usize>);

impl Seen {
    pub(super) fn add(&mut self, what: Count, count: impl Into<usize>) {
        *self.0.entry(what).or_default() += count.into();
    }

    pub(super) fn note(&mut self, what: Count) {
        self.add(what, true);
    }

    pub(super) fn get(&self, what: Count) -> usize {
        self.0.get(&what).copied().unwrap_or_default()
    }

    pub(super) fn and(mut self, other: &Self) -> Self {
        other.0.iter().for_each(|(what, count)| self.add(*what, *count));
        self
    }

    pub(super) fn assert_coverage(&self, runs: usize) {
        for (what, rate) in RATES_MIN {
            let expected = rate * runs / 100;
            assert!(expected < EXPECTED_MIN || self.get(what) >= expected, "too few {what:?} in {runs} runs: {self:?}");
        }
    }
}
