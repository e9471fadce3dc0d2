//! A core as the host of [`thalweg_replica`] and [`thalweg_cluster`]. It passes their events to the modules below.
//!
//! - `replicas`, `cluster` and `clocks` implement their traits.
//! - `reconcile` applies each image, and `answers` answers other nodes' requests.
//! - `registration` opens the controller's log, and registers the node.

mod answers;
pub(crate) mod clocks;
mod cluster;
mod reconcile;
pub(crate) mod registration;
pub(crate) mod replicas;
