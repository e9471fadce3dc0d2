//! Audits of the store, and the uploads of compacted topics.

use thalweg_testkit::{ObjectStore, Server, StoreFault, scratch_dir};

use super::*;

/// A partition with 256 KiB to upload gets an object of its own.
const SMALL_OBJECTS: &str = "thalweg.remote.memory.bytes=33554432";
const FREQUENT_AUDITS: &str = "thalweg.remote.audit.interval.ms=1000";
const MENDED: &str = "thalweg_remote_mended_segments_total";
const UNREADABLE: &str = "thalweg_remote_unreadable_segments";
const SENT_BYTES: &str = "thalweg_remote_transferred_bytes_total{operation=\"put\"}";
const SECRET: &str = "to be erased";
/// Every write seals a segment, and every sealed segment starts a compaction.
const EAGER: &str = "--set segment.ms=1 --set min.cleanable.dirty.ratio=0";

fn put(site: &Site, topic: &str, key: &str, value: Option<&str>) {
    let record = FutureRecord { payload: value, ..FutureRecord::to(topic).partition(0).key(key) };
    futures::executor::block_on(site.producer(&[]).send(record, PATIENCE)).unwrap();
}

/// Writes 100 kB under each of this many keys.
fn load(site: &Site, topic: &str, keys: usize) {
    let producer = site.producer(&[]);
    for key in numbers(0..keys) {
        let value = key.clone() + &".".repeat(100_000);
        let record = FutureRecord::to(topic).partition(0).key(&key).payload(&value);
        futures::executor::block_on(producer.send(record, PATIENCE)).unwrap();
    }
}

/// Seals segments until compaction has removed the value. A tombstone's is empty.
fn await_erasure(site: &Site, topic: &str, value: &str) {
    becomes(false, || {
        put(site, topic, "pulse", Some("seals a segment"));
        site.read(topic, 0).iter().any(|served| served == value)
    });
}

/// The topic's values in a backup that is made now.
fn backed_up(site: &Site, topic: &str) -> Vec<String> {
    site.run(&format!("backup create {topic}"));
    site.run(&format!("topic restore {topic} --backup {topic} --as {topic}-copy"));
    site.read(&format!("{topic}-copy"), 0)
}

/// A cluster that is restored from a backup that is made now. It does not compact, so it shows the backup as it is.
fn restored(site: &Site, store: &Path) -> (Broker, Site) {
    site.run("backup create last");
    let (node, site) = one_with(in_dir(store).settings(&[NO_CUTS, "log.cleaner.enable=false"]));
    site.run("cluster restore --backup last");
    (node, site)
}

fn size_of(file: &Path) -> u64 {
    file.metadata().map_or(0, |metadata| metadata.len())
}

#[test]
fn vanished_and_damaged_objects_are_uploaded_again() {
    let dir = scratch_dir();
    let (node, site) = one_with(in_dir(dir.path()).settings(&[NO_CUTS, SMALL_OBJECTS, FREQUENT_AUDITS]));
    site.run("topic create orders");
    site.run("topic create quiet");
    load(&site, "orders", 30);
    site.write("quiet", &numbers(0..3));
    site.run("backup create first");

    let mut objects = stored(dir.path(), "objects");
    objects.sort_by_key(|file| size_of(file));
    let [pack, one_block, two_blocks] = objects.try_into().unwrap();
    let mut bytes = std::fs::read(&one_block).unwrap();
    bytes[700] ^= 1;
    std::fs::write(one_block, bytes).unwrap();
    std::fs::remove_file(pack).unwrap();
    std::fs::remove_file(two_blocks).unwrap();

    becomes(3, || node.metric(MENDED));
    node.await_log("the remote store has a problem with earlier backups");
    assert!(backed_up(&site, "orders") == site.read("orders", 0));
    assert_eq!(backed_up(&site, "quiet"), numbers(0..3));
}

