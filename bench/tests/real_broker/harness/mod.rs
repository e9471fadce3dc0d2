//! The test harness: a real broker, a fault-injecting proxy and the command line.

mod bench;
mod broker;
mod proxy;

pub(crate) use bench::{Outcome, Running, start};
pub(crate) use broker::{Broker, free_ports};
pub(crate) use proxy::{Fault, Proxy};
