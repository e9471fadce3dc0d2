//! Thalweg's schema registry, on a broker that holds many versions.

#![expect(clippy::cast_precision_loss, reason = "approximate figures")]

pub(super) mod orders;

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow};
use serde_json::{Value, json};
use thalweg_bench::client::Access;
use thalweg_bench::compare::launch::Setup;
use thalweg_bench::compare::results::{Case, metrics};
use thalweg_bench::compare::scenario::plain;
use thalweg_bench::compare::session::{Bench, Session};
use thalweg_bench::compare::{admin, load, meter};
use thalweg_bench::host::now_s;
use thalweg_bench::load::scenario::Produce;
use thalweg_bench::result::Role;
use thalweg_protocol::TimestampMs;
use thalweg_protocol::records::{BatchBuilder, Compression};

use self::orders::Format;
use super::http::Http;
use super::usage::with_children;
use crate::features::sizes;

const PHASE: &str = "registry";
const VERSIONS_PER_SUBJECT: u32 = 10;
const ORDERS_PER_BATCH: u64 = 100;
const READERS: usize = 16;
/// Records of 1 KiB per second, beside the busy registry.
const RATE: u64 = 5_000;

pub(super) fn setup(_: &Bench) -> Result<Setup> {
    Ok(Setup::with_service("one broker, for the registry", "registry"))
}

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let address = session.deployment.broker.service_address().context("the broker serves no registry")?;
    let case = load_time(session, &address)?;
    session.record(PHASE, case)?;
    let case = reads(session, &address)?;
    session.record(PHASE, case)?;
    for (size, compression) in [(1024, Compression::None), (100, Compression::None), (1024, Compression::Lz4)] {
        let case = validation(session, &address, size, compression)?;
        session.record(PHASE, case)?;
        session.delete_topics()?;
    }
    for format in Format::ALL {
        let case = payload_validation(session, &address, format)?;
        session.record(PHASE, case)?;
        session.delete_topics()?;
    }
    let case = latency(session, &address)?;
    session.record(PHASE, case)
}

