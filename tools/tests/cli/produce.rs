//! `thalweg produce`

use std::io::Write as _;
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};
use thalweg_testkit::{Cluster, Options, Signal};

use crate::support::{await_health, broker, finish, start, thalweg, thalweg_with_input, unique};

#[test]
fn every_compression_and_acks_comes_back_the_same() {
    let broker = broker();
    let topic = unique("codecs");
    thalweg(broker.bootstrap(), &["topic", "create", &topic, "-p", "1"]).ok();
    let codecs = ["none", "gzip", "snappy", "lz4", "zstd"];
    for codec in codecs {
        let value = codec.repeat(1000);
        let produced = thalweg(broker.bootstrap(), &["produce", &topic, &value, "-z", codec, "--json"]).json();
        assert_eq!(produced["records"], 1, "{codec}");
    }
    for acks in ["all", "1", "0"] {
        thalweg(broker.bootstrap(), &["produce", &topic, acks, "--acks", acks]).ok();
    }
    let read = thalweg(broker.bootstrap(), &["consume", &topic, "-n", "8"]).ok();
    let expected: Vec<String> =
        codecs.iter().map(|codec| codec.repeat(1000)).chain(["all", "1", "0"].map(str::to_owned)).collect();
    assert_eq!(read.lines().collect::<Vec<_>>(), expected);
}

#[test]
fn lines_carry_keys_headers_and_tombstones() {
    let broker = broker();
    let topic = unique("lines");
    thalweg(broker.bootstrap(), &["topic", "create", &topic, "-p", "1"]).ok();
    let arguments = ["produce", &topic, "-K", ":", "-H", "trace=1", "-H", "trace=2", "--empty-is-null"];
    let produced = thalweg_with_input(broker.bootstrap(), &arguments, b"k1:v1\nk2:a:b\nk3:\n").ok();
    assert_eq!(produced, format!("wrote 3 records to {topic}\n  partition 0: offsets 0 to 2\n"));
    let read = thalweg(broker.bootstrap(), &["consume", &topic, "-e", "-f", "%o %k=%s %S [%h]\\n"]).ok();
    assert_eq!(read, "0 k1=v1 2 [trace=1,trace=2]\n1 k2=a:b 3 [trace=1,trace=2]\n2 k3=NULL -1 [trace=1,trace=2]\n");
    let no_separator = thalweg_with_input(broker.bootstrap(), &["produce", &topic, "-K", ":"], b"a:b\nnothing\n");
    assert!(no_separator.failed().contains("line 2: there is no key separator `:`"), "{no_separator}");
}

#[test]
fn a_file_of_bytes_is_one_record_and_comes_back() {
    let broker = broker();
    let topic = unique("whole");
    thalweg(broker.bootstrap(), &["topic", "create", &topic, "-p", "2"]).ok();
    let bytes: Vec<u8> = (0..=255).cycle().take(5000).collect();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), &bytes).unwrap();
    let path = file.path().to_str().unwrap();
    thalweg(broker.bootstrap(), &["produce", &topic, "--whole", "-f", path, "-p", "1"]).ok();
    let read = thalweg(broker.bootstrap(), &["consume", &topic, "-e", "-p", "1", "-f", "%s"]);
    read.ok();
    assert!(read.stdout == bytes);
    let hex = thalweg(broker.bootstrap(), &["consume", &topic, "-e", "--bytes", "hex"]).ok();
    assert!(hex.starts_with("000102") && hex.trim_end().len() == 10_000);
}

#[test]
fn what_consume_writes_as_json_produce_reads() {
    let broker = broker();
    let (from, to) = (unique("json-from"), unique("json-to"));
    // The records are old: retention would take them.
    thalweg(broker.bootstrap(), &["topic", "create", &from, &to, "-p", "2", "-c", "retention.ms=-1"]).ok();
    let lines = [
        json!({"key": "k", "value": "v", "headers": [{"key": "h", "value": "1"}, {"key": "h", "value": null}], "partition": 1, "timestamp": 1_700_000_000_000_i64}),
        json!({"key_base64": "AP8=", "value": null, "headers": [], "partition": 0, "timestamp": 1_700_000_000_001_i64}),
    ];
    let input: String = lines.iter().map(|line| format!("{line}\n")).collect();
    thalweg_with_input(broker.bootstrap(), &["produce", &from, "--json-lines"], input.as_bytes()).ok();
    let first = thalweg(broker.bootstrap(), &["consume", &from, "-e", "--json"]);
    thalweg_with_input(broker.bootstrap(), &["produce", &to, "--json-lines"], first.ok().as_bytes()).ok();
    let mut copies = thalweg(broker.bootstrap(), &["consume", &to, "-e", "--json"]).json_lines();
    copies.sort_by_key(|record| record["timestamp"].as_i64());
    assert_eq!(copies.len(), 2);
    for (copy, line) in copies.iter().zip(&lines) {
        assert_eq!((&copy["topic"], &copy["offset"]), (&json!(to), &json!(0)));
        for field in ["key", "key_base64", "value", "headers", "partition", "timestamp"] {
            assert_eq!(copy.get(field), line.get(field), "{field}");
        }
    }
}

