//! Tests of `thalweg-bench` with a real broker, including kills and injected faults.

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

mod groups;
mod harness;
mod latency;
mod moves;
mod security;
mod verify;

/// The program under test.
const BENCH: &str = env!("CARGO_BIN_EXE_thalweg-bench");
