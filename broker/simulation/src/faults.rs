//! Hosts that are wrong on purpose. A simulation that lets one of them pass would prove nothing of the right one.

use super::run::run;
use super::seeds::again;

/// What a host does wrong. Everything else is the broker's own code.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Fault {
    None,
    /// Raft hears that a write is on the device when it was only begun.
    SkippedFsync,
    /// A start forgets for whom this replica voted.
    ForgottenVote,
    /// Producers are answered when their batch is appended.
    EarlyAnswers,
    /// Batches are appended whatever their producer's sequence is.
    UncheckedSequences,
    /// A partition is not told that it was deposed, and answers for whatever is committed where it appended.
    DeposedAnswers,
    /// A start forgets the producers of before.
    ForgottenProducers,
    /// A replica without its log votes for whoever asks.
    ForgottenLog,
    /// A start does not wait for what the process before it had under way.
    LateWrites,
    /// A sync that failed is taken for a good one.
    BelievedSyncs,
    /// A host without room goes on leading.
    KeptLeaders,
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
    /// A snapshot carries no producer state.
    SnapshotsWithoutProducers,
}

const ALL: [Fault; 17] = [
    Fault::SkippedFsync,
    Fault::ForgottenVote,
    Fault::EarlyAnswers,
    Fault::UncheckedSequences,
    Fault::DeposedAnswers,
    Fault::ForgottenProducers,
    Fault::ForgottenLog,
    Fault::LateWrites,
    Fault::BelievedSyncs,
    Fault::KeptLeaders,
    Fault::LeftDamaged,
    Fault::DiscardedLogs,
    Fault::IgnoredIncarnations,
    Fault::UnmarkedAbsences,
    Fault::TrustedFollowers,
    Fault::LocalDeletes,
    Fault::SnapshotsWithoutProducers,
];

impl Fault {
    /// What is said when it is found. A run that ends otherwise says nothing of this fault.
    const fn signs(self) -> &'static [&'static str] {
        match self {
            Self::None => &[],
            Self::SkippedFsync | Self::ForgottenVote | Self::ForgottenLog => {
                &["commits something else", "it commits what this node acknowledged but no longer has"]
            }
            Self::EarlyAnswers => &["acknowledged was up to"],
            Self::UncheckedSequences => &["twice, or too late", "was acknowledged at"],
            Self::DeposedAnswers => &["is committed, after", "does not become healthy"],
            Self::ForgottenProducers => &["another showed"],
            Self::LateWrites => &["write-ahead log is damaged"],
            Self::BelievedSyncs => &["cannot load the controller's log"],
            Self::KeptLeaders => &["has no room, and still leads"],
            Self::LeftDamaged | Self::DiscardedLogs | Self::UnmarkedAbsences => &["does not become healthy"],
            Self::IgnoredIncarnations => &["runs its earlier incarnation"],
            Self::TrustedFollowers => &["in sync with"],
            Self::LocalDeletes => &["deleted was up to"],
            Self::SnapshotsWithoutProducers => &["is refused at sequence", "ends with"],
        }
    }

    /// Where the search begins. Late writes do harm in about one seed of 200, so it begins at one that is known.
    const fn first_seed(self) -> u64 {
        if matches!(self, Self::LateWrites) { 260 } else { 0 }
    }

    /// `SIMULATION_FAULT=SkippedFsync`, for a run by hand.
    pub(super) fn asked_for() -> Self {
        let Ok(name) = std::env::var("SIMULATION_FAULT") else { return Self::None };
        let found = ALL.into_iter().find(|fault| format!("{fault:?}") == name);
        found.unwrap_or_else(|| panic!("SIMULATION_FAULT is one of {ALL:?}"))
    }
}

/// The faults that these seeds find. A forgotten vote shows only where votes are split, which the order of succession makes
/// rare: `raft/tests/cluster`, whose hosts draw their turns, has it found.
fn shows_soon(fault: &Fault) -> bool {
    *fault != Fault::ForgottenVote
}

/// With each fault some seed ends with what tells of it, and does so again. Where that is a host that cannot go on, it panicked.
#[test]
fn every_fault_is_found() {
    // Most faults show within 20 seeds.
    const SEEDS_MAX: u64 = 1300;
    for fault in ALL.into_iter().filter(shows_soon) {
        let outcome = |seed| match std::panic::catch_unwind(|| run(seed, fault)) {
            Ok(ended) => ended.err(),
            Err(panic) => panic.downcast::<String>().ok().map(|text| *text),
        };
        let tells = |text: &String| fault.signs().iter().any(|sign| text.contains(sign));
        let found = (fault.first_seed()..SEEDS_MAX).find_map(|seed| Some((seed, outcome(seed).filter(tells)?)));
        let Some((seed, text)) = found else { panic!("{fault:?} passes {SEEDS_MAX} seeds") };
        println!("{fault:?}: seed {seed}: {text}\n  again: {}", again(seed, fault));
        assert_eq!(outcome(seed), Some(text), "seed {seed} of {fault:?} does not repeat");
    }
}
