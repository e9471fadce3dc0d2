//! End-to-end tests of the `thalweg` binary: arguments, output and exit codes.

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

mod support;

#[path = "cli/access.rs"]
mod access;
#[path = "cli/apply.rs"]
mod apply;
#[path = "cli/audit.rs"]
mod audit;
#[path = "cli/bootstrap.rs"]
mod bootstrap;
#[path = "cli/client.rs"]
mod client;
#[path = "cli/cluster_and_config.rs"]
mod cluster_and_config;
#[path = "cli/consume.rs"]
mod consume;
#[path = "cli/costs.rs"]
mod costs;
#[path = "cli/debug_bundle.rs"]
mod debug_bundle;
#[path = "cli/files.rs"]
mod files;
#[path = "cli/groups.rs"]
mod groups;
#[path = "cli/cluster/local.rs"]
mod local;
#[path = "cli/log.rs"]
mod log;
#[path = "cli/logging.rs"]
mod logging;
#[path = "cli/cluster/members.rs"]
mod members;
#[path = "cli/cluster/nodes.rs"]
mod nodes;
#[path = "cli/cluster/pods.rs"]
mod pods;
#[path = "cli/produce.rs"]
mod produce;
#[path = "cli/cluster/recover.rs"]
mod recover;
#[path = "cli/cluster/recover_metadata.rs"]
mod recover_metadata;
#[path = "cli/schema/commands.rs"]
mod schema_commands;
#[path = "cli/schema/histories.rs"]
mod schema_histories;
#[path = "cli/schema/records.rs"]
mod schema_records;
#[path = "cli/schema/transfer.rs"]
mod schema_transfer;
#[path = "cli/security.rs"]
mod security;
#[path = "cli/teams/accounts.rs"]
mod teams_accounts;
#[path = "cli/teams/retries.rs"]
mod teams_retries;
#[path = "cli/teams/spaces.rs"]
mod teams_spaces;
#[path = "cli/tls_properties.rs"]
mod tls_properties;
#[path = "cli/topics.rs"]
mod topics;
#[path = "cli/upkeep.rs"]
mod upkeep;
#[path = "cli/usage.rs"]
mod usage;

use thalweg_testkit::requests::wire;
