//! A node among its peers.
//!
//! | module | job |
//! |---|---|
//! | [`balance`] | spreads replicas and leaders over the nodes, and places partitions |
//! | [`membership`] | forms and joins a cluster, changes its voters, and raises its level |
//! | [`leadership`] | announces and transfers the leadership of partitions |
//! | [`controller`] | Raft group 0: commands, images, snapshots, and the recovery of the metadata |
//! | [`peer`] | lanes to other nodes, and their liveness |
//! | [`node`] | the state that all cores share |
//! | [`requests`] | the requests between nodes, and their replies |
//! | [`identity`] | the node's cluster, as `meta.properties` records it |
//! | [`clocks`] | the node's time, and its comparison with the peers' |
//! | `gate` | keeps a node from serving below cluster level 6 |
//!
//! Each module imports only those after it.
//!
//! **Invariant:** the cores are reached only through [`NodeHost`] and its extensions, which the server implements.

mod accepting;
pub mod balance;
mod census;
pub mod clocks;
mod compatibility;
mod concerns;
pub mod controller;
mod gate;
mod generations;
mod host;
pub mod identity;
pub mod leadership;
pub mod membership;
pub mod node;
pub mod peer;
pub mod requests;
#[cfg(test)]
mod test_images;

pub use self::accepting::accept_in_turns;
pub use self::concerns::Concerns;
pub use self::controller::ClusterHost;
pub use self::gate::OldPeer;
pub use self::host::{NodeHost, Stopping};
pub use self::node::{ClusterFigures, LocalNode};
pub use self::peer::PeerHost;
