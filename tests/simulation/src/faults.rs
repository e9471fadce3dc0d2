//! Planted bugs. The checks must find each of them.

use thalweg_storage::io::PlantedBug;

use super::draw::Draw;
use super::seeds::{self, again};

/// A bug of every host. All else is the broker's own code.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Fault {
    None,
    /// A write is reported to Raft as durable when it starts.
    SkippedFsync,
    /// A start forgets for whom this replica voted.
    ForgottenVote,
    /// Producers are answered when their batch is appended.
    EarlyAnswers,
    /// Batches are appended whatever their producer's sequence is.
    UncheckedSequences,
    /// A partition is not told that it was deposed, and answers for whatever is committed where it appended.
    DeposedAnswers,
    /// A leader answers reads without the proof that it has no successor.
    UnprovenReads,
    /// A start forgets the producers.
    ForgottenProducers,
    /// A replica that lost its log votes for any candidate.
    ForgottenLog,
    /// A start takes whatever files it finds for all that it had.
    TrustedFiles,
    /// A host does not ask its peers what they have seen of it.
    UnaskedPeers,
    /// A host from copied files votes as soon as one peer has no objection.
    TrustedCopies,
    /// The remains of a log that has forgotten still vote.
    VotingRemains,
    /// A start does not wait for the writes that the previous process left in flight.
    LateWrites,
    /// A failed sync counts as successful.
    BelievedSyncs,
    /// A host with a full drive keeps its leaderships.
    KeptLeaders,
    /// A host whose drive hangs or crawls keeps its leaderships.
    HangingLeaders,
    /// A host with a slow drive takes all other hosts' drives for quick.
    UncomparedDrives,
    /// Replicas on a dead drive stay as they are.
    LeftDamaged,
    /// A damaged follower discards its whole log.
    DiscardedLogs,
    /// A replica outlives the recovery of its partition, and takes messages of any incarnation.
    IgnoredIncarnations,
    /// The controller does not record which nodes were down when a topic was created.
    UnmarkedAbsences,
    /// A new leader calls all replicas in sync.
    TrustedFollowers,
    /// DeleteRecords moves only the leader's log start.
    LocalDeletes,
    /// Each node believes its own clock.
    UncomparedClocks,
    /// Coordinators count their dates from the clock at their process's start.
    UncorrectedDates,
    /// A snapshot carries no producer state.
    SnapshotsWithoutProducers,
    /// A recovered partition stays at one replica.
    UnrestoredReplicas,
    /// Nodes do not notice a recovery of the metadata.
    IgnoredGenerations,
    /// After a recovery of the metadata, a node creates its missing replicas as if they had never existed.
    TrustedSeats,
    /// Partitions' messages pass between generations of the metadata.
    MixedGenerations,
    /// A node that has rejoined lets its replicas talk before it has screened them.
    UnscreenedReplicas,
    /// Replicas of a lost line of the metadata are deleted.
    DeletedStrays,
    /// A cut log without a snapshot is applied to empty metadata.
    MissingSnapshots,
    /// A migration needs space for the list of owners when it can no longer turn back.
    UnstagedOwners,
    /// A cached batch is acknowledged when a majority has received it.
    MajorityReceipts,
    /// Group and share coordinators do not learn of forks.
    UnfollowedForks,
    Storage(PlantedBug),
}

