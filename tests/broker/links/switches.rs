//! Switches that are refused, repeated or undone, and the state that the serving site keeps.

use super::site::{send, transact};
use super::{PATIENCE, Site, becomes, numbers, one, one_with, options};
use rdkafka::producer::Producer as _;
use thalweg_testkit::requests::registry::{record, register};

/// Five records of `orders` have arrived, with a cut.
pub(super) fn mirrored(source: &Site, standby: &Site) {
    source.run("topic create orders");
    source.write("orders", &numbers(0..5));
    standby.mirror(source);
    standby.await_equal(source, "orders", 0);
    standby.await_cut();
}

#[test]
fn a_promotion_is_refused_while_a_topic_would_stay_behind() {
    let ((_east, east), (_west, west)) = (one(), one());
    east.run("topic create taken gone");
    west.run("topic create taken");
    mirrored(&east, &west);
    east.run("topic delete gone");

    west.refuses("link promote east --force", "the source has deleted `gone`");
    west.run("link failover east --topics gone");
    west.refuses("link promote east --dry-run", "the source's `taken` would stay behind");
    west.refuses("link promote east", "--force promotes the other topics");
    east.write("orders", &numbers(5..6));

    east.run("topic create late");
    east.write("late", &numbers(0..3));
    let said = west.run("link promote east --force --quiet 0s");
    assert!(said.contains("the source's `taken` stays behind"), "{said}");
    ["orders", "late", "gone"].iter().for_each(|topic| west.write(topic, &numbers(9..10)));
    assert_eq!([west.read("orders", 0).len(), west.read("late", 0).len()], [7, 4]);
}

#[test]
fn a_used_link_cannot_rewind_the_site_that_serves() {
    let ((_east, east), (_west, west)) = (one(), one());
    mirrored(&east, &west);
    west.run("link failover east --accept live-source");
    west.run("link failback east");
    west.run("link failback east");
    east.says("link status", "link `east`: mirroring");
    east.run("link promote east --quiet 0s");
    east.write("orders", &numbers(5..10));

    west.refuses("link failback east", "was turned around before");
    east.write("orders", &numbers(10..11));
    assert_eq!(east.read("orders", 0), numbers(0..11));
}

#[test]
fn a_rehearsed_failover_is_undone_from_the_common_prefix() {
    let ((_east, east), (_west, west)) = (one(), one());
    mirrored(&east, &west);
    west.run("link failover east --rehearsal");
    west.write("orders", &numbers(100..104));
    west.commit("rehearsal", "orders", 9);
    let open = west.transactional("open");
    transact(&open, &["orders"], "open", None).unwrap();
    east.write("orders", &numbers(5..20));

    west.run("topic create orders.set-aside -c retention.ms=60000");
    west.run("topic alter orders --set thalweg.backup.enable=false");

    let plan = west.run("link follow east --dry-run");
    assert!(plan.contains("orders-0: only this cluster has 5 offsets from 5 on"), "{plan}");
    west.refuses("link follow east", "--force sets them aside");
    west.run("link follow east --force");
    assert!(open.commit_transaction(PATIENCE).is_err());

    west.await_equal(&east, "orders", 0);
    assert_eq!(west.read("orders.set-aside", 0)[..4], numbers(100..104));
    assert_eq!(west.committed("rehearsal", "orders"), None);

    let settings = west.run("config get topic orders.set-aside");
    for wanted in [["retention.ms", "-1"], ["thalweg.backup.enable", "false"]] {
        assert!(settings.lines().any(|line| line.split_whitespace().take(2).eq(wanted)), "{settings}");
    }
}

