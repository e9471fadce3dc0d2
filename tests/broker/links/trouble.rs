//! A topic in trouble holds up only itself, and those that transactions tie to it.

use rdkafka::producer::{FutureProducer, Producer as _};

use super::site::{send, transact};
use super::{PATIENCE, Site, becomes, eventually, numbers, one, one_with, options, three_with};

/// The age of a mirror's cut, and the topic that holds it back.
fn cut_of(site: &Site, topic: &str) -> Option<(u64, Option<String>)> {
    let cut = site.status().mirrors.into_iter().find(|mirror| mirror.name == topic)?.cut?;
    Some((cut.age_ms?, cut.hold.map(|hold| hold.topic)))
}

/// Waits for a cut of this mirror that was taken after the call.
fn await_cut_of(site: &Site, topic: &str) {
    let began = std::time::Instant::now();
    eventually(|| {
        let waited = began.elapsed();
        let cut = cut_of(site, topic);
        cut.clone().filter(|(age, _)| u128::from(*age) < waited.as_millis()).ok_or(format!("{cut:?}"))
    });
}

#[test]
fn a_stopped_partition_costs_a_healthy_topic_no_transaction() {
    let ((mut source, east), (mut node, west)) = (one(), one());
    east.run("topic create broken tied free");
    let [tying, apart] = ["tying", "apart"].map(|id| east.transactional(id));
    transact(&tying, &["broken", "tied"], "early", Some(true)).unwrap();
    west.mirror(&east);
    becomes(1, || west.read("tied", 0).len());
    west.await_cut();

    node.stop();
    east.write("broken", &numbers(0..10));
    east.run("topic trim broken --before 8");
    transact(&tying, &["broken", "tied"], "late", Some(true)).unwrap();
    node.restart();
    west.says("link status", "`broken` holds back the cut of `broken`, `tied`: partition 0 is stopped");

    numbers(0..20).iter().for_each(|value| transact(&apart, &["free"], value, Some(true)).unwrap());
    becomes(20, || west.read("free", 0).len());
    await_cut_of(&west, "free");
    assert_eq!(cut_of(&west, "tied").unwrap().1.as_deref(), Some("broken"));
    drop((tying, apart));
    west.refuses("link promote east --topics tied", "topic `broken`: it may share transactions");
    source.kill9();

    let plan: serde_json::Value = serde_json::from_str(&west.run("link failover east --dry-run --json")).unwrap();
    let set_aside: Vec<_> =
        plan["topics"].as_array().unwrap().iter().map(|topic| topic["set_aside"].as_u64()).collect();
    assert_eq!(set_aside[1], Some(0), "{plan}");
    west.refuses("link failover east --max-age 1s", "more than --max-age");

    west.refuses("link failover east --topics tied --force", "topic `broken`: it may share transactions");
    west.run("link failover east --topics free");
    west.write("free", &numbers(20..21));
    assert_eq!(west.read("free", 0), numbers(0..21));
    let said = west.run("link failover east");
    assert!(said.contains("`tied`: its cut is") && said.contains("`broken` holds it back"), "{said}");
    assert_eq!([west.read("broken", 0), west.read("tied", 0)], [["early"], ["early"]]);
}

#[test]
fn a_failover_needs_consent_for_a_mirror_without_a_leader() {
    let ((_east, east), (mut cluster, west)) = (one(), three_with(|_| Vec::new()));
    east.run("topic create orders -p 3");
    west.run(&format!("link create east --from {} --topics orders -r 1", east.bootstrap));
    await_cut_of(&west, "orders");

    eventually(|| west.try_run("link failover east --rehearsal --dry-run"));
    cluster.node(3).kill9();
    let is_refused = |said: Result<String, String>| said.is_err_and(|said| said.contains("--accept stale-partitions"));
    becomes(true, || is_refused(west.try_run("link failover east --rehearsal --dry-run")));
    west.says("link failover east --rehearsal --dry-run --force", "may lack records of its cut");
}

#[test]
fn a_purged_repartition_topic_goes_on_after_an_outage() {
    let ((_east, east), (mut node, west)) = (one(), one());
    let topic = "app-words-repartition";
    east.run(&format!("topic create {topic}"));
    east.write(topic, &numbers(0..5));
    west.mirror(&east);
    west.await_equal(&east, topic, 0);

    node.stop();
    east.write(topic, &numbers(5..20));
    east.run(&format!("topic trim {topic} --before 15"));
    node.restart();
    west.await_equal(&east, topic, 0);
    assert_eq!(west.read(topic, 0), numbers(15..20));
}

#[test]
fn a_purged_topic_keeps_its_cut_when_a_marker_is_lost() {
    let ((_east, east), (mut node, west)) = (one(), one());
    let topic = "app-words-repartition";
    east.run(&format!("topic create {topic} output"));
    east.write(topic, &numbers(0..5));
    let producer = east.transactional("app");
    transact(&producer, &[topic, "output"], "open", None).unwrap();
    west.mirror(&east);
    west.await_cut();

    // The stopped output keeps both topics at that cut.
    node.stop();
    producer.commit_transaction(PATIENCE).unwrap();
    for topic in [topic, "output"] {
        east.write(topic, &numbers(10..20));
        east.run(&format!("topic trim {topic} --before 10"));
    }
    node.restart();
    becomes(Some("19".to_owned()), || west.read(topic, 0).pop());

    west.run("link failover east --rehearsal");
    assert_eq!(west.read(topic, 0), [numbers(0..5), numbers(13..20)].concat());
    west.refuses("link drill east", "it copies nothing");
}

