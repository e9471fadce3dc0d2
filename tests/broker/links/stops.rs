//! A source whose log no longer continues the mirror.

use std::process::Command;

use futures::executor::block_on;
use rdkafka::producer::{FutureRecord, Producer as _};

use super::site::transact;
use super::{Broker, PATIENCE, Site, becomes, numbers, one, one_with, options};

/// Ten records of `orders` arrive. `other` goes on whatever becomes of `orders`.
fn mirrored(east: &Site, west: &Site) {
    east.run("topic create orders other");
    east.write("orders", &numbers(0..10));
    west.mirror(east);
    west.await_equal(east, "orders", 0);
}

#[track_caller]
fn is_stopped(east: &Site, west: &Site, reason: &str) {
    west.says("link status", &format!("orders-0: stopped: {reason}"));
    east.write("other", &numbers(0..1));
    west.await_equal(east, "other", 0);
    assert_eq!(west.read("orders", 0), numbers(0..10));
    west.refuses("link promote east", reason);
}

/// Situation 5.
#[test]
fn retention_that_overtakes_the_link_stops_it_until_it_is_resumed() {
    let ((_east, east), (mut node, west)) = (one(), one());
    mirrored(&east, &west);
    west.run("link alter east --ignore log-start");
    node.stop();
    east.write("orders", &numbers(10..20));
    east.run("topic trim orders --before 15");
    node.restart();
    is_stopped(&east, &west, "the source has deleted the offsets from 10 to before 15");
    node.await_metric("thalweg_link_stopped_partitions{link=\"east\"}", 1);
    west.run("link resume east --topics orders");
    becomes([numbers(0..10), numbers(15..20)].concat(), || west.read("orders", 0));
}

#[test]
fn an_archive_that_starts_over_sets_all_its_records_aside() {
    let ((_east, east), (mut node, west)) = (one(), one());
    mirrored(&east, &west);
    west.run("link alter east --ignore log-start");
    let producer = east.transactional("open");
    transact(&producer, &["orders"], "open", None).unwrap();
    becomes(true, || west.batches("orders", 0).is_ok_and(|batches| batches.concat().ends_with(b"open\0")));

    node.stop();
    producer.commit_transaction(PATIENCE).unwrap();
    becomes(11, || east.read("orders", 0).len());
    east.write("orders", &numbers(12..20));
    east.run("topic trim orders --before 15");
    node.restart();
    west.says("link status", "the source has deleted the offsets");

    west.run("link resume east --topics orders");
    becomes(numbers(15..20), || west.read("orders", 0));
    assert_eq!(west.read("orders.set-aside", 0), [numbers(0..10), vec!["open".to_owned()]].concat());
}

/// An archive of 4 MB that must start over. `orders.set-aside` has taken some of its records, and refuses the others.
struct HeldArchive {
    _source: Broker,
    node: Broker,
    west: Site,
    values: Vec<String>,
}

impl HeldArchive {
    fn start() -> Self {
        let (source, east) = one();
        let (mut node, west) = one_with(options().settings(&["log.retention.check.interval.ms=100"]));
        east.run("topic create orders -c segment.bytes=1048576");
        // Only null values pass this check.
        west.run("topic create orders.set-aside -c confluent.value.schema.validation=true");

        let mut values = [vec![String::new(); 8], numbers(8..40)].concat();
        let key = ".".repeat(100_000);
        let plain = east.producer(&[]);
        for value in &values {
            let payload = (!value.is_empty()).then_some(value);
            let record = FutureRecord { payload, ..FutureRecord::to("orders").key(&key) };
            block_on(plain.send(record, PATIENCE)).unwrap();
        }
        west.mirror(&east);
        west.run("link alter east --ignore log-start");

        let producer = east.transactional("open");
        transact(&producer, &["orders"], "open", None).unwrap();
        values.push("open".to_owned());
        becomes(true, || west.batches("orders", 0).is_ok_and(|batches| batches.concat().ends_with(b"open\0")));

        node.stop();
        producer.commit_transaction(PATIENCE).unwrap();
        becomes(values.len(), || east.read("orders", 0).len());
        east.write("orders", &numbers(42..50));
        east.run("topic trim orders --before 45");
        node.restart();
        west.says("link status", "the source has deleted the offsets");

        west.run("link resume east --topics orders");
        west.says("link status", "cannot write to `orders.set-aside`");
        assert_ne!(west.read("orders.set-aside", 0).len(), 0);
        assert_eq!(west.bounds("orders", 0), Some((0, 41)));
        Self { _source: source, node, west, values }
    }
}

