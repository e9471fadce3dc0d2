//! The values of `GET /metrics`, and the slow-request log. `monitoring/tests` covers failures with a real Prometheus.

mod costs;
pub(crate) mod page;
mod traces;

use thalweg_client::{text, topic_name};
use thalweg_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use thalweg_protocol::messages::{GroupId, OffsetCommitRequest};
use thalweg_testkit::{Broker, Cluster, Options};

use self::page::{Page, await_values, eventually};
use crate::cluster::client as rdkafka;
use crate::records::{batch, fetch, produced};
use crate::share_member::{Ack, Member, coordinator, create_group, create_topic, produce};
use crate::wire::Client;

fn options() -> Options {
    Options::default()
        .property("offsets.topic.num.partitions", 1)
        .property("share.coordinator.state.topic.num.partitions", 1)
        .property("thalweg.metrics.detail", "partition")
        .property("thalweg.metrics.lag.interval.ms", 0)
}

/// Commits one offset for each partition of `orders`.
fn commit(bootstrap: &str, group: &str, offsets: &[i64]) {
    let partitions = (0..).zip(offsets).map(|(index, offset)| {
        OffsetCommitRequestPartition::default().with_partition_index(index).with_committed_offset(*offset)
    });
    let topic =
        OffsetCommitRequestTopic::default().with_name(topic_name("orders")).with_partitions(partitions.collect());
    let request = OffsetCommitRequest::default().with_group_id(GroupId(text(group))).with_topics(vec![topic]);
    eventually(|| {
        let response = Client::connect(&coordinator(bootstrap, group)).ask(8, &request);
        response.topics[0].partitions.iter().all(|it| it.error_code == 0).then_some(()).ok_or(format!("{response:?}"))
    });
}

#[test]
fn a_cluster_serves_the_released_series_the_whole_table_and_the_lag_of_other_nodes_partitions() {
    let mut cluster = Cluster::start::<3>(options().cores(1));
    let bootstrap = cluster.bootstrap();
    rdkafka::create_topic(&bootstrap, "orders", 3, 1);
    let producer = rdkafka::producer(&bootstrap);
    (0..12).for_each(|number| _ = rdkafka::send(&producer, "orders", number % 3, "x"));
    commit(cluster.nodes[0].bootstrap(), "billing", &[0, 1, 3]);
    assert_eq!(produce(&mut Client::connect(cluster.nodes[0].bootstrap()), "missing", 0, 1), None);
    await_values(&cluster.nodes, &[("group_lag_records billing orders", 8), ("group_unmeasured_partitions", 0)]);

    // The series of node 1 in 0.1.0.
    let first = Page::of(&cluster.nodes[..1], "");
    for series in include_str!("metrics/released.txt").lines() {
        let value = first.0.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
        assert!(value.is_some_and(|value| value.parse::<u64>().is_ok()), "{series} is {value:?}");
    }
    let page = Page::of(&cluster.nodes, "");
    let names =
        include_str!("../../docs/reference/metrics.md").lines().filter_map(|row| row.strip_prefix("| `thalweg_"));
    let names = names.filter_map(|row| row.split('`').next());
    // A task gets these series with its first stall, which a fast host never has.
    let names = names.filter(|name| !["core_stalls_total", "core_longest_stall_seconds"].contains(name));
    let absent: Vec<_> = names.filter(|name| !page.0.contains(&format!("# TYPE thalweg_{name} "))).collect();
    assert_eq!(
        absent,
        [
            "group_uncommitted_records",
            "group_deleted_unread_records",
            "group_awaited_transactions",
            "transactions",
            "remote_bytes",
            "remote_segments",
            "remote_waiting_bytes",
            "remote_cut_age_seconds",
            "remote_cut_interval_seconds",
            "remote_stale_partitions",
            "remote_stale_age_seconds",
            "remote_problems",
            "remote_audited_partitions_total",
            "remote_unreadable_segments",
            "remote_mended_segments_total",
            "remote_unnamed_objects",
            "remote_unnamed_bytes",
            "remote_requests_total",
            "remote_failed_requests_total",
            "remote_request_seconds_total",
            "remote_transferred_bytes_total",
            "remote_memory_bytes",
            "link_lag_records",
            "link_lag_bytes",
            "link_lag_seconds",
            "link_received_bytes_total",
            "link_stopped_partitions",
            "link_problems",
            "link_cut_age_seconds",
            "link_cut_held_seconds",
            "link_stranded_records",
            "link_unfenced_topics",
            "proxy_requests_total",
            "proxy_records_total",
            "proxy_consumers",
            "proxy_consumers_limit",
            "proxy_memory_bytes",
            "logins_total",
            "certificate_expiry_timestamp_seconds"
        ]
    );

    // A partition without a leader is reported as unmeasured, and its lag is not guessed.
    let lost = rdkafka::leader(&bootstrap, "orders", 0, -1);
    cluster.nodes.remove(lost as usize - 1).kill9();
    await_values(&cluster.nodes, &[("group_lag_records billing orders", 4), ("group_unmeasured_partitions", 1)]);
}

