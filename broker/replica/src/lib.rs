//! A core's replicas.
//!
//! | module | job |
//! |---|---|
//! | [`replication`] | the life of replicas: Raft's input and output, reconciliation, repair, migration and recovery |
//! | [`shards`] | loads a coordinator's shard from its partition, and appends its records |
//! | [`partition`] | one partition as its leader serves it |
//! | [`orders`] | the requests that a leader takes from services |
//! | [`drive_shares`] | chooses the data directory of a new replica |
//! | [`settings`], [`errors`] | the settings and the errors of storage and Raft |
//! | [`collections`] | ordered collections that compile to little code |
//!
//! **Invariant:** peers, tasks and timers come from a [`replication::ReplicaHost`], so the simulation runs this crate
//! as it is.

pub mod collections;
pub mod drive_shares;
pub mod errors;
pub mod orders;
pub mod partition;
pub mod replication;
pub mod settings;
pub mod shards;
