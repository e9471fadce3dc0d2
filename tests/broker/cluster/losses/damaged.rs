//! Files of a replica go missing or rot: consumers get every record, and the replica is repaired, also one of a pair.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::elect_leaders_request::TopicPartitions;
use thalweg_protocol::messages::{ElectLeadersRequest, TopicName};
use thalweg_testkit::{Broker, Cluster, Options, eventually, operate};

use crate::cluster::client::{PATIENCE, create_topic, leader, producer, read, send};
use crate::cluster::moves::reassign::{await_replicas_of, replicas};
use crate::records::{batch, produce};
use crate::wire::Client;

const SEGMENT_BYTES: usize = 1 << 20;
const FIRST_SEGMENT: &str = "00000000000000000000.log";

fn missing(directory: &Path) {
    fs::remove_dir_all(directory).unwrap();
}

/// One bit of the first segment, within a record.
fn rotten(directory: &Path) {
    let file = directory.join(FIRST_SEGMENT);
    let mut bytes = fs::read(&file).unwrap();
    bytes[SEGMENT_BYTES / 2] ^= 1;
    fs::write(&file, bytes).unwrap();
}

#[test]
fn a_replica_with_damaged_files_is_made_again_and_nobody_misses_a_record() {
    let options = Options::default().cores(2).property("log.segment.bytes", SEGMENT_BYTES);
    let mut cluster = Cluster::start::<3>(options.property("thalweg.scrub.interval.ms", 2000));
    let bootstrap = cluster.bootstrap();
    let producer = producer(&bootstrap);
    for (topic, count, damage) in
        [("missing", 3, missing as fn(&Path)), ("rotten", 3, rotten), ("missing-of-two", 2, missing)]
    {
        create_topic(&bootstrap, topic, 1, count);
        let mut values: Vec<String> = (0..30).map(|number| number.to_string().repeat(50_000)).collect();
        for value in &values {
            send(&producer, topic, 0, value);
        }
        let all = replicas(cluster.node(1), topic).0;
        let node = cluster.node(all[0]);
        node.stop();
        damage(&node.data_dir().join(format!("{topic}-0")));
        node.restart();

        // What is missing is noticed at once, what rots without anybody reading it.
        if topic != "rotten" {
            lead(node, &bootstrap, topic);
            assert!(read(&bootstrap, topic, 0) == values, "{topic}: consumers get other records");
        }
        await_repaired(node, topic);
        await_replicas_of(cluster.node(all[1]), topic, &all);
        lead(cluster.node(all[0]), &bootstrap, topic);
        values.push("behind".to_owned());
        send(&producer, topic, 0, "behind");
        assert!(read(&bootstrap, topic, 0) == values, "{topic}: it leads with other records than it had");
        assert_eq!(leader(&bootstrap, topic, 0, -1), all[0]);
    }
    for node in 1..=3 {
        cluster.node(node).stop();
    }
}

#[test]
fn a_large_batch_reaches_a_follower_with_a_lower_limit_of_requests_and_is_repaired_there() {
    let options = Options::default().cores(1).property("message.max.bytes", i32::MAX);
    let limit = |id| vec![format!("socket.request.max.bytes={}", if id == 1 { 100 << 20 } else { 1 << 20 })];
    let mut cluster = Cluster::start_with::<2>(options.property("thalweg.scrub.interval.ms", 500), limit);
    let bootstrap = cluster.get(1).bootstrap().to_owned();
    operate(&bootstrap, "topic create large -p 1 -r 2 -c retention.ms=-1");
    operate(&bootstrap, "reassign start --topic large:0 --replicas 1,2");
    eventually(|| if replicas(cluster.get(1), "large").0 == [1, 2] { Ok(()) } else { Err("not reordered".to_owned()) });

    let request = produce("large", batch(&vec![7; 65 << 20])).with_timeout_ms(60_000);
    eventually(|| {
        // A stall can cost the first node its leadership, and only that node takes the request.
        lead(cluster.get(1), &bootstrap, "large");
        match Client::connect(&bootstrap).ask(9, &request).responses[0].partition_responses[0].error_code {
            0 => Ok(()),
            code => Err(format!("error {code}")),
        }
    });

    // Until the follower hears of the commit, the batch is only in its write-ahead log.
    let follower = cluster.node(2);
    let directory = follower.data_dir().join("large-0");
    eventually(|| match fs::metadata(directory.join(FIRST_SEGMENT)) {
        Ok(file) if file.len() > 0 => Ok(()),
        _ => Err("not flushed".to_owned()),
    });
    follower.stop();
    rotten(&directory);
    follower.restart();
    await_repaired(follower, "large");
}

/// Asks for the preferred replica, until it has led or its files were found damaged.
pub(crate) fn lead(node: &Broker, bootstrap: &str, topic: &str) {
    let wanted = replicas(node, topic).0[0];
    let until = Instant::now() + PATIENCE;
    let name = TopicName(StrBytes::from_string(topic.to_owned()));
    let partitions = TopicPartitions::default().with_topic(name).with_partitions(vec![0]);
    let request = ElectLeadersRequest::default().with_topic_partitions(Some(vec![partitions])).with_timeout_ms(10_000);
    while leader(bootstrap, topic, 0, -1) != wanted && node.metric("thalweg_damaged_partitions") == 0 {
        assert!(Instant::now() < until, "{topic}: {wanted} does not lead");
        Client::connect(node.bootstrap()).ask(2, &request);
        std::thread::sleep(Duration::from_millis(50));
    }
}

pub(crate) fn await_repaired(node: &Broker, topic: &str) {
    let begins = format!("it will be repaired from the others topic={topic} ");
    let until = Instant::now() + PATIENCE;
    while node.metric("thalweg_damaged_partitions") > 0 || !node.log().contains(&begins) {
        assert!(Instant::now() < until, "{topic} is not repaired:\n{}", node.log_tail());
        std::thread::sleep(Duration::from_millis(50));
    }
}
