//! A drive stops completing writes, without an error. The simulation checks the deadline, crawling drives and reads.

use std::path::Path;

use rdkafka::producer::FutureRecord;
use thalweg_protocol::ErrorCode;
use thalweg_testkit::{Broker, Cluster, FailingDrive, Options, eventually, have, scratch_dir, soon, try_operate};

use crate::cluster::client::{create_topic, leader, producer, read, send};
use crate::cluster::moves::reassign::{await_replicas_of, reassign_topic};
use crate::consumer::{Consumer, produce_request};
use crate::wire::{Client, request_frame};

const TOPIC: &str = "hangs";

fn options() -> Options {
    Options::default()
        .cores(2)
        .property("thalweg.wal.file.bytes", 4 << 20)
        .property("thalweg.balance.enable", false)
        .property("leader.imbalance.check.interval.seconds", 1)
}

fn await_leader_1(cluster: &Cluster) {
    soon(|| (leader(cluster.get(2).bootstrap(), TOPIC, 0, -1) == 1).then_some(()));
}

/// `setting` makes node 1 use the first directory, which hangs. The second is on a healthy drive.
fn leaderships_leave_and_return(options: Options, setting: impl Fn(&Path, &Path) -> String) {
    if !have("hanging-drive", FailingDrive::NEEDS) {
        return;
    }
    let dir = scratch_dir();
    let drive = FailingDrive::mount(dir.path());
    let hanging_dir = drive.path().join("data");
    let own = setting(&hanging_dir, &dir.path().join("healthy"));
    let store = scratch_dir();
    let options = options.property("thalweg.remote.url", format!("file://{}", store.path().display()));
    let options = options.property("remote.log.storage.system.enable", true);
    let cluster = Cluster::start_with::<3>(options, |id| if id == 1 { vec![own.clone()] } else { Vec::new() });
    let bootstrap = cluster.bootstrap();
    let other = cluster.get(2).bootstrap();

    create_topic(&bootstrap, TOPIC, 1, 3);
    soon(|| (reassign_topic(cluster.get(2), TOPIC, Some(&[1, 2, 3])) == 0).then_some(()));
    await_leader_1(&cluster);
    let writer = producer(&bootstrap);
    send(&writer, TOPIC, 0, "before");
    let mut session = Consumer::new(cluster.get(1).bootstrap(), TOPIC, 1).idle();

    let hang = drive.hang();
    cluster.get(1).await_metric("thalweg_leaders", 0);
    cluster.get(1).await_metric("thalweg_metadata_leader", 0);
    send(&writer, TOPIC, 0, "during");
    cluster.get(1).await_metric(&format!("thalweg_drive_stalled{{dir=\"{}\"}}", hanging_dir.display()), 1);
    cluster.get(1).await_log("hangs or is very slow");
    soon(|| try_operate(other, "cluster health").err());
    let refusal = ErrorCode::NotLeaderOrFollower.code();
    soon(|| session.fetch(100).into_values().find(|partition| partition.error_code == refusal));

    // The node does not learn of this topic, which must neither be placed there nor stop the cuts.
    eventually(|| try_operate(other, "topic create later -p 3 -r 1 --if-not-exists"));
    eventually(|| try_operate(other, "backup create during"));

    drop(hang);
    await_leader_1(&cluster);
    send(&writer, TOPIC, 0, "after");
    assert_eq!(read(&bootstrap, TOPIC, 0), ["before", "during", "after"]);
    eventually(|| try_operate(other, "cluster health"));
}

#[test]
fn a_node_whose_drive_hangs_leads_nothing_until_it_recovers() {
    leaderships_leave_and_return(options(), |hanging, _| format!("log.dirs={}", hanging.display()));
}

#[test]
#[ignore = "long form: .ci/full slow"]
fn only_the_drive_of_the_write_ahead_log_hangs_under_write_caching() {
    let options = options().property("thalweg.write.caching", true);
    leaderships_leave_and_return(options, |hanging, _| format!("thalweg.wal.dir={}", hanging.display()));
}

#[test]
#[ignore = "long form: .ci/full slow"]
fn only_a_drive_without_a_write_ahead_log_hangs() {
    let both = |hanging: &Path, healthy: &Path| format!("log.dirs={},{}", healthy.display(), hanging.display());
    leaderships_leave_and_return(options().cores(1), both);
}

