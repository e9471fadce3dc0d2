//! Who belongs to a group is not forgotten when processes end.

use std::time::{Duration, Instant};

use rdkafka::consumer::{BaseConsumer, Consumer};
use thalweg_testkit::{Broker, Cluster, Options};

use crate::cluster::client::{PATIENCE, config, create_topic};

fn await_topic(node: &Broker, topic: &str) {
    let consumer: BaseConsumer = config(node.bootstrap()).create().unwrap();
    let until = Instant::now() + PATIENCE;
    loop {
        let metadata = consumer.fetch_metadata(None, Duration::from_secs(2));
        if metadata.is_ok_and(|all| all.topics().iter().any(|found| found.name() == topic)) {
            return;
        }
        assert!(Instant::now() < until, "{} never heard of {topic}", node.bootstrap());
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[test]
fn the_founders_remember_who_joined() {
    let mut cluster = Cluster::start::<3>(Options::default().cores(1));
    let bootstrap = cluster.bootstrap();
    let joined = cluster.prepare_another();
    joined.spawn();
    joined.await_ready().unwrap_or_else(|error| panic!("{error}"));
    for (round, ended) in [("stopped", Broker::stop as fn(&mut Broker)), ("killed", Broker::kill9)] {
        // After a clean stop the entry with the new member is in segments, and is not read again.
        cluster.nodes[..3].iter_mut().for_each(ended);
        cluster.nodes[..3].iter_mut().for_each(Broker::spawn);
        cluster.await_ready();
        create_topic(&bootstrap, round, 1, 3);
        await_topic(&cluster.nodes[3], round);
    }
}
