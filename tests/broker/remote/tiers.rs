//! Tiered topics, as their clients see them.

use std::process::Command;

use thalweg_testkit::{Need, ObjectStore, Server, eventually, have, scratch_dir};

use super::*;
use crate::links::site::{send, transact};
use crate::records;
use crate::share_member::{Member, create_group, create_topic};

const FOREVER: &str = "-c retention.ms=-1";

#[test]
fn old_records_are_read_from_the_store_and_expire_there() {
    let dir = scratch_dir();
    let (mut node, site) = one_with(in_dir(dir.path()).settings(&[NO_CUTS]));
    site.run(&format!("topic create orders {TIERED} {FOREVER}"));
    fill(&site, "orders", 0..200);
    // The objects of an interrupted upload would stay for days.
    await_local_start(&site, "orders", 170);
    node.restart();
    fill(&site, "orders", 200..400);
    await_local_start(&site, "orders", 370);
    becomes(true, || local_bytes(&node, "orders") <= 40_000);
    node.kill9();
    node.restart();
    assert_eq!(site.read("orders", 0), values(0..400));
    let (local, latest) = (lookup(&site, "orders", EARLIEST_LOCAL).0, lookup(&site, "orders", LATEST).1);
    assert_eq!([-5, -6].map(|it| lookup(&site, "orders", it).0), [local - 1, local]);
    assert_eq!([EARLIEST, 1123, 1321, -3].map(|it| lookup(&site, "orders", it).0), [0, 123, 321, 399]);
    let epochs = [EARLIEST, 1321].map(|it| lookup(&site, "orders", it).1);
    assert!(epochs[0] < epochs[1] && epochs[1] < latest, "{epochs:?} {latest}");
    assert!(site.run("topic describe orders").contains("REMOTE SIZE"));
    site.commit("late", "orders", 7);
    site.says("group lag late", "393");
    let objects = stored(dir.path(), "objects");
    let dumped = site.run(&format!("log dump --json {}", objects[0].parent().unwrap().display()));
    assert!(dumped.contains("\"base_offset\":0,"), "{dumped:.600}");

    site.run("topic trim orders:0 --before 101");
    assert_eq!((site.read("orders", 0), lookup(&site, "orders", 1050).0), (values(101..400), 101));
    site.run("topic alter orders --set retention.bytes=100000");
    becomes(true, || (280..=300).contains(&lookup(&site, "orders", EARLIEST).0));
    becomes(true, || stored(dir.path(), "objects").len() <= 6);
    assert_eq!(site.read("orders", 0), values(lookup(&site, "orders", EARLIEST).0 as usize..400));
    site.run("topic delete orders");
    becomes(0, || stored(dir.path(), "objects").len());
}

#[test]
fn a_quiet_partition_leaves_the_drive_and_tiering_ends_as_in_kafka() {
    let dir = scratch_dir();
    let (_node, site) = one_with(in_dir(dir.path()).settings(&[NO_CUTS]));
    site.refuses(&format!("topic create table {TIERED} -c cleanup.policy=compact"), "cannot be tiered");
    site.refuses(&format!("topic create odd {TIERED} -c retention.ms=5 -c local.retention.ms=6"), "must be at most");
    site.run(&format!("topic create orders -c remote.storage.enable=true -c local.retention.ms=1 {FOREVER}"));
    fill(&site, "orders", 0..10);
    await_local_start(&site, "orders", 10);
    site.refuses("topic alter orders --set remote.log.copy.disable=true", "must equal retention.ms");
    site.run("topic alter orders --set remote.log.copy.disable=true --unset local.retention.ms");
    fill(&site, "orders", 10..20);
    assert_eq!((site.read("orders", 0), lookup(&site, "orders", -6).0), (values(0..20), 10));
    site.refuses("topic alter orders --set remote.storage.enable=false", "remote.log.delete.on.disable=true");
    site.run("topic alter orders --set remote.storage.enable=false --set remote.log.delete.on.disable=true");
    becomes(values(10..20), || site.read("orders", 0));
    becomes(0, || stored(dir.path(), "objects").len());
}