#[test]
#[ignore = "long form: .ci/full slow"]
fn a_recovery_does_not_trust_an_end_that_is_only_in_memory() {
    if !have("hanging-drive", FailingDrive::NEEDS) {
        return;
    }
    let dir = scratch_dir();
    let drive = FailingDrive::mount(dir.path());
    let own = format!("log.dirs={}", drive.path().join("data").display());
    // Five nodes keep the controller's majority without the partition's two.
    let mut cluster =
        Cluster::start_with::<5>(options().cores(1), |id| if id == 1 { vec![own.clone()] } else { Vec::new() });
    let bootstrap = cluster.bootstrap();
    create_topic(&bootstrap, TOPIC, 1, 2);
    soon(|| (reassign_topic(cluster.get(3), TOPIC, Some(&[1, 2])) == 0).then_some(()));
    await_replicas_of(cluster.node(3), TOPIC, &[1, 2]);
    let writer = producer(&bootstrap);
    send(&writer, TOPIC, 0, "before");

    let _hang = drive.hang();
    assert!(writer.send_result(FutureRecord::<(), str>::to(TOPIC).partition(0).payload("in memory")).is_ok());
    soon(|| (cluster.get(1).metric("thalweg_drive_stalled") == 1).then_some(()));
    cluster.node(2).kill9();

    eventually(|| {
        let preview = try_operate(cluster.get(3).bootstrap(), "cluster recover")?;
        if preview.contains("on a dead drive") { Ok(()) } else { Err(preview) }
    });
}

#[test]
#[ignore = "long form: .ci/full slow"]
fn a_sole_replica_keeps_serving_and_its_stop_does_not_wait_for_ever() {
    if !have("hanging-drive", FailingDrive::NEEDS) {
        return;
    }
    let dir = scratch_dir();
    let drive = FailingDrive::mount(dir.path());
    let mut broker = Broker::start(options().property("log.dirs", drive.path().join("data").display()));
    create_topic(broker.bootstrap(), TOPIC, 1, 1);
    send(&producer(broker.bootstrap()), TOPIC, 0, "before");

    let hang = drive.hang();
    soon(|| (broker.metric("thalweg_drive_stalled") == 1).then_some(()));
    assert_eq!(leader(broker.bootstrap(), TOPIC, 0, -1), 1);
    broker.signal(thalweg_testkit::Signal::Term);
    soon(|| broker.log().contains("cannot stop cleanly").then_some(()));

    drop(hang);
    broker.kill9();
    broker.restart();
    assert_eq!(read(broker.bootstrap(), TOPIC, 0), ["before"]);
}

#[test]
#[ignore = "long form: .ci/full slow"]
fn waiting_requests_pay_for_their_partitions_also_after_their_connection_has_broken() {
    const DECODED: &str = "thalweg_memory_used_bytes{core=\"0\",budget=\"decoded\"}";
    /// All requests but the first have a topic and 99 partitions, each at 384 bytes.
    const PRICE_BYTES: u64 = 9 * 100 * 384;
    if !have("hanging-drive", FailingDrive::NEEDS) {
        return;
    }
    let dir = scratch_dir();
    let drive = FailingDrive::mount(dir.path());
    let broker = Broker::start(options().cores(1).property("log.dirs", drive.path().join("data").display()));
    create_topic(broker.bootstrap(), TOPIC, 1, 1);
    send(&producer(broker.bootstrap()), TOPIC, 0, "before");

    let mut request = produce_request(TOPIC, 0, b"waiting").with_timeout_ms(600_000);
    let partitions = &mut request.topic_data[0].partition_data;
    partitions.resize(99, partitions[0].clone());

    let hang = drive.hang();
    let mut client = Client::connect(broker.bootstrap());
    assert!(client.send(&request_frame(9, &request).repeat(10)));
    broker.await_metric(DECODED, PRICE_BYTES);

    // A connection that ends within a frame gets no further responses.
    assert!(client.send(&[0, 0]));
    drop(client);
    broker.await_log("closing the connection");
    broker.await_metric("thalweg_requests_in_flight", 0);
    soon(|| (broker.metric("thalweg_request_memory_bytes") > 10 * 8192 + 100 * 384).then_some(()));
    assert_eq!(broker.metric(DECODED), PRICE_BYTES);

    drop(hang);
    broker.await_metric(DECODED, 0);
}
