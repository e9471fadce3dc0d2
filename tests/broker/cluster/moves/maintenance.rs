//! A node in maintenance leads nothing and stays in sync, also over a restart.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use thalweg_messages::admin::{API_KEY, AdminReply, AdminRequest, Build, NodeDuty, NodeState, VERSION};
use thalweg_protocol::messages::{BrokerId, MetadataResponse};
use thalweg_testkit::{Cluster, Options};

use crate::cluster::client::{PATIENCE, create_topic, read, write_while};
use crate::cluster::fenced::{await_metadata, ids, partitions};
use crate::cluster::leaders::{PREFERRED, PREFERRED_LEADER_NOT_AVAILABLE, elect};
use crate::cluster::quorum::await_quorum;
use crate::wire::{Client, Reply, frame};

const TOPIC: &str = "led";
const PARTITIONS: i32 = 6;
const INVALID_REQUEST: i16 = 42;
const BROKER_ID_NOT_REGISTERED: i16 = 102;

/// Asks a node what only `thalweg` asks.
pub(crate) fn ask(node: &str, request: &AdminRequest) -> AdminReply {
    ask_text(node, &serde_json::to_vec(request).unwrap())
}

fn ask_text(node: &str, request: &[u8]) -> AdminReply {
    let mut bytes = [API_KEY.to_be_bytes(), VERSION.to_be_bytes()].concat();
    bytes.extend_from_slice(&7_i32.to_be_bytes());
    bytes.extend_from_slice(request);
    let mut client = Client::connect(node);
    assert!(client.send(&frame(&bytes)));
    let Reply::Answer(answer) = client.reply(PATIENCE) else { panic!("no answer to {request:?}") };
    assert_eq!(answer[..4], 7_i32.to_be_bytes());
    serde_json::from_slice(&answer[4..]).unwrap()
}

pub(crate) fn set_state(node: &str, of: i32, state: NodeState) {
    assert_eq!(ask(node, &AdminRequest::SetNodeState { node: of, state }), AdminReply::Done);
}

/// Who leads the controller's group.
pub(crate) fn controller(node: &str) -> i32 {
    await_quorum(node, |answer| answer.leader_id.0 > 0).leader_id.0
}

fn leads_none(answer: &MetadataResponse, node: i32) -> bool {
    partitions(answer).iter().all(|one| one.leader_id.0 > 0 && one.leader_id != BrokerId(node))
}

fn all_in_sync(answer: &MetadataResponse) -> bool {
    partitions(answer).iter().all(|one| ids(&one.isr_nodes) == [1, 2, 3])
}

#[test]
fn a_node_in_maintenance_leads_nothing_and_stays_in_sync_until_it_is_over() {
    let options = Options::default().cores(2).property("leader.imbalance.check.interval.seconds", 600);
    let mut cluster = Cluster::start::<3>(options);
    let bootstrap = cluster.bootstrap();
    create_topic(&bootstrap, TOPIC, PARTITIONS, 3);
    let nodes: Vec<String> = cluster.nodes.iter().map(|node| node.bootstrap().to_owned()).collect();
    await_metadata(&nodes[0], TOPIC, |answer| all_in_sync(answer) && !leads_none(answer, 2));
    // The one that leads the controller's group gives that away, too.
    let resting = controller(&nodes[0]);
    let others: Vec<i32> = (1..=3).filter(|node| *node != resting).collect();
    let asked = &nodes[usize::try_from(others[0]).unwrap() - 1];
    let running = AtomicBool::new(true);
    let acknowledged = std::thread::scope(|scope| {
        let writer = scope.spawn(|| write_while(&running, &bootstrap, TOPIC, 0, PARTITIONS));
        std::thread::sleep(Duration::from_millis(300));
        set_state(asked, resting, NodeState::Maintenance);
        await_metadata(asked, TOPIC, |answer| all_in_sync(answer) && leads_none(answer, resting));
        let until = Instant::now() + PATIENCE;
        while controller(asked) == resting {
            assert!(Instant::now() < until, "it still leads the controller's group");
            std::thread::sleep(Duration::from_millis(50));
        }
        let refused = elect(asked, PREFERRED, None);
        assert!(refused.iter().any(|(_, code)| *code == PREFERRED_LEADER_NOT_AVAILABLE), "{refused:?}");

        cluster.node(resting).kill9();
        cluster.node(resting).restart();
        let duty = NodeDuty {
            node: resting,
            state: NodeState::Maintenance,
            is_full: false,
            is_owed_vote: false,
            lacking_replicas: Vec::new(),
            damaged: 0,
            dead_drives: 0,
            build: Some(Build {
                version: env!("CARGO_PKG_VERSION").to_owned(),
                commit: thalweg_testkit::Program::Broker.commit(),
            }),
            encryption: None,
            concerns: Vec::new(),
        };
        let AdminReply::Nodes(duties) = ask(&nodes[usize::try_from(resting).unwrap() - 1], &AdminRequest::Nodes) else {
            panic!("no nodes");
        };
        assert!(duties.iter().any(|it| NodeDuty { encryption: None, ..it.clone() } == duty), "{duties:?}");
        await_metadata(asked, TOPIC, all_in_sync);
        // Elections are free: what it wins it gives away again, as long as there is somebody.
        cluster.node(others[1]).kill9();
        await_metadata(asked, TOPIC, |answer| {
            partitions(answer).iter().all(|one| one.leader_id.0 == others[0] && one.isr_nodes.len() == 2)
        });
        cluster.node(others[1]).restart();
        await_metadata(asked, TOPIC, all_in_sync);
        running.store(false, Ordering::Relaxed);
        writer.join().unwrap()
    });
    for partition in 0..PARTITIONS {
        let found = read(&bootstrap, TOPIC, partition);
        for (_, offset, value) in acknowledged.iter().filter(|(at, ..)| *at == partition) {
            assert_eq!(found.get(*offset as usize), Some(value), "{partition} at {offset}");
        }
    }
    // What it is preferred for comes back at once, not when somebody next looks.
    set_state(asked, resting, NodeState::Active);
    await_metadata(asked, TOPIC, |answer| {
        partitions(answer).iter().all(|one| one.replica_nodes.first() == Some(&one.leader_id))
    });
    for nonsense in [&b"{"[..], b"", b"\xff\x00", b"\"of_the_future\"", &[b'['; 100_000]] {
        let refused = ask_text(asked, nonsense);
        assert!(matches!(refused, AdminReply::Refused { code: INVALID_REQUEST, .. }), "{refused:?}");
    }
    let unknown = ask(asked, &AdminRequest::SetNodeState { node: 9, state: NodeState::Maintenance });
    assert!(matches!(unknown, AdminReply::Refused { code: BROKER_ID_NOT_REGISTERED, .. }), "{unknown:?}");
}
