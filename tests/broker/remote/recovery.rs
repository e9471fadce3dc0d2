//! A recovered partition continues from the store.

use std::fs;

use rdkafka::producer::Producer as _;
use thalweg_messages::admin::{AdminReply, AdminRequest};
use thalweg_messages::remote::{StoreReply, StoreRequest};
use thalweg_testkit::scratch_dir;

use super::*;
use crate::cluster::moves::maintenance::ask;
use crate::links::site::{send, transact};

pub(super) const PLAIN: &str = "-c cleanup.policy=delete";
const RECOVER: &str = "cluster recover archive:0 --keep 3";

pub(super) fn create_on(site: &Site, topic: &str, replicas: &str, settings: &str) {
    site.run(&format!("topic create {topic} {settings} -c retention.ms=-1"));
    move_to(site, topic, replicas);
}

fn move_to(site: &Site, topic: &str, replicas: &str) {
    eventually(|| site.try_run(&format!("reassign start --topic {topic} --replicas {replicas}")));
    becomes(replicas.split(',').count(), || {
        let metadata = site.producer(&[]).client().fetch_metadata(Some(topic), PATIENCE);
        metadata.unwrap().topics()[0].partitions().first().map_or(0, |partition| partition.replicas().len())
    });
}

/// Waits until the store could give the partition this end, and returns the end that it has.
fn await_stored(site: &Site, topic: &str, least: i64) -> i64 {
    let request = StoreRequest::Stored { partitions: vec![(topic.to_owned(), 0)], with_offsets: false };
    let request = AdminRequest::Store(Box::new(request));
    let address = site.bootstrap.split(',').next().unwrap();
    eventually(|| {
        let reply = ask(address, &request);
        if let AdminReply::Store(reply) = &reply
            && let StoreReply::Stored(stored) = &**reply
            && let Some(stored) = stored.iter().find(|stored| stored.end_offset >= least)
        {
            return Ok(stored.end_offset);
        }
        Err(format!("{reply:?}"))
    })
}

fn recover_archive(site: &Site) {
    site.says(RECOVER, "the remote store has the records");
    if let Err(refusal) = site.try_run(&format!("{RECOVER} --execute")) {
        assert!(refusal.contains("the recovery has begun"), "{refusal}");
    }
}

fn restart_empty(node: &mut Broker) {
    node.kill9();
    fs::remove_dir_all(node.data_dir()).unwrap();
    node.restart();
}

/// Later topics get no replica on that node.
fn stop_third(cluster: &mut Cluster) {
    cluster.node(3).kill9();
    for node in [1, 2] {
        cluster.get(node).await_log("a node is down node=3");
    }
}

/// A cluster whose tiered topic `archive` has lost its only replica. The store has its 100 records.
fn with_lost_archive(store: &Path) -> (Cluster, Site) {
    let (mut cluster, site) = three_with(in_dir(store));
    create_on(&site, "archive", "3", TIERED);
    fill(&site, "archive", 0..100);
    await_local_start(&site, "archive", 60);
    await_stored(&site, "archive", 100);

    restart_empty(cluster.node(3));
    site.says(RECOVER, "the remote store has the records of archive:0 from offset 0 up to 100");
    (cluster, site)
}

/// Restarts a single node without its checkpoints and write-ahead logs, and without these directories.
fn accept_loss_of(node: &mut Broker, directories: &[&str]) {
    node.stop();
    for name in directories.iter().chain(&["thalweg"]) {
        fs::remove_dir_all(node.data_dir().join(name)).unwrap();
    }
    assert!(node.command().arg("--accept-data-loss").output().unwrap().status.success());
    node.restart();
}

#[test]
fn a_partition_without_any_replica_continues_from_the_store() {
    let store = scratch_dir();
    let (mut cluster, site) = with_lost_archive(store.path());
    recover_archive(&site);
    fill(&site, "archive", 100..140);

    // The records outlast the cuts from before the recovery, and a crash.
    (0..3).for_each(|_| await_cut(&site));
    cluster.node(3).kill9();
    cluster.node(3).restart();
    assert_eq!(site.read("archive", 0), values(0..140));
}

