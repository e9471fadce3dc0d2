//! Decides which write-ahead log a core with a link uses, and whether it may write there.

use std::path::PathBuf;

/// The core that a write-ahead log belongs to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Owner {
    /// The log names this core's directory.
    ThisCore,
    /// The log names this other core's directory, which still links to it.
    Other(PathBuf),
    /// The log or its core was moved or copied, or the log names no core.
    Nobody,
}

/// An existing directory that may hold the core's log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Candidate {
    pub(super) dir: PathBuf,
    pub(super) owner: Owner,
    /// It is where the settings put the logs.
    pub(super) is_named: bool,
}

impl Candidate {
    /// Otherwise the core only reads the log, and continues in a copy.
    pub(super) const fn is_writable(&self) -> bool {
        self.is_named && !matches!(self.owner, Owner::Other(_))
    }
}

/// Chooses between the link's target and the directory of the same name in `thalweg.wal.dir`.
pub(super) fn choose(linked: Option<Candidate>, namesake: Option<Candidate>) -> Option<Candidate> {
    match linked {
        // The core may have written on after somebody made the namesake.
        Some(linked) if linked.owner == Owner::ThisCore => Some(linked),
        // The drive was copied with the node, or is mounted elsewhere. A namesake that another copy of the node has
        // taken holds that one's records.
        _ => namesake.filter(Candidate::is_writable).or(linked),
    }
}
