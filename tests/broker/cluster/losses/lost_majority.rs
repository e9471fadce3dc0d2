//! Most of the nodes that vote on the metadata are lost: somebody has those of one that is left go on, and all others follow them, also those that
//! come back with what they had.

use std::fs;
use std::time::{Duration, Instant};

use thalweg_messages::admin::{AdminReply, AdminRequest, MetadataReport};
use thalweg_model::metadata::{ClusterLevel, Generation};
use thalweg_protocol::NodeId;
use thalweg_testkit::{Broker, Cluster, Options, Signal, Target, eventually, send as signal};

use crate::cluster::client::{PATIENCE, create_topic, leader, producer, read, send};
use crate::cluster::moves::maintenance::ask;
use crate::cluster::moves::reassign::{await_replicas_of, reassign_topic};
use crate::cluster::quorum::await_quorum;
use crate::links::site::{Site, transact};

const ALONE: &str = "alone";
const SHARED: &str = "shared";

pub(super) fn report(node: &Broker) -> MetadataReport {
    let AdminReply::Metadata(report) = ask(node.bootstrap(), &AdminRequest::Metadata) else { panic!("no report") };
    report
}

/// Kafka's code and what was said, where it was refused.
pub(super) fn keep(at: &Broker, node: i32) -> Result<(), String> {
    match ask(at.bootstrap(), &AdminRequest::KeepMetadata { node }) {
        AdminReply::Done => Ok(()),
        AdminReply::Refused { message, .. } => Err(message),
        other => panic!("{other:?}"),
    }
}

