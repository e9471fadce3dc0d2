//! Dead-letter queues of share groups (KIP-1191) that other nodes lead, and leaders that go while records wait for their letters.

use std::time::{Duration, Instant};

use futures::executor::block_on;
use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::client::DefaultClientContext;
use thalweg_protocol::messages::{MetadataRequest, TopicName, metadata_request::MetadataRequestTopic};
use thalweg_testkit::{Cluster, Options};
use uuid::Uuid;

use crate::cluster::client::{config, leader, producer, read, send};
use crate::share_member::{Ack, Member, create_group, set_group, string};
use crate::wire::{Client, PATIENCE};

const TOPIC: &str = "hopeless";
const QUEUE: &str = "dlq.hopeless";
const GROUP: &str = "gives-up";

/// The queue is on node 1 alone; the topic on all nodes, and its partitions are led by nodes 2 and 3.
fn start() -> (Cluster, Uuid) {
    let options = Options::default().cores(2).property("thalweg.balance.enable", false);
    let options = options.property("share.coordinator.state.topic.num.partitions", 3);
    let cluster = Cluster::start::<3>(options);
    let bootstrap = cluster.bootstrap();
    let admin: AdminClient<DefaultClientContext> = config(&bootstrap).create().unwrap();
    let queue = NewTopic::new(QUEUE, 1, TopicReplication::Variable(&[&[1]]));
    let queue = queue.set("errors.deadletterqueue.group.enable", "true");
    let topic = NewTopic::new(TOPIC, 2, TopicReplication::Variable(&[&[2, 3, 1], &[3, 2, 1]]));
    let options = AdminOptions::new().request_timeout(Some(PATIENCE));
    let made = block_on(admin.create_topics([&queue, &topic], &options)).unwrap();
    assert!(made.iter().all(Result::is_ok), "{made:?}");
    let producer = producer(&bootstrap);
    for partition in 0..2 {
        for n in 0..5 {
            send(&producer, TOPIC, partition, &format!("{partition}-{n}"));
        }
    }
    let first = cluster.nodes[0].bootstrap();
    create_group(first, GROUP, TOPIC);
    let settings =
        [("errors.deadletterqueue.topic.name", QUEUE), ("errors.deadletterqueue.copy.record.enable", "true")];
    set_group(&mut Client::connect(first), GROUP, &settings);
    let sought = MetadataRequestTopic::default().with_name(Some(TopicName(string(TOPIC))));
    let answer = Client::connect(first).ask(12, &MetadataRequest::default().with_topics(Some(vec![sought])));
    let id = answer.topics[0].topic_id;
    (cluster, id)
}

/// What a new member is given of a partition by whoever leads it, and the member.
fn take(cluster: &mut Cluster, topic: Uuid, partition: i32, but: i32) -> (Member, Vec<i64>) {
    let alive = cluster.nodes.iter_mut().filter_map(|node| node.is_running().then(|| node.bootstrap().to_owned()));
    let bootstrap = alive.collect::<Vec<_>>().join(",");
    let deadline = Instant::now() + 2 * PATIENCE;
    loop {
        let node = leader(&bootstrap, TOPIC, partition, but);
        let address = cluster.node(node).bootstrap().to_owned();
        let member = Member::of_partitions(&address, GROUP, Uuid::new_v4().as_u128(), (topic, vec![partition]));
        if let Ok(mut member) = member
            && let Ok(fetched) = member.fetch(20, 500, &[])
        {
            return (member, fetched.delivered.iter().map(|it| it.offset).collect());
        }
        assert!(Instant::now() < deadline, "partition {partition} at node {node}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

fn reject(cluster: &mut Cluster, topic: Uuid, partition: i32, last: i64) {
    let (mut member, offsets) = take(cluster, topic, partition, -1);
    assert_eq!(offsets, [0, 1, 2, 3, 4]);
    let types = (0..5).map(|offset| if offset <= last { Ack::REJECT } else { Ack::ACCEPT }).collect();
    let said = member.acknowledge(&[Ack { partition, first: 0, last: 4, types }]).unwrap();
    assert_eq!(said[&partition], 0, "it is answered before the letters are written");
}

fn letters(bootstrap: &str, count: usize) -> Vec<String> {
    letters_in(QUEUE, bootstrap, count)
}

/// Waits until there are so many letters, and a moment longer for one too many.
fn letters_in(queue: &str, bootstrap: &str, count: usize) -> Vec<String> {
    let deadline = Instant::now() + PATIENCE;
    while read(bootstrap, queue, 0).len() < count {
        assert!(Instant::now() < deadline, "{:?}", read(bootstrap, queue, 0));
        std::thread::sleep(Duration::from_millis(50));
    }
    std::thread::sleep(Duration::from_secs(1));
    let mut letters = read(bootstrap, queue, 0);
    letters.sort();
    letters
}

#[test]
fn letters_reach_a_queue_that_another_node_leads() {
    let (mut cluster, topic) = start();
    reject(&mut cluster, topic, 0, 1);
    reject(&mut cluster, topic, 1, 0);
    assert_eq!(letters(&cluster.bootstrap(), 3), ["0-0", "0-1", "1-0"]);
}

#[test]
fn another_leader_writes_the_letters_that_one_left() {
    let (mut cluster, topic) = start();
    // The queue has no leader, and so the letters wait.
    cluster.node(1).kill9();
    reject(&mut cluster, topic, 0, 2);
    cluster.node(2).kill9();
    cluster.node(1).restart();
    let (_, offsets) = take(&mut cluster, topic, 0, 2);
    assert!(offsets.is_empty(), "what was given up stays so: {offsets:?}");
    let bootstrap = format!("{},{}", cluster.nodes[0].bootstrap(), cluster.nodes[2].bootstrap());
    assert_eq!(letters(&bootstrap, 3), ["0-0", "0-1", "0-2"]);
    cluster.node(2).restart();
    assert!(take(&mut cluster, topic, 0, -1).1.is_empty());
    assert_eq!(letters(&cluster.bootstrap(), 3).len(), 3, "none comes twice");
}

#[test]
fn letters_wait_for_a_queue_that_is_missing() {
    const LATE: &str = "dlq.late";

    let (mut cluster, topic) = start();
    let mut client = Client::connect(cluster.nodes[0].bootstrap());
    set_group(&mut client, GROUP, &[("errors.deadletterqueue.topic.name", LATE)]);
    reject(&mut cluster, topic, 0, 1);
    let deadline = Instant::now() + PATIENCE;
    while !cluster.nodes.iter().any(|node| node.log().contains("their records wait")) {
        assert!(Instant::now() < deadline, "no attempt has failed");
        std::thread::sleep(Duration::from_millis(50));
    }

    let admin: AdminClient<DefaultClientContext> = config(&cluster.bootstrap()).create().unwrap();
    let queue = NewTopic::new(LATE, 1, TopicReplication::Fixed(1)).set("errors.deadletterqueue.group.enable", "true");
    let made = block_on(admin.create_topics([&queue], &AdminOptions::new().request_timeout(Some(PATIENCE))));
    assert!(made.unwrap()[0].is_ok());
    assert_eq!(letters_in(LATE, &cluster.bootstrap(), 2), ["0-0", "0-1"]);
}