#[test]
fn only_one_of_two_standbys_is_promoted_and_the_other_follows_it() {
    let ((_east, east), (_west, west), (_north, north)) = (one(), one(), one());
    mirrored(&east, &west);
    north.mirror(&east);
    north.await_equal(&east, "orders", 0);
    west.run("link promote east --quiet 0s");
    west.write("orders", &numbers(5..10));

    north.refuses("link promote east", "has taken `orders` over");
    north.run(&format!("link follow east --from {}", west.bootstrap));
    north.await_equal(&west, "orders", 0);
    north.await_cut();
    north.run("link failover east --accept live-source");
    assert_eq!(north.read("orders", 0), numbers(0..10));
}

#[test]
fn a_change_of_a_mirrors_setting_lasts_until_the_source_changes_it() {
    let ((_east, east), (_west, west)) = (one(), one());
    mirrored(&east, &west);
    east.run("topic alter orders --set retention.ms=111111111");
    west.says("topic describe orders", "111111111");

    west.run("topic alter orders --set retention.ms=222222222");
    east.run("topic alter orders --set retention.bytes=333333333");
    assert!(west.says("topic describe orders", "333333333").contains("222222222"));

    east.run("topic alter orders --set retention.ms=444444444");
    west.says("topic describe orders", "444444444");
}

#[test]
fn a_reset_after_a_promotion_lasts_until_the_source_moves_the_group() {
    let ((_east, east), (_west, west)) = (one(), one());
    mirrored(&east, &west);
    ["reset", "late"].iter().for_each(|group| east.commit(group, "orders", 3));
    west.run("link promote east --quiet 0s");
    assert_eq!(west.committed("reset", "orders"), Some(3));

    west.commit("reset", "orders", 1);
    east.commit("late", "orders", 5);
    becomes(Some(5), || west.committed("late", "orders"));
    assert_eq!(west.committed("reset", "orders"), Some(1));
}

#[test]
fn a_switch_with_nothing_to_move_promises_no_writes_that_it_cannot_keep() {
    let ((_east, east), (_west, west)) = (one(), one());
    mirrored(&east, &west);
    west.run("link failover east --accept live-source");
    west.refuses("link promote east", "was failed over");

    west.run("link failback east");
    east.says("link status", "link `east`: mirroring");
    east.run("link promote east --quiet 0s");
    ["promote", "failover"].iter().for_each(|verb| west.refuses(&format!("link {verb} east"), "`orders` is fenced"));
}

#[test]
fn an_unfenced_source_cancels_the_promotion_of_a_standby_that_returns() {
    let ((_east, east), (mut node, west)) = (one(), one());
    mirrored(&east, &west);
    west.refuses("link promote east --quiet 1h --wait 0s", "not finished");
    west.says("link status", "for the source to be quiet");
    node.kill9();

    east.says("link unfence --topics orders", "unfenced 1 topic");
    east.run("topic create later");
    node.restart();
    west.says("link status", "the promotion was cancelled");
    east.write("orders", &numbers(5..6));
    west.await_equal(&east, "orders", 0);
}

#[test]
fn a_rehearsal_costs_the_standby_neither_its_settings_nor_a_groups_backlog() {
    let ((_east, east), (_west, west)) = (one(), one());
    mirrored(&east, &west);
    east.commit("slow", "orders", 1);
    west.run("topic alter orders --set retention.ms=222222222");
    west.run("link failover east --rehearsal");
    west.run("topic trim orders --before 4");

    assert!(west.run("link follow east").contains("orders-0: it is copied again"));
    east.run("topic alter orders --set retention.bytes=333333333");
    west.await_equal(&east, "orders", 0);
    assert!(west.says("topic describe orders", "333333333").contains("222222222"));
}

#[test]
fn a_failback_aborts_offsets_of_removed_records_and_keeps_the_old_sites_settings() {
    let ((_east, east), (_west, west)) = (one(), one());
    mirrored(&east, &west);
    west.run("topic alter orders --set retention.ms=222222222");
    west.run("link failover east --rehearsal");
    west.run("topic alter orders --set retention.bytes=333333333");

    east.write("orders", &numbers(5..10));
    let filter = east.transactional("filter");
    filter.begin_transaction().and_then(|()| east.commit_in(&filter, "filters", "orders", 10)).unwrap();
    west.run("link failback east --accept live-source");
    assert!(filter.commit_transaction(PATIENCE).is_err());
    assert!(!east.says("topic describe orders", "333333333").contains("222222222"));
}

