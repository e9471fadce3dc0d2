//! One core's storage: the write-ahead log, partition logs, segments, indexes, recovery and retention.
//!
//! All state belongs to one core, so it uses `Rc` and `RefCell` and no locks. This crate stores and reads data. Its
//! callers decide which entries are committed, and which a client may see.

pub mod codec;
pub mod dirs;
pub mod error;
mod event;
pub mod io;
pub mod log;
pub mod object;
mod producer_snapshot;
pub mod quarantine;
mod rope;
pub mod store;
mod stride;
pub mod time;
pub mod types;
pub mod wal;

pub use error::{StorageError, is_drive_error};
pub use stride::Stride;
