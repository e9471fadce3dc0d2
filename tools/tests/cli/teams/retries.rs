//! Dead letters that go back, and groups that are moved while they run.

use serde_json::{Value, json};
use thalweg_client::producer::partition_for_key;
use thalweg_testkit::requests::share_member::{Ack, Member, create_group, create_topic};
use thalweg_testkit::{Broker, Options, eventually};

use crate::support::{Operator, add_user, assert_says, finish, secured, start};

fn broker() -> (Broker, Operator) {
    let broker = Broker::start(
        Options::default().cores(1).settings(&["group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=1"]),
    );
    let operator = Operator::new(Some(broker.bootstrap()));
    (broker, operator)
}

/// Group `work` has rejected four records of partition 0 of `jobs`, which has five partitions.
fn with_letters() -> (Broker, Operator) {
    let (broker, operator) = broker();
    let id = create_topic(broker.bootstrap(), "jobs", 5);
    operator.run("topic create dlq.work -c errors.deadletterqueue.group.enable=true").ok();
    operator
        .run(
            "config set group work errors.deadletterqueue.topic.name=dlq.work errors.deadletterqueue.copy.record.enable=true \
             thalweg.deadletterqueue.copy.headers.enable=true",
        )
        .ok();
    create_group(broker.bootstrap(), "work", "jobs");
    for number in 0..4 {
        operator
            .run(&format!("produce jobs v{number} -k k{number} -p 0 -H trace=t{number} -H __dlq.errors.topic=forged"))
            .ok();
    }

    let mut member = Member::of_partitions(broker.bootstrap(), "work", 1, (id, vec![0])).unwrap();
    let mut delivered = 0;
    eventually(|| {
        delivered += member.fetch(10, 200, &[]).unwrap().delivered.len();
        (delivered == 4).then_some(()).ok_or_else(|| delivered.to_string())
    });
    member.acknowledge(&[Ack { partition: 0, first: 0, last: 3, types: vec![Ack::REJECT] }]).unwrap();
    operator.run("consume dlq.work -n 4").ok();
    (broker, operator)
}

fn retried(operator: &Operator) -> Vec<Value> {
    let mut records = operator.run("consume jobs -e --json").json_lines();
    records.retain(|record| record["headers"].as_array().unwrap().len() == 1);
    records.sort_by_key(|record| record["value"].to_string());
    records
}

#[test]
fn chosen_letters_go_to_their_keys_partitions_once() {
    let (mut broker, operator) = with_letters();
    assert_says(&operator.run("group retry work").ok(), &["0:3", "would send 4 letters"]);
    assert!(retried(&operator).is_empty());

    operator.run("group retry work --letter 0:1 --execute").ok();
    operator.run("group retry work --filter header.trace=t3 --execute").ok();
    broker.kill9();
    broker.restart();
    eventually(|| {
        Some(operator.run("group retry work")).filter(|outcome| outcome.code == Some(0)).ok_or_else(String::new)
    });
    assert_says(&operator.run("group retry work --execute").ok(), &["sent 2 letters", "2 letters were sent before"]);
    assert_says(&operator.run("group retry work --execute").ok(), &["sent 0 letters"]);

    let records = retried(&operator);
    assert_eq!(records.len(), 4);
    for (number, record) in records.iter().enumerate() {
        assert_eq!(record["partition"], partition_for_key(format!("k{number}").as_bytes(), 5));
        assert_eq!(record["headers"], json!([{"key": "trace", "value": format!("t{number}")}]));
    }

    operator.run("group retry work --letter 0:0-1 --again --keep-partition --execute").ok();
    assert_eq!(retried(&operator).len(), 6);
    assert_says(
        operator.run("group retry work --letter 0:1 --letter 0:9 --execute").failed(),
        &["no such letter", "0:9"],
    );
}

#[test]
fn a_refused_letter_is_named_and_holds_up_no_other() {
    let (_broker, operator) = with_letters();
    let headers =
        "-H __dlq.errors.group=work -H __dlq.errors.partition=0 -H __dlq.errors.offset=0 -H __dlq.errors.topic=jobs";
    operator.run(&format!("produce dlq.work without-key {headers}")).ok();
    operator.run(&format!("produce dlq.work -k k0 last {headers}")).ok();
    operator.run("topic alter jobs --set cleanup.policy=compact").ok();

    assert_says(operator.run("group retry work --execute").failed(), &["compacted", "--accept removed-records"]);
    for sent in ["5 letters were sent", "0 letters were sent"] {
        let outcome = operator.run("group retry work --keep-partition --accept removed-records --execute");
        assert_says(outcome.failed(), &["letter 0:4", sent]);
    }
    assert_eq!(operator.run("consume jobs -e -p 0 --from 4").ok(), "v0\nv1\nv2\nv3\nlast\n");
}

