//! An object is deleted soon only after a committed decision, and cuts are kept for a day.

use std::process::Command;

use thalweg_testkit::{ObjectStore, Server, StoreFault, scratch_dir};

use super::*;

const UNNAMED: &str = "thalweg_remote_unnamed_objects";
const DELETE_UNNAMED: &str = "config set broker default thalweg.remote.unnamed.retention.ms=0";

/// Returns the objects that the store has gained.
fn tier(site: &Site, root: &Path, topic: &str, range: Range<usize>) -> Vec<PathBuf> {
    let earlier = stored(root, "objects");
    fill(site, topic, range.clone());
    await_local_start(site, topic, range.end as i64 - 25);

    // A directory store writes each object under a temporary name first.
    let is_added = |object: &PathBuf| object.file_name().unwrap().len() == 32 && !earlier.contains(object);
    let added: Vec<_> = stored(root, "objects").into_iter().filter(is_added).collect();
    assert!(!added.is_empty());
    added
}

fn count_existing(files: &[PathBuf]) -> usize {
    files.iter().filter(|file| file.exists()).count()
}

fn await_signs(root: &Path, count: usize) {
    for _ in 0..count {
        let earlier = stored(root, "signs").into_iter().max();
        becomes(true, || stored(root, "signs").into_iter().max() > earlier);
    }
}

#[test]
fn an_older_copy_of_the_drive_deletes_nothing_until_it_claims_the_folder() {
    let dir = scratch_dir();
    let options = in_dir(dir.path()).cores(1).settings(&[NO_CUTS, "thalweg.wal.file.bytes=8388608"]);
    let (mut original, site) = one_with(options.clone());
    site.run(&format!("topic create orders {TIERED} -c retention.ms=-1"));
    let common = tier(&site, dir.path(), "orders", 0..60);

    let mut copy = Broker::prepare(options);
    original.stop();
    assert!(Command::new("cp").arg("-a").arg(original.data_dir()).arg(copy.dir()).status().unwrap().success());
    original.restart();
    let later = tier(&site, dir.path(), "orders", 60..120);
    await_signs(dir.path(), 2);

    let head_bytes = || stored(dir.path(), "heads").iter().filter_map(|head| Some(head.metadata().ok()?.len())).max();
    let head_bytes_before = head_bytes();
    copy.restart();
    let copied = Site::at(copy.bootstrap());
    copied.run("topic trim orders:0 --before 30");
    copied.refuses("backup create stale", "newer sign of life");
    copied.says("remote status", "newer sign of life");
    site.says("remote status", "another copy of this cluster");
    assert_eq!(site.read("orders", 0), values(0..120));
    assert_eq!(count_existing(&common), common.len());
    assert!(head_bytes() >= head_bytes_before, "the copy has overwritten the original's head");

    original.kill9();
    copied.says("remote claim", "has claimed");
    becomes(true, || copy.metric(UNNAMED) >= later.len() as u64);
    copied.says("remote status", "named by nothing");
    copied.run("backup create claimed");
    assert_eq!(count_existing(&later), later.len());

    copied.run(DELETE_UNNAMED);
    copied.says("remote status", "thalweg remote expire-unnamed");
    assert_eq!(count_existing(&later), later.len());

    copied.run("remote expire-unnamed");
    becomes(0, || count_existing(&later));
    assert_eq!(copied.read("orders", 0), values(30..60));
}

#[test]
fn a_restore_stops_at_a_cut_from_the_time_of_two_copies() {
    const PLAN: &str = "topic restore orders --as again --dry-run";
    let dir = scratch_dir();
    // Each copy writes one sign of life, so neither falls behind.
    let settings = ["thalweg.wal.file.bytes=8388608", "thalweg.remote.upload.interval.ms=60000"];
    let options = in_dir(dir.path()).cores(1).settings(&settings);
    let (mut original, site) = one_with(options.clone());
    site.run("topic create orders");
    site.run("backup create alone");
    assert!(!site.says(PLAN, "again").contains("two copies"));

    let mut copy = Broker::prepare(options);
    original.stop();
    assert!(Command::new("cp").arg("-a").arg(original.data_dir()).arg(copy.dir()).status().unwrap().success());
    original.restart();
    copy.restart();

    let attempts = std::cell::Cell::new(0);
    becomes(true, || {
        attempts.update(|count| count + 1);
        let _ = site.try_run(&format!("backup create beside-{}", attempts.get()));
        site.try_run(PLAN).is_ok_and(|plan| plan.contains("two copies of the cluster wrote cuts"))
    });
    site.refuses("topic restore orders --as again", "`--accept removed-records`");
}

#[test]
fn the_last_cut_of_a_deleted_topic_stays_until_it_expires() {
    let dir = scratch_dir();
    let (_node, site) = one_with(in_dir(dir.path()).cores(1).settings(&["thalweg.remote.cut.retention.ms=86400000"]));
    site.run("topic create orders");
    site.write("orders", &numbers(0..10));
    await_cut(&site);
    site.run("topic delete orders");

    await_cut(&site);
    let mut seen = std::collections::BTreeSet::new();
    let first_later = stored(dir.path(), "cuts").into_iter().max().unwrap();
    // Thinning has passed the deletion once a later cut is gone.
    becomes(true, || {
        seen.extend(stored(dir.path(), "cuts").into_iter().filter(|cut| cut.file_name().unwrap().len() == 15));
        seen.iter().any(|cut| *cut >= first_later && !cut.exists())
    });
    site.run("topic restore orders");
    assert_eq!(site.read("orders", 0), numbers(0..10));

    let objects = stored(dir.path(), "objects");
    site.run("topic delete orders");
    site.run("config set broker default thalweg.remote.cut.retention.ms=1000");
    becomes(true, || count_existing(&objects) < objects.len());
    becomes(true, || site.try_run("topic restore orders --dry-run").is_err());
}

