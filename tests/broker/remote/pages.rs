//! Long lists of remote segments, which are kept in pages.

mod flat;

use std::time::Instant;

use rdkafka::producer::Producer as _;
use thalweg_testkit::scratch_dir;

use super::*;
use crate::links::site::transact;

const MAX_TIMESTAMP: i64 = -3;
const BLOCK_BYTES: u64 = 4096;
/// A list of 200 segments is larger.
const FOLDED_MAX_BYTES: u64 = 16_000;
const FOLD_TIME_MAX: Duration = Duration::from_secs(600);

/// A page is an object without parts.
fn page_count(store: &Path) -> usize {
    let objects = stored(store, "objects").into_iter().filter_map(|path| std::fs::read(path).ok());
    objects.filter(|bytes| bytes.last_chunk::<40>().is_some_and(|trailer| trailer[..4] == [0; 4])).count()
}

fn newest_cut_bytes(site: &Site, store: &Path) -> u64 {
    await_cut(site);
    eventually(|| {
        let cuts = stored(store, "cuts").into_iter();
        let newest = cuts.filter(|path| path.file_name().is_some_and(|name| name.len() == 15)).max().ok_or("no cut")?;
        newest.metadata().map(|file| file.len()).map_err(|error| error.to_string())
    })
}

/// A node of one core writes it as it stops.
///
/// The size leaves out the metadata log's last, incomplete block. Each cut adds to that log, so the block has any
/// length, and can exceed the rest of the checkpoint.
fn checkpoint_bytes(node: &mut Broker) -> u64 {
    node.stop();
    let size_of = |file: &str| node.data_dir().join(file).metadata().unwrap().len();
    let fragment_bytes = size_of("__cluster_metadata-0/00000000000000000000.log") % BLOCK_BYTES;
    let size_bytes = size_of("thalweg/core-0/checkpoint") - fragment_bytes;
    node.restart();
    size_bytes
}

/// Whether a head has a short list that ends at this offset.
fn has_folded_head(store: &Path, end: i64) -> bool {
    let mut heads = stored(store, "heads").into_iter().filter_map(|path| std::fs::read(path).ok());
    heads.any(|head| (head.len() as u64) < FOLDED_MAX_BYTES && head.windows(8).any(|field| field == end.to_le_bytes()))
}

/// On a busy machine, the flat list holds an unoptimised core until the other nodes elect another controller.
fn restore_through_elections(site: &Site) {
    let restore = || site.try_run("topic restore long --backup flat --timeout 300");
    let Err(error) = restore() else { return };

    assert!(error.contains("thalweg remote status"), "{error}");
    let describe = || site.try_run("topic describe long");
    // The first restore can finish while another one waits.
    eventually(|| describe().or_else(|_| restore()).or_else(|error| describe().map_err(|_| error)));
}

/// Makes the topic `long` out of a flat list, and waits until that is folded.
fn restore_flat(site: &Site, store: &Path, count: i64) {
    await_cut(site);
    let cut = stored(store, "cuts").pop().unwrap();
    flat::write_backup(cut.ancestors().nth(2).unwrap(), count);

    // Unoptimised, one cut of a million flat segments takes several of these tests' intervals, and leaves the fold no time.
    site.run("config set broker default thalweg.remote.upload.interval.ms=3600000");
    restore_through_elections(site);
    let deadline = Instant::now() + FOLD_TIME_MAX;
    while !has_folded_head(store, count) {
        assert!(Instant::now() < deadline, "the list is not folded");
        std::thread::sleep(Duration::from_millis(200));
    }

    site.run("backup delete flat --timeout 300");
    site.run("config unset broker default thalweg.remote.upload.interval.ms");
    becomes(true, || newest_cut_bytes(site, store) < FOLDED_MAX_BYTES);
}

#[track_caller]
fn assert_flat_is_readable(site: &Site, count: i64) {
    for offset in [0, count / 2, count - flat::RECORD_EVERY] {
        assert_eq!(lookup(site, "long", offset).0, offset);
        assert_eq!(site.run(&format!("consume long --from {offset} -n 1")).trim(), offset.to_string());
    }
}

