//! The bugs that the simulation plants. Storage asks its disk for them. The remote store's code has no disk, and asks
//! [`PlantedBug::is_planted`].

use std::cell::Cell;

/// A safeguard that the simulation switches off, to prove that it would notice the defect.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PlantedBug {
    /// Reads accept any rising offset and any epoch in a batch's header.
    UncheckedHeaders,
    /// Any plausible index is used.
    UncheckedIndexes,
    /// A core writes to whatever write-ahead log its link names.
    TrustedLinks,
    /// A replica's stored path is used, even outside `log.dirs`.
    TrustedPaths,
    /// The sender of a segment transfer does not check its batches.
    UncheckedShipments,
    /// Recovery leaves the term below that of the last entry.
    EntriesWithoutTerms,
    /// Recovery takes every reference for confirmed, so a torn direct append is damage.
    ConfirmedReferences,
    /// The quarantine takes every segment for one that the serving log has.
    EmptiedQuarantine,
    /// A leader proposes the log start that retention found at an earlier time.
    RememberedCutoffs,
    /// The collector deletes every object that the present state does not name, whoever else writes to its folder.
    CollectedUnnamed,
    /// A recovered partition continues from its replica alone, whatever the remote store has.
    RecoveryWithoutStore,
    /// A transaction that is open at a fork stays open, and its producer's next marker ends it.
    InheritedTransactions,
    /// A leader does not tell a reader that its epoch has ended at a fork.
    UnnamedForks,
    /// A cut takes each log start after its uploads.
    LateLogStarts,
    /// A cut takes mirrors at their ends, and not at their link's cut.
    MirrorsAtEnds,
    /// No audit compares a partition's list with the remote store.
    UnauditedObjects,
    /// A restore takes the newest cut without looking for its objects.
    UncheckedRestores,
    /// One unavailable partition fails the whole cut.
    AllOrNothingCuts,
    /// A cut does not say which partitions it lacks.
    UnnamedLacks,
}

thread_local! {
    /// All hosts of a simulated run share one thread.
    static PLANTED: Cell<Option<PlantedBug>> = const { Cell::new(None) };
}

impl PlantedBug {
    /// Always false without debug assertions, so the programs that users get have no code of the bug.
    #[inline]
    pub fn is_planted(self) -> bool {
        cfg!(debug_assertions) && PLANTED.get() == Some(self)
    }

    /// Replaces this thread's bug.
    pub fn plant(bug: Option<Self>) {
        PLANTED.set(bug);
    }
}
