//! The situation in which each planted bug shows. A run with the bug forces it, so that no seed has to be lucky.

use thalweg_storage::io::PlantedBug;

use super::openings::{self, Opening};
use super::{Feature, Features};
use crate::disturbances::Hazards;
use crate::faults::Fault;
use crate::model::Verdict;
use crate::run::{HOSTS, Run};

/// A step on one host.
type Step = fn(&mut Run, usize) -> Verdict;

pub(crate) struct Needs {
    pub(super) features: Features,
    hazards: fn(&Hazards) -> bool,
    /// Takes the place of the random steps.
    pub(super) opening: Option<Opening>,
    /// Further steps, each with the mean number of usual steps between two of them.
    frequent: Vec<(u64, Step)>,
}

impl Needs {
    fn hazards(self, hazards: fn(&Hazards) -> bool) -> Self {
        Self { hazards, ..self }
    }

    fn without(self, feature: Feature) -> Self {
        Self { features: self.features.with(feature, false), ..self }
    }

    fn opening(self, opening: Opening) -> Self {
        Self { opening: Some(opening), ..self }
    }

    fn every(mut self, steps: u64, step: Step) -> Self {
        self.frequent.push((steps, step));
        self
    }

    pub(crate) fn force_hazards(&self, run: &mut Run) {
        while !(self.hazards)(&run.hazards) {
            run.hazards = Hazards::choose(&mut run.random);
        }
    }

    pub(crate) fn provoke(&self, run: &mut Run) -> Verdict {
        for (steps, step) in &self.frequent {
            if run.random.one_in(*steps) {
                let at = run.below(HOSTS.len());
                step(run, at)?;
            }
        }
        Ok(())
    }
}

impl Fault {
    pub(crate) fn needs_two_lines(self) -> bool {
        matches!(
            self,
            Self::IgnoredGenerations
                | Self::TrustedSeats
                | Self::MixedGenerations
                | Self::UnscreenedReplicas
                | Self::DeletedStrays
        )
    }

    pub(crate) fn needs(self) -> Needs {
        let usual = Needs { features: Features::default(), hazards: |_| true, opening: None, frequent: Vec::new() };
        match self {
            Self::LeftDamaged => usual.opening(openings::dead_drive),
            Self::ForgottenLog => usual.opening(openings::election_after_a_lost_log),
            Self::UnfollowedForks | Self::Storage(PlantedBug::UnnamedForks) => {
                usual.opening(openings::recovery_beneath_a_group)
            }
            Self::Storage(PlantedBug::InheritedTransactions) => usual.opening(openings::recovery_in_a_transaction),
            Self::KeptLeaders => usual.opening(openings::full_leader),
            Self::LateWrites => usual.opening(openings::late_writes),
            Self::MajorityReceipts => usual.opening(openings::batch_in_one_follower),
            Self::SnapshotsWithoutProducers => usual.opening(openings::move_of_an_empty_log),
            Self::UnprovenReads => usual.opening(Run::read_from_deposed_coordinator),
            Self::UnmarkedAbsences => usual.opening(openings::topic_on_a_wiped_host),
            Self::UnstagedOwners => usual.opening(openings::migration_without_room),
            Self::Storage(PlantedBug::UncheckedHeaders) => usual.opening(openings::corrupt_header),
            Self::Storage(PlantedBug::UncheckedIndexes) => usual.opening(openings::corrupt_index),
            Self::Storage(PlantedBug::UncheckedShipments) => usual.opening(openings::corrupt_transfer),
            Self::Storage(PlantedBug::ConfirmedReferences) => {
                usual.without(Feature::Transactions).opening(openings::torn_direct_appends)
            }
            Self::Storage(PlantedBug::EntriesWithoutTerms) => usual.every(200, Run::crash),
            Self::UncomparedClocks | Self::UncorrectedDates | Self::Storage(PlantedBug::RememberedCutoffs) => {
                usual.hazards(|hazards| !hazards.loses_majorities)
            }
            Self::BelievedSyncs => usual.every(100, Run::fail_sync),
            Self::DiscardedLogs => {
                usual.hazards(|hazards| hazards.corrupts).without(Feature::Caching).every(20, Run::corrupt)
            }
            Self::IgnoredIncarnations | Self::UnrestoredReplicas | Self::Storage(PlantedBug::EmptiedQuarantine) => {
                usual.hazards(|hazards| hazards.loses_majorities && !hazards.loses_controller)
            }
            _ if self.needs_two_lines() => usual.hazards(|hazards| hazards.loses_controller),
            Self::LocalDeletes => usual.without(Feature::Compaction).every(50, |run, _| run.delete_records()),
            _ => usual,
        }
    }
}