/// Leaves the sign of life of another copy of the cluster in the store.
fn leave_sign(store: &Path, label: &str) {
    let mark = stored(store, "").into_iter().find(|file| file.ends_with("cluster")).unwrap();
    let signs = mark.with_file_name("signs");
    fs::create_dir_all(&signs).unwrap();
    fs::write(signs.join(format!("000000000000001-{label}")), "node 1").unwrap();
}

/// That copy is ahead of this cluster.
fn claim_beside_copy(site: &Site, store: &Path) {
    leave_sign(store, "0-1000-0123456789abcdef0123456789abcdef");
    site.says("remote claim", "has claimed");
}

#[test]
fn a_recovery_takes_no_records_from_before_a_claim() {
    let store = scratch_dir();
    let (_cluster, site) = with_lost_archive(store.path());
    claim_beside_copy(&site, store.path());

    site.says(RECOVER, "this recovery cannot take them");
    site.refuses(&format!("{RECOVER} --execute"), "`--accept removed-records`");
    site.refuses(&format!("{RECOVER} --execute --accept removed-records"), "waits for the remote store");
    site.says("remote status", "may be those of another copy of this cluster");
}

#[test]
fn a_copy_that_is_behind_cannot_be_claimed_away_before_a_recovery() {
    let store = scratch_dir();
    let (_cluster, site) = with_lost_archive(store.path());
    leave_sign(store.path(), "of-a-copy");

    site.refuses("remote claim", "archive-0 has no leader");
    eventually(|| site.try_run(&format!("{RECOVER} --execute")));
    eventually(|| site.try_run("remote claim"));
}

#[test]
fn a_recovery_takes_the_head_that_a_leader_has_written_after_a_claim() {
    let store = scratch_dir();
    let (mut cluster, site) = three_with(in_dir(store.path()).settings(&[NO_CUTS]));
    create_on(&site, "archive", "3", TIERED);
    fill(&site, "archive", 0..100);
    await_local_start(&site, "archive", 60);
    await_stored(&site, "archive", 78);

    claim_beside_copy(&site, store.path());
    let has_claim = |head: &PathBuf| head.file_name().unwrap().to_string_lossy().split('-').count() == 4;
    becomes(true, || stored(store.path(), "heads").iter().any(has_claim));

    restart_empty(cluster.node(3));
    recover_archive(&site);
    assert_eq!(site.read("archive", 0)[..78], values(0..78));
}

#[test]
fn a_replica_that_is_added_after_a_recovery_hides_the_aborted_records() {
    let store = scratch_dir();
    let (mut cluster, site) = three_with(in_dir(store.path()).settings(&[NO_CUTS]));
    create_on(&site, "archive", "3", TIERED);

    // The marker of this transaction never reaches the store, and neither does the recovery's.
    let producer = site.transactional("unfinished");
    transact(&producer, &["archive"], "aborted", None).unwrap();
    fill(&site, "archive", 0..100);
    producer.abort_transaction(PATIENCE).unwrap();
    // A stop writes the records into segments, which are then due for their upload.
    cluster.node(3).stop();
    cluster.node(3).restart();
    await_stored(&site, "archive", 79);

    restart_empty(cluster.node(3));
    recover_archive(&site);
    becomes(false, || site.read("archive", 0).is_empty());
    let recovered = site.read("archive", 0);
    assert_eq!(recovered[..78], values(0..78));

    eventually(|| site.try_run("reassign start --topic archive --replicas 1"));
    becomes(Some(vec![1]), || site.leaders("archive"));
    assert_eq!(site.read("archive", 0), recovered);
}

