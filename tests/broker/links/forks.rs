//! Positions that belong to a history that a fork has ended.

use rdkafka::producer::Producer as _;
use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use thalweg_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use thalweg_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use thalweg_protocol::messages::{
    BrokerId, EndTxnRequest, GroupId, InitProducerIdRequest, OffsetCommitRequest, OffsetForLeaderEpochRequest,
    TopicName, TransactionalId, TxnOffsetCommitRequest,
};
use thalweg_protocol::records::BatchHeader;
use thalweg_testkit::{Cluster, Options};

use super::site::{send, transact};
use super::switches::mirrored;
use super::{PATIENCE, Site, becomes, eventually, numbers, one, options, three};
use crate::wire::Client;

const NO_EPOCH: i32 = -1;

fn orders() -> TopicName {
    TopicName(StrBytes::from_static_str("orders"))
}

fn billing() -> GroupId {
    GroupId(StrBytes::from_static_str("billing"))
}

fn succeeds(code: i16) -> Result<(), String> {
    if code == 0 { Ok(()) } else { Err(format!("error {code}")) }
}

/// The epoch of the last record of `orders`.
pub fn last_epoch(site: &Site) -> i32 {
    let batches = eventually(|| site.batches("orders", 0));
    BatchHeader::parse(batches.last().unwrap()).unwrap().leader_epoch.0
}

/// The offset up to which a reader of this epoch keeps its position.
pub fn end_of(site: &Site, epoch: i32) -> i64 {
    let partition = OffsetForLeaderPartition::default().with_current_leader_epoch(NO_EPOCH).with_leader_epoch(epoch);
    let topic = OffsetForLeaderTopic::default().with_topic(orders()).with_partitions(vec![partition]);
    let request = OffsetForLeaderEpochRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![topic]);
    eventually(|| {
        let end = Client::connect(&site.bootstrap).ask(4, &request).topics[0].partitions[0].clone();
        succeeds(end.error_code).map(|()| end.end_offset)
    })
}

/// Commits without a membership, and returns the offset that the group then has.
pub fn stored(site: &Site, offset: i64, epoch: i32) -> i64 {
    // The client finds the coordinator, which creates its topic.
    site.commit("billing", "orders", 0);

    let partition = OffsetCommitRequestPartition::default().with_committed_offset(offset);
    let partitions = vec![partition.with_committed_leader_epoch(epoch)];
    let topic = OffsetCommitRequestTopic::default().with_name(orders()).with_partitions(partitions);
    let request = OffsetCommitRequest::default().with_group_id(billing()).with_topics(vec![topic]);
    eventually(|| succeeds(Client::connect(&site.bootstrap).ask(8, &request).topics[0].partitions[0].error_code));
    site.committed("billing", "orders").unwrap()
}

/// The same in a transaction.
fn stored_in_transaction(site: &Site, offset: i64, epoch: i32) -> i64 {
    site.commit("billing", "orders", 0);
    site.transactional("writer").flush(PATIENCE).unwrap();

    let mut client = Client::connect(&site.bootstrap);
    let id = TransactionalId(StrBytes::from_static_str("writer"));
    let init =
        InitProducerIdRequest::default().with_transactional_id(Some(id.clone())).with_transaction_timeout_ms(60_000);
    let producer = eventually(|| {
        let producer = client.ask(4, &init);
        succeeds(producer.error_code).map(|()| producer)
    });

    let partition = TxnOffsetCommitRequestPartition::default().with_committed_offset(offset);
    let partitions = vec![partition.with_committed_leader_epoch(epoch)];
    let commit = TxnOffsetCommitRequest::default()
        .with_transactional_id(id.clone())
        .with_producer_id(producer.producer_id)
        .with_producer_epoch(producer.producer_epoch)
        .with_group_id(billing())
        .with_topics(vec![TxnOffsetCommitRequestTopic::default().with_name(orders()).with_partitions(partitions)]);
    eventually(|| succeeds(client.ask(5, &commit).topics[0].partitions[0].error_code));

    let end = EndTxnRequest::default()
        .with_transactional_id(id)
        .with_producer_id(producer.producer_id)
        .with_producer_epoch(producer.producer_epoch)
        .with_committed(true);
    eventually(|| succeeds(client.ask(5, &end).error_code));
    eventually(|| site.committed("billing", "orders").filter(|offset| *offset > 0).ok_or_else(String::new))
}

