//! A node among its peers.
//!
//! | module | job |
//! |---|---|
//! | [`balance`] | spreads replicas and leaders over the nodes, and places partitions |
//! | [`membership`] | forms and joins a cluster, changes its voters, and raises its level |
//! | [`leadership`] | announces and transfers the leadership of partitions |
//! | [`controller`] | Raft group 0: commands, images, snapshots, and the recovery of the metadata |
//! | [`peer`] | lanes to other nodes, and their liveness |
//! | [`clocks`] | the node's time, and its comparison with the peers' |
//!
//! Each module imports only those after it. All share [`LocalNode`], the host's traits, and [`question`], which has the
//! requests between nodes.
//!
//! **Invariant:** the cores are reached only through [`PeerHost`] and [`ClusterHost`], which the server implements.

mod accepting;
pub mod balance;
pub mod clocks;
mod compatibility;
mod concerns;
pub mod controller;
mod gate;
mod generations;
mod host;
pub mod leadership;
pub mod membership;
mod node;
pub mod peer;
pub mod question;

pub use self::accepting::accept_in_turns;
pub use self::concerns::Concerns;
pub use self::gate::OldPeer;
pub use self::host::{ClusterHost, PeerHost, Stopping};
pub use self::node::{ClusterFigures, LocalNode};
