//! A group can change and end, whatever it has accepted in many small requests.

use super::bench::Bench;
use crate::script;

fn run(bench: &mut Bench, line: &str) -> String {
    script::map_blocks(line, |command| bench.command(command))
}

/// A group whose tombstones need several batches.
fn with_many_offsets() -> Bench {
    let mut bench = Bench::new();
    run(&mut bench, "topics t=100");
    run(&mut bench, "config batch=1000");
    for partition in 0..100 {
        assert!(run(&mut bench, &format!("commit offsets={partition}:1")).contains(":NONE"));
    }
    bench
}

#[test]
fn a_group_with_more_offsets_than_one_batch_holds_is_deleted() {
    let bench = &mut with_many_offsets();
    assert!(run(bench, "delete-groups").contains("g:NONE"));

    run(bench, "restart");
    assert_eq!(bench.shard.groups_count(), 0);
}

#[test]
fn a_deletion_fails_if_its_first_batch_fails() {
    let bench = &mut with_many_offsets();
    run(bench, "hold");
    run(bench, "delete-groups");
    run(bench, "release count=1 error=7");
    assert!(run(bench, "release").contains("g:COORDINATOR_NOT_AVAILABLE"));

    assert!(run(bench, "delete-groups").contains("g:NONE"));
    run(bench, "restart");
    assert_eq!(bench.shard.groups_count(), 0);
}

#[test]
fn members_join_and_leave_although_their_assignments_exceed_max_message_bytes() {
    let bench = &mut Bench::new();
    run(bench, "topics t=1000");
    run(bench, "config batch=1000 interval=0");
    for line in ["beat member=A", "beat member=B", "beat member=B epoch=-1"] {
        let answer = run(bench, line);
        assert!(!answer.contains("UNKNOWN_SERVER_ERROR"), "{answer}");
    }

    run(bench, "restart");
    let group = bench.shard.consumer_group("g").unwrap();
    assert!(group.member("A").is_some() && group.member("B").is_none());
}

#[test]
fn a_classic_group_is_stored_although_its_members_together_exceed_max_message_bytes() {
    let bench = &mut Bench::new();
    run(bench, "config batch=1000 delay=0");
    let topic = "t".repeat(400);
    for instance in 0..5 {
        run(bench, &format!("join instance=i{instance} protocols=range:{topic}"));
    }
    run(bench, "advance ms=0");
    assert!(!run(bench, "sync member=M1 instance=i0 generation=1").contains("UNKNOWN"));

    run(bench, "restart");
    assert_eq!(bench.shard.group("g").unwrap().members.len(), 5);
}

#[test]
fn a_classic_group_is_upgraded_although_its_members_together_exceed_max_message_bytes() {
    let bench = &mut Bench::new();
    run(bench, "config batch=1000 delay=0");
    let topic = "t".repeat(200);
    for instance in 0..8 {
        run(bench, &format!("join instance=i{instance} protocols=range:{topic}"));
    }
    run(bench, "advance ms=0");
    run(bench, "sync member=M1 instance=i0 generation=1");

    let answer = run(bench, "beat member=A");
    assert!(!answer.contains("UNKNOWN_SERVER_ERROR"), "{answer}");

    run(bench, "restart");
    assert_eq!(bench.shard.consumer_group("g").unwrap().members.len(), 9);
}
