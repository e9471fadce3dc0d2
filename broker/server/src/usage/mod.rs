//! The accounts of who writes and reads each topic (ADR 0090). `docs/operations/usage.md` is the manual.
//!
//! ```text
//! Produce, Fetch ─► a core's Tallies ─► every few seconds ─► Inbox ─► the keeper's thread: Ledger ─► file
//!                                       a query ───────────────┘
//! ```
//!
//! A request only adds to a tally of its core. Names are resolved on the keeper's thread, and no core waits for it.

mod file;
mod keeper;
mod ledger;
mod tallies;
#[cfg(test)]
mod tests;

pub(crate) use self::keeper::{Inbox, Keeper};
pub(crate) use self::ledger::{key_of, space_key};
pub(crate) use self::tallies::{Sent, Tallies};
