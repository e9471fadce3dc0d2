//! Test support: brokers and the `thalweg` binary.

mod broker;
mod cluster;
mod command;
mod failing_drive;
pub(crate) mod program;
mod running;
mod secured;

pub(crate) use broker::{Broker, PORTS, broker, unique};
pub(crate) use cluster::Nodes;
pub(crate) use command::{Outcome, finish, start, thalweg, thalweg_with_input};
pub(crate) use failing_drive::FailingDrive;
pub(crate) use running::Running;
pub(crate) use secured::Secured;