#[test]
fn in_active_active_a_group_finds_both_positions_and_none_comes_back() {
    let ((_east, east), (_west, west)) = (one(), one());
    for (site, name, other) in [(&east, "east", &west), (&west, "west", &east)] {
        site.run("topic create orders");
        site.write("orders", &numbers(0..10));
        other.run(&format!("link create {name} --from {} --topics .* --prefix {name}.", site.bootstrap));
    }
    becomes(10, || east.read("west.orders", 0).len());
    east.commit("mover", "orders", 9);
    becomes(Some(9), || west.committed("mover", "east.orders"));
    east.commit("mover", "orders", 2);
    becomes(Some(2), || west.committed("mover", "east.orders"));

    // Each link has had a round when these have arrived.
    east.commit("mover", "west.orders", 7);
    west.commit("other", "east.orders", 4);
    becomes([Some(7), Some(4)], || [west.committed("mover", "orders"), east.committed("other", "orders")]);
    assert_eq!(east.committed("mover", "orders"), Some(2));
}

#[test]
fn in_active_active_a_deleted_group_stays_deleted() {
    let ((_east, east), (_west, west)) = (one(), one());
    east.run("topic create orders");
    east.write("orders", &numbers(0..10));
    west.run(&format!("link create east --from {} --topics .* --prefix east.", east.bootstrap));
    east.commit("deleted", "orders", 9);
    becomes(Some(9), || west.committed("deleted", "east.orders"));
    east.run("group delete deleted");
    east.commit("later", "orders", 1);
    becomes(Some(1), || west.committed("later", "east.orders"));

    // This link never sees the group in a cut. It has had two rounds when both positions have arrived.
    east.run(&format!("link create west --from {} --topics .* --prefix west.", west.bootstrap));
    for offset in [4, 5] {
        west.commit("other", "east.orders", offset);
        becomes(Some(offset), || east.committed("other", "orders"));
    }
    assert_eq!([east.committed("deleted", "orders"), west.committed("deleted", "east.orders")], [None, Some(9)]);
}

#[test]
fn in_active_active_a_group_keeps_a_reset_or_a_deletion_in_its_mirror() {
    let ((_east, east), (mut west_node, west)) = (one(), one());
    for (site, name, other) in [(&east, "east", &west), (&west, "west", &east)] {
        site.run("topic create orders");
        site.write("orders", &numbers(0..10));
        other.run(&format!("link create {name} --from {} --topics .* --prefix {name}.", site.bootstrap));
    }
    becomes(10, || west.read("east.orders", 0).len());
    let groups = ["reset", "deleted"];
    groups.iter().for_each(|group| west.commit(group, "east.orders", 9));
    becomes([Some(9); 2], || groups.map(|group| east.committed(group, "orders")));
    west.commit("reset", "east.orders", 1);
    west.run("group delete deleted");

    // After a start the link writes all positions again, as it does each 30 s.
    west_node.stop();
    west_node.restart();
    east.commit("later", "orders", 3);
    becomes(Some(3), || west.committed("later", "east.orders"));
    assert_eq!(groups.map(|group| west.committed(group, "east.orders")), [Some(1), None]);

    // The group has moved east.
    east.commit("reset", "orders", 10);
    becomes(Some(10), || west.committed("reset", "east.orders"));
}

