//! The spans that a node posts.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::time::{Duration, Instant};

use futures::executor::block_on;
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::producer::{FutureProducer, FutureRecord};
use serde_json::Value;
use thalweg_testkit::{Broker, Options};

use super::page::{await_values, eventually};
use crate::cluster::client::config;
use crate::share_member::create_topic;

const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";
const SPAN: &str = "b7ad6b7169203331";

fn start(ratio: u8) -> (Broker, TcpListener) {
    let collector = TcpListener::bind("127.0.0.1:0").unwrap();
    collector.set_nonblocking(true).unwrap();
    let url = format!("http://{}/v1/traces", collector.local_addr().unwrap());
    let broker = Broker::start(
        Options::default().property("thalweg.traces.endpoint", url).property("thalweg.traces.sample.ratio", ratio),
    );
    create_topic(broker.bootstrap(), "orders", 1);
    (broker, collector)
}

fn receive_spans(collector: &TcpListener, status: u16) -> Vec<Value> {
    respond(collector, status, "", "")
}

/// Serves one POST. Each line of `headers` ends with CRLF.
fn respond(collector: &TcpListener, status: u16, headers: &str, response: &str) -> Vec<Value> {
    let (stream, _) = eventually(|| collector.accept().map_err(|error| error.to_string()));
    stream.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    let mut reader = BufReader::new(&stream);
    let head: Vec<_> = reader.by_ref().lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect();
    let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")).unwrap();
    let body: Value = serde_json::from_reader(reader.take(length.parse().unwrap())).unwrap();
    let length = response.len();
    write!(&stream, "HTTP/1.1 {status} -\r\n{headers}connection: close\r\ncontent-length: {length}\r\n\r\n{response}")
        .unwrap();
    body["resourceSpans"][0]["scopeSpans"][0]["spans"].as_array().unwrap().clone()
}

/// Causes one trace, in a node that samples nothing itself.
fn produce_traced(broker: &Broker) {
    let producer: FutureProducer = config(broker.bootstrap()).set("compression.type", "lz4").create().unwrap();
    for flags in ["00", "01"] {
        let parent = format!("00-{TRACE}-{SPAN}-{flags}");
        let headers = OwnedHeaders::new().insert(Header { key: "traceparent", value: Some(&parent) });
        let record = FutureRecord::<(), _>::to("orders").payload(&[0_u8; 1000]).headers(headers);
        block_on(producer.send_result(record).unwrap()).unwrap().unwrap();
    }
}

#[test]
fn a_sampled_header_in_a_compressed_batch_joins_its_trace() {
    let (broker, collector) = start(0);
    produce_traced(&broker);
    let spans = receive_spans(&collector, 200);
    let (whole, stages) = spans.split_last().unwrap();
    assert_eq!([&whole["name"], &whole["traceId"], &whole["parentSpanId"]], ["Produce", TRACE, SPAN]);
    assert!(stages.iter().all(|stage| stage["parentSpanId"] == whole["spanId"]), "{spans:?}");
    assert!(stages.iter().any(|stage| stage["name"] == "device"), "{spans:?}");
    await_values(&[broker], &[("traces_exported_total", 1)]);
}

#[test]
fn the_sampler_starts_traces_and_refused_ones_are_counted() {
    let (broker, collector) = start(1);
    let spans = receive_spans(&collector, 503);
    assert!(spans.iter().any(|span| span["name"] == "CreateTopics" && span["parentSpanId"] == ""), "{spans:?}");
    await_values(&[broker], &[("traces_dropped_total", 1), ("traces_exported_total", 0)]);
}

#[test]
fn rejected_spans_and_redirects_count_as_dropped() {
    let (broker, collector) = start(0);
    let nodes = [broker];
    produce_traced(&nodes[0]);
    respond(&collector, 200, "", r#"{"partialSuccess":{"rejectedSpans":"2","errorMessage":"too old"}}"#);
    await_values(&nodes, &[("traces_dropped_total", 1), ("traces_exported_total", 0)]);
    nodes[0].await_log("2 spans were rejected: too old");
    // The target responds with 200 to a GET.
    produce_traced(&nodes[0]);
    respond(&collector, 302, &format!("location: http://{}/ready\r\n", nodes[0].admin()), "");
    await_values(&nodes, &[("traces_dropped_total", 2), ("traces_exported_total", 0)]);
}

#[test]
fn a_batch_is_posted_again_after_the_pause_that_the_collector_asks_for() {
    let (broker, collector) = start(0);
    produce_traced(&broker);
    let before_refusal = Instant::now();
    let refused = respond(&collector, 429, "retry-after: 2\r\n", "");
    assert_eq!(receive_spans(&collector, 200), refused);
    assert!(before_refusal.elapsed() >= Duration::from_secs(2));
    await_values(&[broker], &[("traces_dropped_total", 0), ("traces_exported_total", 1)]);
}