#[test]
fn neither_a_refused_write_nor_its_own_retention_sets_an_archive_aside_twice() {
    let HeldArchive { _source, node, west, values } = HeldArchive::start();
    west.run("topic alter orders --set retention.bytes=500000");
    becomes(true, || west.bounds("orders", 0).is_some_and(|(start, _)| start > 20));
    let (start, _) = west.bounds("orders", 0).unwrap();

    west.run("topic alter orders.set-aside --set confluent.value.schema.validation=false");
    becomes(numbers(45..50), || west.read("orders", 0));

    let aside = west.read("orders.set-aside", 0);
    assert!(aside.starts_with(&values[..9]) && aside.ends_with(&values[start as usize..]), "{aside:?}");
    assert_eq!(node.log().matches("sets all records of a partition aside").count(), 1);
}

#[test]
fn an_archive_is_set_aside_again_if_the_first_copies_are_deleted() {
    let archive = HeldArchive::start();
    archive.west.run("topic delete orders.set-aside");
    becomes(numbers(45..50), || archive.west.read("orders", 0));

    let aside = archive.west.read("orders.set-aside", 0);
    assert!(aside.ends_with(&archive.values), "{aside:?}");
}

/// Situation 6.
#[test]
fn a_topic_that_is_created_again_is_not_merged() {
    let ((_east, east), (_west, west)) = (one(), one());
    mirrored(&east, &west);
    east.run("topic delete orders");
    east.run("topic create orders");
    east.write("orders", &numbers(100..120));
    is_stopped(&east, &west, "the source's topic was deleted and created again");
    west.refuses("link resume east --topics orders", "delete it, and the link copies it again");
    west.run("topic delete orders");
    west.await_equal(&east, "orders", 0);
}

fn take_snapshot(node: &mut Broker) {
    node.stop();
    assert!(Command::new("cp").arg("-a").args([node.data_dir(), node.dir().join("saved")]).status().unwrap().success());
    node.restart();
}

fn return_to_snapshot(node: &mut Broker) {
    node.stop();
    std::fs::remove_dir_all(node.data_dir()).unwrap();
    std::fs::rename(node.dir().join("saved"), node.data_dir()).unwrap();
    node.restart();
}

/// The source returns with an older copy of its data, as after an unclean election, and then grows to this end.
fn with_older_source(end: usize, reason: &str) {
    let ((mut source, east), (mut node, west)) = (one(), one());
    east.run("topic create orders other");
    east.write("orders", &numbers(0..5));
    take_snapshot(&mut source);
    east.write("orders", &numbers(5..10));
    west.mirror(&east);
    west.await_equal(&east, "orders", 0);
    node.stop();
    return_to_snapshot(&mut source);
    east.write("orders", &numbers(105..100 + end));
    node.restart();
    is_stopped(&east, &west, reason);
}

#[test]
fn a_truncated_source_stops_the_partition() {
    with_older_source(7, "the source was truncated: it ends at offset 7, and the mirror at 10");
}

#[test]
fn a_source_that_was_truncated_and_has_grown_again_stops_the_partition() {
    with_older_source(20, "the source has other records at offset 5");
}

#[test]
fn the_loss_of_one_offset_stops_the_partition() {
    with_older_source(9, "the source was truncated: it ends at offset 9, and the mirror at 10");
}

#[test]
fn a_source_that_goes_back_after_a_promotion_raises_no_group_past_the_shared_records() {
    let ((mut source, east), (mut node, west)) = (one(), one());
    east.run("topic create orders other");
    ["orders", "other"].iter().for_each(|topic| east.write(topic, &numbers(0..5)));
    east.commit("billing", "orders", 2);
    take_snapshot(&mut source);
    east.write("orders", &numbers(5..10));
    west.mirror(&east);
    west.says("link promote east --quiet 0s", "promoted 2 partitions");
    east.commit("billing", "orders", 3);
    becomes(Some(3), || west.committed("billing", "orders"));

    node.stop();
    return_to_snapshot(&mut source);
    east.write("orders", &numbers(105..112));
    east.commit("billing", "orders", 9);
    node.restart();
    becomes(true, || west.committed("billing", "orders") > Some(3));
    let raised = west.committed("billing", "orders");
    assert!(raised <= Some(5));

    // Without its records the source shows no fork. The other group marks the end of a round.
    node.stop();
    east.run("topic trim orders:0 --before 12");
    east.commit("marker", "other", 1);
    node.restart();
    becomes(Some(1), || west.committed("marker", "other"));
    east.commit("billing", "orders", 12);
    east.commit("marker", "other", 2);
    becomes(Some(2), || west.committed("marker", "other"));
    assert_eq!(west.committed("billing", "orders"), raised);
}