#[test]
fn a_replica_that_begins_between_a_record_and_its_uploaded_abort_gets_the_transaction_index() {
    let store = scratch_dir();
    let (mut cluster, site) = three_with(in_dir(store.path()).settings(&[NO_CUTS]));
    create_on(&site, "archive", "3", PLAIN);

    let producer = site.transactional("unfinished");
    transact(&producer, &["archive"], "committed", Some(true)).unwrap();
    transact(&producer, &["archive"], "aborted", None).unwrap();
    site.run("backup create nightly");
    restart_empty(cluster.node(3));
    recover_archive(&site);

    // Tiering puts the marker into the list, and deletes nothing here.
    site.run("topic alter archive --set remote.storage.enable=true --set internal.segment.bytes=20000");
    fill(&site, "archive", 0..60);
    await_stored(&site, "archive", 10);
    eventually(|| site.try_run("reassign start --topic archive --replicas 1"));
    becomes(Some(vec![1]), || site.leaders("archive"));

    cluster.get(1).await_log("installing shipped segments");
    assert_eq!(site.read("archive", 0), [vec!["committed".to_owned()], values(0..60)].concat());
}

#[test]
fn a_rebuilt_transaction_index_has_the_aborts_of_records_that_only_the_store_has() {
    let store = scratch_dir();
    let (mut cluster, site) = three_with(in_dir(store.path()).settings(&[NO_CUTS]));
    create_on(&site, "archive", "3", &format!("{PLAIN} -c internal.segment.bytes=20000"));

    let producer = site.transactional("unfinished");
    transact(&producer, &["archive"], "committed", Some(true)).unwrap();
    transact(&producer, &["archive"], "aborted", None).unwrap();
    site.run("backup create nightly");
    restart_empty(cluster.node(3));
    recover_archive(&site);

    // These records seal the segment with the recovery's abort marker, which nothing uploads.
    becomes(4, || lookup(&site, "archive", LATEST).0);
    fill(&site, "archive", 0..60);
    cluster.node(3).stop();

    let files = fs::read_dir(cluster.node(3).data_dir().join("archive-0")).unwrap().map(|file| file.unwrap().path());
    let indexes: Vec<_> = files.filter(|file| file.extension().is_some_and(|suffix| suffix == "txnindex")).collect();
    assert_eq!(indexes.len(), 1);
    fs::remove_file(&indexes[0]).unwrap();

    cluster.node(3).restart();
    assert_eq!(site.read("archive", 0), [vec!["committed".to_owned()], values(0..60)].concat());
}

#[test]
fn a_recovery_decides_each_unfinished_transaction_whole() {
    let store = scratch_dir();
    let (mut cluster, site) = three_with(in_dir(store.path()).settings(&[NO_CUTS]));
    create_on(&site, "archive", "3", "-c internal.segment.bytes=20000");

    let [bank, failing, late] = ["bank", "failing", "late"].map(|id| site.transactional(id));
    transact(&bank, &["archive"], "debit", None).unwrap();
    transact(&failing, &["archive"], "aborted", None).unwrap();
    send(&bank, "archive", 0, "credit").unwrap();
    transact(&late, &["archive"], "late", None).unwrap();

    // These records are dated 1970, so the first marker rolls a segment. The active one is not uploaded.
    fill(&site, "archive", 0..30);
    bank.commit_transaction(PATIENCE).unwrap();
    late.commit_transaction(PATIENCE).unwrap();
    failing.abort_transaction(PATIENCE).unwrap();
    becomes(37, || lookup(&site, "archive", LATEST).0);
    site.run("topic alter archive --set remote.storage.enable=true");
    assert_eq!(await_stored(&site, "archive", 34), 34, "the store has all records and no marker");

    restart_empty(cluster.node(3));
    recover_archive(&site);
    // The leader ends the aborted transaction after the partition has opened.
    becomes(37, || lookup(&site, "archive", LATEST).0);
    becomes(33, || site.read("archive", 0).len());
    assert_eq!(site.read("archive", 0)[..3], ["debit", "credit", "late"]);
}