pub(super) fn await_that(what: &str, node: &Broker, is_so: impl Fn() -> bool) {
    let until = Instant::now() + PATIENCE;
    while !is_so() {
        assert!(Instant::now() < until, "{what}:\n{}", node.log_tail());
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Elections end, and leaders step down that have lost the others.
pub(super) fn await_nobody_leads(node: &Broker) {
    let until = Instant::now() + PATIENCE;
    loop {
        let found = report(node);
        if found.refused.is_none() {
            return;
        }
        assert!(Instant::now() < until, "{found:?}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// A topic of node 1 alone, and one that all three have; then nodes 2 and 3 are killed.
fn lose_two() -> Cluster {
    let mut cluster = Cluster::start::<3>(Options::default().cores(2).property("thalweg.balance.enable", false));
    let bootstrap = cluster.bootstrap();
    create_topic(&bootstrap, ALONE, 1, 1);
    create_topic(&bootstrap, SHARED, 1, 3);
    for (topic, replicas) in [(ALONE, [1].as_slice()), (SHARED, &[1, 2, 3])] {
        assert_eq!(reassign_topic(cluster.node(1), topic, Some(replicas)), 0);
        await_replicas_of(cluster.node(1), topic, replicas);
    }
    let writer = producer(&bootstrap);
    for value in ["a", "b", "c"] {
        send(&writer, ALONE, 0, value);
        send(&writer, SHARED, 0, value);
    }
    assert!(keep(cluster.node(2), 1).unwrap_err().contains("leads the metadata"));
    for lost in [2, 3] {
        cluster.node(lost).kill9();
    }
    await_nobody_leads(&cluster.nodes[0]);
    cluster
}

fn keep_first(cluster: &mut Cluster) {
    let first = cluster.node(1);
    let left = report(first);
    assert_eq!(left.leader, None);
    assert!(left.nodes.iter().all(|one| one.votes && one.index.is_some() == (one.node == 1)), "{left:?}");
    let last = left.changes.last().unwrap();
    assert!(last.what.contains(SHARED) || last.what.contains(ALONE), "{left:?}");
    assert!(keep(first, 2).unwrap_err().contains("node 2 is down"));
    assert!(keep(first, 9).unwrap_err().contains("node 9 is down or unknown"));
    await_that("the metric does not tell", first, || first.metric("thalweg_metadata_leaderless") == 1);
    keep(first, 1).unwrap();
    assert!(keep(first, 1).unwrap_err().contains("node 1 leads the metadata"));
    let log = first.log();
    assert!(log.contains("forced metadata recovery from this node") && log.contains("gone=[2, 3]"), "{log}");
    await_that("the metric tells of no leader", first, || first.metric("thalweg_metadata_leaderless") == 0);
    assert_eq!(first.metric("thalweg_metadata_recoveries"), 1);
}

/// All three vote, one leads, and all see the same one.
fn await_all_vote(cluster: &Cluster) {
    let leaders: Vec<i32> = cluster
        .nodes
        .iter()
        .map(|node| await_quorum(node.bootstrap(), |of| of.current_voters.len() == 3 && of.leader_id.0 > 0).leader_id.0)
        .collect();
    assert!(leaders.iter().all(|leader| *leader == leaders[0]), "{leaders:?}");
}

#[test]
fn the_metadata_go_on_with_one_node_and_fresh_ones_vote_again() {
    let mut cluster = lose_two();
    for lost in [2, 3] {
        fs::remove_dir_all(cluster.node(lost).data_dir()).unwrap();
    }
    keep_first(&mut cluster);
    let left = cluster.node(1).bootstrap().to_owned();
    assert_eq!(read(&left, ALONE, 0), ["a", "b", "c"]);
    create_topic(&left, "after", 1, 1);
    send(&producer(&left), "after", 0, "d");
    let recovered = AdminRequest::Keep { topic: SHARED.to_owned(), partition: 0, node: 1, without_store: false };
    assert_eq!(ask(&left, &recovered), AdminReply::Done);
    assert_eq!(read(&left, SHARED, 0), ["a", "b", "c"]);

    for fresh in [2, 3] {
        cluster.node(fresh).restart();
    }
    await_all_vote(&cluster);
    await_replicas_of(cluster.node(3), SHARED, &[1, 2, 3]);
    // It counts: with the one that was kept away, the others decide.
    cluster.node(1).kill9();
    let others = [cluster.node(2).bootstrap().to_owned(), cluster.node(3).bootstrap().to_owned()].join(",");
    leader(&others, SHARED, 0, 1);
    create_topic(&others, "without", 1, 2);
    assert_eq!(read(&others, SHARED, 0), ["a", "b", "c"]);
    cluster.node(1).restart();
    await_all_vote(&cluster);
}

/// The others are gone, and the one that is left was started again since: no client is served, and yet there is a way.
#[test]
fn a_node_that_finds_nobody_when_it_starts_can_be_kept() {
    let mut cluster = lose_two();
    let left = cluster.node(1);
    left.kill9();
    left.spawn();
    let until = Instant::now() + PATIENCE;
    while !left.log().contains("serving only operators' requests") {
        assert!(Instant::now() < until, "{}", left.log_tail());
        std::thread::sleep(Duration::from_millis(50));
    }
    assert_eq!(left.admin_get("/ready").unwrap().0, 503);
    let found = report(left);
    assert!(found.refused.is_none() && found.changes.iter().any(|change| change.what.contains(SHARED)), "{found:?}");
    keep(left, 1).unwrap();
    left.await_ready().unwrap();
    assert_eq!(read(left.bootstrap(), ALONE, 0), ["a", "b", "c"]);
    create_topic(left.bootstrap(), "after", 1, 1);
    send(&producer(left.bootstrap()), "after", 0, "d");
}

/// A node that only reads the metadata follows without a restart, and may be the one that is kept.
#[test]
fn nodes_that_are_up_follow_the_one_that_is_kept() {
    let options = Options::default().cores(2).property("thalweg.balance.enable", false);
    let mut cluster = Cluster::start::<3>(options);
    for _ in 0..2 {
        let another = cluster.prepare_another();
        another.spawn();
        another.await_ready().unwrap();
    }
    cluster.nodes.iter().for_each(|node| node.await_brokers(5));
    let bootstrap = cluster.bootstrap();
    create_topic(&bootstrap, SHARED, 1, 3);
    assert_eq!(reassign_topic(cluster.node(1), SHARED, Some(&[5, 4, 1])), 0);
    await_replicas_of(cluster.node(1), SHARED, &[5, 4, 1]);
    send(&producer(&bootstrap), SHARED, 0, "a");
    for lost in [2, 3] {
        cluster.node(lost).kill9();
        fs::remove_dir_all(cluster.node(lost).data_dir()).unwrap();
    }
    let nodes = &cluster.nodes;
    await_nobody_leads(&nodes[0]);
    let found = report(&nodes[4]);
    assert!(found.nodes.iter().map(|one| (one.votes, one.index.is_some())).eq([
        (true, true),
        (true, false),
        (true, false),
        (false, true),
        (false, true)
    ]));

    for node in [0, 3, 4].map(|at| &nodes[at]) {
        await_that("the metric does not tell", node, || node.metric("thalweg_metadata_leaderless") == 1);
    }

    // Two at once: one is told to wait, or both.
    let kept: Vec<Result<(), String>> = std::thread::scope(|scope| {
        let asked = [(0, 4), (3, 5)].map(|(at, node)| scope.spawn(move || keep(&nodes[at], node)));
        asked.into_iter().map(|one| one.join().unwrap()).collect()
    });
    assert!(kept.iter().filter(|one| one.is_ok()).count() <= 1, "{kept:?}");
    for why in kept.iter().filter_map(|one| one.as_ref().err()) {
        assert!(
            ["another recovery", "leads the metadata", "already has recovered metadata"]
                .iter()
                .any(|known| why.contains(known)),
            "{why}"
        );
    }
    let until = Instant::now() + PATIENCE * 2;
    while let Err(why) = keep(&nodes[0], 4) {
        if why.contains("leads the metadata") {
            break;
        }
        assert!(Instant::now() < until, "{why}");
        std::thread::sleep(Duration::from_millis(500));
    }
    let live = [0, 3, 4].map(|at| &nodes[at]);
    for node in live {
        await_quorum(node.bootstrap(), |of| of.current_voters.len() == 2 && of.observers.len() == 1);
        assert_eq!(node.log().matches("starting version").count(), 1, "nobody was started again");
    }
    let left = live.map(Broker::bootstrap).join(",");
    create_topic(&left, "after", 1, 3);
    send(&producer(&left), SHARED, 0, "b");
    assert_eq!(read(&left, SHARED, 0), ["a", "b"]);
}

/// The one that is kept lacks what was decided while it was down, another node's joining too: a node that has more gives that up, and no records.
#[test]
fn metadata_that_lack_something_can_be_kept_and_no_records_are_lost() {
    let options = Options::default().cores(1).property("thalweg.balance.enable", false);
    let mut cluster = Cluster::start::<3>(options);
    // What is committed is known for good with the entries behind it: node 1 still has to know the cluster's level after its start.
    for topic in ["early", "earlier"] {
        create_topic(cluster.node(1).bootstrap(), topic, 1, 3);
    }
    // It never hears of node 4, which joins meanwhile.
    signal(Signal::Stop, Target::Process(cluster.node(1).pid()));
    for node in &cluster.nodes[1..] {
        await_that("it is not down", node, || node.log().contains("a node is down node=1"));
    }
    let another = cluster.prepare_another();
    another.spawn();
    another.await_ready().unwrap();
    cluster.nodes[1..].iter().for_each(|node| node.await_brokers(4));
    cluster.node(1).kill9();
    let others = cluster.nodes[1..].iter().map(Broker::bootstrap).collect::<Vec<_>>().join(",");
    create_topic(&others, "late", 1, 1);
    assert_eq!(reassign_topic(cluster.node(4), "late", Some(&[4])), 0);
    await_replicas_of(cluster.node(4), "late", &[4]);
    send(&producer(&others), "late", 0, "a");
    for lost in [2, 3] {
        cluster.node(lost).kill9();
    }
    cluster.node(1).spawn();
    let nodes = &cluster.nodes;
    let missing = |found: &MetadataReport| {
        let late = found.changes.iter().filter(|change| change.what.contains("topic late created"));
        late.flat_map(|change| change.missing_on.clone()).collect::<Vec<i32>>()
    };
    await_that("it does not wait", &nodes[0], || nodes[0].log().contains("serving only operators' requests"));
    for node in [0, 3].map(|at| &nodes[at]) {
        await_that("node 1 is not missed", node, || missing(&report(node)) == [1]);
    }
    await_nobody_leads(&nodes[3]);
    keep(&nodes[3], 1).unwrap();
    await_that("no records are kept aside", &nodes[3], || nodes[3].log().contains("are in the quarantine"));
    cluster.node(1).await_ready().unwrap();
    let left = [0, 3].map(|at| cluster.nodes[at].bootstrap()).join(",");
    create_topic(&left, "late", 1, 2);
    send(&producer(&left), "late", 0, "b");
    assert_eq!(read(&left, "late", 0), ["b"]);
    let aside = cluster.node(4).data_dir().join("quarantine/1/late-0");
    assert!(fs::metadata(aside.join("00000000000000000000.log")).unwrap().len() > 61, "a batch with a record");
}

fn stored_generation(node: &Broker) -> Generation {
    let properties = fs::read_to_string(node.data_dir().join("meta.properties")).unwrap();
    let text = properties.lines().find_map(|line| line.strip_prefix("thalweg.generation="));
    Generation::parse(text.unwrap()).unwrap()
}

#[test]
fn a_node_that_returns_with_an_earlier_recovery_gives_way_to_a_later_one() {
    let mut cluster = lose_two();
    cluster.node(1).kill9();
    let recover = |node: &mut Broker, id, topic| {
        node.spawn();
        await_that("it does not wait", node, || node.log().contains("serving only operators' requests"));
        await_nobody_leads(node);
        keep(node, id).unwrap();
        node.await_ready().unwrap();
        create_topic(node.bootstrap(), topic, 1, 1);
        send(&producer(node.bootstrap()), topic, 0, topic);
    };
    recover(cluster.node(3), 3, "earlier");
    cluster.node(3).kill9();

    // Within one minute, either may count as the later one.
    let earlier = stored_generation(cluster.node(3));
    let is_later = |node| {
        Generation::default().next(NodeId(node), ClusterLevel::SAFEGUARDS, thalweg_client::wall_clock()) > earlier
    };
    let until = Instant::now() + PATIENCE * 2;
    while !is_later(1) {
        assert!(Instant::now() < until, "{earlier}");
        std::thread::sleep(Duration::from_millis(200));
    }
    recover(cluster.node(1), 1, "later");

    for back in [3, 2] {
        cluster.node(back).spawn();
    }
    await_all_vote(&cluster);
    let third = cluster.get(3);
    let entry = third.data_dir().join("quarantine/1/earlier-0");
    await_that("no records are kept aside", third, || entry.exists());
    assert_eq!(read(third.bootstrap(), "later", 0), ["later"]);
    assert_eq!(read(third.bootstrap(), SHARED, 0), ["a", "b", "c"]);
}

/// A node that heard of a recovery, and was killed before it was taken in, does not go back.
#[test]
fn who_knows_that_it_was_outlived_elects_nobody_after_another_start() {
    let mut cluster = lose_two();
    keep_first(&mut cluster);
    cluster.node(1).kill9();
    let generation = stored_generation(cluster.node(1));
    let file = cluster.node(2).data_dir().join("meta.properties");
    let known = fs::read_to_string(&file).unwrap();
    fs::write(&file, format!("{known}thalweg.outlived.by={generation}\n")).unwrap();
    for back in [2, 3] {
        cluster.node(back).spawn();
    }
    // Long after they would have elected one of them.
    for node in &cluster.nodes[1..] {
        await_that("it does not wait", node, || node.log().contains("serving only operators' requests"));
        assert_eq!(node.log().matches("serving clients").count(), 1, "only before all of this: {}", node.log_tail());
    }
    cluster.node(1).spawn();
    cluster.await_ready();
    await_all_vote(&cluster);
}

#[test]
fn lost_nodes_that_come_back_with_their_data_give_way_and_keep_their_replicas() {
    let mut cluster = lose_two();
    keep_first(&mut cluster);
    let left = cluster.node(1).bootstrap().to_owned();
    create_topic(&left, "after", 1, 1);
    send(&producer(&left), "after", 0, "d");

    // They meet each other first, and are a majority of what they know.
    signal(Signal::Stop, Target::Process(cluster.node(1).pid()));
    for back in [2, 3] {
        cluster.node(back).spawn();
    }
    for back in [2, 3] {
        cluster.node(back).await_ready().unwrap();
    }
    let others = [cluster.node(2).bootstrap().to_owned(), cluster.node(3).bootstrap().to_owned()].join(",");
    create_topic(&others, "elsewhere", 1, 2);
    send(&producer(&others), "elsewhere", 0, "lost");
    signal(Signal::Continue, Target::Process(cluster.node(1).pid()));

    await_all_vote(&cluster);
    for back in [2, 3] {
        let log = cluster.nodes[back as usize - 1].log();
        assert!(log.contains("was recovered without this node") && log.contains("rejoined the cluster"), "{log}");
        assert!(!log.contains("removing a replica that was reassigned"), "{log}");
        // Nobody decided that these are to go.
        let entry = cluster.nodes[back as usize - 1].data_dir().join("quarantine/1/elsewhere-0");
        await_that("no records are kept aside", &cluster.nodes[back as usize - 1], || entry.exists());
    }
    let bootstrap = cluster.bootstrap();
    await_replicas_of(cluster.node(2), SHARED, &[1, 2, 3]);
    assert_eq!(read(&bootstrap, SHARED, 0), ["a", "b", "c"]);
    assert_eq!(read(&bootstrap, "after", 0), ["d"]);
    send(&producer(&bootstrap), SHARED, 0, "e");
    create_topic(&bootstrap, "elsewhere", 3, 3);
    assert_eq!(read(&bootstrap, SHARED, 0), ["a", "b", "c", "e"]);

    // It holds over another start of all.
    cluster.nodes.iter_mut().for_each(Broker::kill9);
    cluster.nodes.iter_mut().for_each(Broker::spawn);
    cluster.await_ready();
    await_all_vote(&cluster);
    assert_eq!(read(&bootstrap, SHARED, 0), ["a", "b", "c", "e"]);
}

#[test]
fn a_transaction_ends_although_the_kept_metadata_lacks_its_coordinators() {
    let mut cluster = Cluster::start::<3>(Options::default().cores(1).property("thalweg.balance.enable", false));
    let site = Site::at(&cluster.bootstrap());
    create_topic(&site.bootstrap, SHARED, 1, 3);
    cluster.node(1).stop();

    let writer = site.transactional("forgotten");
    transact(&writer, &[SHARED], "undecided", None).unwrap();
    site.write(SHARED, &["later".to_owned()]);
    [2, 3].into_iter().for_each(|node| cluster.node(node).kill9());

    cluster.node(1).spawn();
    eventually(|| site.try_run("cluster recover --metadata --keep 1 --execute"));
    [2, 3].into_iter().for_each(|node| cluster.node(node).restart());
    eventually(|| Some(site.read(SHARED, 0)).filter(|values| values == &["later"]).ok_or_else(String::new));
}