#[test]
fn the_end_of_a_chain_fails_over_at_a_cut_of_the_first_site() {
    let ((_first, first), (mut source, middle), (_last, last)) = (one(), one(), one());
    first.run("topic create debits credits");
    let producer = first.transactional("bank");
    transact(&producer, &["debits", "credits"], "whole", Some(true)).unwrap();
    middle.mirror(&first);
    last.mirror(&middle);
    becomes(1, || last.read("credits", 0).len());
    last.await_cut();

    // The middle stops before the second credit, and gets its debit.
    source.stop();
    first.write("credits", &numbers(0..10));
    first.run("topic trim credits --before 8");
    transact(&producer, &["debits", "credits"], "in part", Some(true)).unwrap();
    source.restart();
    becomes(2, || last.read("debits", 0).len());
    last.says("link status", "`credits` holds back the cut of `credits`, `debits`: at the source");

    last.run("link failover east --rehearsal");
    assert_eq!([last.read("debits", 0), last.read("credits", 0)], [["whole"], ["whole"]]);
}

#[test]
fn a_topic_that_is_created_again_holds_back_those_that_are_tied_to_it() {
    let ((_east, east), (_west, west)) = (one(), one());
    east.run("topic create debits credits");
    transact(&east.transactional("bank"), &["debits", "credits"], "old", Some(true)).unwrap();
    west.mirror(&east);
    becomes(1, || west.read("credits", 0).len());
    west.await_cut();

    east.run("topic delete credits");
    east.run("topic create credits");
    transact(&east.transactional("bank"), &["debits", "credits"], "new", Some(true)).unwrap();
    west.says("link status", "`credits` holds back the cut of `credits`, `debits`");
    west.refuses("link failover east --rehearsal --max-age 1s", "more than --max-age");
    west.run("link failover east --rehearsal");
    assert_eq!(west.read("debits", 0), ["old"]);
}

#[test]
fn at_the_end_of_a_chain_a_stopped_partition_holds_back_only_the_first_sites_ties() {
    let ((_first, first), (_middle, middle), (mut node, last)) = (one(), one(), one());
    first.run("topic create broken tied free");
    let [tying, apart] = ["tying", "apart"].map(|id| first.transactional(id));
    transact(&tying, &["broken", "tied", "free"], "early", Some(true)).unwrap();
    middle.mirror(&first);
    last.mirror(&middle);
    becomes(1, || last.read("tied", 0).len());
    last.await_cut();

    node.stop();
    first.write("broken", &numbers(0..10));
    transact(&tying, &["broken", "tied"], "late", Some(true)).unwrap();
    middle.await_equal(&first, "broken", 0);
    first.run("topic trim broken --before 8");
    middle.await_equal(&first, "broken", 0);
    node.restart();
    last.says("link status", "`broken` holds back the cut of `broken`, `tied`: partition 0 is stopped");

    transact(&apart, &["free"], "copied", Some(true)).unwrap();
    middle.run("link promote east --quiet 0s");
    transact(&middle.transactional("apart"), &["free"], "own", Some(true)).unwrap();
    becomes(3, || last.read("free", 0).len());
    await_cut_of(&last, "free");

    last.run("link failover east --rehearsal");
    assert_eq!(last.read("free", 0), ["early", "copied", "own"]);
    assert_eq!([last.read("broken", 0), last.read("tied", 0)], [["early"], ["early"]]);
}

#[test]
fn a_compacted_transaction_log_ties_only_the_topics_of_one_producer() {
    let compacting = options().settings(&["transaction.state.log.segment.bytes=1048576", "log.cleaner.backoff.ms=200"]);
    let ((source, east), (mut node, west)) = (one_with(compacting.cores(1)), one());
    east.run("topic create broken tied free");
    west.mirror(&east);
    west.await_cut();

    node.stop();
    let tying = east.transactional("tying");
    tying.begin_transaction().and_then(|()| east.commit_in(&tying, "app", "free", 0)).unwrap();
    ["broken", "tied"].iter().for_each(|topic| _ = send(&tying, topic, 0, "late").unwrap());
    tying.commit_transaction(PATIENCE).unwrap();
    east.write("broken", &numbers(0..10));
    east.run("topic trim broken --before 8");

    // Its long id fills a segment.
    let apart = east.transactional(&"x".repeat(20_000));
    numbers(0..30).iter().for_each(|value| transact(&apart, &["free"], value, Some(true)).unwrap());
    becomes(true, || source.metric("thalweg_compaction_passes_total") > 0);
    node.restart();

    west.says("link status", "`broken` holds back the cut of `broken`, `tied`: partition 0 is stopped");
    west.says("link status", "these groups keep the offsets of an earlier cut: app");
    await_cut_of(&west, "free");
    west.run("link failover east --rehearsal");
    assert_eq!([west.read("free", 0), west.read("tied", 0)], [numbers(0..30), Vec::new()]);
}

