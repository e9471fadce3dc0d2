//! Hosts that are wrong on purpose. A simulation that lets one of them pass would prove nothing of the right one.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};

use thalweg_raft::{PeerMessage, PeerMessageKind};
use thalweg_raft_types::RaftIndex;

use crate::simulation;

/// What a host does wrong: its disk, its sender, or whoever answers its clients. Raft itself is the real one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Fault {
    None,
    /// The driver hears that a write is on the device when it was only begun.
    SkippedFsync,
    /// The vote is not found again at a restart.
    ForgottenVote,
    /// Nor is the term: it is the last entry's.
    ForgottenTerm,
    /// A follower's entries count for the commit when they have arrived, not when they are on its device.
    UnsyncedAcks,
    /// A new leader leads in the epoch of its log's last entry, not in one of its own.
    EpochNotBumped,
    /// A leader that was deposed answers for what it proposed when anything is committed at that index.
    DeposedLeaderAcks,
    /// Entries are put behind an empty append that still waits to leave, whatever place in the log that is for: what the library
    /// does with `batch_append`.
    MergedAppends,
    /// Entries that replace others leave those behind them in the log.
    SuffixKept,
    /// A node's end is not told to the groups that rest.
    UnreportedFailure,
    /// Nor is it that a node was started again.
    UnreportedRestart,
    /// A follower rests when it is asked to, whether it knows that its log is committed or not.
    UncheckedQuiesce,
}

const ALL: [Fault; 11] = [
    Fault::SkippedFsync,
    Fault::ForgottenVote,
    Fault::ForgottenTerm,
    Fault::UnsyncedAcks,
    Fault::EpochNotBumped,
    Fault::DeposedLeaderAcks,
    Fault::MergedAppends,
    Fault::SuffixKept,
    Fault::UnreportedFailure,
    Fault::UnreportedRestart,
    Fault::UncheckedQuiesce,
];

impl Fault {
    /// `RAFT_FAULT=SkippedFsync`, for a run by hand.
    pub(crate) fn from_env() -> Self {
        let Ok(name) = std::env::var("RAFT_FAULT") else { return Self::None };
        let found = ALL.into_iter().find(|fault| format!("{fault:?}") == name);
        found.unwrap_or_else(|| panic!("RAFT_FAULT is one of {ALL:?}"))
    }
}

/// Every violation begins with this, so that it is told from a library's assertion, which ends a run too but is not ours.
pub(crate) const VIOLATION: &str = "violation: ";

/// Joins an append to one that waits, as the library would. Says whether it did.
///
/// The encoder would refuse a hole, and the node would stop. The wire has no indexes, so without that assertion the entries would
/// arrive as those of the place that the message is for: the checkers have to find that too.
pub(crate) fn merge_appends(waiting: &mut PeerMessage, message: &PeerMessage) -> bool {
    let appends = waiting.kind == PeerMessageKind::Append && message.kind == PeerMessageKind::Append;
    let end = RaftIndex(waiting.index.0 + waiting.entries.len() as u64);
    if !appends || waiting.term != message.term || !(waiting.entries.is_empty() || end == message.index) {
        return false;
    }
    waiting.entries.extend(message.entries.iter().cloned());
    for (entry, at) in waiting.entries.iter_mut().zip(waiting.index.0 + 1..) {
        entry.index = RaftIndex(at);
    }
    waiting.commit = message.commit;
    true
}

fn panic_message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or_default().to_owned()
}

/// What the checkers say of this seed; what ends it otherwise does not count.
fn violation(seed: u64, fault: Fault) -> Option<String> {
    let ended = catch_unwind(AssertUnwindSafe(|| simulation::run(seed, fault))).err()?;
    Some(panic_message(&*ended)).filter(|text| text.starts_with(VIOLATION))
}

/// With each fault some seed ends with a violation, and does so again.
fn assert_detected(fault: Fault) {
    const SEEDS_MAX: u64 = 3000;
    let found = (0..SEEDS_MAX).find_map(|seed| Some((seed, violation(seed, fault)?)));
    let Some((seed, text)) = found else { panic!("{fault:?} passes {SEEDS_MAX} seeds") };
    println!("{fault:?}: seed {seed}: {text}\n  again: {}", simulation::reproduce_command(seed, fault));
    assert_eq!(violation(seed, fault), Some(text), "seed {seed} of {fault:?} does not repeat");
}

macro_rules! faults {
    ($($name:ident $fault:ident)*) => {
        $(#[test] fn $name() { assert_detected(Fault::$fault); })*

        #[test]
        fn every_fault_is_tried() {
            assert_eq!(ALL.to_vec(), vec![$(Fault::$fault),*]);
        }
    };
}

faults! {
    a_skipped_fsync_is_found SkippedFsync
    a_forgotten_vote_is_found ForgottenVote
    a_forgotten_term_is_found ForgottenTerm
    unsynced_acknowledgements_are_found UnsyncedAcks
    an_epoch_that_is_not_bumped_is_found EpochNotBumped
    acknowledgements_by_a_deposed_leader_are_found DeposedLeaderAcks
    merged_appends_are_found MergedAppends
    an_untruncated_suffix_is_found SuffixKept
    an_unreported_failure_is_found UnreportedFailure
    an_unreported_restart_is_found UnreportedRestart
    an_unchecked_quiesce_is_found UncheckedQuiesce
}