#[test]
fn a_lost_last_copy_is_told_until_it_returns() {
    let dir = scratch_dir();
    let (node, site) = one_with(in_dir(dir.path()).settings(&[NO_CUTS]));
    site.run(&format!("topic create archive {TIERED} -c retention.ms=-1"));
    fill(&site, "archive", 0..30);
    await_local_start(&site, "archive", 1);

    let objects = stored(dir.path(), "objects")[0].parent().unwrap().to_owned();
    let away = objects.with_file_name("away");
    std::fs::rename(&objects, &away).unwrap();
    _ = site.try_run("remote check");
    becomes(true, || node.metric(UNREADABLE) > 0);
    let (Ok(status) | Err(status)) = site.try_run("remote status");
    assert!(status.contains("archive-0, between the offsets 0 and"), "{status}");

    std::fs::create_dir_all(&objects).unwrap();
    for file in stored(dir.path(), "away") {
        std::fs::rename(&file, objects.join(file.file_name().unwrap())).unwrap();
    }
    _ = site.try_run("remote check");
    becomes(0, || node.metric(UNREADABLE));
    assert_eq!(site.read("archive", 0), values(0..30));
}

#[test]
fn an_erased_value_is_in_no_later_backup() {
    let dir = scratch_dir();
    let (_node, site) = one_with(in_dir(dir.path()).settings(&[NO_CUTS, SMALL_OBJECTS]));
    for (topic, keys) in [("packed", 1), ("large", 4), ("purged", 4)] {
        site.run(&format!("topic create {topic} -c cleanup.policy=compact"));
        put(&site, topic, "person", Some(SECRET));
        load(&site, topic, keys);
    }
    site.run("backup create first");

    for topic in ["packed", "large"] {
        put(&site, topic, "person", None);
        site.run(&format!("topic alter {topic} --set max.compaction.lag.ms=1"));
        await_erasure(&site, topic, SECRET);
    }
    // This topic has no deadline, but its tombstone is gone before any upload has seen it.
    put(&site, "purged", "person", None);
    site.run(&format!("topic alter purged {EAGER} --set delete.retention.ms=0"));
    await_erasure(&site, "purged", "");

    let (_other, other) = restored(&site, dir.path());
    for topic in ["packed", "large", "purged"] {
        let values = other.read(topic, 0);
        assert!(values[0].starts_with("0...") && !values.contains(&SECRET.to_owned()), "{topic}");
    }
}

/// Node 1 erases a value and stops. The other nodes' cleaners pause for an hour. Returns the store with a later backup.
/// With a long `segment_ms`, the value is in every replica's active segment.
fn back_up_after_erasure_and_election(is_uploaded_before: bool, segment_ms: u32) -> tempfile::TempDir {
    let dir = scratch_dir();
    let options = in_dir(dir.path()).cores(1).settings(&[NO_CUTS, "default.replication.factor=3"]);
    let slow_cleaner = |id| Vec::from_iter((id != 1).then(|| "log.cleaner.backoff.ms=3600000".to_owned()));
    let mut cluster = Cluster::start_with::<3>(options, slow_cleaner);
    cluster.nodes.iter().for_each(|node| node.await_brokers(3));
    let site = Site::at(&cluster.bootstrap());
    let lag = "-c min.compaction.lag.ms=3600000";
    site.run(&format!("topic create people -c cleanup.policy=compact -c segment.ms={segment_ms} {lag}"));
    site.run("topic alter people --set max.compaction.lag.ms=3600000");
    eventually(|| site.try_run("elect people --to 1"));
    becomes(Some(vec![1]), || site.leaders("people"));

    put(&site, "people", "person", Some(SECRET));
    put(&site, "people", "person", Some("later"));
    put(&site, "people", "pulse", Some("seals a segment"));
    if is_uploaded_before {
        load(&site, "people", 25);
        site.run("backup create earlier");
    }

    site.run("topic alter people --set min.compaction.lag.ms=0 --set max.compaction.lag.ms=1");
    becomes(false, || site.read("people", 0).iter().any(|served| served == SECRET));
    cluster.node(1).stop();
    eventually(|| site.try_run("backup create later"));
    dir
}

