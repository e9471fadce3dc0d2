//! Tables with real readers, stores and killed processes.

use std::path::Path;
use std::process::Command;

use rdkafka::producer::Producer as _;
use thalweg_messages::table::{TableList, TableState, TableStatus};
use thalweg_testkit::{
    Broker, Cluster, ObjectStore, Options, Program, Server, eventually, free_ports, get, have, scratch_dir,
};

use crate::clients::{python_program, run_suite};
use crate::links::site::{Site, send, transact};
use crate::links::{PATIENCE, becomes, numbers, one_with};
use crate::remote::{await_cut, in_dir};
use crate::toolchain::PYTHON;

const LISTENER: &str = "thalweg.tables.listener";

fn free_address() -> String {
    let [port] = free_ports();
    format!("127.0.0.1:{port}")
}

fn with_tables(options: Options, url: impl ToString) -> Options {
    options.cores(1).property("thalweg.tables.url", url).property("thalweg.tables.interval.ms", 200)
}

/// A node with its catalog's address.
fn node_with(options: Options, dir: &Path) -> (Broker, Site, String) {
    let catalog = free_address();
    let (node, site) = one_with(with_tables(options, dir.display()).property(LISTENER, &catalog));
    (node, site, catalog)
}

fn reader(program: &str, catalog: &str) -> Command {
    let mut python = python_program(program);
    python.env("CATALOG_URL", format!("http://{catalog}")).env("AWS_EC2_METADATA_DISABLED", "true");
    python.env("NO_PROXY", "127.0.0.1");
    python
}

fn values_in(catalog: &str, table: &str) -> Vec<String> {
    let output = reader("lake.py", catalog).arg(table).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap().lines().map(str::to_owned).collect()
}

#[track_caller]
fn await_table(site: &Site, name: &str, holds: impl Fn(&TableStatus) -> bool) -> TableStatus {
    eventually(|| {
        let list: TableList = serde_json::from_str(&site.try_run("table list --json")?).unwrap();
        list.tables.iter().find(|table| table.name == name && holds(table)).cloned().ok_or(format!("{list:?}"))
    })
}

#[track_caller]
fn await_rows(site: &Site, name: &str, rows: u64) -> TableStatus {
    await_table(site, name, |table| table.state == TableState::Following && table.size.rows == rows)
}

/// The files below a directory whose names end like this.
fn files(dir: &Path, ending: &str) -> Vec<String> {
    let output = Command::new("find").arg(dir).args(["-name", &format!("*{ending}")]).output().unwrap();
    String::from_utf8(output.stdout).unwrap().lines().map(str::to_owned).collect()
}

fn read_with_engines(suite: &'static str, options: Options, variables: &[(&str, String)]) {
    let catalog = free_address();
    let broker = Broker::start(options.with_registry().property(LISTENER, &catalog));
    let mut python = reader("tables.py", &catalog);
    python.env("SCHEMAS_URL", format!("http://{}", broker.registry())).env("THALWEG", Program::CommandLine.path());
    python.envs(variables.iter().cloned());
    run_suite(suite, 10, python, [broker.bootstrap(), "t."]);
}

#[test]
fn pyiceberg_and_duckdb_read_tables_in_a_directory() {
    if have("tables", &[PYTHON]) {
        let dir = scratch_dir();
        read_with_engines("tables", with_tables(Options::default(), dir.path().display()), &[]);
    }
}

#[test]
#[ignore = "long form: .ci/full slow"]
fn pyiceberg_and_duckdb_read_tables_in_a_bucket() {
    let Some(store) = ObjectStore::start(Server::Minio).filter(|_| have("tables", &[PYTHON])) else { return };
    let [bucket, url, user, secret] = store.access();
    let options = with_tables(store.configure(Options::default()), format!("s3://{bucket}/tables"));
    read_with_engines("tables-s3", options, &[("S3_URL", url), ("S3_USER", user), ("S3_SECRET", secret)]);
}

