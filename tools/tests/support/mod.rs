//! Test support: brokers and the `thalweg` binary.

mod broker;
mod cluster;
mod command;
mod failing_drive;
mod operator;
pub(crate) mod program;
mod running;
mod secured;
mod terminal;

use std::thread;
use std::time::{Duration, Instant};

pub(crate) use broker::{Broker, PORTS, broker, unique};
pub(crate) use cluster::Nodes;
pub(crate) use command::{Outcome, finish, start, thalweg, thalweg_with_input};
pub(crate) use failing_drive::FailingDrive;
pub(crate) use operator::{Operator, utf16};
pub(crate) use running::Running;
pub(crate) use secured::Secured;
pub(crate) use terminal::Terminal;

pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

/// Repeats an attempt until it succeeds. Its last error is the test's failure.
pub(crate) fn eventually<T>(mut attempt: impl FnMut() -> Result<T, String>) -> T {
    let deadline = Instant::now() + PATIENCE;
    loop {
        match attempt() {
            Ok(value) => return value,
            Err(state) => assert!(Instant::now() < deadline, "{state}"),
        }
        thread::sleep(Duration::from_millis(20));
    }
}
