//! The planned switch.

use std::collections::BTreeSet;

use rdkafka::producer::Producer as _;
use thalweg_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use thalweg_protocol::messages::{
    GroupId, JoinGroupRequest, MetadataRequest, ShareGroupHeartbeatRequest, StreamsGroupHeartbeatRequest,
    SyncGroupRequest,
};
use thalweg_protocol::records::BatchHeader;
use thalweg_protocol::{ErrorCode, StrBytes};

use super::site::{send, transact};
use super::{PATIENCE, becomes, numbers, one};
use crate::{records, wire};

/// With situations 1, 2 and 8.
#[test]
fn a_promotion_fences_the_source_aborts_what_is_open_and_takes_every_new_record() {
    let ((mut source, east), (_west, west)) = (one(), one());
    east.run("topic create orders");
    // Each producer has its own id, and each restart raises the epoch.
    for number in 0..3 {
        source.restart();
        east.write("orders", &numbers(number..number + 1));
    }
    let open = east.transactional("open");
    transact(&open, &["orders"], "open", None).unwrap();
    east.write("orders", &numbers(3..4));
    east.commit("readers", "orders", 2);
    west.mirror(&east);
    let said = west.run("link promote east --quiet 0s --accept open-transactions");
    assert!(said.contains("promoted 1 partition"), "{said}");
    assert_eq!(west.committed("readers", "orders"), Some(2));
    assert!(open.commit_transaction(PATIENCE).is_err());
    let response = wire::Client::connect(&east.bootstrap).ask(9, &records::produce("orders", records::batch(b"no")));
    assert!(response.responses[0].partition_responses[0].error_message.as_ref().unwrap().contains("fenced"));

    (4..8).for_each(|number| west.write("orders", &numbers(number..number + 1)));
    transact(&west.transactional("open"), &["orders"], "8", Some(true)).unwrap();
    becomes(numbers(0..9), || west.read("orders", 0));
    let epochs =
        west.batches("orders", 0).unwrap().into_iter().map(|it| BatchHeader::parse(&it).unwrap().leader_epoch.0);
    let epochs: Vec<_> = epochs.collect();
    let metadata = wire::Client::connect(&west.bootstrap).ask(9, &MetadataRequest::default().with_topics(None));
    let orders =
        metadata.topics.iter().find(|it| it.name.as_ref().is_some_and(|name| name.as_str() == "orders")).unwrap();
    assert!(epochs.is_sorted() && epochs[0] < epochs[2], "{epochs:?}");
    assert_eq!(epochs.last(), Some(&orders.partitions[0].leader_epoch));

    east.run("link unfence --topics orders");
    east.write("orders", &numbers(0..2));
    west.says("link status", "the source has 2 offsets of `orders` that this cluster lacks");
    west.run("link delete east");
    assert_eq!(west.read("orders", 0), numbers(0..9));
}

/// Situation 1, for a producer that got its id before the cluster's first link.
#[test]
fn a_producer_with_a_mirrored_id_loses_no_record() {
    let ((_east, east), (_west, west)) = (one(), one());
    east.run("topic create orders");
    west.run("topic create own");
    let early = west.producer(&[]);
    send(&early, "own", 0, "gets its id").unwrap();
    east.write("orders", &numbers(0..2));
    west.mirror(&east);
    west.run("link promote east --quiet 0s");
    assert_eq!(["2", "3"].map(|value| send(&early, "orders", 0, value).unwrap()), [2, 3]);
    let ids = west.batches("orders", 0).unwrap().into_iter().map(|it| BatchHeader::parse(&it).unwrap().producer_id);
    assert_eq!(ids.collect::<BTreeSet<_>>().len(), 1, "the ids collide");
    assert_eq!(west.read("orders", 0), numbers(0..4));
}

#[test]
fn members_that_have_moved_are_told_to_join_again() {
    let ((_east, east), (_west, west)) = (one(), one());
    let (group, member) = (GroupId(StrBytes::from_static_str("moved")), StrBytes::from_static_str("member"));
    let share = ShareGroupHeartbeatRequest::default().with_group_id(group.clone()).with_member_id(member.clone());
    let streams = StreamsGroupHeartbeatRequest::default().with_group_id(group).with_member_id(member);
    let (share, streams) = (share.with_member_epoch(5), streams.with_member_epoch(5));
    let mut client = wire::Client::connect(&west.bootstrap);
    let mut codes = || [client.ask(1, &share).error_code, client.ask(0, &streams).error_code];
    east.run("topic create orders");
    west.run("topic create own");
    west.commit("creates-the-coordinators", "own", 0);
    becomes([ErrorCode::GroupIdNotFound.code(); 2], &mut codes);
    west.mirror(&east);
    becomes([ErrorCode::UnknownMemberId.code(); 2], &mut codes);
}