#[test]
fn a_table_stays_exact_while_its_writers_are_killed() {
    if !have("tables", &[PYTHON]) {
        return;
    }
    let (dir, catalogs) = (scratch_dir(), [(); 3].map(|()| free_address()));
    let options = with_tables(Options::default(), dir.path().display());
    let mut cluster = Cluster::start_with::<3>(options, |index| vec![format!("{LISTENER}={}", catalogs[index - 1])]);
    (1..=3).for_each(|node| cluster.get(node).await_brokers(3));
    let site = Site::at(&cluster.bootstrap());
    site.run("topic create log -p 1 -r 3 -c thalweg.table.mode=append");
    site.run("topic create state -p 1 -r 3 -c thalweg.table.mode=upsert");

    let producer = site.producer(&[("enable.idempotence", "true")]);
    for round in 0..3 {
        let name = ["log", "state"][round % 2];
        let node = await_table(&site, name, |table| table.node.is_some()).node.unwrap();
        for (count, value) in numbers(round * 20..round * 20 + 40).iter().enumerate() {
            ["log", "state"].into_iter().for_each(|topic| _ = send(&producer, topic, 0, value).unwrap());
            if count == 20 {
                cluster.node(node).kill9();
            }
        }
        await_rows(&site, "state", round as u64 * 20 + 40);
        cluster.node(node).restart();
    }

    await_rows(&site, "log", 120);
    assert_eq!(values_in(&catalogs[0], "log"), site.read("log", 0));
    assert_eq!(values_in(&catalogs[1], "state"), numbers(0..80));
}

#[test]
fn a_table_stops_while_a_node_does_not_share_its_directory() {
    let dir = scratch_dir();
    let mut cluster = Cluster::start_with::<3>(with_tables(Options::default(), dir.path().display()), |_| Vec::new());
    (1..=3).for_each(|node| cluster.get(node).await_brokers(3));
    let site = Site::at(&cluster.bootstrap());
    site.run("topic create orders -c thalweg.table.mode=append");
    await_rows(&site, "orders", 0);

    // One host has every directory, so only a node without the setting cannot reach the table's.
    let joining = cluster.prepare_another();
    joining.options_mut().properties.retain(|(key, _)| key != "thalweg.tables.url");
    joining.restart();
    let table = await_table(&site, "orders", |table| table.state == TableState::Blocked);
    assert!(table.problem.unwrap().contains("node 4 "));
    site.says("table list", "node 4 lacks the setting thalweg.tables.url");
}

#[test]
fn retention_waits_for_a_table_and_a_gap_is_reported() {
    let dir = scratch_dir();
    let options =
        Options::default().property("log.retention.check.interval.ms", 100).property("log.initial.task.delay.ms", 0);
    let (_node, site, _) = node_with(options, dir.path());
    site.run("topic create orders control -p 1 -c segment.ms=1");
    site.run("topic alter orders --set thalweg.table.mode=append");
    site.write("orders", &numbers(0..2));
    await_rows(&site, "orders", 2);

    // Another mode blocks the table.
    site.run("topic alter orders --set thalweg.table.mode=upsert");
    site.says("table list", "the table began with the mode append");
    for (topic, values) in [("orders", numbers(2..5)), ("control", numbers(0..5))] {
        site.write(topic, &values);
        site.run(&format!("topic alter {topic} --set retention.ms=1"));
    }
    eventually(|| site.bounds("control", 0).filter(|(start, _)| *start == 5).ok_or_else(String::new));
    assert!(site.bounds("orders", 0).unwrap().0 <= 2);

    site.run("topic alter orders --set thalweg.table.wait.ms=0");
    eventually(|| site.bounds("orders", 0).filter(|(start, _)| *start == 5).ok_or_else(String::new));
    site.run("topic alter orders --set thalweg.table.mode=append --set retention.ms=-1");
    site.write("orders", &numbers(5..6));
    assert_eq!(await_rows(&site, "orders", 3).missed_offsets, 3);
    site.says("table describe orders", "had deleted the offsets 2 to 4");
}

