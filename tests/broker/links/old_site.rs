//! After a failover one site takes writes, and a rehearsal changes nothing at the source.

use rdkafka::producer::Producer as _;

use super::site::transact;
use super::switches::mirrored;
use super::{PATIENCE, Site, becomes, numbers, one, one_with, options, three};
use crate::{records, wire};

const UNFENCED: &str = "the old site is not fenced";

fn is_fenced(site: &Site, topic: &str) -> bool {
    let response = wire::Client::connect(&site.bootstrap).ask(9, &records::produce(topic, records::batch(b"probe")));
    let reason = &response.responses[0].partition_responses[0].error_message;
    reason.as_ref().is_some_and(|reason| reason.contains("the topic is fenced"))
}

fn await_settled(site: &Site) {
    becomes(false, || site.run("link status").contains(UNFENCED));
}

#[test]
fn the_old_site_is_fenced_once_when_it_returns() {
    let ((mut source, east), (node, west)) = (one(), one());
    east.run("topic create other");
    mirrored(&east, &west);
    source.kill9();

    assert!(west.run("link failover east --topics orders").contains("fenced as soon as it answers"));
    west.says("link status", UNFENCED);
    becomes(true, || node.admin_get("/metrics").unwrap().1.contains("link_unfenced_topics{link=\"east\"} 1"));

    source.restart();
    becomes(true, || is_fenced(&east, "orders"));
    await_settled(&west);
    east.write("other", &numbers(0..1));

    west.refuses("link failover east --topics orders --rehearsal", "was failed over without --rehearsal");
    east.run("link unfence --topics orders");
    west.run("link failover east --topics orders");
    west.await_cut();
    east.write("orders", &numbers(5..6));
}

#[test]
fn a_link_gives_up_an_owed_fence_only_with_consent() {
    let ((mut source, east), (_west, west), (_north, north)) = (one(), one(), one());
    east.run("topic create other");
    mirrored(&east, &west);
    north.run(&format!("link create east --from {} --topics orders", east.bootstrap));
    north.await_cut();
    source.kill9();

    west.run("link failover east --topics other");
    north.run("link failover east");
    let follow = format!("link follow east --from {}", north.bootstrap);
    west.refuses(&follow, "`other`: the old site is not fenced yet");
    west.run(&format!("{follow} --accept live-source"));
}

#[test]
fn a_failback_after_a_rehearsal_rewinds_production_only_with_consent() {
    let ((_east, east), (_west, west)) = (one(), one());
    mirrored(&east, &west);
    west.run("link failover east --rehearsal");
    west.write("orders", &numbers(100..101));
    east.write("orders", &numbers(5..8));

    assert!(west.run("link failback east --dry-run").contains("live-source"));
    west.refuses("link failback east", "`--accept live-source`");
    east.write("orders", &numbers(8..9));
    assert_eq!(east.read("orders", 0), numbers(0..9));

    west.run("link failback east --accept live-source");
    east.await_equal(&west, "orders", 0);
    west.run("link failback east");
}

#[test]
fn a_source_that_takes_no_new_connections_still_serves() {
    let ((_east, east), (_west, west)) = (one(), one());
    mirrored(&east, &west);
    east.run("config set broker default max.connections=1");
    west.refuses("link failover east --force", "--accept live-source");
}

#[test]
fn a_source_that_serves_is_fenced_only_with_consent() {
    let ((_east, east), (_west, west)) = (one(), one());
    mirrored(&east, &west);
    west.refuses("link failover east --force", "--accept live-source");

    west.run("link failover east --rehearsal");
    east.write("orders", &numbers(5..6));
    west.says("link status", "a producer may still write there");
    assert!(!is_fenced(&east, "orders"));

    // The rehearsal becomes a failover, which is then undone.
    west.refuses("link failover east", "the source still serves it");
    west.run("link failover east --accept live-source");
    becomes(true, || is_fenced(&east, "orders"));
    west.run("link follow east --force");
    becomes(false, || is_fenced(&east, "orders"));
}

