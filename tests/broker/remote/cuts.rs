//! A cut is one moment, and is whole or says what it lacks (ADR 0055, ADR 0080).

use std::sync::atomic::{AtomicBool, Ordering};

use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::client::DefaultClientContext;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer as _};
use rdkafka::producer::Producer as _;
use thalweg_testkit::{FailingDrive, have, scratch_dir};

use super::*;
use crate::links::site::{send, transact};

const STALE_PARTITIONS: &str = "thalweg_remote_stale_partitions";

fn create_on(site: &Site, name: &str, replicas: &[i32]) {
    let admin: AdminClient<DefaultClientContext> = site.config(&[]).create().unwrap();
    let assignment = [replicas];
    let topic = NewTopic::new(name, 1, TopicReplication::Variable(&assignment)).set("min.insync.replicas", "1");
    futures::executor::block_on(admin.create_topics([&topic], &AdminOptions::new())).unwrap().remove(0).unwrap();
}

/// Writes batches of 200 kB.
fn load(site: &Site, topic: &str, batches: usize) {
    let producer = site.producer(&[]);
    for _ in 0..batches {
        send(&producer, topic, 0, &".".repeat(100_000)).unwrap();
    }
}

fn restore_backup(store: &Path) -> (Broker, Site) {
    let (node, site) = one_with(in_dir(store));
    site.run("cluster restore --backup nightly");
    (node, site)
}

#[test]
fn records_that_are_trimmed_during_the_uploads_are_processed_or_restored() {
    let dir = scratch_dir();
    let slow = [NO_CUTS, "remote.log.manager.copy.max.bytes.per.second=1000000"];
    let (_old_node, old) = one_with(in_dir(dir.path()).settings(&slow));
    old.run("topic create steps results busy other");
    load(&old, "busy", 8);
    load(&old, "other", 8);

    let producer = old.producer(&[]);
    let process = |step: i64| {
        send(&producer, "steps", 0, "input").unwrap();
        send(&producer, "results", 0, "output").unwrap();
        old.commit("app", "steps", step);
        old.run(&format!("topic trim steps:0 --before {step}"));
    };
    fill(&old, "steps", 0..100);
    process(1);

    let is_running = AtomicBool::new(true);
    std::thread::scope(|scope| {
        scope.spawn(|| (2..).take_while(|_| is_running.load(Ordering::SeqCst)).for_each(process));
        let outcome = old.try_run("backup create nightly");
        is_running.store(false, Ordering::SeqCst);
        outcome.unwrap();
    });

    let (_node, site) = restore_backup(dir.path());
    let committed = site.committed("app", "steps").unwrap();
    assert!(lookup(&site, "steps", EARLIEST).0 <= committed);
    assert!(committed <= lookup(&site, "results", LATEST).0);
}

#[test]
fn a_topic_that_is_only_tiered_ends_at_the_cut() {
    let dir = scratch_dir();
    let (_old_node, old) = one_with(in_dir(dir.path()));
    old.run(&format!("topic create debits {TIERED} -c thalweg.backup.enable=false"));
    old.run("topic create credits");

    let producer = old.transactional("bank");
    transact(&producer, &["debits", "credits"], "first", Some(true)).unwrap();
    transact(&producer, &["debits", "credits"], "open", None).unwrap();
    old.commit("app", "debits", 1);
    old.run("backup create nightly");

    let (_node, site) = restore_backup(dir.path());
    assert_eq!([site.read("debits", 0), site.read("credits", 0)], [["first"], ["first"]]);
    assert_eq!(site.committed("app", "debits"), Some(1));
}

#[test]
fn a_topic_that_ends_before_the_cut_keeps_an_abort_that_spans_its_end() {
    let dir = scratch_dir();
    let (_old_node, old) = one_with(in_dir(dir.path()).settings(&[NO_CUTS]));
    old.run("topic create frozen -c remote.storage.enable=true -c internal.segment.bytes=20000 -c retention.ms=-1");

    // The backup ends where the open transaction begins, and so before the abort's marker.
    let [failing, slow] = ["failing", "slow"].map(|id| old.transactional(id));
    transact(&failing, &["frozen"], "committed", Some(true)).unwrap();
    transact(&failing, &["frozen"], "aborted", None).unwrap();
    transact(&slow, &["frozen"], "open", None).unwrap();
    failing.abort_transaction(PATIENCE).unwrap();
    becomes(5, || lookup(&old, "frozen", LATEST).0);

    fill(&old, "frozen", 0..30);
    becomes(true, || lookup(&old, "frozen", LATEST_TIERED).0 > 5);
    old.run("topic alter frozen --set remote.log.copy.disable=true");
    old.run("backup create nightly");

    let (_node, site) = one_with(in_dir(dir.path()));
    site.refuses("cluster restore --backup nightly", "without the marker");
    site.run("cluster restore --backup nightly --accept split-transactions");
    assert_eq!(site.read("frozen", 0), ["committed"]);
}

