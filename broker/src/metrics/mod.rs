//! The metrics of `GET /metrics`. Each metric is one row: in `node` if events count it, in `per_core` if it is read from a core's state.

mod node;
mod per_core;
mod throttled;
mod values;

use std::fmt::Write as _;

pub use self::node::Metrics;
pub use self::values::{Counter, Gauge};

fn write_header(text: &mut String, name: &str, help: &str, kind: &str) {
    let _ = writeln!(text, "# HELP thalweg_{name} {help}.\n# TYPE thalweg_{name} {kind}");
}