const ALL: [Fault; 47] = [
    Fault::SkippedFsync,
    Fault::ForgottenVote,
    Fault::EarlyAnswers,
    Fault::UncheckedSequences,
    Fault::DeposedAnswers,
    Fault::UnprovenReads,
    Fault::ForgottenProducers,
    Fault::ForgottenLog,
    Fault::TrustedFiles,
    Fault::UnaskedPeers,
    Fault::TrustedCopies,
    Fault::VotingRemains,
    Fault::LateWrites,
    Fault::BelievedSyncs,
    Fault::KeptLeaders,
    Fault::HangingLeaders,
    Fault::UncomparedDrives,
    Fault::LeftDamaged,
    Fault::DiscardedLogs,
    Fault::IgnoredIncarnations,
    Fault::UnmarkedAbsences,
    Fault::TrustedFollowers,
    Fault::LocalDeletes,
    Fault::UncomparedClocks,
    Fault::UncorrectedDates,
    Fault::Storage(PlantedBug::RememberedCutoffs),
    Fault::SnapshotsWithoutProducers,
    Fault::UnrestoredReplicas,
    Fault::Storage(PlantedBug::InheritedTransactions),
    Fault::Storage(PlantedBug::UnnamedForks),
    Fault::IgnoredGenerations,
    Fault::TrustedSeats,
    Fault::MixedGenerations,
    Fault::UnscreenedReplicas,
    Fault::DeletedStrays,
    Fault::Storage(PlantedBug::EmptiedQuarantine),
    Fault::MissingSnapshots,
    Fault::UnstagedOwners,
    Fault::MajorityReceipts,
    Fault::UnfollowedForks,
    Fault::Storage(PlantedBug::ConfirmedReferences),
    Fault::Storage(PlantedBug::UncheckedHeaders),
    Fault::Storage(PlantedBug::UncheckedIndexes),
    Fault::Storage(PlantedBug::TrustedLinks),
    Fault::Storage(PlantedBug::TrustedPaths),
    Fault::Storage(PlantedBug::UncheckedShipments),
    Fault::Storage(PlantedBug::EntriesWithoutTerms),
];

impl Fault {
    /// The failures that count as finding this bug.
    const fn signs(self) -> &'static [&'static str] {
        match self {
            Self::None => &[],
            Self::SkippedFsync | Self::ForgottenVote | Self::ForgottenLog => {
                &["commits something else", "it commits what this node acknowledged but no longer has"]
            }
            Self::TrustedFiles | Self::UnaskedPeers | Self::TrustedCopies | Self::VotingRemains => {
                &["commits something else", "acknowledged was up to", "is served by"]
            }
            Self::EarlyAnswers => &["acknowledged was up to"],
            Self::UncheckedSequences => &["twice, or too late", "was acknowledged at"],
            Self::DeposedAnswers => &["is committed, after", "does not become healthy"],
            Self::UnprovenReads => &["is out of date"],
            Self::ForgottenProducers => &["another showed"],
            Self::LateWrites => &["write-ahead log is damaged"],
            Self::BelievedSyncs => &["cannot load the controller's log"],
            Self::KeptLeaders => &["has no room, and still leads"],
            Self::HangingLeaders => &["and no other serves"],
            Self::UncomparedDrives => &["flaps while all drives"],
            Self::LeftDamaged | Self::DiscardedLogs | Self::UnmarkedAbsences | Self::UnrestoredReplicas => {
                &["does not become healthy", "a reassignment does not finish"]
            }
            Self::IgnoredIncarnations => &["runs its earlier incarnation"],
            Self::Storage(PlantedBug::InheritedTransactions) => {
                &["from before a fork stays open", "abort into a commit"]
            }
            Self::Storage(PlantedBug::UnnamedForks) => &["is misled"],
            Self::TrustedFollowers => &["in sync with"],
            Self::LocalDeletes => &["deleted was up to"],
            Self::UncomparedClocks | Self::Storage(PlantedBug::RememberedCutoffs) => &["which nobody asked for"],
            Self::UncorrectedDates => &["after a corrected clock"],
            Self::SnapshotsWithoutProducers => &["is refused at sequence", "ends with"],
            Self::IgnoredGenerations => {
                &["raft group 0 rejected a message", "commits something else", "hears another line"]
            }
            Self::TrustedSeats => &["votes as a founder again"],
            Self::MixedGenerations | Self::UnscreenedReplicas => &["hears another line"],
            Self::DeletedStrays => &["deletes the records of a lost line"],
            Self::Storage(PlantedBug::EmptiedQuarantine) => &["destroys a last copy"],
            Self::MissingSnapshots => &["has another image"],
            Self::UnstagedOwners => &["owners.next"],
            Self::UnfollowedForks => &["a group skips the records"],
            Self::MajorityReceipts => &["is lost, although only"],
            Self::Storage(PlantedBug::ConfirmedReferences) => &["starts with damage"],
            Self::Storage(PlantedBug::TrustedLinks | PlantedBug::TrustedPaths) => &["changes the original's"],
            Self::Storage(PlantedBug::UncheckedHeaders | PlantedBug::UncheckedIndexes) => {
                &["serves", "commits something else"]
            }
            Self::Storage(PlantedBug::UncheckedShipments) => &["a reassignment does not finish"],
            Self::Storage(PlantedBug::EntriesWithoutTerms) => &["cannot start"],
            Self::Storage(_) => panic!("the remote store's bugs and their signs are in `links/mishaps`"),
        }
    }

    pub(super) const fn in_storage(self) -> Option<PlantedBug> {
        if let Self::Storage(bug) = self { Some(bug) } else { None }
    }

    pub(super) fn name(self) -> String {
        self.in_storage().map_or_else(|| format!("{self:?}"), |bug| format!("{bug:?}"))
    }

    /// `SIMULATION_FAULT=SkippedFsync`, for a run by hand.
    pub(super) fn asked_for() -> Self {
        std::env::var("SIMULATION_FAULT").map_or(Self::None, |name| Self::named(&name))
    }

    fn named(name: &str) -> Self {
        let found = ALL.into_iter().find(|fault| fault.name() == name);
        found.unwrap_or_else(|| panic!("SIMULATION_FAULT is one of {:?}", ALL.map(Self::name)))
    }
}

