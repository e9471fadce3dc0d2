//! Each limit must overflow, and each remote feature must do its work, in some run of a search.

use thalweg_raft_types::Limit;

use crate::seen::{Count, Seen};

const OF_TWO_SITES: [Count; 7] = [
    Count::Failovers,
    Count::Rewinds,
    Count::SetAside,
    Count::RemoteReads,
    Count::Collected,
    Count::Restores,
    Count::RestoredCuts,
];

/// The number of runs that must have the event. Any change of the code shifts all runs, so it is about ten times the
/// mean distance between two runs that have it.
const fn runs_needed(event: Count) -> usize {
    use Limit as L;

    let Count::Overflowed(limit) = event else { return 50 };
    match limit {
        L::Rewinds | L::PendingCuts => 2000,
        L::Splices | L::ColdSnapshots | L::GroupCommits | L::StoreRequests | L::MirrorSliceBytes => 1000,
        L::RepairAnswerBytes
        | L::RepairSearches
        | L::Shipments
        | L::Deliveries
        | L::ShippedFiles
        | L::Pieces
        | L::RecoveryReads
        | L::BulkReadBytes
        | L::Timeouts
        | L::Lanes
        | L::Sightings
        | L::SetAsideBytes
        | L::ObjectBlockBytes
        | L::SegmentsAhead
        | L::Uploads
        | L::PiecesPerLevel
        | L::CatalogPieceBytes
        | L::SegmentsPerEntry
        | L::PageEntries
        | L::TailSegments
        | L::Deletions => 300,
        _ => 50,
    }
}

impl Seen {
    pub(crate) fn assert_draws_are_covered(&self, runs: usize) {
        let events = Limit::ALL.iter().copied().map(Count::Overflowed).chain(OF_TWO_SITES);
        let missing: Vec<_> = events.filter(|event| runs >= runs_needed(*event) && self.get(*event) == 0).collect();
        assert!(missing.is_empty(), "none of {runs} runs has {missing:?}");
    }
}
