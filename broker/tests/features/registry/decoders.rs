//! Decoders that are killed, crash, or exceed their limits.

use std::fs;
use std::thread;

use rustix::process::{Pid, Signal, kill_process};
use thalweg_protocol::records::Compression;

use super::validation::{INVALID_RECORD, Topic, batch, framed};
use super::*;
use crate::records::produce;
use crate::wire::Client;

const CHECKED: &[&str] = &["thalweg.value.payload.validation=true"];

/// The fields of a process after its name: its state, its parent, and so on.
fn stat(pid: i32) -> Option<Vec<String>> {
    let text = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    Some(text.rsplit_once(") ")?.1.split(' ').map(str::to_owned).collect())
}

fn decoders(broker: &Broker) -> Vec<i32> {
    let all = fs::read_dir("/proc").unwrap().filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    all.filter(|pid| stat(*pid).is_some_and(|stat| stat[0] != "Z" && stat[1] == broker.pid().to_string())).collect()
}

/// Waits for a decoder that has used half a second of CPU time.
fn busy_decoder(broker: &Broker) -> i32 {
    soon(|| {
        decoders(broker).into_iter().find(|pid| stat(*pid).is_some_and(|stat| stat[11].parse::<u32>().unwrap() > 50))
    })
}

fn signal(pid: i32, signal: Signal) {
    kill_process(Pid::from_raw(pid).unwrap(), signal).unwrap();
}

fn failures(broker: &Broker, cause: &str) -> u64 {
    let (_, page) = broker.admin_get("/metrics").unwrap();
    let series = page.lines().filter(|line| line.starts_with("thalweg_decoder_failures_total") && line.contains(cause));
    series.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum()
}

/// Creates a topic that checks payloads, and returns a batch with this document.
fn prepare(broker: &Broker, topic: &'static str, schema: &Value, document: &Value) -> Vec<u8> {
    assert!(!Topic::create(broker, topic, CHECKED).takes(b"text"));
    let id = register(broker, &format!("{topic}-value"), &json!({"schemaType": "JSON", "schema": schema.to_string()}));
    batch(&[&framed(id, document.to_string().as_bytes())], &[], Compression::None)
}

/// Its check takes minutes.
fn prepare_slow(broker: &Broker) -> Vec<u8> {
    let schema = json!({"items": {"not": {"pattern": r"^(a|aa)+\1b"}}});
    prepare(broker, "slow", &schema, &json!(vec!["a".repeat(22); 30_000]))
}

fn prepare_sound(broker: &Broker) -> (Topic, Vec<u8>) {
    (Topic::create(broker, "sound", CHECKED), framed(register(broker, "sound-value", &record("R", "")), &[2]))
}

fn refusal(address: &str, topic: &'static str, batch: Vec<u8>) -> String {
    let response = Client::connect(address).ask(9, &produce(topic, batch));
    let partition = &response.responses[0].partition_responses[0];
    assert_eq!(partition.error_code, INVALID_RECORD, "{partition:?}");
    partition.error_message.as_deref().unwrap().to_owned()
}

#[test]
fn killed_decoders_are_counted_and_fail_no_batch() {
    let broker = Broker::start(options());
    let (mut topic, value) = prepare_sound(&broker);
    assert!(topic.takes(&value));
    let mut client = Client::connect(broker.bootstrap());
    let mut killed = std::collections::BTreeSet::new();
    for _ in 0..5 {
        for pid in decoders(&broker).into_iter().filter(|pid| killed.insert(*pid)) {
            // Its socket and a duplicate, but no file or socket of the node. Pipes come from this process's clients.
            let open = fs::read_dir(format!("/proc/{pid}/fd")).unwrap();
            let open = open.map(|entry| fs::read_link(entry.unwrap().path()).unwrap().display().to_string());
            let open: Vec<_> = open.filter(|target| target != "/dev/null" && !target.starts_with("pipe:")).collect();
            assert_eq!(open.len(), 2, "{open:?}");
            signal(pid, Signal::KILL);
        }
        let response = client.ask(9, &produce("sound", batch(&[&value], &[], Compression::None)));
        assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
    }
    assert!(killed.len() >= 5);
    soon(|| (failures(&broker, "interruption") == killed.len() as u64).then_some(()));
}

#[test]
fn a_crash_fails_one_batch_and_a_busy_decoder_ends_with_its_node() {
    let mut broker = Broker::start(options().property("thalweg.decoder.time.ms", 600_000));
    let slow = prepare_slow(&broker);
    let (mut sound, value) = prepare_sound(&broker);
    let mut waiting = Client::connect(broker.bootstrap());
    thread::scope(|scope| {
        let address = broker.bootstrap();
        let refused = scope.spawn(|| refusal(address, "slow", slow.clone()));
        let busy = busy_decoder(&broker);
        assert!(waiting.request(9, &produce("slow", slow.clone())));
        assert!((0..20).all(|_| sound.takes(&value)), "one topic holds up no other");

        signal(busy, Signal::ABORT);
        assert!(refused.join().unwrap().contains("the decoder crashed on it"));
    });
    assert_eq!(failures(&broker, "crash"), 1);

    let busy = busy_decoder(&broker);
    broker.kill9();
    soon(|| stat(busy).is_none_or(|stat| stat[0] == "Z").then_some(()));
}

#[test]
fn a_batch_beyond_a_limit_is_refused_with_its_setting() {
    let broker = Broker::start(options().property("thalweg.decoder.time.ms", 500));
    assert!(refusal(broker.bootstrap(), "slow", prepare_slow(&broker)).contains("thalweg.decoder.time.ms"));
    assert_eq!(failures(&broker, "time"), 1);

    let broker = Broker::start(options().property("thalweg.decoder.memory.bytes", 128 << 20));
    let large = prepare(&broker, "large", &json!({}), &json!(vec![json!({"": {"": 0}}); 80_000]));
    assert!(refusal(broker.bootstrap(), "large", large).contains("32 MiB of memory (thalweg.decoder.memory.bytes)"));
    assert_eq!(failures(&broker, "memory"), 1);
    let (mut sound, value) = prepare_sound(&broker);
    assert!(sound.takes(&value));
}
