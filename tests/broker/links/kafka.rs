//! A migration from Apache Kafka, under running Java and librdkafka clients.

use std::io::copy;
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use rdkafka::Message as _;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer as _};
use rdkafka::producer::{FutureProducer, Producer as _};
use thalweg_protocol::records::BatchHeader;
use thalweg_testkit::{have, scratch_dir};

use super::site::{send, transact};
use super::{PATIENCE, Site, becomes, eventually, numbers, one_with, options};
use crate::jvm::{Jars, start_kafka_with};
use crate::suite::{self, Expected};
use crate::toolchain::{JAVA, MAVEN, maven};

const EXPECTED: Expected = Expected { suite: "migration", checks_min: 2, timeout: Duration::from_secs(400) };
/// Each producer writes this many values before the switch, and as many after it.
const HALF: usize = 50;

/// The clients' bootstrap address. It stands for a name in DNS, and leads to the address in the mutex.
fn front(address: &str) -> (Site, Arc<Mutex<String>>) {
    let (listener, target) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::new(Mutex::new(address.to_owned())));
    let (site, own) = (Site::at(&listener.local_addr().unwrap().to_string()), Arc::downgrade(&target));
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let Some(target) = own.upgrade() else { return };
            let Ok(broker) = TcpStream::connect(&*target.lock().unwrap()) else { continue };
            for (mut from, mut to) in [(client.try_clone().unwrap(), broker.try_clone().unwrap()), (broker, client)] {
                thread::spawn(move || drop((copy(&mut from, &mut to), to.shutdown(Shutdown::Both))));
            }
        }
    });
    (site, target)
}

/// The same clients as in `Migrating.java`.
struct Librdkafka {
    plain: FutureProducer,
    transactional: FutureProducer,
    consumer: BaseConsumer,
    seen: [Vec<String>; 2],
}

impl Librdkafka {
    const TOPICS: [&str; 2] = ["c-plain", "c-transactions"];

    fn new(site: &Site) -> Self {
        let settings = [("group.id", "c"), ("auto.offset.reset", "earliest"), ("enable.auto.commit", "false")];
        let consumer: BaseConsumer = site.config(&settings).create().unwrap();
        consumer.subscribe(&Self::TOPICS).unwrap();
        let plain = site.producer(&[("compression.type", "lz4")]);
        Self { plain, transactional: site.transactional("c"), consumer, seen: Default::default() }
    }

    /// Writes up to `end`, and reads and commits all of it.
    fn run_to(&mut self, end: usize) {
        for value in numbers(end - HALF..end) {
            send(&self.plain, Self::TOPICS[0], 0, &value).unwrap();
            for (value, commits) in [("aborted", false), (&value, true)] {
                // An application aborts a failed transaction, and repeats it.
                eventually(|| {
                    let outcome = transact(&self.transactional, &Self::TOPICS[1..], value, Some(commits));
                    outcome.map_err(|error| format!("{error}; {:?}", self.transactional.abort_transaction(PATIENCE)))
                });
            }
        }
        eventually(|| {
            while let Some(Ok(record)) = self.consumer.poll(Duration::from_millis(200)) {
                let value = String::from_utf8_lossy(record.payload().unwrap()).into_owned();
                self.seen[usize::from(record.topic() == Self::TOPICS[1])].push(value);
            }
            if self.seen.iter().any(|seen| seen.len() < end) {
                return Err(format!("{:?}", self.seen));
            }
            self.consumer.commit_consumer_state(CommitMode::Sync).map_err(|error| error.to_string())
        });
        assert_eq!(self.seen, [numbers(0..end), numbers(0..end)]);
    }
}

/// Leaves gaps between the batches of `compacted`, and a deleted prefix in `trimmed`.
fn write_history(kafka: &Site) {
    kafka.run("topic create trimmed");
    kafka.write("trimmed", &numbers(0..20));
    kafka.run("topic trim trimmed --before 7");
    kafka.run("topic create compacted -c cleanup.policy=compact -c segment.ms=100 -c min.cleanable.dirty.ratio=0.001");
    kafka.write("compacted", &numbers(0..20));
    eventually(|| {
        kafka.write("compacted", &numbers(5..10));
        let headers: Vec<_> = kafka.batches("compacted", 0)?.iter().map(|it| BatchHeader::parse(it).unwrap()).collect();
        let has_gap = headers.windows(2).any(|pair| pair[0].next_offset() < pair[1].base_offset);
        has_gap.then_some(()).ok_or("Kafka has not compacted".to_owned())
    });
    // The two copies are compared, so neither may change.
    kafka.run("topic alter compacted --set min.compaction.lag.ms=3600000");
}

#[test]
#[ignore = "long form: .ci/full links"]
fn running_clients_move_from_apache_kafka() {
    if !have(EXPECTED.suite, &[JAVA, MAVEN]) {
        return;
    }
    let (dir, clients) = (scratch_dir(), Jars::in_folder(&maven("java")));
    let settings =
        "log.cleaner.backoff.ms=200\noffsets.topic.num.partitions=2\ntransaction.state.log.num.partitions=2\n";
    let (kafka, address) = start_kafka_with(&Jars::in_folder(&maven("broker")), dir.path(), settings);
    // librdkafka 2.12 keeps its coordinator's old address if the coordinator's id stays the same.
    let (_west, west) = one_with(options().property("node.id", 11));
    let (mut kafka, east, (front, target)) = (Some(kafka), Site::at(&address), front(&address));
    let topics = ["java-plain", "java-transactions", "c-plain", "c-transactions", "forgotten"];
    eventually(|| east.try_run(&format!("topic create {} --if-not-exists", topics.join(" "))));
    write_history(&east);
    west.mirror(&east);

    let (mut java, mut librdkafka) = (clients.java("thalweg.clients.Migrating"), Librdkafka::new(&front));
    java.arg(&front.bootstrap).arg(HALF.to_string()).arg(dir.path().join("go"));
    librdkafka.run_to(HALF);
    let open = east.transactional("open");
    transact(&open, &["trimmed"], "open", None).unwrap();
    suite::run_beside(EXPECTED, java, &suite::log_path(EXPECTED.suite), |said| {
        let Some(kafka) = kafka.take_if(|_| said.contains("paused\n")) else { return };
        topics.iter().chain(&["trimmed", "compacted"]).for_each(|topic| west.await_equal(&east, topic, 0));
        west.run("link promote east --accept open-transactions");
        east.write("forgotten", &numbers(0..1));
        west.says("link status", "the source has 1 offset of `forgotten` that this cluster lacks");
        target.lock().unwrap().clone_from(&west.bootstrap);
        drop(kafka);
        // A consumer that gets records before it has joined again reads them twice.
        for group in ["classic", "consumer", "c"] {
            eventually(|| {
                assert!(librdkafka.consumer.poll(Duration::from_millis(100)).is_none_or(|polled| polled.is_err()));
                let said = west.try_run(&format!("group describe {group}"))?;
                if said.contains("Stable") { Ok(()) } else { Err(said) }
            });
        }
        std::fs::write(dir.path().join("go"), "").unwrap();
    });
    librdkafka.run_to(2 * HALF);
    west.write("trimmed", &numbers(20..21));
    becomes(numbers(7..21), || west.read("trimmed", 0));
    topics[..4].iter().for_each(|topic| assert_eq!(west.read(topic, 0), numbers(0..2 * HALF), "{topic}"));
}
