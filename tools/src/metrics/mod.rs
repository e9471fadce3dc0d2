//! The metrics of a cluster's nodes, fetched over the Kafka listener, with their rates of change.

mod history;
mod page;
mod sampler;
mod selection;

pub(crate) use self::sampler::{NodeSample, Query, Sample, Sampler, State};
pub(crate) use self::selection::Selection;

/// The start of every metric's name. Names in queries and selections omit it.
const PREFIX: &str = "thalweg_";
