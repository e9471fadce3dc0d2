//! Tests of `thalweg-bench` with a real broker, including kills and injected faults.

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

#[path = "../../../broker/tests/tls/certificates.rs"]
#[expect(unreachable_pub, reason = "another program's")]
mod certificates;
mod compare;
mod groups;
mod harness;
mod latency;
#[path = "../../../tools/tests/support/program.rs"]
mod program;
#[path = "../../../tools/tests/support/running.rs"]
mod running;
#[path = "../../../tools/tests/support/secured.rs"]
mod secured;
mod security;
mod verify;

/// The program under test.
const BENCH: &str = env!("CARGO_BIN_EXE_thalweg-bench");