#[test]
fn a_rehearsals_epoch_ends_at_its_fork() {
    let ((mut east_node, east), (_west, west)) = (one(), one());
    mirrored(&east, &west);
    west.run("link failover east --rehearsal");
    west.write("orders", &numbers(100..103));
    east.write("orders", &numbers(5..10));
    let (rehearsal, source) = (last_epoch(&west), last_epoch(&east));

    west.run("link follow east --force");
    west.await_equal(&east, "orders", 0);
    assert_eq!([end_of(&west, rehearsal), end_of(&west, source)], [5, 10]);
    assert_eq!([stored(&west, 8, rehearsal), stored_in_transaction(&west, 8, rehearsal)], [5, 5]);
    // The source's readers can be ahead of the copy.
    assert_eq!([stored(&west, 8, source), stored(&west, 12, source)], [8, 12]);

    west.await_cut();
    east_node.kill9();
    west.run("link failover east");
    assert_eq!([end_of(&west, rehearsal), end_of(&west, source), end_of(&west, source + 1)], [5, 10, 10]);
    assert_eq!([stored(&west, 8, rehearsal), stored(&west, 8, source)], [5, 8]);
}

#[test]
fn the_epoch_of_an_undone_promotion_ends_at_its_fork() {
    let ((_east, east), (_west, west)) = (one(), one());
    mirrored(&east, &west);
    west.run("link promote east --quiet 0s");
    west.write("orders", &numbers(100..103));
    let promoted = last_epoch(&west);

    west.run("link follow east --force");
    eventually(|| send(&east.producer(&[]), "orders", 0, "5").map_err(|error| error.to_string()));
    east.write("orders", &numbers(6..10));
    west.await_equal(&east, "orders", 0);
    assert_eq!([end_of(&west, promoted), stored(&west, 8, promoted)], [5, 5]);
}

#[test]
fn a_commit_of_the_old_sites_removed_records_is_lowered_after_a_failback() {
    let ((mut east_node, east), (mut west_node, west)) = (one(), one());
    mirrored(&east, &west);
    west_node.stop();
    east.write("orders", &numbers(100..105));
    let old = last_epoch(&east);
    east_node.stop();

    west_node.restart();
    eventually(|| west.try_run("link failover east"));
    west.write("orders", &numbers(5..7));
    let new = last_epoch(&west);
    east_node.restart();
    eventually(|| west.try_run("link failback east"));
    east.await_equal(&west, "orders", 0);

    assert_eq!([stored(&east, 10, old), stored(&east, 6, old), stored(&east, 10, NO_EPOCH)], [5, 5, 5]);
    assert_eq!([stored(&east, 4, old), stored(&east, 7, new), stored(&east, 7, NO_EPOCH)], [4, 7, 7]);
}

#[test]
fn a_coordinator_asks_a_leader_on_another_node() {
    let ((_east, east), (_wests, west)) = (one(), three());
    mirrored(&east, &west);
    eventually(|| west.try_run("link failover east --rehearsal"));
    west.write("orders", &numbers(100..105));
    east.write("orders", &numbers(5..7));
    eventually(|| west.try_run("link follow east --force"));
    west.await_equal(&east, "orders", 0);

    // These groups have different coordinators.
    for group in ["a", "b"] {
        for (offset, expected) in [(7, 7), (10, 5)] {
            west.commit(group, "orders", offset);
            assert_eq!(west.committed(group, "orders"), Some(expected), "{group}");
        }
    }
}

#[test]
fn a_reader_of_another_standby_skips_no_record() {
    let ((mut east_node, east), (_first, first), (_second, second)) = (one(), one(), one());
    mirrored(&east, &first);
    first.run("link failover east --rehearsal");
    first.write("orders", &numbers(100..103));
    let other = last_epoch(&first);

    east.write("orders", &numbers(5..10));
    second.mirror(&east);
    second.await_equal(&east, "orders", 0);
    second.await_cut();
    let source = last_epoch(&east);
    east_node.kill9();
    await_later_epochs();
    second.run("link failover east");

    assert_eq!([end_of(&second, other), end_of(&second, source + 1)], [0, 10]);
    assert_eq!([stored(&second, 8, other), stored(&second, 12, source + 1)], [0, 10]);
}

/// The epochs of a restore or a failover are the seconds of the clock.
pub fn await_later_epochs() {
    std::thread::sleep(std::time::Duration::from_secs(3));
}

