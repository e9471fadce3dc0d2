//! Each feature of the broker, with real processes and our own client. No test here needs root or a further tool.
//!
//! Each module is a suite; `cargo test --test features tls::` runs one. ACLs, groups and byte rates also have tests in
//! `tools/tests/`. The tests that need more are in `tests/broker/`.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, unreachable_pub, reason = "tests")]

mod admin_routes;
mod answers;
mod archived;
mod cluster;
mod compaction;
mod conditional_commits;
mod console;
mod deposed;
mod expected;
mod large_requests;
mod link;
mod log_end;
mod many_cores;
mod own_topics;
mod probe;
mod quotas;
mod registry;
mod remote;
mod sasl;
mod service;
mod setups;
mod share;
mod slow_clients;
mod startup;
mod tls;
mod transactions;

use thalweg_testkit::requests::{asker, consumer, provider, records, share_member, speaker, tls_client, wire};