#[test]
fn a_forged_letter_reaches_no_other_topic() {
    let (_broker, operator) = with_letters();
    operator.run("topic create payments").ok();
    let headers = "-H __dlq.errors.group=work -H __dlq.errors.partition=0 -H __dlq.errors.offset=0 -H __dlq.errors.topic=payments";
    operator.run(&format!("produce dlq.work pay-me {headers}")).ok();

    let outcome = operator.run("group retry work --execute");
    assert_says(outcome.failed(), &["1 letter was not sent"]);
    assert_says(&outcome.text(), &["a topic that the group does not read", "sent 4 letters"]);
    assert_eq!(operator.run("consume payments -e").ok(), "");
}

#[test]
fn a_running_group_is_reset_and_moved_past_a_record() {
    let (broker, operator) = broker();
    operator.run("topic create orders").ok();
    operator.pipe("a\nb\nc\n", "produce orders").ok();
    let arguments = [
        "consume",
        "orders",
        "--group",
        "readers",
        "-n",
        "5",
        "-X",
        "auto.commit.interval.ms=100",
        "-X",
        "heartbeat.interval.ms=100",
    ];
    let member = start(broker.bootstrap(), &arguments);
    let await_commit = |offset: i64| {
        eventually(|| {
            let lag = operator.run("group lag readers --json");
            let is_there = lag.code == Some(0) && lag.json()["groups"][0]["partitions"][0]["committed"] == offset;
            is_there.then_some(()).ok_or_else(|| lag.to_string())
        });
    };
    await_commit(3);

    let reset = "group reset-offsets readers --topic orders --to-offset 1 --execute";
    assert_says(operator.run(reset).failed(), &["is in use", "--running"]);
    operator.run(&format!("{reset} --running")).ok();
    assert_eq!(finish(member, &arguments).ok(), "a\nb\nc\nb\nc\n");
    assert_says(&operator.run("audit --json").ok(), &["readers"]);

    operator.run("group reset-offsets readers --topic orders --to-earliest --execute").ok();
    let pass = |offset: i64, flags: &str| {
        operator.run(&format!("group skip readers --topic orders -p 0 --offset {offset} --execute{flags}"))
    };
    assert_says(pass(1, "").failed(), &["would also skip 1 earlier offset"]);
    assert_says(pass(3, " --with-earlier").failed(), &["has no offset 3"]);
    pass(0, "").ok();
    assert_says(&pass(0, "").ok(), &["already"]);
    await_commit(1);
}

#[test]
fn no_member_is_fenced_that_has_never_committed_in_a_partition_with_records() {
    let (broker, operator) = broker();
    operator.run("topic create orders -p 3").ok();
    let arguments = [
        "consume",
        "orders",
        "--group",
        "readers",
        "-n",
        "1",
        "-X",
        "heartbeat.interval.ms=100",
        "--from",
        "end",
        "-X",
        "enable.auto.commit=false",
    ];
    operator.run("produce orders before-the-group -p 1").ok();
    operator.run("group reset-offsets readers --topic orders:0 --to-earliest --execute").ok();
    let member = start(broker.bootstrap(), &arguments);

    let reset = "group reset-offsets readers --running --to-earliest --execute --topic orders";
    eventually(|| {
        let outcome = operator.run(&format!("{reset}:0").replace(" --execute", ""));
        (outcome.code == Some(1)).then_some(()).ok_or_else(|| outcome.to_string())
    });
    assert_says(operator.run(&format!("{reset}:0")).failed(), &["committed no valid offset in orders:1"]);
    operator.run(&format!("{reset}:1")).ok();
    assert_eq!(finish(member, &arguments).ok(), "before-the-group\n");

    // The empty partition has got an offset.
    assert_eq!(operator.run("group lag readers --json").json()["groups"][0]["partitions"][2]["committed"], 0);
}

#[test]
fn a_reset_that_is_refused_in_part_names_the_partitions_that_it_has_moved() {
    let (operator, _broker) = secured();
    add_user(&operator, "ann");
    operator.run("acl grant ann --topic orders --group readers --consume").ok();
    operator.run("acl grant ann --topic payments --operation describe").ok();
    let outcome =
        operator.run("group reset-offsets readers --topic orders --topic payments --to-latest --execute --profile ann");
    assert_says(outcome.failed(), &["payments", "the partitions in the output are reset"]);
    assert!(outcome.text().contains("orders") && !outcome.text().contains("payments"), "{outcome}");
}