/// Situation 15.
#[test]
fn aborted_records_are_skipped_with_the_indexes_that_have_them() {
    let Some(store) = ObjectStore::start(Server::Minio) else { return };
    let (mut node, site) = one_with(store.configure(options()).settings(&[NO_CUTS]));
    site.run(&format!("topic create orders {TIERED} {FOREVER}"));
    let (long, short, mut expected) = (site.transactional("long"), site.transactional("short"), Vec::new());
    transact(&long, &["orders"], "aborted much later", None).unwrap();
    for round in 0..12 {
        fill(&site, "orders", 30 * round..30 * round + 30);
        transact(&short, &["orders"], &round.to_string(), Some(round % 2 == 0)).unwrap();
        expected
            .extend(values(30 * round..30 * round + 30).into_iter().chain((round % 2 == 0).then(|| round.to_string())));
        if round == 2 {
            // Its first segment stays on the drive while it is open.
            assert_eq!(lookup(&site, "orders", EARLIEST_LOCAL).0, 0);
            rdkafka::producer::Producer::abort_transaction(&long, PATIENCE).unwrap();
        }
    }
    await_local_start(&site, "orders", 340);
    node.restart();
    // The audit of a start reads every index.
    becomes(true, || node.metric("thalweg_remote_audited_partitions_total") > 0);
    store.take_count("GET");
    // One batch, because a longer read would start the read-ahead, whose requests would count too.
    let mut request = records::fetch("orders").with_isolation_level(1);
    request.topics[0].partitions[0].partition_max_bytes = 1;
    let mut client = wire::Client::try_connect(&site.bootstrap).unwrap();
    becomes(Some(0), || {
        let response = client.try_ask(12, &request).ok()?;
        Some(response.responses[0].partitions[0].aborted_transactions.as_ref()?.first()?.first_offset)
    });
    // The fetch needs its own object, and the index with the abort.
    let requests = store.take_count("GET");
    assert!((1..=6).contains(&requests), "{requests}");
    assert_eq!(site.run("consume orders --from 0 -n 1").trim(), expected[0]);
    assert_eq!(site.read("orders", 0), expected);
}

/// Situations 11, 12 and 13.
#[test]
fn a_lagging_reader_gets_every_record_through_kills_and_a_move_to_an_empty_node() {
    let Some(store) = ObjectStore::start(Server::Rclone) else { return };
    let (mut cluster, site) = three_with(store.configure(options()));
    site.run(&format!("topic create orders -r 2 {TIERED} {FOREVER}"));
    site.run("reassign start --topic orders --replicas 1,2");
    for (round, node) in [1, 2, 1].into_iter().enumerate() {
        fill(&site, "orders", 200 * round..200 * round + 200);
        assert_eq!(site.read("orders", 0), values(0..200 * round + 200));
        cluster.node(node).kill9();
        cluster.node(node).restart();
    }
    await_local_start(&site, "orders", 570);
    let epoch = lookup(&site, "orders", EARLIEST).1;
    eventually(|| site.try_run("reassign start --topic orders --replicas 3"));
    assert!(cluster.get(3).log().contains("restarts at the leader's log start"));
    assert!(local_bytes(cluster.get(3), "orders") <= 60_000);
    cluster.node(3).kill9();
    cluster.node(3).restart();
    assert_eq!((site.read("orders", 0), lookup(&site, "orders", EARLIEST)), (values(0..600), (0, epoch)));
    site.run("topic trim orders:0 --before end");
    // The kills have left some objects unnamed.
    site.run("config set broker default thalweg.remote.unnamed.retention.ms=0");
    becomes(0, || stored(&store.root(), "objects").len());
}

/// Situation 14.
#[test]
fn a_topic_that_was_compacted_is_tiered_with_its_gaps_and_mirrored_from_the_store() {
    let dir = scratch_dir();
    let ((_node, site), (_other, mirror)) =
        (one_with(in_dir(dir.path()).settings(&[NO_CUTS])), one_with(crate::links::options()));
    site.run(
        "topic create table -c cleanup.policy=compact -c internal.segment.bytes=20000 -c min.cleanable.dirty.ratio=0",
    );
    send(&site.producer(&[]), "table", 0, "first").unwrap();
    fill(&site, "table", 0..200);
    becomes(true, || site.read("table", 0).len() < 50);
    let (before, settings) = (site.read("table", 0), TIERED.replace("-c", "--set"));
    site.run(&format!("topic alter table --set cleanup.policy=delete --set retention.ms=-1 {settings}"));
    fill(&site, "table", 200..300);
    await_local_start(&site, "table", 270);
    let after = site.read("table", 0);
    assert!(after[0] == "first" && after.ends_with(&values(200..300)) && after.len() <= before.len() + 100);
    mirror.mirror(&site);
    becomes(after, || mirror.read("table", 0));
}

