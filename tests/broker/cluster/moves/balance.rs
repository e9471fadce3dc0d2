//! A node that comes gets its share, one that leaves or stays away is emptied, and leaders go where there is less to do.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use thalweg_messages::admin::{AdminReply, AdminRequest, BalanceReport, MoveReason, NodeShare, NodeState, PlannedMove};
use thalweg_testkit::{Broker, Cluster, Options, SmallDisk, have, scratch_dir};

use crate::cluster::client::{PATIENCE, create_topic, producer, read, send, write_while};
use crate::cluster::fenced::{await_metadata, ids, partitions};
use crate::cluster::moves::maintenance::{ask, set_state};

const TOPIC: &str = "shared";
const PARTITIONS: i32 = 12;
const INVALID_REPLICATION_FACTOR: i16 = 38;

/// The balancer gives nothing to a node whose drive is nearly full, as the host's may be.
const ROOMY: &str = "size=8g";

fn spawn_in(dir: &Path, node: &mut Broker) {
    let data = dir.join(node.bootstrap().replace(':', "-"));
    node.options_mut().properties.push(("log.dirs".to_owned(), data.display().to_string()));
    node.spawn();
}

fn start_in<const N: usize>(dir: &Path, options: Options) -> Cluster {
    let mut cluster = Cluster::prepare::<N>(options);
    cluster.nodes.iter_mut().for_each(|node| spawn_in(dir, node));
    cluster.await_ready();
    cluster
}

fn report(node: &str) -> BalanceReport {
    match ask(node, &AdminRequest::Balance) {
        AdminReply::Balance(report) => report,
        other => panic!("{other:?}"),
    }
}

