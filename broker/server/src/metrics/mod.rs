//! The metrics of `GET /metrics` (docs/adr/0030-metrics.md).
//!
//! `table` defines all metrics. A core records events in its own [`Recorder`], and rare events go to the node's
//! [`Metrics`]. A [`scrape`] asks each core for a sample, then merges and encodes the samples on a worker thread.

mod clients;
pub(crate) mod cluster;
mod exposition;
mod groups;
mod lag;
mod links;
mod node;
mod per_core;
mod process;
mod recorder;
#[cfg(test)]
mod reference;
mod remote;
mod replicas;
mod requests;
mod schema;
mod scrape;
mod series;
mod source;
mod table;
mod throttled;

pub(crate) use self::clients::ClientUsage;
pub(crate) use self::lag::backlogs_here;
pub use self::node::Metrics;
pub(crate) use self::recorder::Recorder;
pub(crate) use self::scrape::{Query, run_samples, scrape};
pub(crate) use self::series::Series;
pub(crate) use self::table::Metric;