#[test]
fn a_recovery_from_a_head_writes_the_marker_of_an_earlier_commit() {
    let store = scratch_dir();
    let (mut cluster, site) = three_with(in_dir(store.path()).settings(&[NO_CUTS]));
    create_on(&site, "archive", "3", "-c internal.segment.bytes=20000");

    // These records are dated 1970, so the marker rolls a segment. The active one is not uploaded.
    let bank = site.transactional("bank");
    transact(&bank, &["archive"], "debit", None).unwrap();
    fill(&site, "archive", 0..30);
    bank.commit_transaction(PATIENCE).unwrap();
    becomes(32, || lookup(&site, "archive", LATEST).0);
    site.run("topic alter archive --set remote.storage.enable=true");
    assert_eq!(await_stored(&site, "archive", 31), 31, "the store has all records and no marker");

    restart_empty(cluster.node(3));
    recover_archive(&site);
    becomes(32, || lookup(&site, "archive", LATEST).0);
    assert_eq!(site.read("archive", 0), [vec!["debit".to_owned()], values(0..30)].concat());
}

#[test]
fn a_recovery_aborts_an_open_transaction_whose_first_record_is_trimmed() {
    let store = scratch_dir();
    let (mut cluster, site) = three_with(in_dir(store.path()).settings(&[NO_CUTS]));
    create_on(&site, "archive", "3", PLAIN);

    let producer = site.transactional("unfinished");
    transact(&producer, &["archive"], "trimmed", None).unwrap();
    send(&producer, "archive", 0, "aborted").unwrap();
    fill(&site, "archive", 0..1);
    site.run("topic trim archive:0 --before 1");
    site.run("backup create nightly");

    restart_empty(cluster.node(3));
    recover_archive(&site);
    becomes(values(0..1), || site.read("archive", 0));
}

#[test]
fn an_accepted_loss_continues_from_the_store_without_cuts() {
    let store = scratch_dir();
    let (mut node, site) = one_with(in_dir(store.path()).settings(&[NO_CUTS]));
    site.run(&format!("topic create unlisted gone {TIERED} -c retention.ms=-1"));
    fill(&site, "unlisted", 0..100);
    await_local_start(&site, "unlisted", 60);
    // Only the active segment, of at most 22 records, is never uploaded.
    await_stored(&site, "unlisted", 78);

    // The marker of this transaction never reaches the store.
    let producer = site.transactional("unfinished");
    transact(&producer, &["gone"], "aborted", None).unwrap();
    fill(&site, "gone", 0..100);
    producer.abort_transaction(PATIENCE).unwrap();
    let stored_count = await_stored(&site, "gone", 79) as usize - 1;

    accept_loss_of(&mut node, &["gone-0"]);
    assert_eq!(site.read("unlisted", 0), values(0..100));
    becomes(false, || site.read("gone", 0).is_empty());
    let served = site.read("gone", 0);
    assert_eq!(served, values(0..served.len().max(stored_count)));
}

#[test]
fn an_accepted_loss_takes_the_records_before_its_first_file_from_the_store() {
    let store = scratch_dir();
    let (mut node, site) = one_with(in_dir(store.path()));
    site.run("topic create plain -c retention.ms=-1");
    fill(&site, "plain", 0..30);
    await_cut(&site);
    accept_loss_of(&mut node, &["plain-0"]);

    // The drive has only these.
    fill(&site, "plain", 30..35);
    await_cut(&site);
    accept_loss_of(&mut node, &[]);
    assert_eq!(site.read("plain", 0), values(0..35));
}