/// The balancer's report once it is `wanted`.
fn await_report(node: &str, mut wanted: impl FnMut(&BalanceReport) -> bool) -> BalanceReport {
    let until = Instant::now() + 2 * PATIENCE;
    loop {
        let report = report(node);
        if wanted(&report) {
            return report;
        }
        assert!(Instant::now() < until, "{node} still says {report:#?}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

fn of(report: &BalanceReport, what: impl Fn(&NodeShare) -> usize) -> Vec<usize> {
    report.nodes.iter().map(what).collect()
}

fn planned(node: &str, without: Option<i32>) -> Vec<PlannedMove> {
    match ask(node, &AdminRequest::Plan { without }) {
        AdminReply::Plan(moves) => moves,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_fourth_node_gets_its_share_under_load_and_is_emptied_again() {
    if !have("balance", SmallDisk::NEEDS) {
        return;
    }
    let dir = scratch_dir();
    let _drive = SmallDisk::mount(dir.path(), ROOMY);
    let options = Options::default().cores(1).property("thalweg.balance.interval.ms", 500);
    let mut cluster = start_in::<3>(dir.path(), options.property("thalweg.balance.moves.max", 3));
    let bootstrap = cluster.bootstrap();
    create_topic(&bootstrap, TOPIC, PARTITIONS, 3);
    let node = cluster.node(1).bootstrap().to_owned();
    await_report(&node, |report| of(report, |node| node.preferred) == [4, 4, 4]);
    let running = AtomicBool::new(true);
    let acknowledged = std::thread::scope(|scope| {
        let writer = scope.spawn(|| write_while(&running, &bootstrap, TOPIC, 0, PARTITIONS));
        let fourth = cluster.prepare_another();
        spawn_in(dir.path(), fourth);
        fourth.await_ready().unwrap_or_else(|error| panic!("{error}"));
        let mut at_once = 0;
        let spread = await_report(&node, |report| {
            at_once = at_once.max(report.moving);
            report.moving == 0 && of(report, |node| node.replicas).iter().all(|count| (8..=10).contains(count))
        });
        assert!((1..=3).contains(&at_once), "{at_once} partitions moved at once");
        assert_eq!(of(&spread, |node| node.replicas).iter().sum::<usize>(), 36);
        assert!(spread.nodes.iter().all(|node| node.capacity_bytes > 0), "{spread:?}");
        // It leads, too.
        await_report(&node, |report| of(report, |node| node.preferred)[3] >= 2);
        await_metadata(&node, TOPIC, |answer| partitions(answer).iter().any(|one| one.leader_id.0 == 4));

        let leaving = planned(&node, Some(4));
        assert!(leaving.iter().all(|one| one.from == 4 && one.reason == MoveReason::Decommissioning), "{leaving:?}");
        assert_eq!(leaving.len(), report(&node).nodes[3].replicas);
        set_state(&node, 4, NodeState::Decommissioning);
        await_report(&node, |report| of(report, |node| node.replicas) == [12, 12, 12, 0] && report.moving == 0);
        running.store(false, Ordering::Relaxed);
        writer.join().unwrap()
    });
    await_metadata(&node, TOPIC, |answer| partitions(answer).iter().all(|one| ids(&one.isr_nodes) == [1, 2, 3]));
    // Of three that stay, none can be spared; and what leaves takes nothing new.
    let refused = ask(&node, &AdminRequest::SetNodeState { node: 2, state: NodeState::Decommissioning });
    let AdminReply::Refused { code, message } = refused else { panic!("{refused:?}") };
    assert_eq!(
        (code, &*message),
        (INVALID_REPLICATION_FACTOR, "without node 2 there are 2 nodes, too few for the 3 replicas of shared-0")
    );
    create_topic(&bootstrap, "later", 6, 3);
    assert_eq!(report(&node).nodes[3].replicas, 0);
    assert!(acknowledged.len() > 1000, "{} records were acknowledged", acknowledged.len());
    for partition in 0..PARTITIONS {
        let found = read(&bootstrap, TOPIC, partition);
        for (_, offset, value) in acknowledged.iter().filter(|(at, ..)| *at == partition) {
            assert_eq!(found.get(*offset as usize), Some(value), "{partition} at {offset}");
        }
    }
}

#[test]
fn a_node_that_has_missed_a_join_catches_up_before_it_refuses() {
    use thalweg_testkit::{Signal, Target};
    let mut cluster = Cluster::start::<3>(Options::default().cores(1));
    create_topic(&cluster.bootstrap(), TOPIC, 1, 3);
    let (behind, process) = (cluster.get(3).bootstrap().to_owned(), Target::Process(cluster.get(3).pid()));
    thalweg_testkit::send(Signal::Stop, process);
    let fourth = cluster.prepare_another();
    fourth.spawn();
    fourth.await_ready().unwrap_or_else(|error| panic!("{error}"));
    let reply = std::thread::scope(|scope| {
        let asking = scope.spawn(|| ask(&behind, &AdminRequest::Plan { without: Some(1) }));
        // The request is then among the first things that the node reads.
        std::thread::sleep(std::time::Duration::from_millis(100));
        thalweg_testkit::send(Signal::Continue, process);
        asking.join().unwrap()
    });
    assert!(!format!("{reply:?}").contains("too few"), "{reply:?}");
}

#[test]
fn a_node_that_stays_away_is_done_without_and_gets_its_share_when_it_is_back() {
    if !have("balance", SmallDisk::NEEDS) {
        return;
    }
    let dir = scratch_dir();
    let _drive = SmallDisk::mount(dir.path(), ROOMY);
    let options = Options::default().cores(1).property("thalweg.balance.interval.ms", 300);
    let mut cluster = start_in::<4>(dir.path(), options.property("thalweg.balance.down.ms", 3000));
    let bootstrap = cluster.bootstrap();
    create_topic(&bootstrap, TOPIC, PARTITIONS, 3);
    let node = cluster.node(1).bootstrap().to_owned();
    await_report(&node, |report| of(report, |node| node.replicas) == [9, 9, 9, 9]);
    let writer = producer(&bootstrap);
    let write = |value| {
        for partition in 0..PARTITIONS {
            send(&writer, TOPIC, partition, value);
        }
    };
    write("before");
    // One that is looked after is waited for.
    set_state(&node, 3, NodeState::Maintenance);
    cluster.node(3).kill9();
    std::thread::sleep(Duration::from_secs(5));
    assert_eq!(of(&report(&node), |node| node.replicas), [9, 9, 9, 9]);
    cluster.node(3).spawn();
    cluster.await_ready();
    set_state(&node, 3, NodeState::Active);

    cluster.node(4).kill9();
    write("without it");
    await_report(&node, |report| of(report, |node| node.replicas) == [12, 12, 12, 0] && report.moving == 0);
    await_metadata(&node, TOPIC, |answer| partitions(answer).iter().all(|one| ids(&one.isr_nodes) == [1, 2, 3]));
    cluster.node(4).spawn();
    cluster.await_ready();
    await_report(&node, |report| {
        report.moving == 0 && of(report, |node| node.replicas).iter().all(|count| (8..=10).contains(count))
    });
    let is_whole = |answer: &_| partitions(answer).iter().all(|one| one.isr_nodes.len() == 3);
    await_metadata(&node, TOPIC, is_whole);
    for partition in 0..PARTITIONS {
        assert_eq!(read(&bootstrap, TOPIC, partition), ["before", "without it"]);
    }
}

#[test]
fn nothing_moves_by_itself_where_that_is_turned_off_until_somebody_asks() {
    if !have("balance", SmallDisk::NEEDS) {
        return;
    }
    let dir = scratch_dir();
    let _drive = SmallDisk::mount(dir.path(), ROOMY);
    let options = Options::default().cores(1).property("thalweg.balance.interval.ms", 300);
    let mut cluster = start_in::<2>(dir.path(), options.property("thalweg.balance.enable", false));
    let bootstrap = cluster.bootstrap();
    set_state(cluster.node(1).bootstrap(), 2, NodeState::Maintenance);
    create_topic(&bootstrap, TOPIC, 8, 1);
    let node = cluster.node(1).bootstrap().to_owned();
    set_state(&node, 2, NodeState::Active);
    let producer = producer(&bootstrap);
    for partition in 0..8 {
        send(&producer, TOPIC, partition, "here");
    }
    std::thread::sleep(Duration::from_secs(1));
    let before = report(&node);
    assert_eq!((before.enabled, of(&before, |node| node.replicas)), (false, vec![8, 0]));
    let plan = planned(&node, None);
    assert_eq!(plan.iter().filter(|one| (one.from, one.to, one.reason) == (1, 2, MoveReason::Space)).count(), 4);
    assert_eq!(of(&report(&node), |node| node.replicas), [8, 0], "a plan is only a plan");
    // Whichever node is asked.
    assert_eq!(ask(cluster.node(2).bootstrap(), &AdminRequest::Rebalance), AdminReply::Done);
    await_report(&node, |report| of(report, |node| node.replicas) == [4, 4] && !report.asked);
    for partition in 0..8 {
        assert_eq!(read(&bootstrap, TOPIC, partition), ["here"]);
    }
}
