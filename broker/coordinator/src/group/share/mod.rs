//! Membership and assignment of share groups (KIP-932). Any number of members can read one partition.
//! `crate::share::partition` decides which records each receives.
//!
//! A share group reuses the state of a consumer group ([`super::consumer`]), without static members, regular
//! expressions or stepwise reconciliation.

mod assignor;
pub(super) mod codec;
mod config;
mod describe;
mod heartbeat;
mod kept;

pub use config::ShareConfig;
