//! Cluster APIs:
//!
//! - nodes: DescribeCluster, UnregisterBroker, UnregisterController, UpdateFeatures
//! - the quorum: DescribeQuorum, AddRaftVoter, RemoveRaftVoter
//! - replicas: ElectLeaders, AlterPartitionReassignments, ListPartitionReassignments
//! - data directories: DescribeLogDirs, AlterReplicaLogDirs
//! - Thalweg's admin API

pub mod admin;
mod audit_log;
mod diagnostics;
pub(crate) mod k34_alter_replica_log_dirs;
pub(crate) mod k35_describe_log_dirs;
pub(crate) mod k43_elect_leaders;
pub(crate) mod k45_alter_partition_reassignments;
pub(crate) mod k46_list_partition_reassignments;
pub(crate) mod k55_describe_quorum;
pub(crate) mod k57_update_features;
pub(crate) mod k60_describe_cluster;
pub(crate) mod k64_unregister_broker;
pub(crate) mod k80_add_raft_voter;
pub(crate) mod k81_remove_raft_voter;
pub(crate) mod k94_unregister_controller;
mod links;
mod passwords;
mod quarantine;
mod spared;
mod store;

/// The position of a partition's result in a response that lists topics.
#[derive(Clone, Copy)]
struct PartitionSlot {
    topic: usize,
    partition: usize,
}
mod tables;
