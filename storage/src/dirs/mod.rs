//! The identity of a node's directories. A stored path or a link says where something was, and a copy of the node has
//! the same ones. See `docs/internals/adr/0047-directories-and-identity.md`.
//!
//! **Invariant:** a node writes and deletes only in directories that its settings name and that it has locked.
//!
//! | file | job |
//! |---|---|
//! | `renames` | follows data directories to their present paths |
//! | `locate` | finds each recovered replica inside `log.dirs` |
//! | `wal_choice` | decides which write-ahead log a core uses, and whether it may write there; sans-IO |
//! | `wal_dirs` | locks, links and moves the write-ahead logs |
//! | `path_file` | the format of a recorded path |

mod locate;
mod path_file;
mod renames;
#[cfg(test)]
mod tests;
mod wal_choice;
mod wal_dirs;

pub(crate) use self::locate::Locator;
pub(crate) use self::renames::{Renames, commit_paths, record_paths, stage_paths};
pub use self::wal_dirs::{LOCK_FILE, WalDirError, WalDirs, WalPlaces, other_owner, recorded_cores};
