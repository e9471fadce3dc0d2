//! Any majority acknowledges, also one without the leader.

use rdkafka::producer::{FutureProducer, Producer as _};
use thalweg_testkit::{Cluster, Options};

use crate::cluster::client::{PATIENCE, config, create_topic, send};
use crate::cluster::losses::damaged::lead;
use crate::links::becomes;
use crate::links::site::Site;

const TOPIC: &str = "orders";
const RECORDS: u64 = 100;
const WRITES: &str = "thalweg_drive_operation_seconds_count";

/// A leader that gates each record needs a write of its own for each. This one writes ten times a second.
#[test]
fn records_and_transactions_do_not_wait_for_the_leaders_write() {
    let slow = |node| Vec::from_iter((node == 1).then(|| "thalweg.wal.write.interval.us=100000".to_owned()));
    let mut cluster = Cluster::start_with::<3>(Options::default().cores(1), slow);
    let bootstrap = cluster.bootstrap();
    create_topic(&bootstrap, TOPIC, 1, 3);
    lead(cluster.node(1), &bootstrap, TOPIC);

    let mut expected = Vec::new();
    for (key, value) in [("acks", "all"), ("acks", "1"), ("transactional.id", "shop")] {
        let producer: FutureProducer = config(&bootstrap).set(key, value).set("linger.ms", "0").create().unwrap();
        let is_transactional = key != "acks";
        if is_transactional {
            producer.init_transactions(PATIENCE).unwrap();
            producer.begin_transaction().unwrap();
        }

        let before = cluster.node(1).metric(WRITES);
        for number in 0..RECORDS {
            expected.push(format!("{value} {number}"));
            send(&producer, TOPIC, 0, expected.last().unwrap());
        }
        let writes = cluster.node(1).metric(WRITES) - before;
        assert!(writes < RECORDS, "{writes} writes with {key}={value}");

        if is_transactional {
            producer.commit_transaction(PATIENCE).unwrap();
        }
    }

    cluster.node(1).kill9();
    cluster.node(1).restart();
    lead(cluster.node(1), &bootstrap, TOPIC);
    becomes(expected, || Site::at(&bootstrap).read(TOPIC, 0));
}
