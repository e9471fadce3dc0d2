//! A cluster is made again from the store alone.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use thalweg_testkit::{ObjectStore, Server, StoreFault, have, scratch_dir};

use super::*;
use crate::jvm::{Jars, Jvm};
use crate::links::commits::{commit_of, is_confirmed};
use crate::links::forks::{await_later_epochs, end_of, last_epoch, stored};
use crate::links::site::transact;
use crate::suite::{self, Expected};
use crate::toolchain::{JAVA, MAVEN, maven};

const STREAMS: Expected = Expected { suite: "restore", checks_min: 1, timeout: Duration::from_secs(400) };

#[test]
fn three_nodes_lose_all_drives_under_transactions() {
    let Some(store) = ObjectStore::start(Server::Minio) else { return };
    let (mut lost, old) = three_with(store.configure(options()));
    old.run(&format!("topic create left {TIERED}"));
    old.run("topic create right");
    let (is_running, committed) = (AtomicBool::new(true), AtomicUsize::new(0));
    let before_cut = std::thread::scope(|scope| {
        scope.spawn(|| {
            let producer = old.transactional("writer");
            for (number, value) in
                values(0..100_000).iter().enumerate().take_while(|_| is_running.load(Ordering::SeqCst))
            {
                transact(&producer, &["left", "right"], "aborted", Some(false)).unwrap();
                transact(&producer, &["left", "right"], value, None).unwrap();
                old.commit_in(&producer, "readers", "left", number as i64).unwrap();
                rdkafka::producer::Producer::commit_transaction(&producer, PATIENCE).unwrap();
                committed.store(number + 1, Ordering::SeqCst);
            }
        });
        becomes(true, || committed.load(Ordering::SeqCst) > 40);
        let before_cut = committed.load(Ordering::SeqCst);
        await_cut(&old);
        // The cluster's last sign in the store is from the middle of the load.
        store.set_fault(StoreFault::Away);
        is_running.store(false, Ordering::SeqCst);
        before_cut
    });
    lost.nodes.iter_mut().for_each(Broker::kill9);
    drop(lost);
    store.set_fault(StoreFault::None);

    let (mut cluster, site) = three_with(store.configure(options()));
    let report: serde_json::Value = serde_json::from_str(&site.run("cluster restore --json")).unwrap();
    let left = site.read("left", 0);
    assert!(left.len() + 1 >= before_cut && left == values(0..left.len()), "{} of {before_cut}", left.len());
    assert_eq!((site.read("right", 0), site.committed("readers", "left")), (left.clone(), Some(left.len() as i64 - 1)));
    let end = report["cut"]["topics"][0]["partitions"][0][1].as_i64().unwrap();
    assert!((end..=end + 1).contains(&lookup(&site, "left", LATEST).0), "{report}");
    site.refuses("cluster restore", "restore into an empty cluster");
    transact(&site.transactional("writer"), &["left", "right"], "next", Some(true)).unwrap();
    for node in 1..=3 {
        cluster.node(node).kill9();
        becomes(left.len() + 1, || site.read("left", 0).len());
        cluster.node(node).restart();
    }
}

#[test]
fn only_the_commits_of_a_restored_cut_can_be_repeated() {
    let dir = scratch_dir();
    let (mut old_node, old) = one_with(in_dir(dir.path()));
    old.run("topic create orders");
    old.run("topic create scratch -c thalweg.backup.enable=false");
    let transaction = |id, topics: &[&str], commits| {
        let producer = old.transactional(id);
        transact(&producer, topics, id, commits).unwrap();
        commit_of(&old, id)
    };
    let saved = transaction("saved", &["orders"], Some(true));
    let split = transaction("split", &["orders", "scratch"], Some(true));
    let open = transaction("open", &["orders"], None);
    await_cut(&old);
    old_node.kill9();

    let (_node, site) = one_with(in_dir(dir.path()));
    site.run("cluster restore");
    assert_eq!([&saved, &split, &open].map(|commit| is_confirmed(&site, commit)), [true, false, false]);
}

#[test]
fn a_reader_of_an_earlier_restore_skips_no_record() {
    let dir = scratch_dir();
    let (_node, site) = one_with(in_dir(dir.path()));
    let restore = |backup: &str| {
        site.run("topic delete orders");
        site.run(&format!("topic restore orders --backup {backup}"));
    };
    site.run("topic create orders");
    site.write("orders", &numbers(0..5));
    site.run("backup create early");
    site.write("orders", &numbers(5..10));
    site.run("backup create late");
    let original = last_epoch(&site);

    restore("early");
    site.write("orders", &numbers(100..103));
    let between = last_epoch(&site);
    await_later_epochs();
    restore("late");

    assert_eq!([end_of(&site, between), end_of(&site, original), end_of(&site, original + 1)], [0, 10, 10]);
    assert_eq!([stored(&site, 8, between), stored(&site, 8, original), stored(&site, 12, original + 1)], [0, 8, 10]);
}

fn table(site: &Site) -> BTreeMap<String, String> {
    let said = site.run("consume table --from start -e --json");
    let records = said.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
    let mut table: BTreeMap<_, _> = records.map(|it| (it["key"].to_string(), it["value"].to_string())).collect();
    table.retain(|_, value| value != "null");
    table
}