pub(super) fn all() -> impl Iterator<Item = Fault> {
    ALL.into_iter()
}

/// A forgotten vote needs split votes, which the order of succession makes rare here. `raft/tests/cluster` finds it.
fn shows_soon(fault: &Fault) -> bool {
    *fault != Fault::ForgottenVote
}

/// The failure of this seed, if it has one of the bug's signs.
fn finding(fault: Fault, seed: u64) -> Option<String> {
    let failure = Draw::new(seed, fault).run().verdict.err()?;
    fault.signs().iter().any(|sign| failure.contains(sign)).then_some(failure)
}

/// Each bug makes some seed fail with one of its signs, and that failure repeats. `SIMULATION_FAULT=One,Other` selects
/// bugs. With `SIMULATION_SEEDS` it tries all of those, and tells how many find each bug.
#[test]
#[ignore = "long form: .ci/full planted"]
fn every_fault_is_found() {
    // A bug that fewer than one seed in ten finds needs a row in `draw/needs.rs`.
    const SEEDS_MAX: u64 = 200;
    let faults: Vec<Fault> = match std::env::var("SIMULATION_FAULT") {
        Ok(names) => names.split(',').map(Fault::named).collect(),
        Err(_) => all().filter(shows_soon).collect(),
    };

    let mut missed = Vec::new();
    for fault in faults {
        if let Some(seeds) = seeds::asked_for() {
            let count = seeds.clone().filter_map(|seed| finding(fault, seed)).count();
            println!("{fault:?}: found by {count} of the seeds {seeds:?}");
            missed.extend((count == 0).then_some(fault));
        } else if let Some((seed, text)) = (0..SEEDS_MAX).find_map(|seed| Some((seed, finding(fault, seed)?))) {
            println!("{fault:?}: seed {seed}: {text}\n  again: {}", again(seed, fault));
            assert_eq!(finding(fault, seed), Some(text), "seed {seed} of {fault:?} does not repeat");
        } else {
            missed.push(fault);
        }
    }
    assert!(missed.is_empty(), "no seed finds {missed:?}");
}
