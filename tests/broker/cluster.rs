//! Several real processes: forming a cluster, replicating, and going on when one is killed.

mod caching;
pub(crate) mod client;
mod clocks;
mod closest;
mod controller;
mod dead_letters;
mod direct;
mod failover;
mod fenced;
mod filled;
mod forming;
mod growth;
mod leaders;
mod levels;
mod listeners;
mod losses;
mod members;
pub(crate) mod metadata;
pub mod min_in_sync;
pub mod moves;
mod orphans;
mod quorum;
mod secret;
mod share;
mod slow_leader;
mod snapshots;
mod tls;
