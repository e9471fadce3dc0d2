//! `thalweg consume`

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use thalweg_client::consumer::{self, Notice, Start, Until};
use thalweg_client::metadata::Topic;
use thalweg_client::security::Security;
use thalweg_client::{Cluster, Connector, group};
use thalweg_testkit::{Broker, Options};

use crate::support::{PATIENCE, broker, eventually, thalweg, thalweg_with_input, unique};

/// A topic with one partition that holds v0 to v9, with timestamps 1700000000000 to 1700000000009.
fn topic_of_ten(bootstrap: &str, name: &str) -> String {
    let topic = unique(name);
    thalweg(bootstrap, &["topic", "create", &topic, "-p", "1", "-c", "retention.ms=-1"]).ok();
    let line = |n: i32| format!("{{\"key\":\"k{n}\",\"value\":\"v{n}\",\"timestamp\":170000000000{n}}}\n");
    let input: String = (0..10).map(line).collect();
    thalweg_with_input(bootstrap, &["produce", &topic, "--json-lines"], input.as_bytes()).ok();
    topic
}

#[test]
fn reading_begins_where_it_is_told_to() {
    let broker = broker();
    let topic = topic_of_ten(broker.bootstrap(), "from");
    for (from, first, count) in [
        ("start", "v0", 10),
        ("0", "v0", 10),
        ("7", "v7", 3),
        ("-2", "v8", 2),
        ("@1700000000004", "v4", 6),
        ("@2023-11-14T22:13:20.009Z", "v9", 1),
    ] {
        let read = thalweg(broker.bootstrap(), &["consume", &topic, "-e", "--from", from]).ok();
        assert_eq!((read.lines().next(), read.lines().count()), (Some(first), count), "{from}");
    }
    for from in ["end", "@-1h"] {
        assert_eq!(thalweg(broker.bootstrap(), &["consume", &topic, "-e", "--from", from]).ok(), "", "{from}");
    }
    let counted = thalweg(broker.bootstrap(), &["consume", &topic, "-n", "2", "-k", "--from", "3"]).ok();
    assert_eq!(counted, "k3\tv3\nk4\tv4\n");
}

#[test]
fn offsets_and_partitions_that_are_not_there_are_errors() {
    let broker = broker();
    let topic = topic_of_ten(broker.bootstrap(), "nowhere");
    let offset = thalweg(broker.bootstrap(), &["consume", &topic, "-e", "--from", "99"]);
    assert!(offset.failed().contains("no such offset"), "{offset}");
    let partition = thalweg(broker.bootstrap(), &["consume", &topic, "-e", "-p", "3"]);
    assert!(partition.failed().contains("its partitions are 0 to 0"), "{partition}");
}

#[test]
fn a_group_goes_on_behind_what_was_shown() {
    let broker = broker();
    let topic = topic_of_ten(broker.bootstrap(), "group");
    let group = unique("group");
    let read = |more: &[&str]| {
        thalweg(broker.bootstrap(), &[&["consume", &topic, "--group", &group, "--timeout", "30"][..], more].concat())
            .ok()
    };
    assert_eq!(read(&["-n", "2"]), "v0\nv1\n");
    assert_eq!(read(&["-n", "1"]), "v2\n");
    assert_eq!(read(&["-e"]).lines().count(), 7);
    assert_eq!(read(&["-e"]), "");
}

#[test]
fn templates_show_every_part() {
    let broker = broker();
    let topic = topic_of_ten(broker.bootstrap(), "template");
    let template = "%t|%p|%o|%T|%k|%K|%s|%S|%%|\\x41\\n";
    let read = thalweg(broker.bootstrap(), &["consume", &topic, "-n", "1", "--format", template]).ok();
    assert_eq!(read, format!("{topic}|0|0|1700000000000|k0|2|v0|2|%|A\n"));
}