#[test]
fn a_backup_of_mirrors_has_their_links_cut() {
    let dir = scratch_dir();
    let (_source_node, source) = one_with(crate::links::options());
    let (_standby_node, standby) = one_with(in_dir(dir.path()).settings(&[NO_CUTS]));
    source.run("topic create debits credits");

    let producer = source.transactional("bank");
    transact(&producer, &["debits", "credits"], "first", Some(true)).unwrap();
    transact(&producer, &["debits", "credits"], "second", None).unwrap();
    source.commit("app", "debits", 1);
    standby.run(&format!("link create east --from {} --topics .* --bandwidth 400kB", source.bootstrap));
    standby.await_cut();

    // The marker of the credit waits behind these records.
    load(&source, "credits", 150);
    producer.commit_transaction(PATIENCE).unwrap();
    becomes(2, || standby.read("debits", 0).len());
    standby.run("backup create nightly");

    let (_node, site) = restore_backup(dir.path());
    let transfers = |topic| {
        site.write(topic, &["later".to_owned()]);
        site.read(topic, 0).into_iter().filter(|value| value.len() < 100).collect::<Vec<_>>()
    };
    let debits = transfers("debits");
    assert_eq!(debits, transfers("credits"));
    assert!(debits[0] == "first" && debits.last().unwrap() == "later", "{debits:?}");
    assert_eq!(site.committed("app", "debits"), Some(1));
}

/// Stops the mirror of `results` on this node, while the group `billing` goes on in `orders`.
fn stop_results(source: &Site, node: &mut Broker) {
    node.stop();
    source.write("results", &["deleted", "kept"].map(String::from));
    source.run("topic trim results --before 1");
    source.write("orders", &["order".to_owned()]);
    source.commit("billing", "orders", 1);
    node.restart();
}

#[test]
fn a_standbys_cut_is_partial_while_its_link_holds_a_topic_back() {
    let dir = scratch_dir();
    let (_source_node, source) = one_with(crate::links::options());
    let (mut node, standby) = one_with(in_dir(dir.path()));
    source.run("topic create orders results");
    standby.mirror(&source);
    standby.await_cut();

    stop_results(&source, &mut node);
    becomes(Some(1), || standby.committed("billing", "orders"));
    node.await_metric(STALE_PARTITIONS, 1);
}

/// The last site's first cut with the group's offset must be partial, and cuts are whole again once these sites have
/// accepted the gap.
#[track_caller]
fn lacks_results_until_resumed(last_node: &Broker, last: &Site, stopped: &[&Site]) {
    becomes(Some(1), || last.committed("billing", "orders"));
    await_cut(last);
    assert_eq!(last_node.metric(STALE_PARTITIONS), 1);
    last.says("remote status --json", "results-0 is stale");

    for site in stopped {
        site.says("link status", "results-0: stopped");
        site.run("link resume east --topics results");
    }
    last_node.await_metric(STALE_PARTITIONS, 0);
}

#[test]
fn at_the_end_of_a_chain_a_cut_is_partial_as_soon_as_the_first_link_holds_a_topic_back() {
    let dir = scratch_dir();
    let (_first_node, first) = one_with(crate::links::options());
    let (mut middle_node, middle) = one_with(crate::links::options());
    let (last_node, last) = one_with(in_dir(dir.path()));
    first.run("topic create orders results");
    middle.mirror(&first);
    last.mirror(&middle);
    last.await_cut();

    stop_results(&first, &mut middle_node);
    lacks_results_until_resumed(&last_node, &last, &[&middle, &last]);
}

#[test]
fn at_the_end_of_a_chain_a_cut_is_partial_as_soon_as_the_last_link_holds_a_topic_back() {
    let dir = scratch_dir();
    let (_first_node, first) = one_with(crate::links::options());
    let (_middle_node, middle) = one_with(crate::links::options());
    let (mut last_node, last) = one_with(in_dir(dir.path()));
    first.run("topic create orders results");
    middle.mirror(&first);
    last.mirror(&middle);
    last.await_cut();

    last_node.stop();
    first.write("results", &["deleted", "kept"].map(String::from));
    first.write("orders", &["order".to_owned()]);
    first.commit("billing", "orders", 1);
    middle.await_equal(&first, "results", 0);
    first.run("topic trim results --before 1");
    middle.await_equal(&first, "results", 0);
    last_node.restart();
    lacks_results_until_resumed(&last_node, &last, &[&last]);
}