#[test]
fn a_recovery_from_a_stale_node_shows_what_only_a_cut_has() {
    let store = scratch_dir();
    let settings = ["offsets.topic.num.partitions=1", "thalweg.remote.cut.retention.ms=86400000"];
    let (mut cluster, site) = three_with(in_dir(store.path()).settings(&settings));
    site.run("topic create orders");
    site.write("orders", &numbers(0..5));
    site.commit("billing", "orders", 1);
    await_cut(&site);
    eventually(|| site.try_run("cluster health"));

    stop_third(&mut cluster);
    site.commit("billing", "orders", 4);
    eventually(|| site.try_run("topic add-partitions orders --to 2"));
    eventually(|| site.try_run("group reset-offsets billing --topic orders:1 --to-earliest --execute"));
    eventually(|| site.try_run("topic create late --replication-factor 2"));
    // A partial backup stays, and keeps its name.
    let mut names = 0..;
    eventually(|| site.try_run(&format!("backup create try-{}", names.next().unwrap())));
    for lost in [1, 2] {
        cluster.node(lost).kill9();
    }

    cluster.node(3).spawn();
    let kept = Site::at(cluster.node(3).bootstrap());
    let preview = kept.says("cluster recover --metadata", "the remote store has topics that node 3 lacks");
    let restorable: Vec<_> = preview.lines().filter(|line| line.contains("`thalweg topic restore ")).collect();
    let is_listed = |topic, ending| restorable.iter().any(|line| line.starts_with(topic) && line.ends_with(ending));
    assert!(restorable.len() == 2 && is_listed("late", "Z`") && is_listed("orders", "--as NAME`"), "{preview}");
    eventually(|| kept.try_run("cluster recover --metadata --keep 3 --execute"));

    // The fork of a group's topic can lower its offsets, so that is recovered first.
    eventually(|| kept.try_run("cluster recover orders:0 --keep 3 --execute"));
    let recover = "cluster recover __consumer_offsets:0 --keep 3";
    assert!(!kept.says(recover, "billing,orders,0,4").contains("billing,orders,1"));
    kept.refuses(&format!("{recover} --execute"), "`--accept missing-offsets`");
    kept.says(&format!("{recover} --execute --accept missing-offsets"), "billing,orders,0,4");
}

#[test]
fn a_recovery_from_a_node_that_missed_the_first_groups_prints_their_offsets() {
    let store = scratch_dir();
    let settings = [
        "offsets.topic.num.partitions=1",
        "offsets.topic.replication.factor=2",
        "share.coordinator.state.topic.num.partitions=1",
        "share.coordinator.state.topic.replication.factor=2",
    ];
    let (mut cluster, site) = three_with(in_dir(store.path()).settings(&settings));
    site.run("topic create orders");
    site.write("orders", &numbers(0..5));
    await_cut(&site);
    eventually(|| site.try_run("cluster health"));

    stop_third(&mut cluster);
    site.commit("billing", "orders", 4);
    eventually(|| site.try_run("topic add-partitions orders --to 2"));
    eventually(|| site.try_run("group reset-offsets billing --topic orders:1 --to-earliest --execute"));
    eventually(|| site.try_run("group reset-offsets jobs --topic orders --to-offset 2 --share --execute"));
    let mut names = 0..;
    eventually(|| site.try_run(&format!("backup create try-{}", names.next().unwrap())));
    for lost in [1, 2] {
        cluster.node(lost).kill9();
    }

    cluster.node(3).spawn();
    let kept = Site::at(cluster.node(3).bootstrap());
    let recover = "cluster recover --metadata --keep 3";
    let preview = kept.says(recover, "billing,orders,0,4");
    assert!(preview.contains("jobs,orders,0,2") && preview.contains("has no groups"), "{preview}");
    kept.refuses(&format!("{recover} --execute"), "`--accept missing-offsets`");
    let report = kept.says(&format!("{recover} --execute --accept missing-offsets"), "billing,orders,0,4");
    assert!(!report.contains(",orders,1,"), "{report}");

    let way_back = report.split('`').find_map(|part| part.strip_prefix("thalweg topic restore orders")).unwrap();
    let restore = format!("topic restore orders{way_back}");
    eventually(|| kept.try_run("cluster recover orders:0 --keep 3 --execute"));
    for replaced in [1, 2] {
        restart_empty(cluster.node(replaced));
    }

    let offsets = store.path().join("offsets.csv");
    fs::write(&offsets, report.lines().find(|line| line.starts_with("billing,")).unwrap()).unwrap();
    eventually(|| kept.try_run(&format!("group reset-offsets billing --from-file {} --execute", offsets.display())));
    kept.says("group lag billing", "lag 1");
    eventually(|| kept.try_run(&restore));
    assert_eq!(kept.read("NAME", 1), Vec::<String>::new());
}