/// An Avro record. Those of one name are compatible.
fn avro(name: &str, fields: u32) -> String {
    let field = |number| format!(r#"{{"name":"field_{number}","type":["null","string"],"default":null}}"#);
    format!(
        r#"{{"type":"record","name":"{name}","fields":[{}]}}"#,
        (0..fields).map(field).collect::<Vec<_>>().join(",")
    )
}

fn request(name: &str, fields: u32) -> String {
    json!({ "schema": avro(name, fields) }).to_string()
}

fn register(http: &mut Http, subject: &str, body: &str) -> Result<i32> {
    let answer = http.ask_patiently(&format!("POST /subjects/{subject}/versions"), body)?;
    let answer: Value = serde_json::from_slice(answer)?;
    answer.get("id").and_then(Value::as_i64).and_then(|id| id.try_into().ok()).context("the registry returned no id")
}

/// Writes versions with the ids from 2 on to `_schemas`, as a mirror would. Returns the size of their texts.
fn fill(session: &Session<'_>, versions: u32) -> Result<usize> {
    let mut connection = Access::default().open(&session.deployment.broker.bootstrap, Duration::from_secs(60))?;
    let (mut batch, mut text_bytes) = (BatchBuilder::new(), 0);
    for number in 0..versions {
        let (record, version) = (number / VERSIONS_PER_SUBJECT, number % VERSIONS_PER_SUBJECT + 1);
        let (subject, text) = (format!("topic-{record}-value"), avro(&format!("Record{record}"), 6 + version));
        let key = format!(r#"{{"keytype":"SCHEMA","subject":"{subject}","version":{version},"magic":1}}"#);
        let value =
            json!({ "subject": subject, "version": version, "id": number + 2, "schema": text, "deleted": false });
        batch.push(TimestampMs(0), Some(key.as_bytes()), Some(value.to_string().as_bytes()), &[])?;
        text_bytes += text.len();
        if batch.size_bytes() > 64 << 10 || number + 1 == versions {
            admin::write_batch(&mut connection, "_schemas", 0, std::mem::replace(&mut batch, BatchBuilder::new()))?;
        }
    }
    Ok(text_bytes)
}

/// The time from the start of the process until the last id is served, and the growth of the resident memory.
fn load_time(session: &mut Session<'_>, address: &str) -> Result<Case> {
    let restart = |session: &mut Session<'_>, id: u32| {
        session.restart()?;
        Http::open(address)?.ask_patiently(&format!("GET /schemas/ids/{id}"), "")?;
        let seconds = now_s() - session.deployment.broker.started_s;
        // The allocator returns freed memory late.
        session.bench.interrupt.sleep(Duration::from_secs(session.bench.sizes.idle_s))?;
        anyhow::Ok((seconds, meter::rss_mib(session.pid()?).context("the broker has exited")?))
    };
    register(&mut Http::open(address)?, "first", &request("First", 1))?;
    let (_, empty_mib) = restart(session, 1)?;
    let versions = sizes::of(session.bench).schema_versions;
    let text_mib = fill(session, versions)? as f64 / f64::from(1 << 20);
    let (seconds, full_mib) = restart(session, versions + 1)?;
    let figures =
        [("loaded_ms", seconds * 1e3), ("text_mib", text_mib), ("memory_x_text", (full_mib - empty_mib) / text_mib)];
    Ok((format!("a start with {versions} versions"), metrics(&figures)))
}

fn reads(session: &mut Session<'_>, address: &str) -> Result<Case> {
    session.settle()?;
    let (pid, versions) = (session.pid()?, u64::from(sizes::of(session.bench).schema_versions));
    let mut readers: Vec<_> = (0..READERS).map(|_| Http::open(address)).collect::<Result<_>>()?;
    let cpu_s = || meter::cpu_s(pid).context("the broker has exited");
    let (began, cpu_before, mut requests) = (Instant::now(), cpu_s()?, 0_u64);
    // A prime step visits the ids in an order that no cache can follow.
    let send =
        |reader: &mut Http, number: u64| reader.send(&format!("GET /schemas/ids/{}", number * 7919 % versions + 1), "");
    readers.iter_mut().try_for_each(|reader| send(reader, 0))?;
    while began.elapsed().as_secs() < session.bench.sizes.measure_s {
        session.bench.interrupt.check()?;
        for reader in &mut readers {
            reader.receive()?;
            requests += 1;
            send(reader, requests)?;
        }
    }
    let per = |seconds: f64| requests as f64 / seconds.max(0.01);
    let figures =
        [("requests_s", per(began.elapsed().as_secs_f64())), ("requests_per_cpu_s", per(cpu_s()? - cpu_before))];
    Ok((format!("schemas by id, {READERS} connections with one request each"), metrics(&figures)))
}

/// The same records go to a topic that checks their ids and to one that does not, in turns.
fn validation(session: &mut Session<'_>, address: &str, size: u32, compression: Compression) -> Result<Case> {
    session.create("plain", 6, &[])?;
    session.create("checked", 6, &[("confluent.value.schema.validation", "true")])?;
    let id =
        register(&mut Http::open(address)?, &format!("{}-value", session.topic("checked")), &request("Checked", 1))?;
    let mut cost = |topic: &str| {
        let compressible = if compression == Compression::None { 0 } else { 50 };
        let load = Produce { schema_id: Some(id), linger_ms: 20, compression, compressible, ..plain(size, None) };
        let scenario = session.scenario(topic, topic, load);
        let done = session.load(&scenario)?;
        anyhow::ensure!(done.refused().is_empty(), "records for {topic} were refused");
        Ok(done.cpu_s()? * 1e9 / done.bytes(Role::Produce))
    };
    let [first, second, third, fourth] = [cost("plain")?, cost("checked")?, cost("checked")?, cost("plain")?];
    let (plain, checked) = (f64::midpoint(first, fourth), f64::midpoint(second, third));
    let figures = [("plain_cpu_s_per_gb", plain), ("checked_cpu_s_per_gb", checked), ("cpu_x_plain", checked / plain)];
    Ok((
        format!("ids validated, records of {size} B in batches of 16 KiB, codec {}", compression.name()),
        metrics(&figures),
    ))
}

/// The CPU time of the broker and its decoders, with one batch in flight.
fn payload_validation(session: &mut Session<'_>, address: &str, format: Format) -> Result<Case> {
    session.create("plain", 1, &[])?;
    session.create(format.name(), 1, &[("thalweg.value.payload.validation", "true")])?;
    let (kind, schema) = format.schema();
    let subject = format!("{}-value", session.topic(format.name()));
    let id =
        register(&mut Http::open(address)?, &subject, &json!({ "schemaType": kind, "schema": schema }).to_string())?;

    let mut connection = Access::default().open(&session.deployment.broker.bootstrap, Duration::from_secs(60))?;
    let cpu_s = || with_children(session.pid()?, meter::cpu_s).context("the broker has exited");
    let mut cost = |topic: &str| {
        let (topic, began, cpu_before) = (session.topic(topic), Instant::now(), cpu_s()?);
        let mut records = 0;
        while records == 0 || began.elapsed().as_secs() < session.bench.sizes.measure_s {
            session.bench.interrupt.check()?;
            admin::write_batch(&mut connection, &topic, 0, format.batch(Some(id), 0..ORDERS_PER_BATCH)?)?;
            records += ORDERS_PER_BATCH;
        }
        anyhow::Ok((cpu_s()? - cpu_before) * 1e6 / records as f64)
    };
    let figures = [("plain_cpu_us_per_record", cost("plain")?), ("checked_cpu_us_per_record", cost(format.name())?)];
    Ok((format!("payloads of {} validated, in batches of {ORDERS_PER_BATCH}", format.name()), metrics(&figures)))
}

/// Two clients keep the registry's workers busy with large schemas, and a third registers without a pause.
fn latency(session: &mut Session<'_>, address: &str) -> Result<Case> {
    session.create("latency", 6, &[])?;
    let (scenario, large) = (session.scenario("latency", "latency", plain(1024, Some(RATE))), request("Large", 2000));
    register(&mut Http::open(address)?, "large", &large)?;
    let mut figures = session.load(&scenario)?.latency(Role::Produce, "latency", "idle_");
    session.settle()?;
    let is_over = AtomicBool::new(false);
    let busy = |registers: bool| {
        let (mut http, mut requests) = (Http::open(address)?, 0_u32);
        while !is_over.load(Ordering::Relaxed) {
            requests += 1;
            match registers {
                true => register(&mut http, &format!("busy-{requests}"), &request(&format!("Busy{requests}"), 12))
                    .map(drop)?,
                false => http.ask_patiently("POST /compatibility/subjects/large/versions", &large).map(drop)?,
            }
        }
        anyhow::Ok(requests)
    };
    let began = Instant::now();
    let (done, requests) = std::thread::scope(|scope| {
        let clients = [true, false, false].map(|registers| scope.spawn(move || busy(registers)));
        let done = load::run(session, &scenario);
        is_over.store(true, Ordering::Relaxed);
        (done, clients.map(|client| client.join().map_err(|_| anyhow!("a client of the registry panicked"))))
    });
    let [registrations, checks, more_checks] = requests;
    let per_second = |count: u32| f64::from(count) / began.elapsed().as_secs_f64();
    figures.extend(done?.latency(Role::Produce, "latency", "busy_"));
    figures.retain(|(name, _)| name.ends_with("p50_us") || name.ends_with("p99_us"));
    figures.extend(metrics(&[
        ("registrations_s", per_second(registrations??)),
        ("checks_s", per_second(checks?? + more_checks??)),
    ]));
    Ok((format!("{RATE} records/s of 1 KiB, with the registry idle and busy"), figures))
}