/// A source that gives no cuts, like Apache Kafka.
fn source_without_cuts() -> (Broker, Site) {
    let (node, source) = one_with(crate::links::options().settings(&[
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found=true",
    ]));
    source.run("topic create orders results");
    source.run("acl grant ANONYMOUS --cluster --operation all");
    source.run("acl deny ANONYMOUS --cluster --operation cluster-action");
    (node, source)
}

#[test]
fn a_stopped_mirror_of_a_source_without_cuts_makes_a_cut_partial() {
    let dir = scratch_dir();
    let (_source_node, source) = source_without_cuts();
    let (mut node, standby) = one_with(in_dir(dir.path()));
    standby.mirror(&source);
    source.write("results", &["copied".to_owned()]);
    standby.await_equal(&source, "results", 0);
    assert!(!standby.status().has_cuts);

    node.stop();
    source.write("results", &["deleted".to_owned()]);
    source.run("topic trim results --before 2");
    source.write("orders", &["order".to_owned()]);
    source.commit("billing", "orders", 1);
    node.restart();
    standby.says("link status", "results-0: stopped");

    // The cut still has the records that were copied.
    await_cut(&standby);
    standby.refuses("topic restore results --as saved", "saved-0 is stale: its link has stopped");
    standby.run("topic restore results --as saved --accept stale-partitions");
    assert_eq!(standby.read("saved", 0), ["copied"]);
    lacks_results_until_resumed(&node, &standby, &[&standby]);
}

#[test]
fn a_stopped_mirror_of_a_source_without_cuts_makes_the_next_sites_cut_partial() {
    let dir = scratch_dir();
    let (_first_node, first) = source_without_cuts();
    let (mut middle_node, middle) = one_with(crate::links::options());
    let (last_node, last) = one_with(in_dir(dir.path()));
    middle.mirror(&first);
    last.mirror(&middle);
    last.await_cut();

    stop_results(&first, &mut middle_node);
    middle.says("link status", "results-0: stopped");
    lacks_results_until_resumed(&last_node, &last, &[&middle, &last]);
}

#[test]
fn a_chain_from_a_source_without_cuts_may_split_transactions_at_each_site() {
    let dirs = [scratch_dir(), scratch_dir()];
    let (_first_node, first) = source_without_cuts();
    let (_middle_node, middle) = one_with(in_dir(dirs[0].path()));
    let (_last_node, last) = one_with(in_dir(dirs[1].path()));
    first.run("topic create wide -p 2");
    middle.mirror(&first);
    last.mirror(&middle);
    last.await_cut();

    for site in [&middle, &last] {
        site.says("topic list", "wide");
        // A backup is partial until the links know their lags.
        eventually(|| site.try_run("backup create nightly").inspect_err(|_| _ = site.try_run("backup delete nightly")));
        site.refuses("topic restore wide --as saved", "takes no cuts");
    }
}

#[test]
fn a_backup_of_mirrors_keeps_only_the_positions_that_were_committed_here() {
    let dir = scratch_dir();
    let (_source_node, source) = one_with(crate::links::options());
    let (_standby_node, standby) = one_with(in_dir(dir.path()).settings(&[NO_CUTS]));
    source.run("topic create orders refunds");
    for topic in ["orders", "refunds"] {
        source.write(topic, &numbers(0..5));
        source.commit("app", topic, 5);
    }
    standby.mirror(&source);
    becomes([Some(5); 2], || ["orders", "refunds"].map(|topic| standby.committed("app", topic)));

    // A link commits a cut's offsets after it has stored the cut. A deletion makes that moment last.
    standby.run("group delete app");
    standby.commit("app", "orders", 2);
    let member: BaseConsumer =
        standby.config(&[("group.id", "app"), ("enable.auto.commit", "false")]).create().unwrap();
    member.subscribe(&["orders"]).unwrap();
    becomes(true, || member.poll(Duration::from_millis(200)).is_some_and(|polled| polled.is_ok()));
    member.commit_consumer_state(CommitMode::Sync).unwrap();
    standby.run("backup create nightly");

    let (_node, site) = restore_backup(dir.path());
    assert_eq!(["orders", "refunds"].map(|topic| site.committed("app", topic)), [Some(3), Some(5)]);
}