/// With situations 19 and 20.
#[test]
fn settings_users_schemas_and_tables_return_while_the_old_cluster_goes_on() {
    let dir = scratch_dir();
    let options = || {
        let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
        in_dir(dir.path())
            .with_registry()
            .property("authorizer.class.name", authorizer)
            .property("super.users", "User:ANONYMOUS")
    };
    let (mut old_node, old) = one_with(options());
    let schema = old_node.dir().join("schema.avsc");
    std::fs::write(&schema, r#"{"type":"record","name":"Order","fields":[]}"#).unwrap();
    old.says(&format!("schema create orders-value {} --registry http://{}", schema.display(), old_node.registry()), "");
    old.run("user create alice --generate");
    old.run("acl grant alice --topic orders --produce");
    old.run("quota set --user alice --produce 123kB");
    old.run("config set broker default log.cleaner.delete.retention.ms=1");
    old.run(&format!("topic create orders {TIERED} -c retention.ms=-1"));
    old.run("topic create odd -c remote.storage.enable=true -c retention.ms=300000000");
    old.run("topic create scratch -c thalweg.backup.enable=false");
    old.run(
        "topic create table -c cleanup.policy=compact -c internal.segment.bytes=20000 -c min.cleanable.dirty.ratio=0",
    );
    let write = |site: &Site, key: &str, value: Option<&str>| {
        let mut record = FutureRecord::to("table").partition(0).key(key);
        record.payload = value;
        futures::executor::block_on(site.producer(&[]).send(record, PATIENCE)).unwrap();
    };
    ["gone", "later", "kept"].into_iter().for_each(|key| write(&old, key, Some("old")));
    ["orders", "table", "scratch"].into_iter().for_each(|topic| fill(&old, topic, 0..100));
    await_cut(&old);
    write(&old, "gone", None);
    fill(&old, "table", 100..200);
    becomes(true, || old.read("table", 0).len() < 50);
    await_cut(&old);
    let expected = table(&old);

    let (mut node, site) = one_with(options().property("log.local.retention.ms", 400_000_000));
    site.run("cluster restore");
    site.says("config get topic odd", "300000000");
    for (line, text) in
        [("user list", "alice"), ("acl list", "alice"), ("quota list", "alice"), ("topic list", "scratch")]
    {
        site.says(line, text);
    }
    site.says("config get broker default", "log.cleaner.delete.retention.ms");
    site.says(&format!("schema list --registry http://{}", node.registry()), "orders-value");
    assert_eq!((table(&site), site.read("scratch", 0).len()), (expected.clone(), 0));

    // Compaction goes on over the restored records, so a tombstone removes one of them for good.
    write(&site, "later", None);
    becomes(false, || {
        // The tombstone goes in a later pass, which needs more records.
        fill(&site, "table", 200..250);
        site.run("consume table --from start -e --json").contains("\"later\"")
    });
    node.kill9();
    node.restart();
    assert_eq!(table(&site).keys().collect::<Vec<_>>(), ["\"kept\"", "\"key\""]);
    assert_eq!(lookup(&site, "table", EARLIEST_LOCAL).0, 0);

    old.run("topic delete orders table");
    (0..6).for_each(|_| await_cut(&old));
    node.restart();
    assert_eq!(site.read("orders", 0), values(0..100));
    let clusters: serde_json::Value = serde_json::from_str(&site.run("remote clusters --json")).unwrap();
    assert_eq!(clusters.as_array().unwrap().len(), 2, "{clusters}");
    let folder =
        clusters.as_array().unwrap().iter().find(|it| it["is_own"] == false).unwrap()["folder"].as_str().unwrap();
    old_node.stop();
    site.refuses(&format!("remote forget {folder}"), "may be running");
    site.says(&format!("remote forget {folder} --force"), "objects will stay");
    site.says("backup create checked", "created");
    site.says("backup verify checked", "verified");
}

#[test]
#[ignore = "long form: .ci/full remote"]
fn a_word_count_is_exact_after_all_drives_are_lost() {
    let Some(store) = ObjectStore::start(Server::Minio).filter(|_| have(STREAMS.suite, &[JAVA, MAVEN])) else { return };
    let (jars, dir) = (Jars::in_folder(&maven("java")), scratch_dir());
    let word_count = |site: &Site, run: &str, lines: u32| {
        let mut java = jars.java("thalweg.clients.StreamsSite");
        java.arg(&site.bootstrap).arg(dir.path().join(run)).arg(lines.to_string());
        java
    };
    let ((mut lost, old), log) = (three_with(store.configure(options())), dir.path().join("first.log"));
    old.run(&format!("topic create lines counts -p 3 {TIERED}"));
    let mut first = Jvm::start("streams", word_count(&old, "first", 100_000), log.clone());
    first.wait_until("4000 words are counted", PATIENCE, || {
        let said = std::fs::read_to_string(&log).unwrap();
        said.lines().filter_map(|line| line.strip_prefix("counted ")?.parse().ok()).any(|it: u32| it > 4000)
    });
    await_cut(&old);
    lost.nodes.iter_mut().for_each(Broker::kill9);
    drop((first, lost));
    let (_cluster, site) = three_with(store.configure(options()));
    println!("{}", site.run("cluster restore"));
    assert!((0..3).map(|partition| site.read("counts", partition).len()).sum::<usize>() >= 4000);
    suite::run(STREAMS, word_count(&site, "second", 1000), &suite::log_path(STREAMS.suite));
}
