//! Reads of records for clients, and their waits. [`crate::clients::fetch`] has their sessions and their memory.
//!
//! ```text
//!  connection's core                                  owning core
//!  session ─► changed partitions ─► (mesh) ─► look: check the position, leave a watch, predict the read
//!     ▲          too little: wait                       │
//!     └───────── list of changes ◄───────────── the watch fires
//!  reserve memory ─► divide it ───► (mesh) ─► read: the tail, a cached window, or the drive; read ahead
//!  respond ◄────────────────────────────────────────────┘
//! ```
//!
//! A small read from one core's tails is part of the look. `handlers/fetch/gather.rs` has the steps. Flushed entries
//! stay in the tail while the read cache has room (ADR 0010).

pub mod closest;
pub mod read;
pub(crate) mod remote;
pub mod watch;
