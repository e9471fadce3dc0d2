//! Thalweg's HTTP proxy. The CPU time is that of the whole broker.

#![expect(clippy::cast_precision_loss, reason = "approximate figures")]

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use thalweg_bench::client::Access;
use thalweg_bench::compare::launch::Setup;
use thalweg_bench::compare::results::{Case, metrics};
use thalweg_bench::compare::session::{Bench, Session};
use thalweg_bench::compare::tables::median;
use thalweg_bench::compare::{admin, meter};
use thalweg_protocol::records::BatchBuilder;

use super::http::Http;

const PHASE: &str = "proxy";
const TOPIC: &str = "posted";
const RECORD_BYTES: usize = 1024;

/// The requests of one case.
struct Post {
    request: String,
    media_type: String,
    body: String,
    records: usize,
}

impl Post {
    fn new(session: &Session<'_>, format: &str, value: &Value, records: usize) -> Self {
        Self {
            request: format!("POST /topics/{}", session.topic(TOPIC)),
            media_type: format!("application/vnd.kafka.{format}.v2+json"),
            body: json!({ "records": vec![json!({ "value": value }); records] }).to_string(),
            records,
        }
    }

    fn send(&self, http: &mut Http) -> Result<()> {
        http.send_as(&self.media_type, &self.request, &self.body)
    }

    fn receive(&self, http: &mut Http) -> Result<()> {
        let answer = str::from_utf8(http.receive()?)?;
        ensure!(answer.matches(r#""error":null"#).count() == self.records, "a record was refused: {answer:.300}");
        Ok(())
    }
}

pub(super) fn setup(_: &Bench) -> Result<Setup> {
    Ok(Setup::with_service("one broker, for the proxy", "proxy"))
}

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let address = session.deployment.broker.service_address().context("the broker serves no proxy")?;
    let zeros = Value::from(format!("{}AA==", "AAAA".repeat(RECORD_BYTES / 3)));
    for (format, value, records, connections) in
        [("json", event(), 1, 200), ("json", event(), 100, 8), ("binary", zeros, 100, 8)]
    {
        session.create(TOPIC, 6, &[])?;
        let (name, figures) = throughput(session, &address, &Post::new(session, format, &value, records), connections)?;
        session.record(PHASE, (format!("{format}, {name}"), figures))?;
        session.delete_topics()?;
    }
    session.create(TOPIC, 1, &[])?;
    let case = latency(session, &address)?;
    session.record(PHASE, case)
}

/// An object of [`RECORD_BYTES`], with twenty fields.
fn event() -> Value {
    let with_message = |bytes: usize| -> Value {
        let fields = (1..20).map(|number| (format!("field_{number}"), format!("the value of field {number}")));
        fields.chain([("message".to_owned(), "x".repeat(bytes))]).collect()
    };
    with_message(RECORD_BYTES - with_message(0).to_string().len())
}

/// Each connection has one request in flight.
fn throughput(session: &Session<'_>, address: &str, post: &Post, connections: usize) -> Result<Case> {
    let mut clients: Vec<_> = (0..connections).map(|_| Http::open(address)).collect::<Result<_>>()?;
    clients.iter_mut().try_for_each(|client| post.send(client))?;
    let cpu_s = || meter::cpu_s(session.pid()?).context("the broker has exited");
    let cpu_before = cpu_s()?;
    let began = Instant::now();
    let mut requests = 0;
    while began.elapsed().as_secs() < session.bench.sizes.measure_s {
        session.bench.interrupt.check()?;
        clients.iter_mut().try_for_each(|client| post.receive(client).and_then(|()| post.send(client)))?;
        requests += connections;
    }

    let per_cpu_s = requests as f64 / (cpu_s()? - cpu_before).max(0.01);
    let figures = [
        ("requests_s", requests as f64 / began.elapsed().as_secs_f64()),
        ("requests_per_cpu_s", per_cpu_s),
        ("mb_per_cpu_s", per_cpu_s * (post.records * RECORD_BYTES) as f64 / 1e6),
    ];
    clients.iter_mut().try_for_each(|client| post.receive(client))?;
    Ok((format!("requests of {} × 1 KiB from {connections} connections", post.records), metrics(&figures)))
}

/// The same record goes over HTTP and over Kafka's protocol, in turns.
fn latency(session: &mut Session<'_>, address: &str) -> Result<Case> {
    session.settle()?;
    let post = Post::new(session, "json", &event(), 1);
    let mut batch = BatchBuilder::new();
    batch.push(thalweg_client::wall_clock(), None, Some(event().to_string().as_bytes()), &[])?;
    let mut http = Http::open(address)?;
    let mut kafka = Access::default().open(&session.deployment.broker.bootstrap, Duration::from_secs(60))?;

    let began = Instant::now();
    let mut over_http = Vec::new();
    let mut over_kafka = Vec::new();
    while began.elapsed().as_secs() < session.bench.sizes.measure_s {
        session.bench.interrupt.check()?;
        over_http.push(time_us(|| post.send(&mut http).and_then(|()| post.receive(&mut http)))?);
        over_kafka.push(time_us(|| admin::write_batch(&mut kafka, &session.topic(TOPIC), 0, batch.clone()))?);
    }
    let (http_us, kafka_us) = median(&over_http).zip(median(&over_kafka)).context("no record was written")?;
    let figures = [("http_p50_us", http_us), ("kafka_p50_us", kafka_us), ("added_us", http_us - kafka_us)];
    Ok(("one record of 1 KiB at a time".to_owned(), metrics(&figures)))
}

fn time_us(work: impl FnOnce() -> Result<()>) -> Result<f64> {
    let began = Instant::now();
    work().map(|()| began.elapsed().as_secs_f64() * 1e6)
}
