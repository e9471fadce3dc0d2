//! The broker's tests from outside: one program, so that it is linked once and all of its tests share the machine.
//!
//! Each module is a suite; `cargo test -p thalweg-broker --test outside cluster::` runs one of them.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, unreachable_pub, reason = "tests")]

mod acls;
mod answers;
mod bad_input;
mod clients;
mod cluster;
mod durability;
mod expected;
mod fetches;
mod host;
mod links;
mod metrics;
mod placement;
mod probe;
mod quotas;
mod registry;
mod remote;
mod sasl;
mod share;
mod state_memory;
mod tls;
mod transactions;
mod upgrades;

// What several suites use.
#[path = "answers/asker.rs"]
mod asker;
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
#[path = "sasl/provider.rs"]
mod provider;
#[path = "bad_input/records.rs"]
mod records;
#[path = "share/member.rs"]
mod share_member;
#[path = "clients/suite.rs"]
mod suite;
#[path = "tls/client.rs"]
mod tls_client;
#[path = "clients/toolchain.rs"]
mod toolchain;
#[path = "bad_input/wire.rs"]
mod wire;
