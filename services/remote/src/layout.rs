//! The names of the files in the store.
//!
//! A cluster writes only below its own folder, but for its holds. `docs/internals/formats/remote.md` has the layout.

/// The kinds of files in a cluster's folder.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Kind {
    Objects,
    Cuts,
    Backups,
    Seeds,
    /// Other clusters list the objects here that they need.
    Holds,
    /// This cluster's holds on folders that it may only read.
    Needs,
    /// Signs of life.
    Signs,
    /// The objects that nothing names, with their times.
    Unnamed,
}

/// A file whose name begins with the round that has written it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct File {
    pub(crate) owner: u64,
    pub(crate) kind: Kind,
    pub(crate) round: u64,
    /// A backup's name, the other folder of a hold, or a sign of life.
    pub(crate) label: String,
}

pub(crate) fn folder_name(owner: u64) -> String {
    format!("{owner:016x}")
}

pub(crate) fn folder(owner: u64, kind: Kind) -> String {
    let name = match kind {
        Kind::Objects => "objects",
        Kind::Cuts => "cuts",
        Kind::Backups => "backups",
        Kind::Seeds => "seeds",
        Kind::Holds => "holds",
        Kind::Needs => "needs",
        Kind::Signs => "signs",
        Kind::Unnamed => "unnamed",
    };
    format!("{}/{name}", folder_name(owner))
}

/// Holds the cluster's id. Without it, a node takes the store for the wrong one.
pub(crate) fn mark_path(owner: u64) -> String {
    format!("{}/cluster", folder_name(owner))
}

pub(crate) fn is_mark(path: &str) -> bool {
    path.split_once('/').is_some_and(|(_, name)| name == "cluster")
}

/// Exists once an operator has declared that cluster dead.
pub(crate) fn forgotten_path(owner: u64) -> String {
    format!("{}/forgotten", folder_name(owner))
}

/// Names the last recovery and claim whose unnamed objects an operator has given up.
pub(crate) fn reviewed_path(owner: u64) -> String {
    format!("{}/reviewed", folder_name(owner))
}

impl File {
    pub(crate) fn new(owner: u64, kind: Kind, round: u64) -> Self {
        Self { owner, kind, round, label: String::new() }
    }
}

impl std::fmt::Display for File {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let dash = if self.label.is_empty() { "" } else { "-" };
        write!(f, "{}/{:015}{dash}{}", folder(self.owner, self.kind), self.round, self.label)
    }
}
