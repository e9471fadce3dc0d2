//! The broker's tests that need other clients, servers, root or much time. They are one program, which is linked once.
//!
//! Each module is a suite; `cargo test --workspace --test outside cluster::` runs one of them.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, unreachable_pub, reason = "tests")]

mod acls;
mod administration;
mod bad_input;
mod clients;
mod cluster;
mod durability;
mod fetches;
mod host;
mod links;
mod metrics;
mod placement;
mod quotas;
mod registry;
mod remote;
mod sasl;
mod scale;
mod share;
mod state_memory;
mod tables;
mod teams;
mod transactions;
mod upgrades;

// What several suites use.
#[path = "bad_input/body.rs"]
mod body;
#[path = "bad_input/every_api.rs"]
mod every_api;
#[path = "bad_input/exchange.rs"]
mod exchange;
#[path = "bad_input/fields.rs"]
mod fields;
#[path = "clients/jvm.rs"]
mod jvm;
#[path = "bad_input/node.rs"]
mod node;
#[path = "clients/suite.rs"]
mod suite;
#[path = "clients/toolchain.rs"]
mod toolchain;

use thalweg_testkit::requests::{asker, consumer, provider, records, share_member, speaker, tls_client, wire};
