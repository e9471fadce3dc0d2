//! The allocations of small requests, and the bytes that records cost the drive.

use std::time::Instant;

use thalweg_protocol::TimestampMs;
use thalweg_protocol::messages::create_topics_request::CreatableTopic;
use thalweg_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use thalweg_protocol::messages::{CreateTopicsRequest, GroupId, MetadataRequest, OffsetCommitRequest};
use thalweg_protocol::records::BatchBuilder;
use thalweg_testkit::requests::asker::{Asker, topic_name};
use thalweg_testkit::requests::consumer::{Consumer, write};
use thalweg_testkit::requests::records::produced;
use thalweg_testkit::requests::share_member::{create_group, create_topic};
use thalweg_testkit::requests::wire::Client;
use thalweg_testkit::{Broker, Cluster, Options};

fn one_core() -> Options {
    Options::default().property("thalweg.cores", 1)
}

/// The median of several rounds. Scrapes and timers allocate too, so each round subtracts an equally long time with few
/// requests. Without any, the partition would rest and send no heartbeats.
fn allocations(brokers: &[&Broker], mut request: impl FnMut()) -> u64 {
    const MANY: u32 = 250;
    const FEW: u32 = 50;
    let total = || brokers.iter().map(|broker| broker.metric("thalweg_core_allocations_total")).sum::<u64>();
    let mut rounds = [(); 5].map(|()| {
        let before = total();
        let began = Instant::now();
        (0..MANY).for_each(|_| request());
        let time = began.elapsed();
        let between = total();

        let began = Instant::now();
        for sent in 1..=FEW {
            request();
            std::thread::sleep((time * sent / FEW).saturating_sub(began.elapsed()));
        }
        (between - before).saturating_sub(total() - between) / u64::from(MANY - FEW)
    });
    rounds.sort_unstable();
    rounds[2]
}

#[test]
fn small_requests_keep_their_counts_of_allocations() {
    let broker = Broker::start(one_core());
    create_topic(broker.bootstrap(), "t", 1);
    let mut client = Client::connect(broker.bootstrap());

    let mut consumer = Consumer::new(broker.bootstrap(), "t", 1).idle();
    let with_fetch = allocations(&[&broker], || {
        consumer.send(30_000);
        write(&mut client, "t", 0, 100);
        assert_eq!(consumer.receive().len(), 1);
    });
    let produce = allocations(&[&broker], || write(&mut client, "t", 0, 100));

    // It waits for the coordinators.
    create_group(broker.bootstrap(), "other", "t");
    let topic = OffsetCommitRequestTopic::default().with_name(topic_name("t"));
    let topics = vec![topic.with_partitions(vec![OffsetCommitRequestPartition::default()])];
    let request = OffsetCommitRequest::default().with_group_id(GroupId("g".into())).with_topics(topics);
    let commit = allocations(&[&broker], || assert_eq!(client.ask(9, &request).topics[0].partitions[0].error_code, 0));

    let fetch = with_fetch - produce;
    assert!(
        (1..=19).contains(&produce) && fetch <= 20 && commit <= 43,
        "Produce {produce}, Fetch {fetch}, OffsetCommit {commit}"
    );
}

#[test]
fn a_replicated_append_keeps_its_count_of_allocations() {
    let cluster = Cluster::start::<3>(one_core());
    let mut asker = Asker::new(cluster.get(1).bootstrap(), "");
    let topic = CreatableTopic::default().with_name(asker.topic("t")).with_num_partitions(1).with_replication_factor(3);
    asker.quietly(7, &CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(30_000));
    asker.await_leaders("t", 1);
    let metadata = asker.quietly(12, &MetadataRequest::default().with_topics(None)).unwrap();
    let mut client = Client::connect(cluster.get(metadata.topics[0].partitions[0].leader_id.0).bootstrap());

    let count = allocations(&[1, 2, 3].map(|node| cluster.get(node)), || write(&mut client, &asker.name("t"), 0, 100));
    assert!((1..=68).contains(&count), "{count}");
}

#[test]
fn large_batches_of_a_compacted_topic_are_written_once() {
    const BATCH_BYTES: u64 = 200_000;
    const BATCHES: u64 = 50;
    // By default, one batch in flight leaves the drive headroom, and goes through the write-ahead log.
    let sparing = one_core().property("thalweg.segment.direct.min.bytes", 30_000);
    let broker = Broker::start(sparing.property("log.cleanup.policy", "compact"));
    create_topic(broker.bootstrap(), "t", 1);
    let mut client = Client::connect(broker.bootstrap());
    for _ in 0..BATCHES {
        let mut batch = BatchBuilder::new();
        batch.push(TimestampMs(0), Some(b"key"), Some(&vec![7; BATCH_BYTES as usize]), &[]).unwrap();
        assert_eq!(produced(&mut client, "t", batch.build().unwrap().into()).0, 0);
    }

    let (_, page) = broker.admin_get("/metrics").unwrap();
    let percent = |cause: &str| {
        let lines = page.lines().filter(|line| line.contains(&format!("cause=\"{cause}\"")));
        let bytes: f64 = lines.map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap()).sum();
        100.0 * bytes / (BATCHES * BATCH_BYTES) as f64
    };
    let [segments, log, padding, zeroing] = ["segments", "log", "padding", "zeroing"].map(percent);
    assert!((90.0..110.0).contains(&segments) && log < 50.0, "{segments} % in segments, {log} % in the log");
    assert!(log > 0.0 && padding > 0.0 && zeroing > log, "{log} {padding} {zeroing}");
}