#[test]
fn a_source_that_has_gone_back_neither_tears_a_transaction_nor_moves_a_group() {
    let ((mut source, east), (mut node, west)) = (one(), one());
    let commit = |times, topics: &[&str], value| {
        let producer = east.transactional("bank");
        (0..times).for_each(|_| transact(&producer, topics, value, Some(true)).unwrap());
    };
    east.run("topic create debits credits other");
    commit(1, &["other"], "first");
    east.commit("billing", "debits", 0);
    take_snapshot(&mut source);
    commit(3, &["debits"], "lost");
    west.mirror(&east);
    becomes(Some(0), || west.committed("billing", "debits"));

    // The transaction log grows past the link's mark.
    node.stop();
    return_to_snapshot(&mut source);
    commit(1, &["debits", "credits"], "transfer");
    commit(5, &["other"], "later");
    east.commit("billing", "debits", 2);
    east.commit("billing", "other", 2);
    node.restart();

    becomes(Some(2), || west.committed("billing", "other"));
    west.run("link failover east --rehearsal");
    assert_eq!([west.read("debits", 0).len(), west.read("credits", 0).len()], [3, 0]);
    assert_eq!(west.committed("billing", "debits"), Some(0));
}

#[test]
fn a_mirror_without_records_notices_its_sources_fork_by_the_epoch() {
    let ((mut source, east), (mut node, west)) = (one(), one());
    mirrored(&east, &west);
    take_snapshot(&mut source);
    east.write("orders", &numbers(100..105));
    west.await_equal(&east, "orders", 0);
    east.run("topic trim orders --before end");
    becomes(0, || west.read("orders", 0).len());

    // As in a recovery, the new records get an epoch that the lost ones did not have.
    node.stop();
    return_to_snapshot(&mut source);
    east.read("orders", 0);
    source.stop();
    source.restart();
    east.write("orders", &numbers(10..20));
    node.restart();
    west.says("link status", "orders-0: stopped: the source has other records at offset 10");
}

#[test]
fn a_mirror_that_began_on_an_emptied_topic_notices_its_sources_fork() {
    let ((mut source, east), (mut node, west)) = (one(), one());
    east.run("topic create orders");
    take_snapshot(&mut source);
    east.write("orders", &numbers(100..105));
    east.run("topic trim orders --before end");
    west.mirror(&east);
    becomes(Some((5, 5)), || west.bounds("orders", 0));

    node.stop();
    return_to_snapshot(&mut source);
    east.write("orders", &numbers(0..10));
    node.restart();
    west.says("link status", "orders-0: stopped: the source has other records at offset 0");
}

#[test]
fn an_archive_keeps_its_records_when_the_source_has_deleted_up_to_the_fork() {
    let ((mut source, east), (_west, west)) = (one(), one());
    mirrored(&east, &west);
    west.run("link alter east --ignore log-start");
    take_snapshot(&mut source);
    east.write("orders", &numbers(100..105));
    west.await_equal(&east, "orders", 0);
    return_to_snapshot(&mut source);
    west.says("link status", "orders-0: stopped");

    east.write("orders", &numbers(10..20));
    east.run("topic trim orders --before 10");
    west.run("link follow east --topics orders");
    becomes(numbers(0..20), || west.read("orders", 0));
}

#[test]
fn a_crash_that_loses_cached_records_stops_no_mirror() {
    let ((mut source, east), (_west, west)) = (one(), one());
    east.run("topic create clicks -c thalweg.write.caching=true");
    west.mirror(&east);
    west.await_cut();

    east.write("clicks", &numbers(0..5));
    source.kill9();
    source.restart();
    east.write("clicks", &numbers(100..110));
    west.await_equal(&east, "clicks", 0);
}
