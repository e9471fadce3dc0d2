//! A second recovery keeps a replica from before the first one, while the store has the history in between.

use std::fs;
use std::path::Path;

use thalweg_testkit::scratch_dir;

use super::recovery::{PLAIN, create_on};
use super::*;

const SHARED: Range<usize> = 0..4;
const GIVEN_UP: Range<usize> = 100..160;

/// Node 4 has the last copy of the given-up records, and runs again after `meanwhile`. The store has `later` records in
/// their place.
fn recover_twice(later: usize, meanwhile: impl FnOnce(&Site, &Path)) {
    let store = scratch_dir();
    let options = in_dir(store.path()).settings(&[NO_CUTS]).cores(1).property("default.replication.factor", 3);
    let mut cluster = Cluster::start::<5>(options);
    let site = Site::at(cluster.node(1).bootstrap());
    create_on(&site, "orders", "4,5,3", PLAIN);
    eventually(|| site.try_run("cluster health"));
    fill(&site, "orders", SHARED);
    site.run("backup create shared");

    cluster.node(3).stop();
    fill(&site, "orders", GIVEN_UP);
    cluster.node(4).stop();
    cluster.node(5).stop();
    cluster.node(3).spawn();
    eventually(|| site.try_run("cluster recover orders:0 --keep 3 --execute"));
    fill(&site, "orders", 200..200 + later);

    meanwhile(&site, &cluster.node(4).data_dir().join("orders-0"));
    site.run("backup create later");
    let stored = site.read("orders", 0);
    cluster.node(3).kill9();
    cluster.node(4).spawn();
    eventually(|| site.try_run("cluster recover orders:0 --keep 4 --execute"));
    assert_eq!(site.read("orders", 0), stored);

    let last = values(GIVEN_UP).pop().unwrap();
    assert!(has_text(&cluster.node(4).data_dir().join("quarantine"), &last));
}

fn has_text(path: &Path, text: &str) -> bool {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().any(|entry| has_text(&entry.path(), text)),
        Err(_) => fs::read(path).is_ok_and(|content| String::from_utf8_lossy(&content).contains(text)),
    }
}

#[test]
#[ignore = "long form: .ci/full remote"]
fn a_replica_that_is_longer_than_the_later_history_gives_way_to_it() {
    recover_twice(8, |_, _| {});
}

#[test]
#[ignore = "long form: .ci/full remote"]
fn the_later_historys_log_start_deletes_no_given_up_record() {
    recover_twice(80, |site, _| drop(site.run("topic trim orders:0 --before 72")));
}

#[test]
#[ignore = "long form: .ci/full remote"]
fn the_given_up_records_after_a_damaged_one_stay() {
    recover_twice(80, |_, replica| {
        let segment = replica.join("00000000000000000000.log");
        let mut content = fs::read(&segment).unwrap();
        content[10_000] ^= 1;
        fs::write(&segment, content).unwrap();
    });
}