#[test]
fn json_has_every_field_in_one_line_each() {
    let broker = broker();
    let topic = topic_of_ten(broker.bootstrap(), "json");
    let read = thalweg(broker.bootstrap(), &["consume", &topic, "-n", "1", "--json"]).ok();
    let expected = format!(
        "{{\"topic\":\"{topic}\",\"partition\":0,\"offset\":0,\"timestamp\":1700000000000,\"key\":\"k0\",\"value\":\"v0\",\"headers\":[],\"topic_partitions\":1}}\n"
    );
    assert_eq!(read, expected);
}

/// The member starts at the end and prints nothing before the rebalance, so the group has no committed offset.
#[test]
fn a_rebalance_skips_no_record_before_the_first_commit() {
    let broker = Broker::start(Options::default().settings(&["group.initial.rebalance.delay.ms=0".to_owned()]));
    let run = |arguments: &[&str]| thalweg(broker.bootstrap(), arguments).ok();
    run(&["topic", "create", "t", "-p", "1"]);
    let connector = Connector::new("test", Security::default());
    let mut cluster = Cluster::connect(connector, broker.bootstrap(), Duration::from_secs(30)).unwrap();
    let topic = cluster.topic("t").unwrap();
    let config = consumer::Config { reset: Some(Start::End), ..consumer::Config::default() };
    let often = Duration::from_millis(50);
    let group = group::Config { heartbeat_interval: often, metadata_age_max: often, ..group::Config::new("g") };
    let mut member = consumer::Consumer::subscribe(cluster, topic.into(), config, group);
    let (mut values, deadline) = (Vec::new(), Instant::now() + Duration::from_secs(50));
    let mut poll_until = |is_at_end: bool| {
        while member.is_at_end() != is_at_end {
            assert!(Instant::now() < deadline);
            let polled = member.poll(often, |_, record| {
                values.extend(record.value.clone());
                ControlFlow::Continue(())
            });
            polled.unwrap();
        }
    };
    poll_until(true);
    run(&["topic", "add-partitions", "t", "--to", "2"]);
    // The member has now released its partition.
    poll_until(false);
    run(&["produce", "t", "meanwhile", "-p", "0"]);
    poll_until(true);
    assert_eq!(values, ["meanwhile"]);
}

#[test]
fn batches_larger_than_the_fetch_size_are_read_from_every_partition() {
    let (broker, topic) = (broker(), unique("large"));
    let run = |arguments: &[&str]| thalweg(broker.bootstrap(), arguments).ok();
    run(&["topic", "create", &topic, "-p", "2"]);
    let value = "v".repeat(5000);
    for partition in ["0", "1", "0", "1"] {
        run(&["produce", &topic, &value, "-p", partition]);
    }
    for limit in ["max.partition.fetch.bytes=1", "fetch.max.bytes=1000"] {
        assert_eq!(run(&["consume", &topic, "-e", "-f", "%S,", "-X", limit]), "5000,".repeat(4), "{limit}");
    }
}

#[test]
fn a_group_gets_a_topic_that_its_first_metadata_lacked() {
    let broker = Broker::start(Options::default().settings(&["group.initial.rebalance.delay.ms=0".to_owned()]));
    let run = |arguments: &[&str]| thalweg(broker.bootstrap(), arguments);
    let connector = Connector::new("test", Security::default());
    let cluster = Cluster::connect(connector, broker.bootstrap(), Duration::from_secs(30)).unwrap();
    let topic = Topic { name: "t".to_owned(), id: uuid::Uuid::nil(), internal: false, partitions: Vec::new() };
    let config = consumer::Config { reset: Some(Start::End), ..consumer::Config::default() };
    let (often, deadline) = (Duration::from_millis(50), Instant::now() + Duration::from_secs(50));
    let group = group::Config { heartbeat_interval: often, ..group::Config::new("g") };
    let mut member = consumer::Consumer::subscribe(cluster, topic.into(), config, group);
    let mut exists = false;
    while !member.is_at_end() {
        assert!(Instant::now() < deadline);
        member.poll(often, |_, _| ControlFlow::Continue(())).unwrap();
        if !exists && run(&["group", "describe", "g"]).text().contains("Stable") {
            run(&["topic", "create", "t"]).ok();
            exists = true;
        }
    }
}

