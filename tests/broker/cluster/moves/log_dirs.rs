//! Several data directories: DescribeLogDirs tells of every replica, and a directory that is left out is missed.

use std::collections::BTreeSet;
use std::time::Instant;

use thalweg_protocol::messages::DescribeLogDirsRequest;
use thalweg_testkit::{Cluster, Options};

use crate::cluster::client::{PATIENCE, create_topic, producer, read, send};
use crate::cluster::fenced::{await_metadata, partitions};
use crate::wire::Client;

const TOPIC: &str = "spread";

/// Partitions of the topic that a node says it has, each with its size, over all its directories.
fn told(node: &str) -> Vec<(i32, i64)> {
    let answer = Client::connect(node).ask(4, &DescribeLogDirsRequest::default().with_topics(None));
    assert!(answer.error_code == 0 && answer.results.len() == 2, "{answer:?}");
    assert!(answer.results.iter().all(|dir| dir.error_code == 0 && dir.total_bytes > 0 && dir.usable_bytes > 0));
    let topics = answer.results.iter().flat_map(|dir| &dir.topics).filter(|topic| topic.name.0.as_str() == TOPIC);
    topics.flat_map(|topic| &topic.partitions).map(|one| (one.partition_index, one.partition_size)).collect()
}

#[test]
fn every_replica_is_in_the_log_dirs_of_its_node() {
    let cluster = Cluster::start::<3>(Options { log_dirs: 2, ..Options::default() });
    let bootstrap = cluster.bootstrap();
    create_topic(&bootstrap, TOPIC, 6, 2);
    let writer = producer(&bootstrap);
    (0..6).for_each(|partition| assert_eq!(send(&writer, TOPIC, partition, "something"), 0));
    let answer = await_metadata(cluster.nodes[0].bootstrap(), TOPIC, |answer| {
        partitions(answer).iter().all(|one| one.error_code == 0 && one.isr_nodes.len() == 2)
    });
    let placed = partitions(&answer).iter();
    let expected: BTreeSet<(i32, i32)> =
        placed.flat_map(|one| one.replica_nodes.iter().map(|node| (node.0, one.partition_index))).collect();
    assert_eq!(expected.len(), 12);
    let until = Instant::now() + PATIENCE;
    loop {
        let found: Vec<(i32, i32, i64)> = (1..)
            .zip(&cluster.nodes)
            .flat_map(|(id, node)| told(node.bootstrap()).into_iter().map(move |(index, size)| (id, index, size)))
            .collect();
        let places: BTreeSet<(i32, i32)> = found.iter().map(|(id, index, _)| (*id, *index)).collect();
        assert_eq!((found.len(), &places), (12, &expected));
        // A follower has the record a moment later than the producer its answer.
        if found.iter().all(|(_, _, size)| *size > 0) {
            return;
        }
        assert!(Instant::now() < until, "{found:?}");
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
}

#[test]
fn a_node_does_not_start_without_a_directory_that_has_a_write_ahead_log() {
    let mut cluster = Cluster::start::<3>(Options { log_dirs: 2, ..Options::default() });
    let bootstrap = cluster.bootstrap();
    create_topic(&bootstrap, TOPIC, 1, 3);
    send(&producer(&bootstrap), TOPIC, 0, "before");
    let node = cluster.node(1);
    node.stop();
    node.options_mut().log_dirs = 1;
    let refused = node.try_restart().unwrap_err().to_string();
    assert!(refused.contains("core 1 is in no directory of log.dirs; put its drive back"), "{refused}");
    send(&producer(&bootstrap), TOPIC, 0, "meanwhile");
    node.options_mut().log_dirs = 2;
    node.restart();
    await_metadata(node.bootstrap(), TOPIC, |answer| partitions(answer)[0].isr_nodes.len() == 3);
    assert_eq!(read(&bootstrap, TOPIC, 0), ["before", "meanwhile"]);
}
