//! A Flink job with an exactly-once source and sink moves from Apache Kafka, and then survives a failover.
//! The steps are those of `docs/sites/disaster-recovery.md`.

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use thalweg_protocol::records::BatchHeader;
use thalweg_testkit::{have, scratch_dir};

use super::site::send;
use super::{Site, becomes, eventually, one};
use crate::jvm::{Jars, Jvm, start_kafka_with};
use crate::toolchain::{JAVA, MAVEN, maven};

const FLINK_PATIENCE: Duration = Duration::from_secs(400);
/// Each partition of the input has its own subtask, and so its own transactions.
const SUBTASKS: usize = 2;

/// `Job.java`. Dropping it kills it.
struct Job {
    jvm: Jvm,
    dir: PathBuf,
}

impl Job {
    fn start(jars: &Jars, dir: &Path, site: &Site, from: Option<&str>) -> Self {
        let mut java = jars.java("thalweg.flink.Job");
        java.arg(&site.bootstrap).arg(dir).args(from);
        Self { jvm: Jvm::start("flink", java, dir.join("flink.log")), dir: dir.to_owned() }
    }

    /// Waits until the output has so many records, committed or not.
    fn await_written(&mut self, site: &Site, count: usize) {
        self.jvm.wait_until("it has written its records", FLINK_PATIENCE, || written(site) >= Some(count));
    }

    /// Takes a `checkpoint` or a `savepoint`, and returns its path.
    fn take(&mut self, kind: &str) -> String {
        fs::write(self.dir.join(kind), "").unwrap();
        self.answer("path")
    }

    fn answer(&mut self, name: &str) -> String {
        let file = self.dir.join(name);
        self.jvm.wait_until(name, FLINK_PATIENCE, || file.exists());
        let text = fs::read_to_string(&file).unwrap();
        fs::remove_file(file).unwrap();
        text
    }
}

fn written(site: &Site) -> Option<usize> {
    let batches = site.batches("output", 0).ok()?;
    let headers = batches.iter().map(|batch| BatchHeader::parse(batch).unwrap());
    Some(headers.filter(|header| !header.attributes.is_control()).map(|header| header.records_count as usize).sum())
}

fn feed(site: &Site, numbers: Range<usize>) {
    let producer = site.producer(&[]);
    for number in numbers {
        send(&producer, "input", (number % SUBTASKS) as i32, &number.to_string()).unwrap();
    }
}

#[track_caller]
fn await_each_once(site: &Site, end: usize) {
    becomes(Vec::from_iter(0..end), || {
        let mut output: Vec<usize> = site.read("output", 0).iter().map(|value| value.parse().unwrap()).collect();
        output.sort_unstable();
        output
    });
}

/// The number of the newest checkpoint whose commits the cluster has. An id ends with its subtask and its checkpoint.
fn newest_committed_checkpoint(site: &Site) -> u64 {
    let listed = site.run("txn list");
    let committed = listed.lines().filter(|line| line.contains("CompleteCommit"));
    let ids = committed.flat_map(str::split_whitespace).filter(|word| word.starts_with("job-"));
    ids.map(|id| id.rsplit('-').next().unwrap().parse().unwrap()).max().unwrap_or_else(|| panic!("{listed}"))
}

#[test]
#[ignore = "long form: .ci/full flink"]
fn a_flink_job_moves_from_apache_kafka_and_survives_a_failover() {
    if !have("flink", &[JAVA, MAVEN]) {
        return;
    }
    let scratch = scratch_dir();
    let dir = scratch.path();
    let flink = Jars::in_folder(&maven("flink"));
    let settings = "offsets.topic.num.partitions=2\ntransaction.state.log.num.partitions=2\n";
    let (kafka, address) = start_kafka_with(&Jars::in_folder(&maven("broker")), dir, settings);
    let old = Site::at(&address);
    eventually(|| old.try_run(&format!("topic create input -p {SUBTASKS} --if-not-exists")));
    old.run("topic create output -p 1");
    let (mut east_node, east) = one();
    east.run(&format!("link create old --from {address} --topics input,output"));

    // The migration.
    feed(&old, 0..100);
    let mut job = Job::start(&flink, dir, &old, None);
    job.await_written(&old, 100);
    east.refuses("link promote old", "--accept open-transactions");
    let savepoint = job.take("savepoint");
    drop(job);
    feed(&old, 100..150);
    east.run("link promote old --quiet 0s");
    drop(kafka);

    let (mut west_node, west) = one();
    west.mirror(&east);
    let mut job = Job::start(&flink, dir, &east, Some(&savepoint));
    job.await_written(&east, 150);
    let arrived = job.take("checkpoint");
    await_each_once(&east, 150);

    // The standby gets the next transactions in part, and misses their commits.
    feed(&east, 150..200);
    job.await_written(&east, 200);
    west.await_cut();
    west_node.kill9();
    feed(&east, 200..250);
    job.await_written(&east, 250);
    let lost = job.take("checkpoint");
    await_each_once(&east, 250);
    east_node.kill9();
    drop(job);

    west_node.restart();
    let said = eventually(|| west.try_run("link failover east"));
    assert_eq!(said.matches("the open transaction").count(), SUBTASKS, "{said}");
    assert_eq!(west.read("output.set-aside", 0).len(), 50);

    // The newest checkpoint would skip records.
    let failure = Job::start(&flink, dir, &west, Some(&lost)).answer("failure");
    assert!(failure.contains("InvalidPidMappingException"), "{failure}");

    assert!(arrived.ends_with(&format!("chk-{}", newest_committed_checkpoint(&west))), "{arrived}");
    let mut job = Job::start(&flink, dir, &west, Some(&arrived));
    feed(&west, 200..300);
    job.await_written(&west, 200 + 150);
    job.take("savepoint");
    await_each_once(&west, 300);
}