#[test]
#[ignore = "long form: .ci/full remote"]
fn a_recovery_of_the_metadata_shows_a_tiered_topic_that_no_cut_has() {
    let store = scratch_dir();
    let (mut cluster, site) = three_with(in_dir(store.path()).settings(&[NO_CUTS]));
    site.run(&format!("topic create known {TIERED} -c retention.ms=-1"));
    fill(&site, "known", 0..60);
    await_stored(&site, "known", 1);
    eventually(|| site.try_run("cluster health"));

    stop_third(&mut cluster);
    eventually(|| site.try_run(&format!("topic create late --replication-factor 2 {TIERED} -c retention.ms=-1")));
    fill(&site, "late", 0..60);
    await_stored(&site, "late", 1);
    for lost in [1, 2] {
        cluster.node(lost).kill9();
    }

    cluster.node(3).spawn();
    let preview = Site::at(cluster.node(3).bootstrap()).says("cluster recover --metadata", "topics that node 3 lacks");
    assert_eq!(preview.matches("none, unless an earlier cut").count(), 1, "{preview}");
}

#[test]
#[ignore = "long form: .ci/full remote"]
fn a_recovery_finds_an_earlier_cut_and_can_give_up_a_restored_topics_seed() {
    let store = scratch_dir();
    let options = in_dir(store.path()).settings(&["thalweg.remote.cut.retention.ms=86400000"]);
    let (mut cluster, site) = three_with(options);
    create_on(&site, "plain", "3", PLAIN);
    fill(&site, "plain", 0..20);
    await_cut(&site);
    site.run("topic restore plain --as copy");
    eventually(|| site.try_run("reassign start --topic copy --replicas 3"));

    restart_empty(cluster.node(3));
    for is_backed_up in [false, true] {
        eventually(|| site.try_run(&format!("config set topic plain thalweg.backup.enable={is_backed_up}")));
        await_cut(&site);
    }
    site.says("remote status", "plain-0 is stale and empty");

    site.says("cluster recover plain:0 --keep 3", "has the records of plain:0 from offset 0 up to 20");
    eventually(|| site.try_run("cluster recover copy:0 --keep 3 --execute --without-store"));
    fill(&site, "copy", 20..25);
    assert_eq!(site.read("copy", 0), values(20..25));
}

#[test]
#[ignore = "long form: .ci/full remote"]
fn an_unclean_election_leaves_the_groups_offsets_to_the_operator() {
    let store = scratch_dir();
    let settings = ["offsets.topic.num.partitions=1", "unclean.leader.election.enable=true"];
    let (mut cluster, site) = three_with(in_dir(store.path()).settings(&settings));
    site.run("topic create orders");
    site.write("orders", &numbers(0..5));
    site.commit("billing", "orders", 1);
    await_cut(&site);
    eventually(|| site.try_run("cluster health"));

    cluster.node(3).stop();
    site.commit("billing", "orders", 4);
    eventually(|| site.try_run("backup create whole"));
    for lost in [1, 2] {
        cluster.node(lost).kill9();
    }

    cluster.node(3).spawn();
    let kept = Site::at(cluster.node(3).bootstrap());
    eventually(|| kept.try_run("cluster recover --metadata --keep 3 --execute"));

    cluster.get(3).await_log("a cut may have later offsets");
    kept.says("cluster recover __consumer_offsets:0 --keep 3", "billing,orders,0,4");
    kept.refuses("cluster recover __consumer_offsets:0 --keep 3 --execute", "`--accept missing-offsets`");
}

