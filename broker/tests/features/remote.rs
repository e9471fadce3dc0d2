//! The remote store in a directory. `tests/broker/remote/` has the hard situations, and S3.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use thalweg_client::topic_name;
use thalweg_protocol::messages::ListOffsetsRequest;
use thalweg_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use thalweg_testkit::{Broker, Program, Release, eventually, operate, scratch_dir, soon, try_operate};

use crate::wire::Client;

/// A sentinel of ListOffsets (KIP-405).
const EARLIEST_LOCAL: i64 = -4;

fn await_local_start(broker: &Broker, topic: &str, expected: i64) {
    let partition = ListOffsetsPartition::default().with_timestamp(EARLIEST_LOCAL).with_current_leader_epoch(-1);
    let topic = ListOffsetsTopic::default().with_name(topic_name(topic)).with_partitions(vec![partition]);
    let request = ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(vec![topic]);

    let mut client = Client::connect(broker.bootstrap());
    eventually(|| {
        let start = client.ask(9, &request).topics[0].partitions[0].offset;
        if start == expected { Ok(()) } else { Err(format!("the local log starts at {start}")) }
    });
}

#[test]
fn records_leave_the_drive_and_return_from_a_backup() {
    let store = scratch_dir();
    let mut broker = Broker::start(Release::current().options_with_services(store.path()));
    operate(broker.bootstrap(), "topic create orders -p 1 -c remote.storage.enable=true -c local.retention.ms=1");
    operate(broker.bootstrap(), "produce orders a b c");
    await_local_start(&broker, "orders", 3);
    operate(broker.bootstrap(), "backup create monday");

    broker.kill9();
    broker.restart();
    assert_eq!(operate(broker.bootstrap(), "consume orders -e"), "a\nb\nc\n");

    operate(broker.bootstrap(), "topic delete orders");
    operate(broker.bootstrap(), "topic restore orders --backup monday");
    assert_eq!(operate(broker.bootstrap(), "consume orders -e"), "a\nb\nc\n");
}

fn entries(dir: &Path) -> Vec<PathBuf> {
    fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect()
}

/// Also of a cluster that reports problems.
fn cut_age_ms(broker: &Broker) -> Option<u64> {
    let mut command = Command::new(Program::CommandLine.path());
    let output = command.args(["remote", "status", "--json", "-b", broker.bootstrap()]).output().unwrap();
    let status: serde_json::Value = serde_json::from_slice(&output.stdout).ok()?;
    status["cut_age_ms"].as_u64()
}

#[test]
fn a_cut_whose_round_is_in_the_future_has_its_true_age() {
    // A clock that once showed the year 2255 leaves such rounds.
    const CUT: &str = "cuts/009000000000000";
    const DAY_SECONDS: u64 = 86_400;

    let store = scratch_dir();
    let mut broker = Broker::start(Release::current().options_with_services(store.path()));
    operate(broker.bootstrap(), "topic create orders -p 1");
    operate(broker.bootstrap(), "backup create monday");
    let own = entries(store.path()).into_iter().find(|folder| folder.join("backups").exists()).unwrap();
    let backup = entries(&own.join("backups")).remove(0);

    let other = store.path().join("00000000000000aa");
    fs::create_dir_all(other.join("cuts")).unwrap();
    fs::copy(&backup, other.join(CUT)).unwrap();
    fs::write(other.join("cluster"), "other").unwrap();
    let refusal = try_operate(broker.bootstrap(), "remote forget other").unwrap_err();
    let age_seconds =
        refusal.split_once("wrote to the store ").and_then(|(_, rest)| rest.split(' ').next()?.parse::<u64>().ok());
    assert!(age_seconds.is_some_and(|age| age < DAY_SECONDS), "{refusal}");

    // Without its mark, the cluster writes no further cut.
    broker.kill9();
    fs::copy(&backup, own.join(CUT)).unwrap();
    fs::remove_file(own.join("cluster")).unwrap();
    broker.restart();
    let age_ms = soon(|| cut_age_ms(&broker));
    assert!(age_ms < DAY_SECONDS * 1000, "{age_ms}");
}
