//! `thalweg topic list`

use clap::Args;
use serde::Serialize;
use thalweg_admin::sizes::Sizes;
use thalweg_client::metadata::Topic;

use crate::cli::Global;
use crate::cluster::{Cluster, wait};
use crate::failure::Failure;
use crate::metrics::{Query, rates};
use crate::output::{Table, bytes, or_dash};

const RATES: Query = Query { prefixes: &["topic_produced_", "topic_fetched_"], detail: "topic" };

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Only topics whose name contains this
    filter: Option<String>,
    /// Include internal topics, such as __consumer_offsets
    #[arg(short, long)]
    all: bool,
    /// Add the size of one copy of each topic, and its traffic during one second
    #[arg(short, long)]
    long: bool,
}

#[derive(Serialize)]
struct List {
    topics: Vec<Row>,
}

#[derive(Serialize)]
struct Row {
    name: String,
    id: Option<String>,
    internal: bool,
    partitions: usize,
    replication_factor: usize,
    #[serde(flatten)]
    usage: Option<Usage>,
}

#[derive(Serialize)]
struct Usage {
    size_bytes: Option<u64>,
    produced_bytes_per_second: Option<f64>,
    produced_records_per_second: Option<f64>,
    fetched_bytes_per_second: Option<f64>,
}

pub(crate) fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    let (mut topics, wanted) = (cluster.topics()?, arguments.filter.as_deref().unwrap_or_default());
    topics.retain(|topic| (arguments.all || !topic.internal) && topic.name.contains(wanted));
    let (sizes, sample) = if arguments.long {
        (wait(Sizes::of_topics(cluster.brokers(), &topics.iter().collect::<Vec<_>>()))?, rates(cluster, RATES))
    } else {
        (Sizes::default(), None)
    };
    let traffic = sample.as_ref().map(|sample| sample.metrics().by(["topic"])).unwrap_or_default();
    let row = |topic: &Topic| {
        let rate = |name| traffic.get(&[topic.name.as_str()])?.rate(name);
        let usage = || Usage {
            size_bytes: topic.partitions.iter().map(|partition| sizes.on_leader(&topic.name, partition)).sum(),
            produced_bytes_per_second: rate("topic_produced_bytes_total"),
            produced_records_per_second: rate("topic_produced_records_total"),
            fetched_bytes_per_second: rate("topic_fetched_bytes_total"),
        };
        Row {
            name: topic.name.clone(),
            id: topic.id_text(),
            internal: topic.internal,
            partitions: topic.partitions.len(),
            replication_factor: topic.replication_factor(),
            usage: arguments.long.then(usage),
        }
    };
    global.output().emit(&List { topics: topics.iter().map(row).collect() }, |list| text_of(list, arguments.long))
}

fn text_of(list: &List, is_long: bool) -> String {
    let headings = ["NAME", "PARTITIONS", "REPLICAS", "ID", "SIZE", "IN/S", "RECORDS-IN/S", "OUT/S"];
    let columns = if is_long { headings.len() } else { 4 };
    let mut table = Table::with_headings(headings.into_iter().take(columns).map(str::to_owned));
    let rate = |rate: Option<f64>| or_dash(rate.map(|rate| bytes(rate as u64)));
    for topic in &list.topics {
        let cells = [
            topic.name.clone(),
            topic.partitions.to_string(),
            topic.replication_factor.to_string(),
            or_dash(topic.id.as_ref()),
        ];
        let usage = topic.usage.iter().flat_map(|usage| {
            [
                or_dash(usage.size_bytes.map(bytes)),
                rate(usage.produced_bytes_per_second),
                or_dash(usage.produced_records_per_second.map(f64::round)),
                rate(usage.fetched_bytes_per_second),
            ]
        });
        table.row(cells.into_iter().chain(usage));
    }
    table.render()
}
