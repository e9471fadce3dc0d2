//! Test support: the `thalweg` binary, as an operator runs it.

mod command;
mod operator;
mod registry;
mod shared_broker;
mod terminal;

use std::time::Duration;
pub(crate) use thalweg_testkit::eventually;

pub(crate) use command::{Outcome, finish, start, thalweg, thalweg_with_input};
pub(crate) use operator::{Operator, utf16};
pub(crate) use registry::{Site, assert_says, record};
pub(crate) use shared_broker::{SharedBroker, broker, unique};
pub(crate) use terminal::Terminal;

pub(crate) const PATIENCE: Duration = Duration::from_secs(60);
