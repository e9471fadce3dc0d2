//! The batch sizes and limits that the simulation lowers, so that a run with a few records overflows each queue.
//!
//! The usual value stays a constant or a setting beside the code that obeys it, and passes through [`Limit::of`].
//! Without debug assertions that is the identity, so the programs that users get have nothing of this module.

use std::cell::Cell;

macro_rules! limits {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// A limit that changes no outcome, only the steps in which it is reached.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
        pub enum Limit {
            $($(#[$doc])* $name,)*
        }

        impl Limit {
            pub const ALL: &[Self] = &[$(Self::$name,)*];
        }
    };
}

limits! {
    /// The entries in one of Raft's append messages.
    AppendBytes,
    /// Raft's append messages in flight to one follower.
    AppendsInFlight,
    /// A group's pending reads for lagging followers.
    FollowerReads,
    /// One such read.
    FollowerReadBytes,
    /// The files of a write-ahead log.
    WalFiles,
    /// Its writes in flight.
    WalWrites,
    /// The logs that write their unlogged entries at once.
    DirectWrites,
    /// The reads of direct appends that recovery has in flight.
    RecoveryReads,
    /// The records that a replay of the write-ahead log holds in memory.
    ReplayBytes,
    /// The logs that are flushed at once.
    Flushes,
    /// The committed bytes that start a log's flush.
    FlushBytes,
    /// One step of a flush.
    FlushStepBytes,
    /// A core's entries that are not in segments.
    UnflushedBytes,
    /// One write to a segment.
    SegmentWriteBlocks,
    /// The logs in one step of a checkpoint, or of another walk over a core's replicas.
    LogsPerStep,
    /// The logs that a checkpoint syncs one by one.
    SeparateSyncs,
    /// The producers of a log that stay in the checkpoint itself.
    InlineProducers,
    /// A core's open segments and indexes.
    OpenFiles,
    /// A core's cached indexes.
    IndexCacheBytes,
    /// A window of a sequential reader.
    ReadAheadBlocks,
    /// One read of a scan through a segment.
    ScanBytes,
    /// The log start entries that a log keeps in memory.
    LogStartEntries,
    /// The keys of one pass of compaction.
    CompactionKeys,
    /// One write of a segment that is compacted, repaired or downloaded.
    RewriteBytes,
    /// One answer to a damaged replica.
    RepairAnswerBytes,
    /// A core's searches for intact batches.
    RepairSearches,
    /// A log's unfinished repairs.
    Splices,
    /// The logs that are rewound at once.
    Rewinds,
    /// A core's messages for groups that it has yet to create.
    EarlyMessages,
    /// Those of one group.
    EarlyMessagesPerGroup,
    /// The membership commands that a core submits together.
    MemberCommands,
    /// A core's outgoing segment transfers.
    Shipments,
    /// A core's incoming segment transfers.
    Deliveries,
    /// The files that a core's segment transfers keep open.
    ShippedFiles,
    /// One piece of a segment transfer.
    PieceBytes,
    /// The pieces that are requested at once.
    Pieces,
    /// One read of a replay, an upload or a rewind.
    BulkReadBytes,
    /// The groups or transactional ids that one tick checks for expiry.
    ExpiryChecks,
    /// The transactions that one tick aborts.
    Timeouts,
    /// The tombstones in one of a coordinator's batches.
    Tombstones,
    /// The idle share-partitions that one round writes again.
    ColdSnapshots,
    /// A link's connections from one node to one broker.
    Lanes,
    /// The batches that a mirror appends before it waits for their commit.
    MirrorSliceBytes,
    /// A link's cuts whose records have not arrived.
    PendingCuts,
    /// The source's ends that a mirror remembers, to tell its lag.
    Sightings,
    /// The groups whose offsets a link commits at once.
    GroupCommits,
    /// One batch of records that a rewind sets aside.
    SetAsideBytes,
    /// One block of an object.
    ObjectBlockBytes,
    /// The remote segments that a read-ahead reaches into.
    SegmentsAhead,
    /// A partition's uploads in flight.
    Uploads,
    /// The requests that a save or a job has in flight.
    StoreRequests,
    /// The packed pieces that are packed again as one.
    PiecesPerLevel,
    /// One piece of a node's answer in a round.
    CatalogPieceBytes,
    /// The remote segments in one entry of a restore.
    SegmentsPerEntry,
    /// The objects that one request deletes.
    Deletions,
    /// The entries of one page of a partition's list.
    PageEntries,
    /// The remote segments that a list has outside its pages.
    TailSegments,
}

impl Limit {
    /// The value in force.
    #[inline]
    pub fn of(self, usual: usize) -> usize {
        self.lowered().map_or(usual, |lowered| lowered.min(usual))
    }

    /// The value in force. A larger `demand` counts as an overflow.
    #[inline]
    pub fn for_demand(self, demand: usize, usual: usize) -> usize {
        let limit = self.of(usual);
        self.count_if(|| demand > limit);
        limit
    }

    /// Whether `used` leaves no room. That counts as an overflow.
    #[inline]
    pub fn is_reached(self, used: usize, usual: usize) -> bool {
        let is_reached = used >= self.of(usual);
        self.count_if(|| is_reached);
        is_reached
    }

    /// Counts an overflow. The condition is evaluated only while the limit is lowered.
    #[inline]
    pub fn count_if(self, overflows: impl FnOnce() -> bool) {
        if self.lowered().is_some() && overflows() {
            self.with_slot(|slot| slot.overflows.update(|count| count + 1));
        }
    }

    /// Lowers the limit on this thread, or restores it. Returns its overflows since the last call.
    ///
    /// # Panics
    /// Without debug assertions, where it would have no effect.
    pub fn set(self, lowered: Option<usize>) -> usize {
        let overflows = self.with_slot(|slot| {
            slot.lowered.set(lowered);
            slot.overflows.take()
        });
        overflows.unwrap_or_else(|| panic!("{self:?} can be lowered only with debug assertions: leave out --release"))
    }

    #[inline]
    fn lowered(self) -> Option<usize> {
        self.with_slot(|slot| slot.lowered.get())?
    }

    #[inline]
    fn with_slot<T>(self, access: impl FnOnce(&Slot) -> T) -> Option<T> {
        if cfg!(debug_assertions) { SLOTS.with(|slots| slots.get(self as usize).map(access)) } else { None }
    }
}

struct Slot {
    lowered: Cell<Option<usize>>,
    overflows: Cell<usize>,
}

thread_local! {
    /// All hosts of a simulated run share one thread.
    static SLOTS: [Slot; Limit::ALL.len()] =
        const { [const { Slot { lowered: Cell::new(None), overflows: Cell::new(0) } }; Limit::ALL.len()] };
}