#[test]
fn a_group_with_a_dead_member_at_the_old_site_gets_its_offset_back() {
    let session_timeout_ms = 600_000;
    let ((_east, east), (_west, west)) = (one(), one());
    east.run("topic create orders");
    east.write("orders", &numbers(0..3));
    east.commit("readers", "orders", 1);
    west.mirror(&east);
    west.run("link promote east --quiet 0s");
    west.commit("readers", "orders", 3);

    let join = JoinGroupRequest::default()
        .with_group_id(GroupId(StrBytes::from_static_str("readers")))
        .with_session_timeout_ms(session_timeout_ms)
        .with_rebalance_timeout_ms(session_timeout_ms)
        .with_protocol_type(StrBytes::from_static_str("consumer"))
        .with_protocols(vec![JoinGroupRequestProtocol::default().with_name(StrBytes::from_static_str("range"))]);
    let mut member = wire::Client::connect(&east.bootstrap);
    let joined = member.ask(3, &join);
    let sync = SyncGroupRequest::default().with_group_id(join.group_id).with_generation_id(joined.generation_id);
    assert_eq!(member.ask(3, &sync.with_member_id(joined.member_id)).error_code, 0);

    west.run("link failback east");
    east.says("link status", "`east`: mirroring");
    east.run("link promote east --quiet 0s --wait 90s");
    assert_eq!(east.committed("readers", "orders"), Some(3));
}

/// Situation 9.
#[test]
fn the_middle_of_a_chain_is_promoted_and_then_its_end() {
    let ((_a, a), (_b, b), (_c, c)) = (one(), one(), one());
    a.run("topic create orders");
    b.mirror(&a);
    c.mirror(&b);
    for (at, site) in [&a, &b, &c].into_iter().enumerate() {
        if at > 0 {
            site.run("link promote east --quiet 0s");
        }
        (3 * at..3 * at + 3).for_each(|number| site.write("orders", &numbers(number..number + 1)));
    }
    assert_eq!(c.read("orders", 0), numbers(0..9));
}

#[test]
fn a_waiting_promotion_is_cancelled() {
    let ((_east, east), (_west, west)) = (one(), one());
    east.run("topic create orders");
    west.mirror(&east);
    west.refuses("link promote east --quiet 1h --wait 0s", "the switch is not finished");
    west.says("link status", "for the source to be quiet");
    west.refuses("topic delete orders", "`orders` is being promoted");
    west.run("link promote east --cancel");
    send(&east.producer(&[]), "orders", 0, "still the source").unwrap();
    west.await_equal(&east, "orders", 0);
}

#[test]
fn a_drill_leaves_everything_as_it_was() {
    let ((_east, east), (_west, west)) = (one(), one());
    east.run("topic create orders");
    west.mirror(&east);
    let drill: thalweg_messages::link::Drill = serde_json::from_str(&west.run("link drill east --json")).unwrap();
    assert!(drill.written > drill.lost && drill.recovery_time_ms > 0, "{drill:?}");
    for said in [east.run("topic list --all"), west.run("topic list --all"), west.run("link status")] {
        assert!(said.contains("orders") && !said.contains("drill"), "{said}");
    }
    east.write("orders", &numbers(0..1));
    west.await_equal(&east, "orders", 0);
}

#[test]
fn a_promotion_takes_the_last_settings_and_empty_partitions() {
    let ((_east, east), (_west, west)) = (one(), one());
    east.run("topic create orders -p 1");
    west.mirror(&east);
    east.run("topic alter orders --set max.message.bytes=2000000");
    west.says("topic describe orders", "2000000");

    east.run("topic alter orders --set max.message.bytes=3000000");
    east.run("topic add-partitions orders --to 3");
    west.run("link promote east --quiet 0s");
    let described = west.run("topic describe orders");
    assert!(described.contains("3000000") && described.contains("3 partitions"), "{described}");
}
