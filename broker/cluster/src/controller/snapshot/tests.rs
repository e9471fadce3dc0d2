//! Snapshot contents, detection of corruption, and power cuts.

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

use std::collections::BTreeMap;
use std::path::PathBuf;

use futures::executor::block_on;
use thalweg_messages::admin::NodeState;
use thalweg_model::limits::PEER_SNAPSHOT_OFFER_MAX_BYTES;
use thalweg_model::metadata::{ClusterImage, Command, Endpoint, ImageRecord};
use thalweg_protocol::{KafkaOffset, TimestampMs};
use thalweg_raft_types::{RaftIndex, Term};
use thalweg_storage::io::sim::{SimDisk, SimFaults};
use thalweg_storage::log::LogPoint;
use uuid::Uuid;

use super::{Snapshot, SnapshotFiles};

const NOW: TimestampMs = TimestampMs(1_700_000_000_000);

/// What a release with this format wrote. It must be read for as long as nodes may have such files.
fn golden() -> Vec<u8> {
    std::fs::read(golden_path()).unwrap()
}

fn golden_path() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("src/controller/snapshot/testdata/format-1.checkpoint")
}

fn point(offset: i64) -> LogPoint {
    LogPoint { index: RaftIndex(offset.unsigned_abs() + 3), term: Term(4), next_offset: KafkaOffset(offset) }
}

fn broker(node_id: i32) -> Command {
    Command::RegisterBroker {
        node_id,
        endpoints: vec![Endpoint { name: "PLAINTEXT".into(), host: format!("h{node_id}"), port: 9092 }],
        rack: (node_id == 1).then(|| "a".to_owned()),
        rpc: Some(format!("h{node_id}:9094")),
        directory_id: Uuid::from_u128(node_id.unsigned_abs().into()),
    }
}

fn topic(n: u128, partitions: usize) -> Command {
    Command::CreateTopic {
        name: format!("topic-{n}"),
        id: Uuid::from_u128(n.wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835)),
        internal: false,
        assignments: vec![vec![1, 2, 3]; partitions],
        configs: BTreeMap::from([("retention.ms".to_owned(), "5000".to_owned())]),
    }
}

fn set(key: &str, value: &str) -> BTreeMap<String, String> {
    BTreeMap::from([(key.to_owned(), value.to_owned())])
}

/// Something of each kind, and of each kind something that went again.
fn history() -> Vec<Command> {
    let id = |n: u128| match topic(n, 1) {
        Command::CreateTopic { id, .. } => id,
        other => panic!("{other:?}"),
    };
    let mut commands: Vec<Command> = (1..=4).map(broker).collect();
    commands.extend([
        topic(1, 2),
        topic(2, 1),
        topic(3, 3),
        Command::DeleteTopic { id: id(2) },
        Command::AddPartitions { id: id(1), existing: 2, assignments: vec![vec![2]] },
        Command::ReassignPartition { id: id(3), partition: 1, replicas: Some(vec![2, 4]), assigned: None },
        Command::AdmitReplica { id: id(3), partition: 1, node_id: 4, directory_id: Uuid::from_u128(4), index: 9 },
        Command::ReassignPartition { id: id(3), partition: 2, replicas: Some(vec![4]), assigned: None },
        Command::SetBrokerConfigs { node_id: None, set: set("log.retention.ms", "7"), unset: Vec::new() },
        Command::SetBrokerConfigs { node_id: Some(2), set: set("log.retention.ms", "8"), unset: Vec::new() },
        Command::SetFeatures { levels: BTreeMap::from([("share.version".to_owned(), 0)]) },
        Command::SetGroupConfigs {
            group: "g".into(),
            set: set("consumer.session.timeout.ms", "50000"),
            unset: Vec::new(),
        },
        Command::SetClientMetrics { name: "m".into(), set: set("interval.ms", "1000"), unset: Vec::new() },
        Command::AllocateProducerIds { node_id: 1, count: 1000 },
    ]);
    commands
}

fn image_of(commands: Vec<Command>) -> ClusterImage {
    let mut image = ClusterImage::default();
    for command in commands {
        image.apply(command).unwrap();
    }
    image
}

fn records(image: &ClusterImage) -> Vec<ImageRecord> {
    image.records().collect()
}

#[test]
fn an_image_comes_back_whole_and_goes_on_as_it_would_have() {
    let mut commands = history();
    commands.push(Command::SetNodeState { node_id: 3, state: NodeState::Maintenance });
    let snapshot = Snapshot { point: point(77), image: image_of(commands) };
    let mut read = Snapshot::decode(&snapshot.encode(NOW).unwrap()).unwrap();
    assert_eq!(read.point, point(77));
    assert_eq!(records(&read.image), records(&snapshot.image));
    let mut image = snapshot.image;
    assert!(image.groups.iter().all(|(group, place)| read.image.groups.get(group) == Some(place)));
    assert_eq!((image.names.clone(), image.groups.len()), (read.image.names.clone(), read.image.groups.len()));
    for command in [topic(9, 2), Command::AllocateProducerIds { node_id: 2, count: 5 }, topic(1, 1)] {
        assert_eq!(image.apply(command.clone()), read.image.apply(command));
    }
    assert_eq!(records(&read.image), records(&image));
}

