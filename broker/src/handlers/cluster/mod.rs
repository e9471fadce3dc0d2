//! Nodes, the quorum, features, leaders and the placement of replicas.

pub mod admin;
pub mod k34_alter_replica_log_dirs;
pub mod k35_describe_log_dirs;
pub mod k43_elect_leaders;
pub mod k45_alter_partition_reassignments;
pub mod k46_list_partition_reassignments;
pub mod k55_describe_quorum;
pub mod k57_update_features;
pub mod k60_describe_cluster;
pub mod k64_unregister_broker;
pub mod k80_add_raft_voter;
pub mod k81_remove_raft_voter;
pub mod k94_unregister_controller;