#[test]
fn a_successor_erases_before_its_first_upload() {
    let store = back_up_after_erasure_and_election(false, 1);

    let has_secret = |bytes: Vec<u8>| bytes.windows(SECRET.len()).any(|text| text == SECRET.as_bytes());
    let objects = stored(store.path(), "objects");
    assert!(!objects.is_empty());
    assert!(!objects.iter().filter_map(|object| std::fs::read(object).ok()).any(has_secret));
}

#[test]
fn a_successor_erases_what_its_predecessor_has_uploaded() {
    let store = back_up_after_erasure_and_election(true, 1);

    let (_node, site) = one_with(in_dir(store.path()).settings(&[NO_CUTS, "log.cleaner.enable=false"]));
    site.run("cluster restore --backup later");
    assert_eq!(site.read("people", 0)[0], "later");
}

#[test]
fn a_successor_erases_a_value_in_its_active_segment() {
    let store = back_up_after_erasure_and_election(true, 3_600_000);

    let (_node, site) = one_with(in_dir(store.path()).settings(&[NO_CUTS, "log.cleaner.enable=false"]));
    site.run("cluster restore --backup later");
    assert_eq!(site.read("people", 0)[0], "later");
}

#[test]
fn small_writes_to_a_large_table_upload_little() {
    let dir = scratch_dir();
    let (_node, site) = one_with(in_dir(dir.path()).settings(&[NO_CUTS, SMALL_OBJECTS]));
    site.run("topic create table -c cleanup.policy=compact");
    load(&site, "table", 10);
    site.run("backup create first");
    let before = stored(dir.path(), "objects");

    // Without a deadline, even a change among the old records is only appended.
    let rounds = [("pulse", "--set max.compaction.lag.ms=1"), ("3", "--set max.compaction.lag.ms=9223372036854775807")];
    for (key, deadline) in rounds {
        site.run(&format!("topic alter table {EAGER} {deadline}"));
        put(&site, "table", key, Some(SECRET));
        put(&site, "table", key, Some("later"));
        await_erasure(&site, "table", SECRET);
        site.run(&format!("backup create after-{key}"));
    }

    let added = stored(dir.path(), "objects").into_iter().filter(|file| !before.contains(file));
    let added_bytes: u64 = added.map(|file| size_of(&file)).sum();
    assert!(added_bytes < 100_000, "{added_bytes}");
    assert!(backed_up(&site, "table").contains(&"later".to_owned()));
}

#[test]
fn an_erasure_uploads_a_small_part_of_its_table() {
    let dir = scratch_dir();
    let (_node, site) = one_with(in_dir(dir.path()).settings(&[NO_CUTS]));
    site.run("topic create table -c cleanup.policy=compact -c max.compaction.lag.ms=1");
    put(&site, "table", "person", Some(SECRET));
    load(&site, "table", 30);
    site.run("backup create first");
    let before = stored(dir.path(), "objects");

    put(&site, "table", "person", Some("later"));
    await_erasure(&site, "table", SECRET);
    site.run("backup create second");
    let added = stored(dir.path(), "objects").into_iter().filter(|file| !before.contains(file));
    let added_bytes: u64 = added.map(|file| size_of(&file)).sum();
    assert!((100_000..1_500_000).contains(&added_bytes), "{added_bytes}");
}

/// The table's uploads outlast one hold on its compaction.
#[test]
#[ignore = "long form: .ci/full remote"]
fn a_table_with_writes_crosses_a_narrow_link_once() {
    let Some(store) = ObjectStore::start(Server::Minio) else { return };
    let (node, site) = one_with(store.configure(options()).settings(&[NO_CUTS, "thalweg.remote.timeout.ms=120000"]));
    site.run("topic create table -c cleanup.policy=compact -c max.compaction.lag.ms=1");
    put(&site, "table", "person", Some(SECRET));
    load(&site, "table", 7);
    site.run("backup create first");

    load(&site, "table", 7);
    put(&site, "table", "person", Some("later"));
    await_erasure(&site, "table", SECRET);

    let sent_before = node.metric(SENT_BYTES);
    store.set_fault(StoreFault::Narrow { bytes_per_second: 24_000 });
    std::thread::scope(|scope| {
        let backup = scope.spawn(|| site.run("backup create slow"));
        for _ in (0..200).take_while(|_| !backup.is_finished()) {
            put(&site, "table", "person", Some("still later"));
            std::thread::sleep(Duration::from_millis(500));
        }
    });
    site.says("backup verify slow", "verified");

    // The table has 700 kB, and the metric follows a moment later.
    becomes(true, || node.metric(SENT_BYTES) - sent_before > 600_000);
    assert!(node.metric(SENT_BYTES) - sent_before < 1_300_000);
}