#[test]
fn what_this_node_knows_of_leaders_goes_over_into_an_image_from_elsewhere() {
    let known = image_of(history());
    let mut image = Snapshot::decode(&golden()).unwrap().image;
    image.keep_leadership_of(&known);
    for (group, _) in &image.groups {
        let leadership = |image: &ClusterImage| image.partition_of_group(*group).unwrap().leadership.clone();
        assert!(std::sync::Arc::ptr_eq(&leadership(&image), &leadership(&known)), "{group}");
    }
    assert_eq!(records(&image), records(&known));
}

#[test]
fn the_format_is_frozen() {
    let read = Snapshot::decode(&golden()).unwrap();
    assert_eq!(read.point, point(18));
    assert_eq!(records(&read.image), records(&image_of(history())));
}

/// To be run by hand when there is a new format: the old file stays.
#[test]
#[ignore = "writes the golden file"]
fn write_golden() {
    let snapshot = Snapshot { point: point(18), image: image_of(history()) };
    std::fs::write(golden_path(), snapshot.encode(NOW).unwrap()).unwrap();
}

#[test]
fn nothing_damaged_is_taken_for_a_snapshot() {
    let golden = golden();
    for len in 0..golden.len() {
        assert!(Snapshot::decode(&golden[..len]).is_err(), "cut after {len} bytes");
    }
    for at in 0..golden.len() {
        let mut damaged = golden.clone();
        damaged[at] ^= 1 << (at % 8);
        assert!(Snapshot::decode(&damaged).is_err(), "another byte at {at}");
        assert!(Snapshot::verify(&damaged).is_err(), "another byte at {at}");
    }
    assert!(Snapshot::decode(&[golden.as_slice(), &golden].concat()).is_err(), "twice");
}

/// Release 0.4.0 wrote such snapshots, and could not read them.
#[test]
fn a_record_of_more_than_64_mib_is_read() {
    let racks = set("thalweg.leader.racks", &"r".repeat(65 << 20));
    let mut commands = history();
    commands.push(Command::SetBrokerConfigs { node_id: Some(1), set: racks, unset: Vec::new() });
    let snapshot = Snapshot { point: point(19), image: image_of(commands) };

    let read = Snapshot::decode(&snapshot.encode(NOW).unwrap()).unwrap();
    assert!(read.image.broker_configs == snapshot.image.broker_configs);
}

#[test]
fn ten_thousand_topics_fit_into_what_one_node_gives_another() {
    let mut commands: Vec<Command> = (1..=3).map(broker).collect();
    commands.extend((1..=10_000).map(|n| topic(n, 6)));
    let snapshot = Snapshot { point: point(10_003), image: image_of(commands) };
    let bytes = snapshot.encode(NOW).unwrap();
    assert!(bytes.len() * 4 < PEER_SNAPSHOT_OFFER_MAX_BYTES, "{} bytes", bytes.len());
    let read = Snapshot::decode(&bytes).unwrap();
    assert_eq!((read.image.topics.len(), read.image.partition_count()), (10_000, 60_000));
}

#[test]
fn a_power_cut_at_any_moment_leaves_the_newest_that_was_written_or_the_one_before() {
    for seed in 0..200 {
        let sim = SimDisk::new(seed);
        sim.set_faults(SimFaults { write_delay_polls_max: 6, ..SimFaults::default() });
        let files = || SnapshotFiles::new(sim.disk(), PathBuf::from("/d/__cluster_metadata-0"));
        let bytes = |offset| Snapshot { point: point(offset), image: image_of(history()) }.encode(NOW).unwrap();
        block_on(sim.disk().create_dir_all(files().dir())).unwrap();
        block_on(sim.disk().sync_dir(std::path::Path::new("/d"))).unwrap();
        let mut start = None;
        for offset in [10, 20, 30] {
            block_on(files().write(point(offset), bytes(offset))).unwrap();
            start = block_on(files().prune(point(offset))).unwrap();
        }
        assert_eq!(start, Some(KafkaOffset(20)));
        // The next one is cut short after some steps.
        let next = files();
        let mut writing = Box::pin(async {
            next.write(point(40), bytes(40)).await.unwrap();
            next.prune(point(40)).await.unwrap()
        });
        let waker = futures::task::noop_waker();
        let mut done = false;
        for _ in 0..seed % 12 {
            done = done || writing.as_mut().poll(&mut std::task::Context::from_waker(&waker)).is_ready();
        }
        drop(writing);
        sim.power_cut();
        let (_, newest) = block_on(files().list()).unwrap().remove(0);
        let found = Snapshot::decode(&sim.content(&newest).unwrap()).unwrap();
        let offset = found.point.next_offset.0;
        assert!(offset == 40 || (offset == 30 && !done), "seed {seed}: {offset}");
        assert_eq!(records(&found.image), records(&image_of(history())));
    }
}

#[test]
fn snapshots_ahead_of_the_log_do_not_displace_those_that_it_needs() {
    let sim = SimDisk::new(1);
    let files = SnapshotFiles::new(sim.disk(), PathBuf::from("/d"));
    block_on(sim.disk().create_dir_all(files.dir())).unwrap();
    for offset in [10, 20, 80, 90] {
        let snapshot = Snapshot { point: point(offset), image: image_of(history()) };
        block_on(files.write(point(offset), snapshot.encode(NOW).unwrap())).unwrap();
    }
    assert_eq!(block_on(files.prune(point(20))).unwrap(), Some(KafkaOffset(10)));
    assert_eq!(block_on(files.list()).unwrap().len(), 4);
}