#[test]
#[ignore = "long form: .ci/full remote"]
fn a_backup_waits_for_a_links_first_cut() {
    let dir = scratch_dir();
    let (_source_node, source) = one_with(crate::links::options());
    let (_standby_node, standby) = one_with(in_dir(dir.path()).settings(&[NO_CUTS]));
    source.run("topic create credits");
    load(&source, "credits", 100);

    // The copy takes 25 s.
    standby.run(&format!("link create east --from {} --topics .* --bandwidth 400kB", source.bootstrap));
    becomes(true, || standby.run("topic list").contains("credits"));
    standby.run("backup create nightly");

    let (_node, site) = restore_backup(dir.path());
    assert_eq!(site.read("credits", 0).len(), 100);
}

#[test]
fn a_restore_of_a_partial_cut_stops_and_offers_the_last_whole_one() {
    let dir = scratch_dir();
    let (mut cluster, old) = three_with(in_dir(dir.path()).settings(&["thalweg.remote.cut.retention.ms=0"]));
    cluster.nodes.iter().for_each(|node| node.await_brokers(3));
    old.run("topic create credits orders");
    create_on(&old, "debits", &[3]);
    create_on(&old, "scratch", &[3]);
    old.run("config set topic scratch thalweg.backup.enable=false");

    let bank = old.transactional("bank");
    let shop = old.transactional("shop");
    transact(&bank, &["debits", "credits"], "first", Some(true)).unwrap();
    transact(&bank, &["debits", "credits"], "second", None).unwrap();
    old.commit_in(&bank, "app", "orders", 0).unwrap();
    transact(&shop, &["scratch", "orders"], "order", None).unwrap();
    await_cut(&old);

    // Both commits lack their markers on this node.
    cluster.node(3).stop();
    bank.commit_transaction(PATIENCE).unwrap();
    shop.commit_transaction(PATIENCE).unwrap();
    becomes((2, 1), || (old.read("credits", 0).len(), old.read("orders", 0).len()));
    await_cut(&old);
    await_cut(&old);
    (1..=2).for_each(|node| cluster.get(node).await_metric(STALE_PARTITIONS, 1));
    old.says("remote status --json", "credits, debits, orders: its transactions may include");
    old.refuses("backup verify", "debits-0 is stale and empty");
    old.run("topic restore orders --as saved");
    assert_eq!(old.read("saved", 0), ["order"]);

    let (_node, site) = one_with(in_dir(dir.path()));
    let refusal = site.try_run("cluster restore --accept-loss").unwrap_err();
    assert!(refusal.contains("`--accept stale-partitions,split-transactions`"), "{refusal}");
    assert!(!site.run("topic list").contains("orders"));

    let (_, offered) = refusal.split_once("`--at ").unwrap();
    site.run(&format!("cluster restore --at {}", offered.split('`').next().unwrap()));
    assert_eq!(["debits", "credits"].map(|topic| site.read(topic, 0)), [["first"], ["first"]]);
    assert_eq!(site.committed("app", "orders"), None);

    cluster.node(3).restart();
    becomes(0, || cluster.get(1).metric(STALE_PARTITIONS));
}

#[test]
fn a_scheduled_backup_with_a_stale_partition_displaces_no_whole_one() {
    let dir = scratch_dir();
    let (mut cluster, site) = three_with(in_dir(dir.path()).settings(&["thalweg.backup.keep=1"]));
    cluster.nodes.iter().for_each(|node| node.await_brokers(3));
    create_on(&site, "orders", &[3]);
    site.write("orders", &numbers(0..3));
    eventually(|| site.try_run("cluster health"));
    await_cut(&site);
    site.run("config set broker default thalweg.backup.interval.ms=86400000");
    let whole = last_scheduled(&site);

    cluster.node(3).stop();
    eventually(|| site.try_run("config set broker default thalweg.backup.interval.ms=1"));
    site.says("remote status --json", "is not whole: orders-0 is stale");
    site.says("backup list", &whole);
}

#[test]
#[ignore = "long form: .ci/full remote"]
fn many_sole_replicas_on_a_hanging_drive_delay_a_cut_once() {
    const PARTITIONS: i32 = 100;
    if !have("hanging-drive", FailingDrive::NEEDS) {
        return;
    }
    let (dir, mounted) = (scratch_dir(), scratch_dir());
    let drive = FailingDrive::mount(mounted.path());
    let options = in_dir(dir.path()).cores(1).settings(&[NO_CUTS, "thalweg.remote.memory.bytes=33554432"]);
    let options = options.settings(&["thalweg.wal.file.bytes=4194304", "thalweg.balance.enable=false"]);
    let on_drive = format!("log.dirs={}", drive.path().join("data").display());
    let cluster = Cluster::start_with::<3>(options, |id| if id == 1 { vec![on_drive.clone()] } else { Vec::new() });
    cluster.nodes.iter().for_each(|node| node.await_brokers(3));

    let site = Site::at(cluster.get(2).bootstrap());
    let producer = site.producer(&[]);
    for topic in (0..PARTITIONS).map(|number| format!("sole-{number}")) {
        create_on(&site, &topic, &[1]);
        send(&producer, &topic, 0, &".".repeat(150_000)).unwrap();
    }

    let _hang = drive.hang();
    cluster.get(1).await_metric("thalweg_metadata_leader", 0);
    site.run("config set broker default thalweg.remote.upload.interval.ms=500");
    site.says("remote status --json", &format!("hangs, and holds up {}", drive.path().display()));
}

