//! Groups that move to a mirror before its promotion.

use serde_json::Value;
use uuid::Uuid;

use super::switches::mirrored;
use super::{Site, becomes, eventually, numbers, one_with, options};
use crate::share_member::{Ack, Member, create_group};

fn topic_id(site: &Site) -> Uuid {
    let described: Value = serde_json::from_str(&site.run("topic describe orders --json")).unwrap();
    Uuid::from_bytes(thalweg_protocol::parse_uuid(described["topics"][0]["id"].as_str().unwrap()).unwrap())
}

/// A member of the share group `workers` accepts the records up to `last`. Returns the first offset that it has got.
fn work(site: &Site, last: i64) -> i64 {
    let topic = topic_id(site);
    let (mut member, first) = eventually(|| {
        let mut member = Member::connect(&site.bootstrap, "workers", 1, (topic, 1)).unwrap();
        let fetched = member.fetch(100, 500, &[]).map_err(|lost| format!("{lost:?}"))?;
        Ok((member, fetched.delivered.first().ok_or("no record")?.offset))
    });
    let codes = member.acknowledge(&[Ack { partition: 0, first, last, types: vec![Ack::ACCEPT] }]).unwrap();
    assert_eq!(codes.get(&0), Some(&0));
    member.close().unwrap();
    first
}

/// A member of `workers`, with the offsets of its first records.
fn first_delivery(site: &Site) -> (Member, Vec<i64>) {
    let topic = topic_id(site);
    eventually(|| {
        let mut member = Member::connect(&site.bootstrap, "workers", 1, (topic, 1)).unwrap();
        let fetched = member.fetch(100, 500, &[]).map_err(|lost| format!("{lost:?}"))?;
        let offsets: Vec<i64> = fetched.delivered.iter().map(|record| record.offset).collect();
        if offsets.is_empty() { Err("no record".to_owned()) } else { Ok((member, offsets)) }
    })
}

#[test]
fn a_rehearsals_acknowledgements_end_with_it() {
    let start = || one_with(options().settings(&["share.coordinator.state.topic.num.partitions=2"]));
    let ((_east, east), (_west, west)) = (start(), start());
    east.run("topic create orders");
    east.write("orders", &numbers(0..5));
    create_group(&east.bootstrap, "workers", "orders");
    assert_eq!(work(&east, 0), 0);
    west.mirror(&east);
    west.await_equal(&east, "orders", 0);
    west.await_cut();
    west.says("group describe workers", "Share");
    west.run("link failover east --rehearsal");

    // The first record stays open, so the start offset remains the source's.
    let (mut member, offsets) = first_delivery(&west);
    assert_eq!(offsets, [1, 2, 3, 4]);
    let codes = member.acknowledge(&[Ack { partition: 0, first: 2, last: 4, types: vec![Ack::ACCEPT] }]).unwrap();
    assert_eq!(codes.get(&0), Some(&0));
    member.close().unwrap();

    west.run("link follow east --force");
    west.await_cut();
    west.run("link promote east --quiet 0s");
    assert_eq!(first_delivery(&west).1, [1, 2, 3, 4]);
}

#[test]
fn a_group_keeps_the_position_that_it_has_committed_in_a_mirror_until_it_is_handed_back() {
    let start = || one_with(options().settings(&["share.coordinator.state.topic.num.partitions=2"]));
    let ((_east, east), (mut west_node, west)) = (start(), start());
    mirrored(&east, &west);
    create_group(&east.bootstrap, "workers", "orders");
    assert_eq!(work(&east, 0), 0);
    let groups = ["billing", "trial", "idle"];
    groups.iter().for_each(|group| east.commit(group, "orders", 1));
    becomes([Some(1); 3], || groups.map(|group| west.committed(group, "orders")));
    west.says("group describe workers", "Share");

    groups.iter().for_each(|group| west.commit(group, "orders", 4));
    assert!(work(&west, 2) <= 1);

    // After a start the link writes all positions again.
    west_node.stop();
    west_node.restart();
    ["billing", "trial", "later"].iter().for_each(|group| east.commit(group, "orders", 2));
    becomes(Some(2), || west.committed("later", "orders"));
    assert_eq!(groups.map(|group| west.committed(group, "orders")), [Some(4); 3]);

    let status = west.says("link status", "group `workers` has moved here");
    assert!(!status.contains("`later`"), "{status}");
    west.says("link hand-back east --groups trial", "TOPIC");
    assert_eq!(west.committed("trial", "orders"), Some(2));

    let plan = west.run("link promote east --quiet 0s");
    assert!(plan.contains("group `billing` keeps its position 4") && !plan.contains("`idle`"), "{plan}");
    assert_eq!(groups.map(|group| west.committed(group, "orders")), [Some(4), Some(2), Some(4)]);
    assert_eq!(work(&west, 4), 3);
}

#[test]
fn a_position_that_the_source_lacks_is_removed_when_it_is_handed_back() {
    let start = || one_with(options());
    let ((_east, east), (_west, west)) = (start(), start());
    mirrored(&east, &west);
    west.commit("trial", "orders", 5);
    west.says("link hand-back east --groups trial", "TOPIC");
    assert_eq!(west.committed("trial", "orders"), None);

    west.run("link failover east --rehearsal");
    let groups = ["drill", "billing"];
    groups.iter().for_each(|group| west.commit(group, "orders", 5));
    east.commit("billing", "orders", 2);
    west.run("link follow east --force");
    becomes([None, Some(2)], || groups.map(|group| west.committed(group, "orders")));

    // A commit in the new copy belongs to this site.
    west.commit("moved", "orders", 3);
    west.await_cut();
    west.run("link promote east --quiet 0s");
    let positions = ["drill", "billing", "moved"].map(|group| west.committed(group, "orders"));
    assert_eq!(positions, [None, Some(2), Some(3)]);
}

#[test]
fn a_failback_removes_the_old_sites_positions_that_the_active_site_lacks() {
    let ((_east, east), (_west, west)) = (one_with(options()), one_with(options()));
    mirrored(&east, &west);
    east.commit("billing", "orders", 1);
    becomes(Some(1), || west.committed("billing", "orders"));
    west.run("link failover east --accept live-source");

    let groups = ["late", "billing"];
    groups.iter().for_each(|group| east.commit(group, "orders", 5));
    west.run("link failback east");
    becomes([None, Some(1)], || groups.map(|group| east.committed(group, "orders")));
}

#[test]
fn a_rehearsals_positions_end_with_it_also_if_the_source_is_lost_at_once() {
    let ((mut source, east), (_west, west)) = (one_with(options()), one_with(options()));
    mirrored(&east, &west);
    east.commit("billing", "orders", 1);
    becomes(Some(1), || west.committed("billing", "orders"));

    west.run("link failover east --rehearsal");
    let groups = ["drill", "billing"];
    groups.iter().for_each(|group| west.commit(group, "orders", 5));
    west.run("link follow east --force");
    source.kill9();

    // It is refused until the rewind has ended.
    eventually(|| west.try_run("link failover east --force"));
    assert_eq!(groups.map(|group| west.committed(group, "orders")), [None, Some(1)]);
}