#[test]
fn records_bytes_errors_and_stages_are_counted_exactly() {
    let nodes =
        [Broker::start(options().property("thalweg.slow.request.ms", 0).property("thalweg.log.format", "json"))];
    create_topic(nodes[0].bootstrap(), "orders", 1);
    let mut client = Client::connect(nodes[0].bootstrap());
    let records = batch(b"value");
    (0..5).for_each(|offset| assert_eq!(produced(&mut client, "orders", records.clone()), (0, offset)));
    assert_eq!(produce(&mut client, "missing", 0, 1), None);
    client.ask(12, &fetch("orders").with_min_bytes(1 << 20).with_max_wait_ms(300));
    let bytes = 5 * records.len() as u64;
    let page = await_values(
        &nodes,
        &[
            ("topic_produced_records_total orders", 5),
            ("topic_produced_bytes_total orders", bytes),
            ("topic_fetched_records_total orders", 5),
            ("topic_fetched_bytes_total orders", bytes),
            ("partition_size_bytes orders", bytes),
            ("partition_end_offset orders", 5),
            ("request_duration_seconds_count Produce", 6),
            ("request_duration_seconds_count Fetch", 1),
            ("request_stage_seconds_count Produce device", 6),
            ("request_errors_total Produce UNKNOWN_TOPIC_OR_PARTITION", 1),
            ("clients_failed_requests_total 127.0.0.1", 1),
            ("clients_last_errors UNKNOWN_TOPIC_OR_PARTITION", 1),
        ],
    );
    let waited = page.sum("request_stage_seconds_sum Fetch waited");
    assert!(waited > 0.0 && page.sum("request_stage_seconds_sum Produce device") > 0.0);
    let unexplained = page.sum("request_stage_seconds_sum") - waited - page.sum("request_duration_seconds_sum");
    assert!(unexplained.abs() < 1e-6, "{unexplained}");

    let log = nodes[0].log();
    let mut lines = log.lines().filter_map(|line| serde_json::from_str::<serde_json::Value>(line).ok());
    let line = lines.find(|line| line["message"] == "slow request" && line["api"] == "Produce").expect(&log);
    assert!(line["topic"] == "orders" && line["partition"] == 0 && line["device_ms"].as_f64() > Some(0.0), "{line}");
}

#[test]
fn lag_has_an_age_and_omits_what_a_share_group_finished() {
    let nodes = [Broker::start(options())];
    let bootstrap = nodes[0].bootstrap();
    let topic = create_topic(bootstrap, "orders", 1);
    create_group(bootstrap, "workers", "orders");
    assert_eq!(produce(&mut Client::connect(bootstrap), "orders", 0, 10), Some(0));
    let mut member = Member::connect(bootstrap, "workers", 2, (topic, 1)).unwrap();
    assert_eq!(member.fetch(10, 10_000, &[]).unwrap().delivered.len(), 10);
    member.acknowledge(&[Ack { partition: 0, first: 4, last: 6, types: vec![Ack::ACCEPT] }]).unwrap();
    commit(bootstrap, "behind", &[9]);
    commit(bootstrap, "ahead", &[99]);
    let lags =
        [("workers", 7), ("behind", 1), ("ahead", 0)].map(|(group, lag)| (format!("group_lag_records {group}"), lag));
    let page = await_values(&nodes, &lags);
    let age = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs_f64() - 1_700_000_000.0;
    assert!((age - 600.0..=age).contains(&page.sum("group_lag_seconds behind")));
    assert_eq!(page.sum("group_lag_seconds ahead"), 0.0);
}

#[test]
fn series_are_limited_and_names_cannot_forge_them() {
    let nodes =
        [Broker::start(options().property("thalweg.metrics.series.max", 3).property("thalweg.metrics.clients.max", 0))];
    create_topic(nodes[0].bootstrap(), "orders", 5);
    commit(nodes[0].bootstrap(), "a\\\"} 1\nthalweg_forged", &[0]);
    let page = await_values(&nodes, &[("group_members", 0), ("partition_replicas", 3)]);
    assert!(page.0.contains(r#"{group="a\\\"} 1\nthalweg_forged","#), "{}", page.0);
    assert!(page.sum("metrics_dropped_series") > 0.0);
    assert_eq!(page.sum("clients_requests_total"), page.sum("clients_requests_total (other)"));
    for (query, topics, partitions) in
        [("", true, true), ("?detail=topic", true, false), ("?detail=node", false, false)]
    {
        let page = Page::of(&nodes, query);
        assert_eq!((page.0.contains("topic=\""), page.0.contains("partition=\"")), (topics, partitions), "{query}");
    }
    assert_eq!(nodes[0].admin_get("/metrics?detail=all").unwrap().0, 400);
}
