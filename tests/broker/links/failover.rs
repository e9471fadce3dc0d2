//! The switch without a source, and the way back.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use rdkafka::error::KafkaResult;
use rdkafka::producer::{FutureProducer, Producer as _};

use super::site::{send, transact};
use super::{PATIENCE, Site, becomes, eventually, numbers, one, three, three_with};

#[test]
fn a_transaction_that_has_arrived_in_part_is_set_aside_and_the_old_site_follows_afterwards() {
    let ((mut source, east), (mut node, west)) = (one(), one());
    east.run("topic create small large");
    let producer = east.transactional("writer");
    transact(&producer, &["small", "large"], "whole", None).unwrap();
    east.commit_in(&producer, "readers", "small", 1).and_then(|()| producer.commit_transaction(PATIENCE)).unwrap();
    west.mirror(&east);
    west.await_cut();
    west.run("link alter east --bandwidth 20kB");
    transact(&producer, &["small"], "in part", None).unwrap();
    let value = "x".repeat(5000);
    (0..400).for_each(|_| _ = send(&producer, "large", 0, &value).unwrap());
    east.commit_in(&producer, "readers", "small", 3).and_then(|()| producer.commit_transaction(PATIENCE)).unwrap();
    east.write("small", &["plain".to_owned()]);
    becomes(3, || west.read("small", 0).len());
    drop(producer);
    source.kill9();

    let said = west.run("link failover east");
    assert!(said.contains("the last sign of the source was") && said.contains("`small.set-aside` has"), "{said}");
    node.restart();
    assert_eq!([west.read("small", 0), west.read("large", 0)], [["whole"], ["whole"]]);
    assert_eq!(west.committed("readers", "small"), Some(1));
    assert!(west.read("small.set-aside", 0).contains(&"plain".to_owned()));
    transact(&west.transactional("writer"), &["small", "large"], "west", Some(true)).unwrap();
    west.commit("readers", "small", 2);

    source.restart();
    let plan = west.run("link failback east --dry-run");
    assert!(plan.contains("large-0: only the old site has"), "{plan}");
    assert_eq!(east.read("large", 0).len(), 401);
    west.run("link alter east --bandwidth none");
    west.run("link failback east");
    ["small", "large"].iter().for_each(|topic| east.await_equal(&west, topic, 0));
    assert_eq!(east.read("small.set-aside", 0), ["in part", "plain"]);
    assert_eq!(east.read("large.set-aside", 0).len(), 400);
    east.run("link promote east --quiet 0s");
    east.write("small", &["east".to_owned()]);
    assert_eq!(east.read("small", 0), ["whole", "west", "east"]);
    assert_eq!(east.committed("readers", "small"), Some(2));

    // The standby is restored.
    east.run("link failback east");
    ["small", "large"].iter().for_each(|topic| west.await_equal(&east, topic, 0));
    west.await_cut();
    west.run("link failover east --accept live-source");
    west.write("small", &["west again".to_owned()]);
    assert_eq!(west.read("small", 0), ["whole", "west", "east", "west again"]);
}

#[test]
fn a_failover_before_the_first_cut_needs_force() {
    let ((mut source, east), (_west, west)) = (one(), one());
    east.run("topic create orders");
    let (producer, value) = (east.producer(&[]), "x".repeat(5000));
    (0..100).for_each(|_| _ = send(&producer, "orders", 0, &value).unwrap());
    west.run(&format!("link create east --from {} --topics .* --bandwidth 1kB", east.bootstrap));
    source.kill9();
    west.refuses("link failover east", "--force");
    assert!(west.run("link failover east --force").contains("there is no cut"));
    west.write("orders", &numbers(0..1));
}

#[test]
fn a_failback_costs_no_follower_its_log_if_only_the_followers_have_compacted() {
    let (easts, east) = three_with(|node| {
        let eager = ["log.roll.ms=1", "log.cleaner.backoff.ms=100", "thalweg.segment.flush.bytes=4096"];
        let eager = eager.into_iter().filter(|_| node != 1).map(str::to_owned);
        eager.chain([format!("broker.rack=rack-{node}")]).collect()
    });
    let (_west, west) = one();
    east.run("topic create table -c cleanup.policy=compact -c thalweg.leader.racks=rack-1");
    becomes(Some(vec![1]), || east.leaders("table"));
    let shared = ["k".repeat(5000)];
    east.write("table", &shared);
    west.run(&format!("link create east --from {} --topics table -r 1", east.bootstrap));
    west.await_cut();
    west.run("link failover east --rehearsal");
    // The shared record is replaced.
    becomes([true; 2], || {
        east.write("table", &shared);
        let bytes = |node, kind| easts.get(node).metric(&format!("thalweg_compaction_{kind}_bytes_total"));
        [2, 3].map(|node| bytes(node, "read") > bytes(node, "written"))
    });
    becomes(Some(vec![1]), || east.leaders("table"));

    west.run("link failback east --accept live-source");
    east.await_equal(&west, "table", 0);
    assert_eq!(east.read("table", 0), shared);
    for node in 1..=3 {
        assert!(!easts.get(node).log().contains("rebuilding a damaged replica"), "node {node}");
    }
}