#[test]
fn reading_stops_where_it_is_told_to() {
    let broker = broker();
    let topic = topic_of_ten(broker.bootstrap(), "until");
    for (until, count) in [("3", 3), ("0", 0), ("@1700000000004", 4), ("@-1s", 10), ("end", 10)] {
        let read = thalweg(broker.bootstrap(), &["consume", &topic, "--until", until]).ok();
        assert_eq!(read.lines().count(), count, "{until}");
    }
}

#[test]
fn several_topics_are_read_by_name_and_by_expression() {
    let (broker, prefix) = (broker(), unique("several"));
    let [a, b] = ["a", "b"].map(|name| topic_of_ten(broker.bootstrap(), &format!("{prefix}.{name}")));
    let expression = format!(r"{prefix}\.b.*");
    for more in [&[b.as_str()][..], &["-r", &expression], &["-r", &expression, "--group", &prefix, "--timeout", "30"]] {
        let read = thalweg(broker.bootstrap(), &[&["consume", &a, "-e", "-f", "%t\n"], more].concat()).ok();
        assert_eq!([&a, &b].map(|topic| read.lines().filter(|line| line == topic).count()), [10, 10], "{more:?}");
    }
}

/// A consumer of the library, which the test polls.
fn follower(
    bootstrap: &str,
    topic: &str,
    config: consumer::Config,
    pattern: Option<consumer::Pattern>,
) -> consumer::Consumer {
    let mut cluster = Cluster::connect(Connector::new("test", Security::default()), bootstrap, PATIENCE).unwrap();
    let selection = consumer::Selection { pattern, ..cluster.topic(topic).unwrap().into() };
    consumer::Consumer::assign(cluster, selection, config, Start::Beginning)
}

fn next_record(consumer: &mut consumer::Consumer) -> String {
    eventually(|| {
        let mut found = Err("no record came".to_owned());
        let polled = consumer.poll(Duration::from_millis(50), |origin, record| {
            found = Ok(format!("{origin}@{}", record.offset));
            ControlFlow::Break(())
        });
        polled.map(|()| found).unwrap()
    })
}

#[test]
fn added_partitions_and_topics_are_followed_and_deleted_records_are_a_notice() {
    let broker = broker();
    let run = |arguments: &[&str]| thalweg(broker.bootstrap(), arguments).ok();
    let topic = topic_of_ten(broker.bootstrap(), "follow");
    let (later, often) = (format!("{topic}.later"), Duration::from_millis(50));
    let config = consumer::Config { skips_deleted: true, metadata_age_max: often, ..consumer::Config::default() };
    let wanted = later.clone();
    let mut consumer = follower(broker.bootstrap(), &topic, config, Some(Arc::new(move |topic| topic.name == wanted)));
    assert_eq!(next_record(&mut consumer), format!("{topic}-0@0"));
    run(&["topic", "trim", &topic, "--before", "9"]);
    assert_eq!(next_record(&mut consumer), format!("{topic}-0@9"));
    assert_eq!(consumer.take_notices(), [Notice::OutOfRange { partition: format!("{topic}-0"), from: 1, to: 9 }]);
    run(&["topic", "add-partitions", &topic, "1"]);
    run(&["produce", &topic, "-p", "1", "added"]);
    assert_eq!(next_record(&mut consumer), format!("{topic}-1@0"));
    run(&["topic", "create", &later, "-p", "1"]);
    run(&["produce", &later, "created"]);
    assert_eq!(next_record(&mut consumer), format!("{later}-0@0"));
}

#[test]
fn the_end_is_the_one_that_was_found_first() {
    let broker = broker();
    let topic = topic_of_ten(broker.bootstrap(), "busy");
    let config = consumer::Config { until: Until { end: true, ..Until::default() }, ..consumer::Config::default() };
    let mut consumer = follower(broker.bootstrap(), &topic, config, None);
    for offset in 0..10 {
        assert!(!consumer.is_finished());
        assert_eq!(next_record(&mut consumer), format!("{topic}-0@{offset}"));
        thalweg(broker.bootstrap(), &["produce", &topic, "more"]).ok();
    }
    assert!(consumer.is_finished());
}
