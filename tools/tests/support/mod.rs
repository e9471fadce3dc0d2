//! Test support: the `thalweg` binary, as an operator runs it.

mod command;
mod health;
mod operator;
mod registry;
mod relay;
mod shared_broker;
mod users;

use std::time::Duration;
pub(crate) use thalweg_testkit::eventually;

pub(crate) use command::{Outcome, finish, start, thalweg, thalweg_with_input};
pub(crate) use health::await_health;
pub(crate) use operator::{Operator, utf16};
pub(crate) use registry::{Site, assert_says, record};
pub(crate) use relay::{Cost, Relayed};
pub(crate) use shared_broker::{SharedBroker, broker, unique};
pub(crate) use users::{add_user, may_write, secured};

pub(crate) const PATIENCE: Duration = Duration::from_secs(60);
