//! The batch sizes and limits of one run. The broker's code reads them through [`Limit`].

use std::collections::BTreeMap;
use std::fmt;
use std::ops::RangeInclusive;

use thalweg_raft_types::Limit;
use thalweg_storage::io::sim::SimRandom;

use super::choices::Choose as _;
use crate::seen::{Count, Seen};

/// The values that a run's few records exceed, and with which it still ends in time.
const fn small_values(limit: Limit) -> RangeInclusive<u64> {
    match limit {
        // With less, a follower that reads from the disk gains too slowly on a busy controller.
        Limit::AppendBytes | Limit::FollowerReadBytes => 2000..=4000,
        Limit::AppendsInFlight => 1..=4,
        Limit::FollowerReads => 1..=2,
        Limit::WalFiles => 3..=4,
        Limit::WalWrites => 1..=2,
        Limit::DirectWrites => 1..=1,
        Limit::RecoveryReads => 1..=1,
        Limit::ReplayBytes => 1..=4000,
        Limit::Flushes => 1..=2,
        Limit::FlushBytes => 1..=8000,
        Limit::FlushStepBytes => 1..=4000,
        Limit::UnflushedBytes => 32_000..=64_000,
        Limit::SegmentWriteBlocks => 1..=2,
        Limit::LogsPerStep => 1..=3,
        Limit::SeparateSyncs => 0..=1,
        Limit::InlineProducers => 1..=3,
        Limit::OpenFiles => 1..=6,
        Limit::IndexCacheBytes => 1..=64,
        Limit::ReadAheadBlocks => 1..=2,
        Limit::ScanBytes => 100..=2000,
        Limit::LogStartEntries => 0..=1,
        Limit::CompactionKeys => 2..=5,
        Limit::RewriteBytes => 1..=2000,
        Limit::RepairAnswerBytes => 1..=1000,
        Limit::RepairSearches => 1..=1,
        Limit::Splices => 1..=1,
        Limit::Rewinds => 1..=1,
        Limit::EarlyMessages => 1..=4,
        Limit::EarlyMessagesPerGroup => 1..=2,
        Limit::MemberCommands => 1..=1,
        Limit::Shipments => 1..=2,
        Limit::Deliveries => 1..=1,
        Limit::ShippedFiles => 1..=4,
        Limit::PieceBytes => 500..=4000,
        Limit::Pieces => 1..=2,
        Limit::BulkReadBytes => 1..=2000,
        Limit::ExpiryChecks => 1..=2,
        Limit::Timeouts => 1..=1,
        Limit::Tombstones => 1..=2,
        Limit::ColdSnapshots => 1..=2,
        Limit::Lanes => 1..=1,
        Limit::MirrorSliceBytes => 1..=1000,
        Limit::PendingCuts => 2..=3,
        Limit::Sightings => 2..=3,
        Limit::GroupCommits => 1..=1,
        Limit::SetAsideBytes => 1..=500,
        Limit::ObjectBlockBytes => 1..=1000,
        Limit::SegmentsAhead => 0..=1,
        Limit::Uploads => 1..=2,
        Limit::StoreRequests => 1..=2,
        Limit::PiecesPerLevel => 2..=3,
        Limit::CatalogPieceBytes => 1000..=4000,
        Limit::SegmentsPerEntry => 1..=4,
        Limit::Deletions => 1..=3,
        Limit::PageEntries => 2..=4,
        Limit::TailSegments => 2..=6,
    }
}

/// The lowered limits. All others have their usual values.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub(crate) struct Limits(BTreeMap<Limit, usize>);

impl Limits {
    /// Lowers none, half or all of them, because one small limit can keep the load away from another.
    pub(super) fn draw(random: &mut SimRandom) -> Self {
        let percent = random.pick(&[0_u64, 50, 50, 50, 100, 100]);
        let mut lowered = BTreeMap::new();
        for limit in Limit::ALL {
            let values = small_values(*limit);
            let value = values.start() + random.below(values.end() - values.start() + 1);
            if random.below(100) < percent {
                lowered.insert(*limit, value as usize);
            }
        }
        Self(lowered)
    }

    /// Reads the format of [`fmt::Display`]: `OpenFiles=2,Flushes=1`.
    pub(super) fn parse(text: &str) -> Self {
        let parse_one = |pair: &str| {
            let (name, value) = pair.split_once('=')?;
            let limit = Limit::ALL.iter().find(|limit| format!("{limit:?}") == name)?;
            Some((*limit, value.parse().ok()?))
        };
        let lowered: Option<_> = text.split_terminator(',').map(parse_one).collect();
        Self(lowered.unwrap_or_else(|| panic!("SIMULATION_LIMITS is a list of NAME=NUMBER, with {:?}", Limit::ALL)))
    }

    /// Puts the limits in force on this thread.
    pub(super) fn lower(&self) {
        for (limit, value) in &self.0 {
            limit.set(Some(*value));
        }
    }

    /// Restores the usual values, and notes the limits that have overflowed.
    pub(super) fn restore(&self, seen: &mut Seen) {
        for limit in self.0.keys() {
            let overflows = limit.set(None);
            seen.add(Count::Overflowed(*limit), overflows > 0);
        }
    }
}

impl fmt::Display for Limits {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pairs: Vec<_> = self.0.iter().map(|(limit, value)| format!("{limit:?}={value}")).collect();
        out.write_str(&pairs.join(","))
    }
}

#[test]
fn a_limit_is_lowered_and_counted_only_during_its_run() {
    let limits = Limits::parse("Flushes=2,OpenFiles=3");
    assert_eq!(Limits::parse(&limits.to_string()), limits);

    limits.lower();
    assert_eq!([Limit::Flushes.of(8), Limit::Flushes.of(1), Limit::Pieces.of(8)], [2, 1, 8]);
    assert_eq!(Limit::Flushes.for_demand(2, 8), 2);
    assert!(Limit::OpenFiles.is_reached(3, 8));

    let mut seen = Seen::default();
    limits.restore(&mut seen);
    assert_eq!([Limit::Flushes, Limit::OpenFiles].map(|limit| seen.get(Count::Overflowed(limit))), [0, 1]);
    assert_eq!(Limit::Flushes.of(8), 8);
}
