//! The metrics of `GET /metrics` (docs/internals/adr/0030-metrics.md).
//!
//! `table` defines all metrics. A core records events in its own [`Recorder`], and rare events go to the node's
//! [`Metrics`]. The module `scrape` reads both.

mod clients;
mod exposition;
mod node;
pub(crate) mod recorder;
#[cfg(test)]
mod reference;
mod requests;
pub(crate) mod sample_channel;
pub(crate) mod samples;
pub(crate) mod schema;
pub(crate) mod series;
mod stages;
mod table;
mod throttled;

pub(crate) use self::clients::{ClientName, ClientUsage};
pub use self::node::Metrics;
pub(crate) use self::recorder::Recorder;
pub(crate) use self::series::Series;
pub(crate) use self::stages::{Spent, Stage, Stages};
pub(crate) use self::table::Metric;
