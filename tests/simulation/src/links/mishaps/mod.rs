//! The situations in which the store could lose a last copy, or a cut could be of no use. Random faults seldom reach
//! them, so each is built after a storm. A run with backups ends with a restore.

mod moments;
mod objects;
mod recoveries;
mod steps;

use std::time::Duration;

use thalweg_storage::io::PlantedBug;
use thalweg_storage::io::sim::SimRandom;

use super::sites::Sites;
use super::wire::Periods;
use super::{EAST, STORM_STEPS_MAX, WEST};
use crate::disturbances::Hazards;
use crate::draw::{Draw, Feature, Features};
use crate::model::Verdict;

/// One in so many seeds has a mishap. It is never one of those that have two sites anyway.
const SEEDS_PER_MISHAP: u64 = 20;
const FIRST_SEED: u64 = 13;

/// The mishap's damage is the only one.
const HAZARDS: Hazards = Hazards {
    loses_disks: true,
    loses_drives: false,
    corrupts: false,
    loses_majorities: false,
    loses_controller: false,
};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Mishap {
    UncleanElection,
    OlderCopy,
    OfflinePartition,
    LostReplica,
    Trims,
    Standby,
    LostObject,
    LaggingBucket,
}

const ALL: [Mishap; 8] = [
    Mishap::UncleanElection,
    Mishap::OlderCopy,
    Mishap::OfflinePartition,
    Mishap::LostReplica,
    Mishap::Trims,
    Mishap::Standby,
    Mishap::LostObject,
    Mishap::LaggingBucket,
];

impl Mishap {
    pub(crate) fn of_seed(seed: u64) -> Option<Self> {
        (seed % SEEDS_PER_MISHAP == FIRST_SEED).then(|| Self::in_turn(seed / SEEDS_PER_MISHAP))
    }

    fn in_turn(number: u64) -> Self {
        ALL[(number % ALL.len() as u64) as usize]
    }

    /// With `Any`, the seeds take turns.
    pub(crate) fn named(name: &str, seed: u64) -> Self {
        if name == "Any" {
            return Self::in_turn(seed);
        }
        let found = ALL.into_iter().find(|mishap| format!("{mishap:?}") == name);
        found.unwrap_or_else(|| panic!("SIMULATION_MISHAP is Any, or one of {ALL:?}"))
    }

    /// Replaces the remote features among the drawn ones.
    pub(crate) fn features(self, drawn: Features, random: &mut SimRandom) -> Features {
        // A lost object can be uploaded again only from a drive.
        let has_tiering = self != Self::LostObject && !random.one_in(3);
        let needs_cuts = !matches!(self, Self::OlderCopy | Self::LostReplica | Self::UncleanElection);
        let has_backups = needs_cuts || !has_tiering || random.one_in(2);

        let features = drawn.with(Feature::Tiering, has_tiering).with(Feature::Backups, has_backups);
        features.with(Feature::Link, self == Self::Standby)
    }

    pub(super) fn periods(self) -> Periods {
        // Those two need the objects that a lagging host knows to be gone.
        let collects_soon = matches!(self, Self::OlderCopy | Self::UncleanElection);
        Periods {
            cut_retention: Duration::from_secs(if collects_soon { 0 } else { 60 }),
            unnamed_retention: Some(Duration::from_secs(4)),
            collection_interval: Some(Duration::from_secs(1)),
        }
    }

    pub(super) fn play(self, sites: &mut Sites, draw: &Draw) -> Verdict {
        sites.runs.iter_mut().for_each(|run| run.hazards = HAZARDS);
        sites.clocks.fill_with(|| None);
        if self != Self::Standby {
            sites.active = EAST..WEST;
        }

        sites.create_topics()?;
        sites.start_workload(EAST);
        if self == Self::Standby {
            sites.start_share_group()?;
        }
        sites.churn(30)?;
        // The search for a planted bug saves that time.
        if draw.plot.remote_bug.is_none() {
            sites.storm(STORM_STEPS_MAX)?;
        }
        sites.settle()?;

        tracing::info!(mishap = ?self, "the mishap begins");
        match self {
            Self::UncleanElection => recoveries::unclean_election(sites),
            Self::LostReplica => recoveries::lost_replica(sites),
            Self::OfflinePartition => moments::offline_partition(sites),
            Self::Trims => moments::trims(sites),
            Self::Standby => moments::standby(sites),
            Self::OlderCopy => objects::older_copy(sites, draw),
            Self::LostObject => objects::lost_object(sites),
            Self::LaggingBucket => objects::lagging_bucket(sites),
        }
    }
}

#[test]
fn every_mishap_is_survived() {
    for (mishap, seed) in ALL.into_iter().zip(0..) {
        let draw = Draw::new(seed, crate::faults::Fault::None).with_mishap(mishap);
        if let Err(failure) = draw.run().verdict {
            panic!("{failure}\n{draw}\nSIMULATION_MISHAP={mishap:?} {}", crate::seeds::again(seed, draw.fault));
        }
    }
}

#[test]
#[ignore = "long form: .ci/full planted"]
fn the_checks_find_planted_bugs_in_mishaps() {
    const SEEDS_MAX: u64 = 30;
    let mut missed = Vec::new();
    for (bug, mishap, sign) in [
        (PlantedBug::CollectedUnnamed, Mishap::OlderCopy, "beside an older copy, the store lacks"),
        (PlantedBug::RecoveryWithoutStore, Mishap::LostReplica, "the recovery has lost"),
        (PlantedBug::RecoveryWithoutStore, Mishap::UncleanElection, "the recovery has lost"),
        (PlantedBug::LateLogStarts, Mishap::Trims, "after its group's offset"),
        (PlantedBug::MirrorsAtEnds, Mishap::Standby, "after a restore, the cut "),
        (PlantedBug::UnauditedObjects, Mishap::LostObject, "is not uploaded again"),
        (PlantedBug::UncheckedRestores, Mishap::LaggingBucket, "the store lacks"),
        (PlantedBug::AllOrNothingCuts, Mishap::OfflinePartition, "beside an offline partition, no cut"),
        (PlantedBug::UnnamedLacks, Mishap::OfflinePartition, "offset without its results"),
    ] {
        let finds = |seed| {
            let mut draw = Draw::plain(seed, Features::of(&[Feature::Transactions])).with_mishap(mishap);
            draw.plot.remote_bug = Some(bug);
            let failure = draw.run().verdict.err().unwrap_or_default();
            let first_line = failure.lines().next().unwrap_or("not found");
            println!("{bug:?} in {mishap:?}, seed {seed}: {first_line}");
            first_line.contains(sign)
        };
        if !(0..SEEDS_MAX).any(finds) {
            missed.push(bug);
        }
    }
    assert!(missed.is_empty(), "no seed finds {missed:?}");
}