#[test]
#[ignore = "long form: .ci/full remote"]
fn the_last_cut_before_a_claim_stays() {
    let dir = scratch_dir();
    let options = in_dir(dir.path()).cores(1).settings(&["thalweg.remote.cut.retention.ms=86400000"]);
    let (mut original, site) = one_with(options.clone());
    site.run("topic create orders");
    // An earlier copy would take a folder of its own.
    await_signs(dir.path(), 1);

    let mut copy = Broker::prepare(options);
    original.stop();
    assert!(Command::new("cp").arg("-a").arg(original.data_dir()).arg(copy.dir()).status().unwrap().success());
    original.restart();
    for number in 0..6 {
        site.write("orders", &numbers(number..number + 1));
        await_cut(&site);
    }
    original.kill9();
    let cuts = || stored(dir.path(), "cuts").into_iter().filter(|cut| cut.file_name().unwrap().len() == 15);
    let last = cuts().max().unwrap();

    copy.restart();
    let copied = Site::at(copy.bootstrap());
    copied.write("orders", &numbers(10..20));
    copied.says("remote claim", "has claimed");
    // The slot of the last cut grows to four seconds, and so includes earlier ones.
    (0..40).for_each(|_| await_cut(&copied));
    assert!(last.exists());
}

#[test]
fn cuts_go_on_during_a_listing() {
    let Some(store) = ObjectStore::start(Server::Minio) else { return };
    store.set_fault(StoreFault::HangsObjectListings);
    let (_node, site) = one_with(store.configure(options()).cores(1).settings(&["thalweg.remote.timeout.ms=600000"]));
    site.run("topic create orders");
    site.write("orders", &numbers(0..3));

    // The collector is still listing, so it drops none of them.
    becomes(true, || stored(&store.root(), "cuts").len() > 5);
}

#[test]
#[ignore = "long form: .ci/full remote"]
fn an_offline_partition_keeps_its_objects_while_others_go() {
    let dir = scratch_dir();
    let (mut cluster, site) = three_with(in_dir(dir.path()).settings(&[NO_CUTS]));
    site.run(DELETE_UNNAMED);
    site.run(&format!("topic create lonely -r 1 {TIERED} -c retention.ms=-1"));
    site.run(&format!("topic create orders {TIERED} -c retention.ms=-1"));
    let kept = tier(&site, dir.path(), "lonely", 0..60);

    let node = site.leaders("lonely").unwrap()[0];
    cluster.node(node).stop();
    let released = tier(&site, dir.path(), "orders", 0..60);
    site.run("topic delete orders");
    becomes(0, || count_existing(&released));

    assert_eq!(count_existing(&kept), kept.len());
    cluster.node(node).restart();
    becomes(values(0..60), || site.read("lonely", 0));
}

#[test]
#[ignore = "long form: .ci/full remote"]
fn a_backup_releases_its_objects_and_a_missing_one_is_told() {
    let dir = scratch_dir();
    let (mut node, site) = one_with(in_dir(dir.path()).cores(1).settings(&[NO_CUTS]));
    site.run(&format!("topic create orders {TIERED} -c retention.ms=-1"));
    let objects = tier(&site, dir.path(), "orders", 0..60);
    site.run("backup create monday");
    site.run("topic delete orders");

    std::fs::remove_file(&objects[0]).unwrap();
    node.restart();
    site.says("remote status", "the store lacks 1 of the objects");
    assert_eq!(count_existing(&objects), objects.len() - 1);

    site.run("backup delete monday");
    becomes(0, || count_existing(&objects));
}

#[test]
#[ignore = "long form: .ci/full remote"]
fn a_hold_outlasts_its_forgotten_source_and_ends_with_its_topic() {
    let dir = scratch_dir();
    let options = in_dir(dir.path()).cores(1).settings(&[NO_CUTS]);
    let (mut source_node, source) = one_with(options.clone());
    source.run(DELETE_UNNAMED);
    source.run(&format!("topic create orders {TIERED} -c retention.ms=-1"));
    let objects = tier(&source, dir.path(), "orders", 0..60);
    source.run("backup create monday");

    let (_node, site) = one_with(options);
    site.run("cluster restore");
    source.run("topic delete orders");
    source.run("backup delete monday");
    becomes(0, || stored(dir.path(), "cuts").len());
    await_signs(dir.path(), 4);

    let folder = objects[0].ancestors().nth(2).unwrap();
    let forget = format!("remote forget {}", folder.file_name().unwrap().display());
    site.refuses(&forget, "may be running");
    source_node.stop();
    site.says(&format!("{forget} --force"), "objects will stay");
    assert_eq!(site.read("orders", 0), values(0..60));

    site.run("topic delete orders");
    becomes(false, || folder.join("cluster").exists());
    assert_eq!(count_existing(&objects), 0);
}