#[test]
fn of_a_failback_and_a_follow_at_the_same_moment_one_is_refused() {
    let ((_east, east), (_west, west)) = (one(), one());
    mirrored(&east, &west);
    west.run("link failover east --rehearsal");

    let [failback, follow] = std::thread::scope(|scope| {
        let west = &west;
        let commands = ["link failback east --accept live-source", "link follow east --force"]
            .map(|line| scope.spawn(move || west.try_run(line)));
        commands.map(|command| command.join().unwrap())
    });
    assert!(failback.is_err() || follow.is_err(), "{failback:?} {follow:?}");

    let serving = if follow.is_ok() { &east } else { &west };
    serving.write("orders", &numbers(5..6));
    assert_eq!(serving.read("orders", 0), numbers(0..6));
}

#[test]
fn no_follow_in_a_chain_makes_a_second_writer_or_a_circle() {
    let ((_first, first), (_middle, middle), (_last, last)) = (one(), one(), one());
    mirrored(&first, &middle);
    first.run("topic create circle");
    last.mirror(&middle);
    last.await_equal(&first, "circle", 0);
    last.await_cut();

    [&middle, &last].iter().for_each(|site| _ = site.run("link promote east --topics orders --quiet 0s"));
    middle.refuses("link follow east --topics orders --force", "the link's source must stay fenced");

    last.run("link failover east --rehearsal --topics circle");
    assert!(first.mirror(&last).contains("`thalweg link follow` makes it a mirror"));
    first.run("link follow east --topics circle");
    last.refuses("link follow east --topics circle --force", "perhaps no site would take any");
}

/// The source may have been restored, and owe a gap that only its own metadata knows of.
#[test]
fn the_first_schema_id_skips_after_a_failover() {
    let ((_east, east), (node, west)) = (one(), one_with(options().with_registry()));
    mirrored(&east, &west);
    west.run("link failover east --accept live-source");
    assert!(register(&node, "orders-value", &record("Order", "")) > 100_000);
}

#[test]
fn schema_ids_skip_once_after_a_planned_promotion() {
    let start = || one_with(options().with_registry());
    let ((source, east), (node, west)) = (start(), start());
    let copied = register(&source, "orders-value", &record("Order", ""));
    west.run(&format!("link create east --from {} --topics .* --follow schemas", east.bootstrap));
    west.await_cut();
    west.run("link promote east --quiet 0s");

    assert_eq!(register(&node, "orders-value", &record("Order", "")), copied);
    let first = register(&node, "invoices-value", &record("Invoice", ""));
    assert!(first > copied + 100_000, "{first}");
    assert_eq!(register(&node, "refunds-value", &record("Refund", "")), first + 1);
}

#[test]
fn a_failover_names_the_transactions_that_an_earlier_promotion_has_in_part() {
    for is_input in [false, true] {
        let ((mut source, east), (_west, west)) = (one(), one());
        east.run("topic create quick slow");
        west.run(&format!("link create east --from {} --topics .* --bandwidth 100kB", east.bootstrap));
        west.await_cut();

        // The link needs minutes for these, so no later cut arrives.
        let plain = east.producer(&[]);
        (0..300).for_each(|_| _ = send(&plain, "slow", 0, &"x".repeat(100_000)).unwrap());
        let producer = east.transactional("both");
        let outputs: &[&str] = if is_input { &["slow"] } else { &["quick", "slow"] };
        transact(&producer, outputs, "tied", None).unwrap();
        if is_input {
            east.commit_in(&producer, "app", "quick", 0).unwrap();
        }
        producer.commit_transaction(PATIENCE).unwrap();
        west.run("link promote east --topics quick");

        source.kill9();
        west.refuses("link failover east --max-age 1d", "its part of transactions that a promoted topic has");
    }
}

#[test]
fn a_promoted_link_still_counts_beside_another_of_its_source() {
    let ((mut source, east), (_west, west)) = (one(), one());
    east.run("topic create first second");
    for (link, topic) in [("earlier", "first"), ("east", "second")] {
        west.run(&format!("link create {link} --from {} --topics {topic}", east.bootstrap));
    }
    west.await_cut();
    west.run("link promote earlier");

    source.kill9();
    west.refuses("link failover east", "span both links");
    west.run("link delete earlier");
    west.run("link failover east");
}
