//! A source whose log no longer continues the mirror.

use std::process::Command;

use super::{Site, becomes, numbers, one};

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

/// The source returns with an older copy of its data, as after an unclean election, and then grows to this end.
fn with_older_source(end: usize, reason: &str) {
    let ((mut source, east), (mut node, west)) = (one(), one());
    let [data, saved] = [source.data_dir(), source.dir().join("saved")];
    east.run("topic create orders other");
    east.write("orders", &numbers(0..5));
    source.stop();
    assert!(Command::new("cp").arg("-a").args([&data, &saved]).status().unwrap().success());
    source.restart();
    east.write("orders", &numbers(5..10));
    west.mirror(&east);
    west.await_equal(&east, "orders", 0);
    node.stop();
    source.stop();
    std::fs::remove_dir_all(&data).and_then(|()| std::fs::rename(&saved, &data)).unwrap();
    source.restart();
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
    with_older_source(20, "the source has other records at offset 9");
}