#[test]
fn reads_retention_and_a_restore_see_each_segment_within_pages() {
    let dir = scratch_dir();
    let (mut node, site) = one_with(in_dir(dir.path()));
    // A segment holds four records.
    site.run(&format!("topic create orders {} -c retention.ms=-1", TIERED.replace("20000", "4000")));
    fill(&site, "orders", 0..600);
    await_local_start(&site, "orders", 590);
    becomes(true, || page_count(dir.path()) > 0);
    node.kill9();
    node.restart();

    assert_eq!(site.read("orders", 0), values(0..600));
    assert_eq!([1123, 1321, MAX_TIMESTAMP].map(|at| lookup(&site, "orders", at).0), [123, 321, 599]);
    site.run("topic trim orders:0 --before 101");
    assert_eq!(lookup(&site, "orders", 1050).0, 101);

    site.run("backup create paged");
    site.run("topic restore orders --backup paged --as copy");
    assert_eq!(site.read("copy", 0), values(101..600));
    site.run("topic delete copy");
    site.run("backup delete paged");

    // A record takes 927 bytes in a full batch, and 973 alone.
    site.run("topic alter orders --set retention.bytes=370000");
    becomes(true, || lookup(&site, "orders", EARLIEST).0 >= 196);
    becomes(true, || stored(dir.path(), "objects").len() < 125);
    let kept = site.read("orders", 0);
    assert!(kept.len() >= 380 && values(0..600).ends_with(&kept), "{}", kept.len());

    site.run("topic alter orders --set retention.ms=1000");
    becomes(600, || lookup(&site, "orders", EARLIEST).0);
    becomes(0, || page_count(dir.path()));
}

#[test]
fn small_objects_are_merged_with_their_aborts() {
    let dir = scratch_dir();
    let keys = dir.path().join("keys");
    std::fs::write(&keys, "a".repeat(64)).unwrap();
    let options = in_dir(dir.path()).property("thalweg.remote.key.file", keys.display());
    let (mut node, site) = one_with(options.settings(&["thalweg.remote.unnamed.retention.ms=2000"]));
    site.run(&format!("topic create orders {} -c retention.ms=-1", TIERED.replace("20000", "4000")));

    let producer = site.transactional("writer");
    fill(&site, "orders", 0..60);
    transact(&producer, &["orders"], "aborted", None).unwrap();
    fill(&site, "orders", 60..120);
    producer.abort_transaction(PATIENCE).unwrap();
    fill(&site, "orders", 120..220);
    await_local_start(&site, "orders", 210);

    // The objects so far are small beside such segments.
    site.run("topic alter orders --set internal.segment.bytes=80000");
    fill(&site, "orders", 220..2000);
    await_local_start(&site, "orders", 1900);
    becomes(1, || page_count(dir.path()));
    becomes(true, || stored(dir.path(), "objects").len() < 50);

    node.restart();
    assert_eq!(site.read("orders", 0), values(0..2000));
}

fn a_flat_list_gets_a_replica(count: i64, cut_interval_ms: u32) {
    let dir = scratch_dir();
    let options = in_dir(dir.path()).property("thalweg.remote.upload.interval.ms", cut_interval_ms);
    let (_cluster, site) = three_with(options);
    restore_flat(&site, dir.path(), count);

    let other = site.leaders("long").unwrap()[0] % 3 + 1;
    eventually(|| site.try_run(&format!("reassign start --topic long --replicas {other}")));
    assert_flat_is_readable(&site, count);
}

#[test]
fn a_flat_list_is_folded_and_gets_a_replica() {
    a_flat_list_gets_a_replica(4000, 500);
}

#[test]
#[ignore = "long form: .ci/full remote"]
fn a_million_and_a_half_segments_get_a_replica() {
    a_flat_list_gets_a_replica(1_500_000, 5000);
}

#[derive(Debug)]
struct Costs {
    cut_bytes: u64,
    checkpoint_bytes: u64,
    resident_bytes: u64,
}

/// The memory is the median over twelve cuts after a restart, with their collections and an audit.
fn costs_of(count: i64) -> Costs {
    let dir = scratch_dir();
    let (mut node, site) = one_with(in_dir(dir.path()).cores(1).property("thalweg.remote.upload.interval.ms", 5000));
    restore_flat(&site, dir.path(), count);
    // The kept cuts may still have the flat list.
    let is_flat = |cut: &PathBuf| cut.metadata().is_ok_and(|file| file.len() > FOLDED_MAX_BYTES);
    becomes(false, || stored(dir.path(), "cuts").iter().any(is_flat));

    let cut_bytes = newest_cut_bytes(&site, dir.path());
    let checkpoint_bytes = checkpoint_bytes(&mut node);
    assert_flat_is_readable(&site, count);

    let mut resident = Vec::new();
    for round in 0..12 {
        fill(&site, "long", round..round + 1);
        await_cut(&site);
        resident.push(node.metric("thalweg_process_resident_memory_bytes"));
    }
    println!("{count} segments: cut {cut_bytes}, checkpoint {checkpoint_bytes}, resident {resident:?}");

    resident.sort_unstable();
    Costs { cut_bytes, checkpoint_bytes, resident_bytes: resident[resident.len() / 2] }
}

#[test]
#[ignore = "long form: .ci/full remote"]
fn ten_times_the_segments_cost_less_than_half_more() {
    let few = costs_of(100_000);
    let many = costs_of(1_000_000);

    assert!(2 * many.cut_bytes < 3 * few.cut_bytes, "{few:?} {many:?}");
    assert!(2 * many.checkpoint_bytes < 3 * few.checkpoint_bytes, "{few:?} {many:?}");
    assert!(2 * many.resident_bytes < 3 * few.resident_bytes, "{few:?} {many:?}");
}
