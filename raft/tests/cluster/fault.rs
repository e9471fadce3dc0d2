//! Planted faults. The simulation must detect each one, or its passing runs would prove nothing.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};

use thalweg_raft::{PeerMessage, PeerMessageKind};
use thalweg_raft_types::RaftIndex;

use crate::simulation;

/// A bug in the code around Raft: in the disk, the transport or the acknowledgements to clients. Raft itself is
/// unchanged.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Fault {
    None,
    /// A write is reported as durable when it has only started.
    SkippedFsync,
    /// A restart loses the vote.
    ForgottenVote,
    /// A restart loses the vote and the term, which falls back to the last entry's term.
    ForgottenTerm,
    /// A follower acknowledges entries on arrival, before they are durable.
    UnsyncedAcks,
    /// A new leader keeps the epoch of its log's last entry.
    EpochNotBumped,
    /// A deposed leader acknowledges its proposal when any entry is committed at that index.
    DeposedLeaderAcks,
    /// Entries are added to a queued empty append, whatever log position it is for. The library does this with
    /// `batch_append`.
    MergedAppends,
    /// A conflicting entry is overwritten without truncating the entries after it.
    SuffixKept,
    /// A node's failure is not reported to Raft.
    UnreportedFailure,
    /// A node's restart is not reported to Raft.
    UnreportedRestart,
    /// A follower quiesces on request without checking its commit index.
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
    /// The fault selected for a manual run, such as `RAFT_FAULT=SkippedFsync`.
    pub(crate) fn from_env() -> Self {
        let Ok(name) = std::env::var("RAFT_FAULT") else { return Self::None };
        let found = ALL.into_iter().find(|fault| format!("{fault:?}") == name);
        found.unwrap_or_else(|| panic!("RAFT_FAULT is one of {ALL:?}"))
    }
}

/// The prefix of every violation. It tells the checkers' findings from other panics, such as the library's assertions.
pub(crate) const VIOLATION: &str = "violation: ";

/// Merges an append into a queued one, as the library would. Returns whether it did.
///
/// The entries are renumbered, because the encoder panics on a gap. The wire format has no entry indexes, so without
/// that assertion they would arrive at the queued message's position. The checkers must detect that too.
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

/// The violation that the checkers find with this seed. Other panics do not count.
fn violation(seed: u64, fault: Fault) -> Option<String> {
    let ended = catch_unwind(AssertUnwindSafe(|| simulation::run(seed, fault))).err()?;
    Some(panic_message(&*ended)).filter(|text| text.starts_with(VIOLATION))
}

/// Asserts that some seed exposes the fault, and that the seed reproduces it.
fn assert_detected(fault: Fault) {
    const SEEDS_MAX: u64 = 3000;
    let found = (0..SEEDS_MAX).find_map(|seed| Some((seed, violation(seed, fault)?)));
    let Some((seed, text)) = found else { panic!("{fault:?} passes {SEEDS_MAX} seeds") };
    println!("{fault:?}: seed {seed}: {text}\n  to reproduce: {}", simulation::reproduce_command(seed, fault));
    assert_eq!(violation(seed, fault), Some(text), "seed {seed} of {fault:?} is not deterministic");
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