#[test]
fn a_copy_into_other_partitions_places_records_by_their_keys() {
    let broker = broker();
    let run = |words: &[&str], input: &str| thalweg_with_input(broker.bootstrap(), words, input.as_bytes());
    let places = |topic: &str| {
        let records = run(&["consume", topic, "-e", "-f", "%k %p\\n"], "");
        records.ok().lines().map(str::to_owned).collect::<std::collections::BTreeSet<_>>()
    };
    let [narrow, wide, copy, kept] = ["narrow", "wide", "copy", "kept"].map(unique);
    run(&["topic", "create", &narrow, "-p", "1"], "").ok();
    run(&["topic", "create", &wide, &copy, &kept, "-p", "3"], "").ok();
    let input: String = (0..20).map(|n| format!("k{n}:v\n")).collect();
    run(&["produce", &narrow, "-K", ":"], &input).ok();
    run(&["produce", &wide, "-K", ":"], &input).ok();

    let lines = run(&["consume", &narrow, "-e", "--json"], "");
    run(&["produce", &copy, "--json-lines"], &lines.ok()).ok();
    run(&["produce", &kept, "--json-lines", "--partitions", "keep"], &lines.ok()).ok();
    assert_eq!((places(&copy), places(&kept)), (places(&wide), places(&narrow)));
    assert_ne!(places(&copy), places(&kept));
}

#[test]
fn records_older_than_the_retention_need_another_time_or_consent() {
    let broker = broker();
    let topic = unique("old");
    thalweg(broker.bootstrap(), &["topic", "create", &topic, "-p", "1"]).ok();
    let produce = |options: &[&str]| {
        let words = [&["produce", &topic, "--json-lines"], options].concat();
        thalweg_with_input(broker.bootstrap(), &words, br#"{"value":"v","timestamp":1700000000000}"#)
    };
    let refused = produce(&[]);
    assert!(refused.failed().contains("line 1: it is older than the topic's retention.ms"), "{refused}");
    assert!(produce(&["--timestamp", "now"]).ok().contains("offset 0"));
    assert!(produce(&["--accept", "expired-records"]).ok().contains("offset 1"));
}

#[test]
fn records_that_are_refused_fail_the_command() {
    let broker = broker();
    let topic = unique("refused");
    let settings = ["-c", "max.message.bytes=1000", "-c", "cleanup.policy=compact"];
    thalweg(broker.bootstrap(), &[&["topic", "create", &topic, "-p", "1"][..], &settings].concat()).ok();
    let large = thalweg(broker.bootstrap(), &["produce", &topic, &"x".repeat(5000), "-k", "k"]);
    assert!(large.failed().contains("max.message.bytes=BYTES"), "{large}");
    let keyless = thalweg(broker.bootstrap(), &["produce", &topic, "no key"]);
    assert!(keyless.failed().contains("a compacted topic takes only records with a key"), "{keyless}");
    let partition = thalweg(broker.bootstrap(), &["produce", &topic, "x", "-p", "7"]);
    assert!(partition.failed().contains("has no partition 7"), "{partition}");
    let json =
        thalweg_with_input(broker.bootstrap(), &["produce", &topic, "--json-lines", "--json"], b"{\"valu\":1}\n");
    let error: Value = serde_json::from_str(json.failed()).unwrap();
    assert!(error["error"]["message"].as_str().unwrap().contains("line 1: invalid JSON record"), "{json}");
}

#[test]
fn a_killed_leader_causes_neither_loss_nor_duplicates() {
    let mut nodes = Cluster::start::<3>(Options::default().cores(1));
    let bootstrap = nodes.bootstrap();
    let run = |arguments: &[&str]| thalweg(&bootstrap, arguments);
    run(&["topic", "create", "t", "--replication-factor", "3"]).ok();
    await_health(&bootstrap, |report| report["healthy"] == json!(true));
    let (produce, consume) = (["produce", "t", "--timeout", "50"], ["consume", "t", "-n", "300"]);
    let (mut producer, consumer) = (start(&bootstrap, &produce), start(&bootstrap, &consume));
    let mut input = producer.child.stdin.take().unwrap();
    let parts = [0..100, 100..200, 200..300].map(|part| part.map(|number| format!("{number}\n")).collect::<String>());
    input.write_all(parts[0].as_bytes()).unwrap();
    run(&["consume", "t", "-n", "100"]).ok();

    // The paused followers receive the second part but cannot confirm it. It outlives the leader unacknowledged, so the
    // producer sends it again.
    let described = run(&["topic", "describe", "t", "--json"]).json();
    let leader = usize::try_from(described["topics"][0]["partitions"][0]["leader"].as_u64().unwrap()).unwrap();
    let followers = || (1..=3).filter(|node| *node != leader);
    followers().for_each(|node| nodes.get(node).signal(Signal::Stop));
    input.write_all(parts[1].as_bytes()).unwrap();
    thread::sleep(Duration::from_millis(200));
    nodes.node(leader).kill9();
    followers().for_each(|node| nodes.get(node).signal(Signal::Continue));
    input.write_all(parts[2].as_bytes()).unwrap();
    drop(input);

    let (produced, consumed) = (finish(producer, &produce), finish(consumer, &consume));
    assert_eq!(produced.ok(), "wrote 300 records to t\n  partition 0: offsets 0 to 299\n");
    assert_eq!(consumed.ok(), parts.concat());
}

#[test]
fn the_gapless_guarantee_writes_nothing_after_a_refused_record() {
    let (broker, topic) = (broker(), unique("gapless"));
    let run = |arguments: &[&str]| thalweg(broker.bootstrap(), arguments);
    run(&["topic", "create", &topic, "-p", "1", "-c", "max.message.bytes=1000"]).ok();
    // Only the broker checks the size of a compressed batch.
    let properties = ["-z", "gzip", "-X", "batch.num.messages=1", "-X", "enable.gapless.guarantee=true"];
    let large: String = (0..2000_u64).map(|number| number.pow(3).to_string()).collect();
    run(&[&["produce", &topic, "first", &large, "third", "fourth"][..], &properties].concat()).failed();
    assert_eq!(run(&["consume", &topic, "-e"]).ok(), "first\n");
}