const PLACES: [(&str, i32); 4] = [("left", 0), ("left", 1), ("right", 0), ("right", 1)];

/// Transaction `number` writes its number to every place, and commits it as an offset.
fn transaction(site: &Site, producer: &FutureProducer, number: i64) -> KafkaResult<()> {
    producer.begin_transaction()?;
    PLACES.iter().try_for_each(|(topic, at)| send(producer, topic, *at, &number.to_string()).map(drop))?;
    site.commit_in(producer, "job", "left", number)?;
    producer.commit_transaction(Duration::from_secs(10))
}

/// The transactions that a site has, after checking that each is whole.
#[track_caller]
fn whole_transactions(site: &Site) -> BTreeSet<i64> {
    let numbers =
        PLACES.map(|(topic, at)| site.read(topic, at).iter().map(|it| it.parse().unwrap()).collect::<Vec<i64>>());
    assert!(numbers.iter().all(|it| *it == numbers[0] && it.is_sorted_by(|a, b| a < b)), "{numbers:?}");
    assert_eq!(site.committed("job", "left"), numbers[0].last().copied());
    numbers[0].iter().copied().collect()
}

#[test]
fn three_nodes_fail_over_under_transactions_and_fail_back_with_one_node_down() {
    let ((mut easts, east), (mut wests, west)) = (three(), three());
    east.run("topic create left right -p 2");
    west.mirror(&east);
    let (committed, is_lost) = (AtomicI64::new(0), AtomicBool::new(false));
    let await_more = |count| {
        let wanted = committed.load(Ordering::Relaxed) + count;
        becomes(true, || committed.load(Ordering::Relaxed) >= wanted);
    };
    let before_cut = std::thread::scope(|scope| {
        let producer = east.producer(&[("transactional.id", "job"), ("transaction.timeout.ms", "20000")]);
        producer.init_transactions(PATIENCE).unwrap();
        let (east, committed, is_lost) = (&east, &committed, &is_lost);
        scope.spawn(move || {
            for number in (1..100_000).take_while(|_| !is_lost.load(Ordering::Relaxed)) {
                let Ok(()) = transaction(east, &producer, number) else { return };
                committed.store(number, Ordering::Relaxed);
            }
        });
        await_more(10);
        wests.node(1).restart();
        let before_cut = committed.load(Ordering::Relaxed);
        west.await_cut();
        await_more(5);
        (1..=3).for_each(|node| easts.node(node).kill9());
        is_lost.store(true, Ordering::Relaxed);
        // This node misses the rewinds.
        wests.node(2).kill9();
        eventually(|| west.try_run("link failover east"));
        (1..=3).for_each(|node| easts.node(node).spawn());
        easts.await_ready();
        before_cut
    });
    let arrived = whole_transactions(&west);
    assert!((1..before_cut).all(|number| arrived.contains(&number)), "{arrived:?}");
    wests.node(2).restart();
    eventually(|| west.try_run("reassign start --topic left --topic right --replicas 2,1,3"));
    assert_eq!(whole_transactions(&west), arrived);

    easts.node(3).kill9();
    eventually(|| west.try_run("link failback east"));
    PLACES.iter().for_each(|(topic, at)| east.await_equal(&west, topic, *at));
    let aside: BTreeSet<i64> = east.read("left.set-aside", 0).iter().map(|it| it.parse().unwrap()).collect();
    let is_kept = |number| arrived.contains(&number) || aside.contains(&number);
    assert!((1..=committed.load(Ordering::Relaxed)).all(is_kept), "{arrived:?} and {aside:?}");
    easts.node(3).restart();
    eventually(|| east.try_run("reassign start --topic left --topic right --replicas 3,1,2"));
    PLACES.iter().for_each(|(topic, at)| east.await_equal(&west, topic, *at));
    east.run("link promote east --quiet 0s");
    assert_eq!(whole_transactions(&east), arrived);
}