#[test]
fn a_table_says_what_compaction_has_removed_during_its_pause() {
    let dir = scratch_dir();
    let (_node, site, _) = node_with(Options::default().property("log.cleaner.backoff.ms", 100), dir.path());
    let eager = "-c cleanup.policy=compact -c segment.ms=1 -c delete.retention.ms=0 -c min.cleanable.dirty.ratio=0";
    for mode in ["append", "upsert"] {
        site.run(&format!("topic create {mode} -p 1 {eager} -c thalweg.table.mode={mode}"));
        site.write(mode, &numbers(0..1));
        await_rows(&site, mode, 1);

        site.run(&format!("topic alter {mode} --set thalweg.table.mode=none"));
        let paused = await_table(&site, mode, |table| table.state == TableState::Paused);
        let tombstone = rdkafka::producer::FutureRecord::<str, str>::to(mode).key("0");
        futures::executor::block_on(site.producer(&[]).send(tombstone, None)).unwrap();
        eventually(|| {
            site.write(mode, &numbers(1..2));
            let (_, end) = site.bounds(mode, 0).unwrap();
            let values = site.read(mode, 0);
            let is_compacted = end - values.len() as i64 > 3 && values.iter().all(|value| value == "1");
            is_compacted.then_some(()).ok_or_else(|| format!("{paused:?}"))
        });
        site.run(&format!("topic alter {mode} --set thalweg.table.mode={mode}"));
    }

    await_table(&site, "append", |table| table.missed_offsets > 1);
    site.says("table describe upsert", "perhaps with tombstones");

    // A later setting says nothing about the tombstones that are gone.
    site.run("topic alter upsert --set delete.retention.ms=86400000");
    site.write("append", &numbers(20..21));
    let rows = await_table(&site, "append", |table| table.state == TableState::Following).size.rows;
    site.write("append", &numbers(21..22));
    await_table(&site, "append", |table| table.size.rows > rows);
    site.says("table describe upsert", "perhaps with tombstones");
}

#[test]
fn an_erased_key_leaves_the_files_and_a_drop_deletes_them() {
    let dir = scratch_dir();
    let (_node, site, _) = node_with(Options::default(), dir.path());
    site.run("topic create people -p 1 -c thalweg.table.mode=upsert -c thalweg.table.snapshot.retention.ms=0");
    site.write("people", &numbers(0..10));
    await_rows(&site, "people", 10);
    let before = files(dir.path(), ".parquet");
    let tombstone = rdkafka::producer::FutureRecord::<str, str>::to("people").key("3");
    futures::executor::block_on(site.producer(&[]).send(tombstone, None)).unwrap();
    await_rows(&site, "people", 9);

    // The table keeps its files in shape, also without its topic.
    site.run("topic alter people --set thalweg.table.erase.ms=0 --set thalweg.table.mode=none");
    let is_erased = |now: &Vec<String>| *now != before && now.iter().all(|file| !file.contains("deletes"));
    eventually(|| Some(files(dir.path(), ".parquet")).filter(is_erased).ok_or_else(String::new));

    site.run("topic delete people");
    assert_eq!(await_table(&site, "people", |table| table.state == TableState::Detached).size.rows, 9);
    site.run("topic create people -c thalweg.table.mode=upsert");
    site.says("table describe people", "the rows of an earlier topic");
    site.run("topic delete people");
    site.run("table drop people");
    let left = || [".parquet", ".json", ".avro"].map(|ending| files(dir.path(), ending)).concat();
    eventually(|| if left().is_empty() { Ok(()) } else { Err(format!("{:?}", left())) });
}

