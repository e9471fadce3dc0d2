//! The metrics of a cluster's nodes, fetched over the Kafka listener, with their rates of change.

mod history;
mod page;
mod sampler;
mod selection;

use std::time::Duration;

pub use self::sampler::{NodeSample, Query, Sample, Sampler, State};
pub use self::selection::Selection;
use crate::cluster::Cluster;
use crate::progress;

/// Samples the nodes for one second. Other brokers have no such metrics, so a failure is only a note.
pub fn rates(cluster: Cluster, query: Query) -> Option<Sample> {
    let mut sampler = Sampler::new(cluster);
    let sample = sampler.sample(query).and_then(|_| {
        std::thread::sleep(Duration::from_secs(1));
        sampler.sample(query)
    });
    let sample = sample.inspect_err(|failure| progress::note(format!("note: no rates: {failure}"))).ok()?;
    sample.nodes.iter().filter_map(NodeSample::note).for_each(|note| progress::note(format!("note: {note}")));
    Some(sample)
}