#[test]
fn a_share_group_reads_from_the_store() {
    let dir = scratch_dir();
    let (mut node, site) =
        one_with(in_dir(dir.path()).settings(&[NO_CUTS, "share.coordinator.state.topic.num.partitions=1"]));
    let topic = create_topic(&site.bootstrap, "orders", 1);
    site.run(&format!("config set topic orders {}", format!("{TIERED} {FOREVER}").replace("-c ", "")));
    fill(&site, "orders", 0..100);
    await_local_start(&site, "orders", 70);
    node.restart();
    create_group(&site.bootstrap, "queue", "orders");
    let (mut member, mut offsets) = (Member::connect(&site.bootstrap, "queue", 2, (topic, 1)).unwrap(), Vec::new());
    becomes((0..100).collect::<Vec<_>>(), || {
        offsets.extend(member.fetch(500, 500, &[]).into_iter().flat_map(|it| it.delivered).map(|it| it.offset));
        offsets.clone()
    });
}

/// Puts all threads on one CPU, where any other thread preempts a core.
fn let_other_threads_overtake_the_cores(node: &Broker) {
    let run = |command: &mut Command| command.output().unwrap().status.success();
    let cpu = rustix::thread::sched_getcpu().to_string();
    for task in std::fs::read_dir(format!("/proc/{}/task", node.pid())).unwrap().flatten() {
        let is_core = std::fs::read_to_string(task.path().join("comm")).is_ok_and(|name| name.starts_with("core-"));
        // A worker may have ended meanwhile.
        let is_pinned = run(Command::new("taskset").args(["--cpu-list", "--pid", &cpu]).arg(task.file_name()));
        assert!(is_pinned || !is_core);
        if !is_core {
            run(Command::new("chrt").args(["--fifo", "--pid", "1"]).arg(task.file_name()));
        }
    }
}

#[test]
fn the_store_may_respond_before_a_fetch_waits_for_it() {
    if !have("priorities", &[Need::tool(&["chrt", "--fifo", "1", "true"], "util-linux, with real-time priorities")]) {
        return;
    }
    let dir = scratch_dir();
    let (mut node, site) = one_with(in_dir(dir.path()).settings(&[NO_CUTS]));
    site.run(&format!("topic create orders {TIERED} {FOREVER}"));
    fill(&site, "orders", 0..200);
    await_local_start(&site, "orders", 170);
    node.stop();
    node.restart();

    let_other_threads_overtake_the_cores(&node);
    assert_eq!(site.read("orders", 0), values(0..200));
    node.stop();
}

#[test]
fn a_damaged_segment_that_no_peer_has_is_repaired_from_its_object() {
    let dir = scratch_dir();
    let (mut node, site) = one_with(in_dir(dir.path()).settings(&[NO_CUTS]));
    site.run(&format!("topic create orders -c remote.storage.enable=true -c internal.segment.bytes=20000 {FOREVER}"));
    fill(&site, "orders", 0..100);
    becomes(true, || lookup(&site, "orders", LATEST_TIERED).0 >= 60);
    node.stop();

    let segment = node.data_dir().join(format!("orders-0/{:020}.log", 0));
    let intact = std::fs::read(&segment).unwrap();
    let mut bytes = intact.clone();
    bytes[100] ^= 1;
    std::fs::write(&segment, bytes).unwrap();
    node.restart();

    let mut client = wire::Client::connect(&site.bootstrap);
    becomes(true, || {
        client.ask(12, &records::fetch("orders"));
        node.log().contains("a damaged replica is repaired")
    });
    assert_eq!(site.read("orders", 0), values(0..100));
    assert!(std::fs::read(&segment).unwrap() == intact);
}

#[test]
fn a_tiered_mirror_does_not_become_compacted_with_its_source() {
    let dir = scratch_dir();
    let (_east, east) = one_with(crate::links::options());
    let (_west, west) = one_with(in_dir(dir.path()).settings(&[NO_CUTS]));
    east.run("topic create orders");
    west.mirror(&east);
    west.run("topic alter orders --set remote.storage.enable=true");

    east.run("topic alter orders --set cleanup.policy=compact");
    west.says("link status", "a compacted topic cannot be tiered");
    assert!(!west.run("topic describe orders").contains("compact"));
    east.write("orders", &numbers(0..5));
    west.await_equal(&east, "orders", 0);
}