#[test]
#[ignore = "long form: .ci/full remote"]
fn a_recovery_of_the_log_that_lists_a_share_group_prints_its_offsets() {
    let store = scratch_dir();
    let settings = [
        "offsets.topic.num.partitions=1",
        "offsets.topic.replication.factor=1",
        "share.coordinator.state.topic.num.partitions=1",
    ];
    let (mut cluster, site) = three_with(in_dir(store.path()).settings(&settings));
    site.run("topic create tasks");
    fill(&site, "tasks", 0..10);
    eventually(|| site.try_run("group reset-offsets jobs --topic tasks --to-offset 4 --share --execute"));
    move_to(&site, "__consumer_offsets", "3");
    await_cut(&site);

    restart_empty(cluster.node(3));
    let recover = "cluster recover __consumer_offsets:0 --keep 3";
    let preview = site.says(recover, "jobs,tasks,0,4");
    assert!(preview.contains("--share --from-file"), "{preview}");
    site.refuses(&format!("{recover} --execute"), "`--accept missing-offsets`");
}

#[test]
#[ignore = "long form: .ci/full remote"]
fn an_unclean_election_takes_what_its_replica_lacks_from_the_store() {
    let store = scratch_dir();
    let (mut cluster, site) = three_with(in_dir(store.path()).settings(&["unclean.leader.election.enable=true"]));
    let topics = [("tiered", TIERED), ("plain", PLAIN), ("table", "-c cleanup.policy=compact")];
    // The table's keys differ, so that compaction keeps all of its records.
    let write =
        |topic, range| if topic == "table" { site.write(topic, &values(range)) } else { fill(&site, topic, range) };
    for (topic, settings) in topics {
        site.run(&format!("topic create {topic} {settings} -c retention.ms=-1"));
        write(topic, 0..40);
    }
    eventually(|| site.try_run("cluster health"));

    cluster.node(3).stop();
    for (topic, _) in topics {
        write(topic, 40..100);
        await_stored(&site, topic, 100);
    }
    for lost in [1, 2] {
        cluster.node(lost).kill9();
    }

    cluster.node(3).spawn();
    let kept = Site::at(cluster.node(3).bootstrap());
    eventually(|| kept.try_run("cluster recover --metadata --keep 3 --execute"));
    for (topic, _) in topics {
        assert_eq!(kept.read(topic, 0), values(0..100), "{topic}");
    }

    // The rebuilt replicas have the store's records too.
    for lost in [1, 2] {
        cluster.node(lost).restart();
    }
    eventually(|| kept.try_run("cluster health"));
    cluster.node(3).stop();
    for (topic, _) in topics {
        write(topic, 100..110);
        assert_eq!(site.read(topic, 0), values(0..110), "{topic}");
    }
}

#[test]
#[ignore = "long form: .ci/full remote"]
fn a_recovery_waits_for_a_store_that_is_away_unless_the_operator_gives_it_up() {
    for gives_up in [false, true] {
        let store = scratch_dir();
        let (mut cluster, site) = with_lost_archive(store.path());
        let mark = stored(store.path(), "").into_iter().find(|file| file.ends_with("cluster")).unwrap();
        fs::rename(&mark, mark.with_extension("away")).unwrap();

        site.says(RECOVER, "the records in the remote store are unknown");
        site.refuses(&format!("{RECOVER} --execute"), "waits for the remote store");
        cluster.node(3).restart();
        site.says("remote status", "recovered partitions wait for the store");
        assert!(site.try_run("cluster health").is_err());

        if gives_up {
            eventually(|| site.try_run(&format!("{RECOVER} --execute --without-store")));
        } else {
            fs::rename(mark.with_extension("away"), &mark).unwrap();
        }
        fill(&site, "archive", 100..110);
        assert_eq!(site.read("archive", 0), values(if gives_up { 100..110 } else { 0..110 }));
    }
}
