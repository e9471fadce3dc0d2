//! Controller snapshots: complete copies of the image that allow old log entries to be deleted (docs/adr/0019).
//!
//! `format` encodes them and `files` stores them. `take` writes one when the log has grown enough, and trims the log up
//! to the previous one. `hand_over` sends one to a lagging node.

mod files;
mod format;
mod hand_over;
mod take;
#[cfg(test)]
mod tests;

pub(super) use files::SnapshotFiles;
pub(super) use format::Snapshot;