#[test]
fn a_table_matches_its_restored_topic() {
    if !have("tables", &[PYTHON]) {
        return;
    }
    let (store, dir) = (scratch_dir(), scratch_dir());
    let (_node, site, catalog) = node_with(in_dir(store.path()), dir.path());
    site.run("topic create orders -p 1 -c thalweg.table.mode=append");
    site.run("topic create other");
    site.write("orders", &numbers(0..3));
    await_cut(&site);
    site.run("backup create early");
    site.write("orders", &numbers(3..6));
    await_rows(&site, "orders", 6);

    site.run("topic delete orders");
    site.run("topic restore orders --backup early");
    site.write("orders", &numbers(10..11));
    await_rows(&site, "orders", 4);
    assert_eq!(values_in(&catalog, "orders"), ["0", "1", "2", "10"]);
    site.says("table describe orders", "After a restore");

    site.run("topic delete orders");
    site.says("table describe orders", "The topic was deleted");
    site.run("topic restore other --as orders --backup early");
    site.run("topic alter orders --set thalweg.table.mode=append");
    site.says("table describe orders", "the rows of an earlier topic");
}

#[test]
fn the_catalog_obeys_rules_and_masks() {
    let dir = scratch_dir();
    let options = Options::default()
        .property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .property("allow.everyone.if.no.acl.found", true)
        .property("thalweg.console.masks", "payments:card");
    let (_node, site, catalog) = node_with(options, dir.path());
    site.run("topic create open secret payments dlq.any -c thalweg.table.mode=append");
    ["open", "secret"].into_iter().for_each(|name| _ = await_rows(&site, name, 0));
    site.says("table describe payments", "the console masks fields");
    site.says("table describe dlq.any", "the console masks fields");
    site.run("acl grant ANONYMOUS --topic secret --operation describe");

    let answer = |path: &str| get(&catalog, &format!("/v1/namespaces/{path}")).unwrap();
    eventually(|| Some(answer("thalweg/tables/secret").0).filter(|status| *status == 403).ok_or_else(String::new));
    assert_eq!(answer("thalweg_errors/tables/secret").0, 403);
    assert_eq!([answer("thalweg/tables/open").0, answer("thalweg/tables/payments").0], [200, 404]);
    assert_eq!(answer("thalweg/tables").1, r#"{"identifiers":[{"name":"open","namespace":["thalweg"]}]}"#);
    site.refuses("table drop secret", "TOPIC_AUTHORIZATION_FAILED");
    assert!(files(dir.path(), ".json").iter().all(|file| !file.contains("payments")));

    site.run("topic alter payments --set thalweg.table.fields=id,cardNumber");
    site.run("topic alter dlq.any --set thalweg.table.fields=id");
    await_rows(&site, "dlq.any", 0);
    site.says("table describe payments", "the console masks fields");
}

#[test]
fn the_masks_of_one_node_hold_for_all() {
    let dir = scratch_dir();
    let masks = |node| Vec::from_iter((node == 3).then(|| "thalweg.console.masks=payments:card".to_owned()));
    let mut cluster = Cluster::start_with::<3>(with_tables(Options::default(), dir.path().display()), masks);
    (1..=3).for_each(|node| cluster.get(node).await_brokers(3));
    let site = Site::at(cluster.get(1).bootstrap());
    cluster.node(3).stop();
    eventually(|| site.try_run("topic create payments -c thalweg.table.mode=append"));
    site.says("table list", "node 3 has not said whether it masks");
    assert_eq!(files(dir.path(), ".json"), Vec::<String>::new());

    cluster.node(3).restart();
    site.says("table list", "masks fields of its topic on node 3");
}

#[test]
fn a_mirror_is_not_decoded_with_the_schemas_of_another_registry() {
    let (store, dir) = (scratch_dir(), scratch_dir());
    let ((_east, east), (_west, west, _)) = (one_with(Options::default()), node_with(in_dir(store.path()), dir.path()));
    east.run("topic create orders");
    east.write("orders", &numbers(0..3));
    west.mirror(&east);
    west.await_equal(&east, "orders", 0);
    west.run("topic alter orders --set thalweg.table.mode=append --set thalweg.table.values=schema");
    west.says("table list", "does not copy the schemas");

    west.run("link promote east");
    west.run("link delete east");
    west.run("topic create later -c thalweg.table.mode=append");
    await_rows(&west, "later", 0);
    assert_eq!(await_table(&west, "orders", |_| true).state, TableState::Blocked);

    await_cut(&west);
    west.run("topic restore orders --as restored");
    west.says("table describe restored", "does not copy the schemas");

    west.run("topic alter orders --set thalweg.table.values=bytes");
    await_rows(&west, "orders", 3);
    west.run("topic alter restored --set thalweg.table.trust.registry=true");
    await_rows(&west, "restored", 3);
}

#[test]
fn a_restore_brings_the_records_from_before_a_tables_beginning() {
    let (store, dir) = (scratch_dir(), scratch_dir());
    let (_node, site, _) = node_with(in_dir(store.path()), dir.path());
    site.run("topic create orders -p 1");
    site.write("orders", &numbers(0..10));
    await_cut(&site);
    site.run("backup create all");
    site.run("topic trim orders --before 6");
    site.run("topic alter orders --set thalweg.table.mode=append");
    await_rows(&site, "orders", 4);

    site.run("topic delete orders");
    site.run("topic restore orders --backup all");
    site.run("topic alter orders --set thalweg.table.mode=append");
    await_rows(&site, "orders", 10);
}

#[test]
fn a_restore_adds_the_records_that_compaction_had_removed_before_a_tables_beginning() {
    let (store, dir) = (scratch_dir(), scratch_dir());
    let (_node, site, _) = node_with(in_dir(store.path()).property("log.cleaner.backoff.ms", 100), dir.path());
    site.run("topic create orders -p 1 -c cleanup.policy=compact -c min.compaction.lag.ms=3600000");
    site.run("produce orders -K : a:0 b:1 c:2 d:3");
    await_cut(&site);
    site.run("backup create all");
    site.run("produce orders -K : b:4 d:5");
    site.run("topic alter orders --set min.compaction.lag.ms=0 --set max.compaction.lag.ms=1");
    becomes(4, || site.read("orders", 0).len());
    site.run("topic alter orders --set thalweg.table.mode=append");
    await_rows(&site, "orders", 4);

    site.run("topic delete orders");
    site.run("topic restore orders --backup all");
    site.run("topic alter orders --set thalweg.table.mode=append");
    site.says("table describe orders", "The table added 2 rows");
    await_rows(&site, "orders", 4);
}

#[test]
fn a_second_restore_keeps_only_the_expired_rows_that_its_history_shares() {
    if !have("tables", &[PYTHON]) {
        return;
    }
    let (store, dir) = (scratch_dir(), scratch_dir());
    let (_node, site, catalog) = node_with(in_dir(store.path()), dir.path());
    let restore = |backup: &str| {
        site.run("topic delete orders");
        site.run(&format!("topic restore orders --backup {backup}"));
    };
    site.run("topic create orders -p 1 -c thalweg.table.mode=append");
    site.write("orders", &numbers(0..2));
    await_cut(&site);
    site.run("backup create early");
    site.write("orders", &numbers(2..6));
    await_rows(&site, "orders", 6);
    site.run("topic trim orders --before 5");
    site.run("backup create late");

    restore("early");
    site.write("orders", &numbers(12..19));
    await_rows(&site, "orders", 9);

    restore("late");
    assert_eq!(await_rows(&site, "orders", 3).missed_offsets, 3);
    assert_eq!(values_in(&catalog, "orders"), ["0", "1", "5"]);
}

#[test]
fn transactions_that_were_open_in_a_backup_follow_each_restore() {
    let (store, dir) = (scratch_dir(), scratch_dir());
    let (_node, site, _) = node_with(in_dir(store.path()), dir.path());
    let modes = ["append", "upsert"];
    let restore = |backup: &str, rows: u64| {
        for topic in modes {
            site.run(&format!("topic delete {topic}"));
            site.run(&format!("topic restore {topic} --backup {backup}"));
            await_rows(&site, topic, rows);
        }
    };
    for mode in modes {
        site.run(&format!("topic create {mode} -p 1 -c thalweg.table.mode={mode}"));
        site.write(mode, &numbers(0..1));
    }

    let producers = ["one", "two", "three"].map(|id| (id, site.transactional(id)));
    for (id, producer) in &producers {
        transact(producer, &modes, id, None).unwrap();
    }
    await_cut(&site);
    site.run("backup create open");
    for (_, producer) in &producers {
        producer.commit_transaction(PATIENCE).unwrap();
    }
    modes.into_iter().for_each(|topic| _ = await_rows(&site, topic, 4));
    site.run("backup create committed");

    restore("open", 1);
    restore("committed", 4);
}

#[test]
fn a_topic_from_another_clusters_backup_is_not_decoded_with_this_registry() {
    let (store, dir) = (scratch_dir(), scratch_dir());
    let (_first, first) = one_with(in_dir(store.path()));
    first.run("topic create orders -p 1");
    first.write("orders", &numbers(0..3));
    await_cut(&first);
    first.run("backup create one");

    let (_second, second, _) = node_with(in_dir(store.path()), dir.path());
    let info: serde_json::Value = serde_json::from_str(&first.run("cluster info --json")).unwrap();
    second.run(&format!("topic restore orders --backup one --cluster={}", info["cluster_id"].as_str().unwrap()));
    second.run("topic alter orders --set thalweg.table.mode=append --set thalweg.table.values=schema");
    second.says("table describe orders", "another cluster's records");
}

#[test]
fn a_restore_of_the_topics_end_removes_no_row() {
    let (store, dir) = (scratch_dir(), scratch_dir());
    let (_node, site, _) = node_with(in_dir(store.path()), dir.path());
    site.run("topic create orders -p 1");
    site.write("orders", &numbers(0..5));
    site.run("topic trim orders --before 2");
    site.run("topic alter orders --set thalweg.table.mode=append");
    await_rows(&site, "orders", 3);
    await_cut(&site);
    site.run("backup create all");
    site.run("topic add-partitions orders --to 2");

    site.run("topic delete orders");
    site.run("topic restore orders --backup all");
    site.write("orders", &numbers(10..11));
    let table = await_rows(&site, "orders", 4);
    assert!(table.events.iter().all(|event| !event.text.contains("removed 3")), "{table:?}");
}

#[test]
fn a_mode_needs_a_place_for_tables() {
    let (_node, site) = one_with(Options::default());
    site.refuses("topic create orders -c thalweg.table.mode=append", "set thalweg.tables.url");
}

#[test]
fn a_table_shows_a_schema_of_another_topic_only_if_its_user_may_read_it() {
    let dir = scratch_dir();
    let options = Options::default()
        .with_registry()
        .property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .property("allow.everyone.if.no.acl.found", true);
    let (node, site, _) = node_with(options, dir.path());
    let schema = dir.path().join("deal.avsc");
    std::fs::write(&schema, r#"{"type":"record","name":"Deal","fields":[{"name":"price","type":"long"}]}"#).unwrap();
    let registry = format!("--registry http://{}", node.registry());
    site.run(&format!("schema register secret-value {} {registry}", schema.display()));
    site.run("acl grant ANONYMOUS --topic secret --operation all");

    let write = |topic: &str| {
        let record = rdkafka::producer::FutureRecord::<str, [u8]>::to(topic).payload(&[0, 0, 0, 0, 1, 2]);
        futures::executor::block_on(site.producer(&[]).send(record, None)).unwrap();
    };
    site.run("topic create secret mine -p 1 -c thalweg.table.mode=append -c thalweg.table.values=schema");
    ["secret", "mine"].into_iter().for_each(write);
    await_rows(&site, "secret", 1);
    assert_eq!(await_table(&site, "mine", |table| table.size.errors == 1).size.rows, 0);

    site.run("acl grant thalweg-tables --topic secret --operation describe");
    write("mine");
    await_rows(&site, "mine", 1);
}