#[test]
#[ignore = "long form: .ci/full remote"]
fn objects_of_a_withdrawn_key_are_uploaded_with_the_present_one() {
    let dir = scratch_dir();
    let keys = scratch_dir();
    let file = keys.path().join("keys");
    std::fs::write(&file, "a".repeat(64)).unwrap();
    let options = in_dir(dir.path()).settings(&[NO_CUTS, SMALL_OBJECTS, FREQUENT_AUDITS]);
    let (node, site) = one_with(options.property("thalweg.remote.key.file", file.display()));
    site.run("topic create orders");
    load(&site, "orders", 5);
    site.run("backup create first");

    std::fs::write(&file, "b".repeat(64)).unwrap();
    becomes(1, || node.metric(MENDED));
    assert!(backed_up(&site, "orders") == site.read("orders", 0));
}

#[test]
#[ignore = "long form: .ci/full remote"]
fn a_long_list_is_mended_after_the_loss_of_its_objects_and_pages() {
    let dir = scratch_dir();
    let (mut node, site) = one_with(in_dir(dir.path()).settings(&[NO_CUTS]));
    site.run("topic create long -c remote.storage.enable=true -c internal.segment.bytes=4000 -c retention.ms=-1");
    fill(&site, "long", 0..1400);
    site.run("backup create first");
    becomes(true, || node.metric("thalweg_remote_segments") > 300);

    for step in [2, 1] {
        node.stop();
        stored(dir.path(), "objects").iter().step_by(step).for_each(|file| std::fs::remove_file(file).unwrap());
        node.restart();
        // A backup that is made before the audit has finished is kept with its faults.
        eventually(|| {
            let created = site.try_run(&format!("backup create step-{step}"));
            created.inspect_err(|_| drop(site.try_run(&format!("backup delete step-{step}"))))
        });
        site.says(&format!("backup verify step-{step}"), "verified");
    }
    assert!(backed_up(&site, "long") == values(0..1400));
}

#[test]
#[ignore = "long form: .ci/full remote"]
fn a_backup_after_an_unclean_election_has_the_served_records() {
    let dir = scratch_dir();
    let (mut cluster, site) = three_with(in_dir(dir.path()).settings(&[SMALL_OBJECTS]));
    site.run("topic create table -c cleanup.policy=compact -c segment.bytes=1048576");
    load(&site, "table", 8);
    (0..2).for_each(|_| await_cut(&site));
    eventually(|| site.try_run("cluster health"));
    let known = stored(dir.path(), "objects");

    cluster.node(1).stop();
    becomes(false, || {
        load(&site, "table", 8);
        await_cut(&site);
        known.iter().any(|file| file.exists())
    });
    cluster.node(2).kill9();
    cluster.node(3).kill9();

    cluster.node(1).spawn();
    let site = Site::at(cluster.get(1).bootstrap());
    for subject in ["--metadata", "table:0 --without-store"] {
        eventually(|| site.try_run(&format!("cluster recover {subject} --keep 1 --execute")));
        cluster.node(1).await_ready().unwrap();
    }
    let served = site.read("table", 0);
    assert_eq!(served.len(), 8);
    // The reading has created the offsets' topic, with replicas on the lost nodes.
    for node in [2, 3] {
        cluster.node(node).restart();
    }
    eventually(|| site.try_run("cluster health"));
    assert!(backed_up(&site, "table") == served);
}