#[test]
#[ignore = "long form: .ci/full remote"]
fn a_partition_is_fresh_while_a_lost_replica_is_rebuilt() {
    let dir = scratch_dir();
    let options = in_dir(dir.path()).cores(1).property("thalweg.recovery.bytes.per.second", 1 << 20);
    let mut cluster = Cluster::start::<4>(options);
    cluster.nodes.iter().for_each(|node| node.await_brokers(4));
    let site = Site::at(cluster.get(1).bootstrap());
    create_on(&site, "orders", &[1, 2, 3]);
    load(&site, "orders", 400);
    await_cut(&site);

    cluster.node(3).kill9();
    eventually(|| site.try_run("reassign start --topic orders --replicas 1,2,4 --no-wait"));
    load(&site, "orders", 1);
    site.run("backup create nightly");

    let metadata = site.producer(&[]).client().fetch_metadata(Some("orders"), PATIENCE).unwrap();
    assert_eq!(metadata.topics()[0].partitions()[0].replicas().len(), 4, "the backup has waited for the replica");
}

#[test]
fn a_node_without_the_stores_settings_reports_a_problem_and_the_cuts_age() {
    let dir = scratch_dir();
    let (mut node, site) = one_with(in_dir(dir.path()));
    site.run(&format!("topic create archive {TIERED}"));
    await_cut(&site);
    await_cut(&site);

    node.stop();
    *node.options_mut() = crate::links::options();
    node.restart();

    node.await_metric("thalweg_remote_problems", 1);
    let (_, metrics) = node.admin_get("/metrics").unwrap();
    assert!(metrics.contains("\nthalweg_remote_cut_age_seconds "), "{metrics}");
}

#[test]
#[ignore = "long form: .ci/full remote"]
fn one_nodes_file_does_not_end_the_cuts() {
    let dir = scratch_dir();
    let (mut cluster, site) = three_with(in_dir(dir.path()));
    await_cut(&site);
    await_cut(&site);

    // Node 3 lags behind the controller's log, so it cannot be elected.
    cluster.node(3).stop();
    eventually(|| site.try_run("topic create orders -r 1"));
    for node in [1, 2] {
        cluster.node(node).stop();
        let options = cluster.node(node).options_mut();
        *options = options.clone().settings(&[NO_CUTS]);
    }
    for node in [1, 3] {
        cluster.node(node).spawn();
    }

    let site = Site::at(cluster.get(1).bootstrap());
    site.says("remote status", "unlike node 3");
    let (_, metrics) = cluster.get(3).admin_get("/metrics").unwrap();
    assert!(metrics.contains("\nthalweg_remote_cut_age_seconds "), "{metrics}");
    assert!(!stored(dir.path(), "cuts").is_empty());
}

#[test]
fn cuts_end_only_when_every_node_has_answered() {
    let dir = scratch_dir();
    let (mut cluster, site) = three_with(in_dir(dir.path()));
    await_cut(&site);
    await_cut(&site);

    for node in [1, 2, 3] {
        cluster.node(node).stop();
        let options = cluster.node(node).options_mut();
        *options = options.clone().settings(&[NO_CUTS]);
    }
    for node in [1, 2] {
        cluster.node(node).spawn();
    }

    let site = Site::at(cluster.get(1).bootstrap());
    site.says("remote status", "the value of node 3 is unknown");
    assert!(!stored(dir.path(), "cuts").is_empty());

    cluster.node(3).spawn();
    eventually(|| {
        let (_, metrics) = cluster.get(1).admin_get("/metrics").unwrap();
        if metrics.contains("\nthalweg_remote_cut_age_seconds ") { Err("the cuts go on".to_owned()) } else { Ok(()) }
    });
    becomes(0, || stored(dir.path(), "cuts").len());

    // Like a cut from before an upgrade, that of a backup has no noted interval.
    cluster.node(3).stop();
    eventually(|| site.try_run("backup create late"));
    site.says("remote status", "the newest cuts stay");
    assert!(!stored(dir.path(), "cuts").is_empty());
}