#[test]
fn a_silent_first_address_hides_no_serving_source() {
    let ((cluster, east), (mut node, west)) = (three(), one());
    east.run("topic create orders");
    east.write("orders", &numbers(0..5));
    west.run(&format!("link create east --from {} --topics orders", cluster.bootstrap()));
    west.await_cut();

    // After a restart the link has heard nothing that could tell.
    node.stop();
    cluster.get(1).pause();
    Site::at(cluster.get(2).bootstrap()).write("orders", &numbers(5..6));
    node.restart();
    west.refuses("link failover east --force", "the source still serves it");

    west.run("link failover east --force --accept live-source");
    becomes(true, || [2, 3].into_iter().any(|node| is_fenced(&Site::at(cluster.get(node).bootstrap()), "orders")));
    cluster.get(1).signal(thalweg_testkit::Signal::Continue);
}

#[test]
fn a_source_serves_and_is_fenced_while_the_links_own_address_is_down() {
    let ((mut cluster, east), (_west, west)) = (three(), one());
    east.run("topic create orders");
    east.write("orders", &numbers(0..5));
    west.run(&format!("link create east --from {} --topics orders", cluster.get(1).bootstrap()));
    west.await_cut();

    cluster.node(1).stop();
    let east = Site::at(cluster.get(2).bootstrap());
    east.write("orders", &numbers(5..6));
    becomes(numbers(0..6), || west.read("orders", 0));
    west.refuses("link failover east --force", "the source still serves it");

    west.run("link failover east --force --accept live-source");
    becomes(true, || [2, 3].into_iter().any(|node| is_fenced(&Site::at(cluster.get(node).bootstrap()), "orders")));
}

#[test]
fn a_promotion_is_refused_while_one_of_its_topics_is_in_a_rehearsal() {
    let ((_east, east), (_west, west)) = (one(), one());
    east.run("topic create other");
    mirrored(&east, &west);
    west.run("link failover east --rehearsal --topics orders");
    east.write("orders", &numbers(5..8));

    west.refuses("link promote east --force", "`orders` was failed over");
    east.write("other", &numbers(0..1));

    west.run("link follow east --force");
    west.await_equal(&east, "orders", 0);
    west.run("link promote east --quiet 0s");
    assert_eq!(west.read("orders", 0), numbers(0..8));
}

#[test]
fn a_second_standby_is_told_that_the_first_has_taken_over() {
    let ((_east, east), (_west, west), (_north, north)) = (one(), one(), one());
    mirrored(&east, &west);
    north.mirror(&east);
    north.await_cut();
    west.run("link promote east --quiet 0s");

    north.refuses("link failover east", "two clusters could take writes");
    north.run("link failover east --accept live-source");
    north.says("link status", "of another standby has taken it over");

    east.run("link unfence --topics orders");
    north.says("link status", "another cluster had taken it over meanwhile");
    assert!(!is_fenced(&east, "orders"));
    assert!(north.run("link delete east").contains("the old site was not fenced"));
}

#[test]
fn the_right_to_alter_suffices_to_see_that_another_standby_has_taken_over() {
    let open = options()
        .property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .property("allow.everyone.if.no.acl.found", true);
    let ((_east, east), (_west, west), (_north, north)) = (one_with(open), one(), one());
    mirrored(&east, &west);
    north.mirror(&east);
    north.await_cut();
    west.run("link promote east --quiet 0s");
    east.run("acl grant ANONYMOUS --cluster --operation all");
    east.run("acl deny ANONYMOUS --cluster --operation cluster-action");

    north.run("link failover east --accept live-source");
    north.says("link status", "of another standby has taken it over");
}

#[test]
fn a_promoted_topic_that_is_deleted_stays_deleted() {
    let ((_east, east), (_west, west)) = (one(), one());
    east.run("topic create other");
    mirrored(&east, &west);
    west.run("link promote east --topics orders --quiet 0s");
    west.run("topic delete orders");

    east.run("topic create later");
    assert!(!west.says("topic list", "later").contains("orders"));

    west.run("link follow east --topics orders");
    west.await_equal(&east, "orders", 0);
    becomes(false, || is_fenced(&east, "orders"));
}

#[test]
fn the_end_of_a_rehearsal_leaves_real_switches_alone() {
    let ((_east, east), (_west, west)) = (one(), one());
    east.run("topic create other failed");
    mirrored(&east, &west);
    west.run("link promote east --topics orders --quiet 0s");
    west.run("link failover east --topics failed --accept live-source");
    west.write("orders", &numbers(5..7));
    west.write("failed", &numbers(0..7));

    west.run("link failover east --rehearsal");
    west.run("link follow east --force");
    west.says("link follow east --force", "`failed` has moved here and stays");
    for topic in ["orders", "failed"] {
        west.write(topic, &numbers(7..8));
        assert_eq!(west.read(topic, 0), numbers(0..8));
        becomes(true, || is_fenced(&east, topic));
    }
}

