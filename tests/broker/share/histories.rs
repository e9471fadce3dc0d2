//! Random histories of a share group whose broker is killed again and again, held against what its members were told.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use thalweg_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use thalweg_protocol::messages::{BrokerId, ListOffsetsRequest, TopicName};
use thalweg_testkit::{Broker, Options, Random};

use crate::share::checker::{Kind, violations};
use crate::share::letters;
use crate::share::readers::{GROUP, LOCK_MS, NOISE, PARTITIONS, Reader, Shared, TOPIC, make_noise, write_records};
use crate::share_member::{create_group, create_topic, produce, string};
use crate::wire::{Client, PATIENCE};

const READERS: u64 = 5;
const KILLS: usize = 12;
const DELIVERY_COUNT_MAX: i16 = 4;
/// After fewer, the history means little.
const ACCEPTED_MIN: usize = 400;
const RELEASED_MIN: usize = 150;

pub(crate) fn survive_kill_9() {
    let options = Options::default()
        .cores(2)
        .property("offsets.topic.num.partitions", 1)
        .property("share.coordinator.state.topic.num.partitions", 3)
        .property("share.coordinator.snapshot.update.records.per.snapshot", 20)
        .property("group.share.min.record.lock.duration.ms", LOCK_MS)
        .property("group.share.record.lock.duration.ms", LOCK_MS)
        .property("group.share.delivery.count.limit", DELIVERY_COUNT_MAX)
        .property("thalweg.wal.file.bytes", 4_194_304)
        .property("thalweg.wal.files.max", 3)
        .property("thalweg.wal.block.bytes", 65_536)
        // One write at a time: what comes while it is under way waits.
        .property("thalweg.wal.writes.in.flight", 1);
    let mut broker = Broker::start(options);
    let bootstrap = broker.bootstrap().to_owned();
    let topic = create_topic(&bootstrap, TOPIC, PARTITIONS);
    create_topic(&bootstrap, NOISE, PARTITIONS);
    create_group(&bootstrap, GROUP, TOPIC);
    letters::begin(&bootstrap, GROUP);
    let shared = Shared::new();
    std::thread::scope(|scope| {
        scope.spawn(|| write_records(&bootstrap, &shared));
        scope.spawn(|| make_noise(&bootstrap, &shared));
        for id in 10..10 + READERS {
            let reader = Reader::new(&shared, &bootstrap, id, topic);
            scope.spawn(move || reader.run());
        }
        let killed = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| kill_until_enough(&mut broker, &shared)));
        shared.stop.store(true, Ordering::Relaxed);
        killed.unwrap();
    });
    // What it has comes free by itself, and only by itself: it neither says anything nor goes.
    produce(&mut Client::connect(&bootstrap), TOPIC, 0, 10).unwrap();
    let mut holder = Reader::new(&shared, &bootstrap, 2, topic);
    holder.take();
    let ends = ends(&bootstrap);
    let drain = |id| {
        let all_settled = || {
            let history = shared.history();
            let settled = history.records.iter().filter(|(_, record)| record.is_settled(DELIVERY_COUNT_MAX)).count();
            i64::try_from(settled) == Ok(ends.values().sum())
        };
        Reader::new(&shared, &bootstrap, id, topic).drain(Duration::from_millis(3 * LOCK_MS), all_settled);
    };
    drain(3);
    drop(holder);
    // Once more after a recovery: what was done with stays done with.
    broker.kill9();
    broker.restart();
    drain(4);
    let mut found = letters::violations(&bootstrap, &shared.history(), DELIVERY_COUNT_MAX);
    broker.stop();
    found.extend(violations(&shared.history(), &ends, DELIVERY_COUNT_MAX));
    let first = &found[..found.len().min(5)];
    assert!(found.is_empty(), "{} violations, the first: {first:#?}", found.len());
}

fn kill_until_enough(broker: &mut Broker, shared: &Shared) {
    let mut random = Random(0x7368);
    let is_enough = || shared.count(Kind::Accept) > ACCEPTED_MIN && shared.count(Kind::Release) > RELEASED_MIN;
    (0..KILLS).for_each(|_| shared.kill(broker, &mut random));
    // On a busy machine a round is worth less.
    let deadline = Instant::now() + 3 * PATIENCE;
    while !is_enough() && Instant::now() < deadline {
        shared.kill(broker, &mut random);
        std::thread::sleep(Duration::from_secs(2));
    }
    let (accepted, released) = (shared.count(Kind::Accept), shared.count(Kind::Release));
    assert!(is_enough(), "{accepted} accepted and {released} released mean little");
    println!("{accepted} accepted, {released} released, {} rejected", shared.count(Kind::Reject));
}

/// How many records there are, by partition.
fn ends(bootstrap: &str) -> BTreeMap<i32, i64> {
    const LATEST: i64 = -1;
    let partition = |index| ListOffsetsPartition::default().with_partition_index(index).with_timestamp(LATEST);
    let topic = ListOffsetsTopic::default()
        .with_name(TopicName(string(TOPIC)))
        .with_partitions((0..PARTITIONS).map(partition).collect());
    let request = ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![topic]);
    let answer = Client::connect(bootstrap).ask(7, &request);
    answer.topics[0].partitions.iter().map(|partition| (partition.partition_index, partition.offset)).collect()
}