#[test]
fn positions_in_another_topic_of_the_name_raise_no_group_after_a_promotion() {
    let ((_east, east), (_west, west)) = (one(), one());
    east.run("topic create orders refunds");
    for topic in ["orders", "refunds"] {
        east.write(topic, &numbers(0..20));
        east.commit("billing", topic, 3);
    }
    west.mirror(&east);
    becomes(Some(3), || west.committed("billing", "orders"));
    west.run("link promote east");

    east.run("topic delete orders");
    east.run("topic create orders");
    east.write("orders", &numbers(100..120));
    east.commit("billing", "orders", 15);
    // The round that brings the second of these has read the commit above.
    for offset in [7, 8] {
        east.commit("billing", "refunds", offset);
        becomes(Some(offset), || west.committed("billing", "refunds"));
    }
    assert_eq!(west.committed("billing", "orders"), Some(3));
}

/// A standby with `orders` on nodes 3 to 5. Its controller outlasts two of them.
fn standby_of_five(east: &Site, options: Options) -> (Cluster, Site) {
    let cluster = Cluster::start::<5>(options.cores(1).property("default.replication.factor", 3));
    cluster.get(1).await_brokers(5);
    let west = Site::at(cluster.get(1).bootstrap());
    mirrored(east, &west);
    west.run("reassign start --topic orders:0 --replicas 4,5,3");
    (cluster, west)
}

fn leave_only_node_5(cluster: &mut Cluster) {
    cluster.node(3).stop();
    cluster.node(4).stop();
    cluster.node(5).restart();
}

#[test]
fn no_recovery_brings_a_rehearsals_records_back() {
    let (_east, east) = one();
    let (mut cluster, west) = standby_of_five(&east, options());
    west.run("link failover east --rehearsal");
    west.write("orders", &["rehearsed".to_owned()]);
    await_copy_on_node_5(&cluster, "rehearsed");

    cluster.node(5).stop();
    west.run("link follow east --force");
    west.says("topic describe orders", "failback");
    leave_only_node_5(&mut cluster);
    eventually(|| match west.try_run("cluster recover orders:0 --keep 5 --execute") {
        Ok(done) => panic!("{done}"),
        Err(refusal) if refusal.contains("replaced its records from offset 5 on") => Ok(()),
        Err(other) => Err(other),
    });
}

#[test]
fn a_recovery_ends_a_mirrored_transaction_whose_link_is_deleted() {
    let (_east, east) = one();
    let (mut cluster, west) = standby_of_five(&east, options());
    let producer = east.transactional("writer");
    transact(&producer, &["orders"], "undecided", None).unwrap();
    await_copy_on_node_5(&cluster, "undecided");

    cluster.node(5).stop();
    producer.commit_transaction(PATIENCE).unwrap();
    west.run("link promote east");
    west.run("link delete east");
    leave_only_node_5(&mut cluster);
    eventually(|| west.try_run("cluster recover orders:0 --keep 5 --execute"));

    cluster.node(3).restart();
    west.write("orders", &numbers(100..101));
    becomes(true, || west.read("orders", 0).contains(&"100".to_owned()));
}

fn await_copy_on_node_5(cluster: &Cluster, value: &str) {
    let wal = cluster.get(5).data_dir().join("thalweg/core-0/wal");
    becomes(true, || {
        let mut files = std::fs::read_dir(&wal).unwrap().filter_map(|file| std::fs::read(file.ok()?.path()).ok());
        files.any(|bytes| bytes.windows(value.len()).any(|window| window == value.as_bytes()))
    });
}

#[test]
fn no_recovery_takes_a_rehearsals_records_from_the_store() {
    let ((_east, east), store) = (one(), thalweg_testkit::scratch_dir());
    let with_store = options()
        .property("thalweg.remote.url", format!("file://{}", store.path().display()))
        .property("remote.log.storage.system.enable", true)
        .property("thalweg.backup.interval.ms", 3_600_000);
    let (mut cluster, west) = standby_of_five(&east, with_store);
    west.run("link failover east --rehearsal");
    west.write("orders", &numbers(100..109));
    west.run("backup create rehearsal");

    west.run("link follow east --force");
    east.write("orders", &["resumed".to_owned()]);
    await_copy_on_node_5(&cluster, "resumed");
    cluster.node(5).stop();
    leave_only_node_5(&mut cluster);
    eventually(|| west.try_run("cluster recover orders:0 --keep 5 --execute"));
    becomes(east.read("orders", 0), || west.read("orders", 0));
}