#[test]
fn a_deleted_topic_stays_deleted_after_the_clients_have_moved_back() {
    let ((_east, east), (_west, west)) = (one(), one());
    east.run("topic create stale");
    mirrored(&east, &west);
    west.run("link promote east --quiet 0s");
    west.run("topic delete stale");
    west.run("link failback east");
    east.await_cut();
    east.run("link promote east --quiet 0s");
    east.run("link failback east");

    east.run("topic create later");
    assert!(!west.says("topic list", "later").contains("stale"));

    east.run("topic delete stale");
    east.run("topic create stale");
    west.says("topic list", "stale");
}

#[test]
fn a_topic_that_a_rehearsal_has_created_again_is_reported_until_it_is_deleted() {
    let ((_east, east), (_west, west)) = (one(), one());
    east.run("topic create other");
    mirrored(&east, &west);
    west.run("link failover east --rehearsal");
    west.run("topic delete orders");
    west.run("topic create orders");

    assert!(west.run("link follow east --force").contains("`orders` was deleted and created again here"));
    west.says("link status", "topic `orders` is not mirrored: this cluster has a topic `orders`");
    west.says("link promote east --dry-run --force", "the source's `orders` would stay behind");

    west.run("topic delete orders");
    west.await_equal(&east, "orders", 0);
}

#[test]
fn a_rehearsal_that_has_only_aborted_a_transaction_is_undone_without_force() {
    let ((_east, east), (_west, west)) = (one(), one());
    mirrored(&east, &west);
    let open = east.transactional("open");
    transact(&open, &["orders"], "open", None).unwrap();
    west.await_cut();

    west.run("link failover east --rehearsal");
    west.run("link follow east");
    open.commit_transaction(PATIENCE).unwrap();
    west.await_equal(&east, "orders", 0);
}

#[test]
fn the_old_site_is_fenced_also_if_the_topic_was_deleted_here_meanwhile() {
    let ((mut source, east), (_west, west)) = (one(), one());
    mirrored(&east, &west);
    source.kill9();
    west.run("link failover east");
    west.run("topic delete orders");
    west.run("topic create orders");
    west.says("link status", UNFENCED);

    source.restart();
    becomes(true, || is_fenced(&east, "orders"));
    await_settled(&west);
}

#[test]
fn a_promotion_needs_consent_to_leave_a_topic_behind_that_a_rehearsal_has_deleted() {
    let ((_east, east), (_west, west)) = (one(), one());
    east.run("topic create other");
    mirrored(&east, &west);
    west.run("link failover east --rehearsal --topics orders");
    west.run("topic delete orders");

    west.refuses("link promote east", "the source's `orders` would stay behind");
}

#[test]
fn a_rehearsal_that_becomes_a_failover_fences_the_source_of_a_topic_that_it_has_deleted() {
    let ((_east, east), (_west, west)) = (one(), one());
    east.run("topic create other");
    mirrored(&east, &west);
    west.run("link failover east --rehearsal");
    west.run("topic delete orders");
    assert!(!west.run("link status").contains(UNFENCED));

    west.refuses("link failover east --topics orders", "the source still serves it");
    east.write("orders", &numbers(5..6));

    west.run("link failover east --accept live-source");
    becomes(true, || is_fenced(&east, "orders"));
    await_settled(&west);
}

#[test]
fn a_failback_rewinds_an_unfenced_site_only_with_consent() {
    for switch in ["link promote east --quiet 0s", "link failover east --accept live-source"] {
        let ((_east, east), (_west, west)) = (one(), one());
        mirrored(&east, &west);
        west.run(switch);
        await_settled(&west);
        east.says("link unfence --topics orders", "unfenced 1 topic");
        east.write("orders", &numbers(5..8));

        west.refuses("link failback east", "an operator has unfenced its source");
        east.write("orders", &numbers(8..9));

        west.run("link failback east --accept live-source");
        east.await_equal(&west, "orders", 0);
    }
}