/// One transaction of an application that has read `input` up to this offset. Its group is named after its output.
fn process(site: &Site, producer: &FutureProducer, output: &str, offset: i64) {
    producer.begin_transaction().and_then(|()| site.commit_in(producer, output, "input", offset)).unwrap();
    send(producer, output, 0, &offset.to_string()).unwrap();
    producer.commit_transaction(PATIENCE).unwrap();
}

#[test]
fn a_stopped_partition_costs_another_group_of_the_same_coordinator_nothing() {
    let ((_east, east), (mut node, west)) = (one_with(options().settings(&["offsets.topic.num.partitions=1"])), one());
    east.run("topic create input broken free");
    east.write("input", &numbers(0..9));
    let [tying, apart] = ["tying", "apart"].map(|id| east.transactional(id));
    process(&east, &tying, "broken", 1);
    west.mirror(&east);
    becomes(Some(1), || west.committed("broken", "input"));

    node.stop();
    east.write("broken", &numbers(0..10));
    east.run("topic trim broken --before 8");
    process(&east, &tying, "broken", 2);
    node.restart();
    west.says("link status", "these groups keep the offsets of an earlier cut: broken");

    (1..4).for_each(|offset| process(&east, &apart, "free", offset));
    becomes(Some(3), || west.committed("free", "input"));
    west.run("link failover east --rehearsal");
    assert_eq!([west.read("broken", 0).len(), west.read("free", 0).len()], [1, 3]);
    assert_eq!([west.committed("broken", "input"), west.committed("free", "input")], [Some(1), Some(3)]);
}

#[test]
fn a_source_that_has_lost_a_commit_and_written_on_leaves_it_whole() {
    let ((_first, first), (_east, east), (mut node, west)) = (one(), one(), one());
    first.run("topic create input output");
    first.write("input", &numbers(0..9));
    east.mirror(&first);
    east.await_equal(&first, "input", 0);
    east.await_cut();
    east.run("link failover east --rehearsal");
    process(&east, &east.transactional("app"), "output", 1);
    west.mirror(&east);
    becomes(Some(1), || west.committed("output", "input"));

    // The source goes back to the first site's records, of which there are more by then.
    east.write("output", &numbers(0..3));
    west.await_equal(&east, "output", 0);
    node.stop();
    first.write("output", &numbers(10..30));
    first.commit("output", "input", 7);
    east.run("link follow east --force");
    east.await_equal(&first, "output", 0);
    east.run("link promote east --quiet 0s");

    node.restart();
    west.says("link status", "the source has other records at offset 0");
    west.says("link status", "these groups keep the offsets of an earlier cut: output");
    west.run("link failover east --rehearsal");
    assert_eq!(west.read("output", 0).first().unwrap(), "1");
    assert_eq!(west.committed("output", "input"), Some(1));
}

#[test]
fn a_failback_does_without_a_group_coordinator_and_moves_its_groups_later() {
    let settings = ["offsets.topic.replication.factor=1", "offsets.topic.num.partitions=1"];
    let ((mut cluster, east), (_west, west)) = (three_with(|_| settings.map(String::from).into()), one());
    east.run("topic create orders");
    east.write("orders", &numbers(0..2));
    west.mirror(&east);
    west.await_cut();
    west.run("link failover east --rehearsal");
    east.write("orders", &numbers(100..103));
    east.commit("readers", "orders", 5);
    west.write("orders", &numbers(2..9));

    let coordinator = eventually(|| east.leaders("__consumer_offsets").ok_or("no leader".to_owned()))[0];
    cluster.node(coordinator).stop();
    eventually(|| west.try_run("link failback east --accept live-source"));
    east.await_equal(&west, "orders", 0);

    cluster.node(coordinator).restart();
    becomes(Some(2), || east.committed("readers", "orders"));
}

#[test]
fn a_switch_names_a_coordinator_that_was_down_before_the_link() {
    let options =
        super::options().property("offsets.topic.replication.factor", 1).property("offsets.topic.num.partitions", 3);
    let mut cluster = thalweg_testkit::Cluster::start::<3>(options.property("thalweg.balance.enable", false));
    let (east, (_west, west)) = (Site::at(cluster.get(1).bootstrap()), one());
    east.run("topic create orders -r 3");
    east.write("orders", &numbers(0..5));
    east.commit("billing", "orders", 3);
    let leaders = east.leaders("__consumer_offsets").unwrap();
    cluster.node(leaders.into_iter().find(|node| *node != 1).unwrap()).stop();

    west.mirror(&east);
    west.says("link status", "coordinators of the source are silent");
    west.says("link failover east --rehearsal --dry-run", "coordinators of the source are silent");
    west.refuses("link promote east --quiet 0s", "missing-offsets");
}
