//! Links between real clusters. Numbers such as "situation 3" refer to docs/internals/adr/0041-links.md.

mod access;
mod active;
pub mod commits;
mod failover;
mod flink;
mod follow;
pub mod forks;
mod kafka;
mod losses;
mod moved;
mod old_site;
pub mod pace;
mod promote;
pub mod site;
pub mod spared;
mod stops;
mod switches;
mod trouble;

use std::time::Duration;

use thalweg_testkit::{Broker, Cluster, Options, eventually};

use self::site::Site;

pub const PATIENCE: Duration = Duration::from_secs(90);

pub fn options() -> Options {
    Options::default().settings(&[
        "group.initial.rebalance.delay.ms=0",
        "offsets.topic.num.partitions=2",
        "transaction.state.log.num.partitions=2",
    ])
}

fn one() -> (Broker, Site) {
    one_with(options())
}

pub fn one_with(options: Options) -> (Broker, Site) {
    let broker = Broker::start(options);
    let site = Site::at(broker.bootstrap());
    (broker, site)
}

fn three() -> (Cluster, Site) {
    three_with(|node| vec![format!("broker.rack=rack-{node}")])
}

fn three_with(settings: impl Fn(usize) -> Vec<String>) -> (Cluster, Site) {
    let options = options().cores(1).property("default.replication.factor", 3);
    let cluster = Cluster::start_with::<3>(options, settings);
    (1..=3).for_each(|node| cluster.get(node).await_brokers(3));
    let site = Site::at(&cluster.bootstrap());
    (cluster, site)
}

#[track_caller]
pub fn becomes<T: PartialEq + std::fmt::Debug>(expected: T, mut look: impl FnMut() -> T) {
    eventually(|| {
        Some(look()).filter(|found| *found != expected).map_or(Ok(()), |it| Err(format!("{it:?} != {expected:?}")))
    });
}

pub fn numbers(range: std::ops::Range<usize>) -> Vec<String> {
    range.map(|number| number.to_string()).collect()
}
