//! Lagging consumers keep the process within its budgets, and written records are read from memory.

use std::time::{Duration, Instant};

use thalweg_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use thalweg_protocol::messages::{FetchRequest, ListOffsetsRequest};
use thalweg_testkit::{Broker, Options, eventually, soon};
use uuid::Uuid;

use crate::asker::topic_name;
use crate::consumer::{Consumer, FOR_EVER_MS, VERSION, fetch_request, records_bytes, write};
use crate::share_member::{Member, create_group, create_topic};
use crate::wire::{Client, PATIENCE};

const TOPIC: &str = "topic";
const PARTITIONS: i32 = 16;
const BATCHES: i64 = 10;
const BATCH_BYTES: usize = 500_000;
const BUDGETS_MIB: [(&str, u64); 3] =
    [("thalweg.memory.bytes", 64), ("thalweg.read.cache.bytes", 16), ("thalweg.state.memory.bytes", 16)];

/// A broker with small budgets, whose records are on the drive only.
struct Backlog {
    broker: Broker,
    topic: Uuid,
    idle_mib: u64,
}

impl Backlog {
    fn new(cores: usize) -> Self {
        Self::of(Options::default().cores(cores), BATCHES, BATCH_BYTES)
    }

    fn of(options: Options, batches: i64, batch_bytes: usize) -> Self {
        let mut broker =
            Broker::start(BUDGETS_MIB.iter().fold(options, |all, (key, mib)| all.property(key, mib << 20)));
        let topic = create_topic(broker.bootstrap(), TOPIC, PARTITIONS);
        fill(&broker, batches, batch_bytes);
        broker.stop();
        broker.restart();
        Self { idle_mib: peak_mib(&broker), broker, topic }
    }

    /// Sends the fetches of so many consumers, each of all partitions.
    fn begin_fetches(&self, consumers: i32, batches: i64) -> Vec<Client> {
        let begin = |number: i32| {
            let positions = (0..PARTITIONS).map(|at| ((number + at) % PARTITIONS, i64::from(number) % batches));
            let mut client = Client::connect(self.broker.bootstrap());
            assert!(client.request(VERSION, &fetch_request(TOPIC, positions).with_max_wait_ms(FOR_EVER_MS)));
            client
        };
        (0..consumers).map(begin).collect()
    }

    /// Every fetch has waited for its memory, and gets records.
    fn finish_fetches(&self, clients: Vec<Client>) {
        let receive = |mut client: Client| records_bytes(&client.response::<FetchRequest>(VERSION, PATIENCE).unwrap());
        let sizes = at_once(clients, receive);
        assert!(sizes.iter().all(|size| *size >= BATCH_BYTES), "{sizes:?}");
        self.assert_within_budgets();
    }

    fn assert_within_budgets(&self) {
        let grown_mib = peak_mib(&self.broker) - self.idle_mib;
        println!("the process grew by {grown_mib} MiB");
        let budgets_mib: u64 = BUDGETS_MIB.iter().map(|(_, mib)| mib).sum();
        assert!(grown_mib * 10 <= budgets_mib * 13, "the process grew by {grown_mib} MiB");
        self.broker.await_metric("thalweg_memory_used_bytes{core=\"0\",budget=\"fetches\"}", 0);
    }
}

fn fill(broker: &Broker, batches: i64, batch_bytes: usize) {
    let mut client = Client::connect(broker.bootstrap());
    for partition in (0..batches).flat_map(|_| 0..PARTITIONS) {
        write(&mut client, TOPIC, partition, batch_bytes);
    }
}

fn peak_mib(broker: &Broker) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", broker.pid())).unwrap();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    peak.trim().trim_end_matches(" kB").parse::<u64>().unwrap() >> 10
}

fn at_once<T: Send, R: Send>(all: Vec<T>, act: impl Fn(T) -> R + Sync) -> Vec<R> {
    std::thread::scope(|scope| {
        let threads: Vec<_> = all.into_iter().map(|one| scope.spawn(|| act(one))).collect();
        threads.into_iter().map(|thread| thread.join().unwrap()).collect()
    })
}

#[test]
fn lagging_consumers_stay_within_the_budgets() {
    for cores in [1, 3] {
        let backlog = Backlog::new(cores);
        backlog.finish_fetches(backlog.begin_fetches(200, BATCHES));
    }
}

#[test]
fn batches_above_every_limit_are_admitted_one_by_one() {
    let backlog = Backlog::of(Options::default().property("message.max.bytes", 8 << 20), 1, 6 << 20);
    backlog.finish_fetches(backlog.begin_fetches(48, 1));
}

/// The batches exceed the sockets' buffers, so each response waits for its client.
#[test]
fn slow_readers_stay_within_the_budgets_and_hold_up_no_small_fetch() {
    const FETCHES: &str = "thalweg_memory_used_bytes{core=\"0\",budget=\"fetches\"}";
    let backlog = Backlog::of(Options::default().cores(1).property("message.max.bytes", 8 << 20), 1, 7 << 20);
    let slow = backlog.begin_fetches(48, 1);
    let broker = &backlog.broker;
    soon(|| (broker.metric("thalweg_slow_responses_recalled_total") > 0).then_some(()));
    create_topic(broker.bootstrap(), "small", 1);
    write(&mut Client::connect(broker.bootstrap()), "small", 0, 1000);
    Consumer::new(broker.bootstrap(), "small", 1).read_up_to(&[1]);
    std::thread::sleep(Duration::from_millis(300));
    assert!(broker.metric(FETCHES) <= 15 << 20, "the budget of 8 MiB, and one batch");
    backlog.finish_fetches(slow);
}

#[test]
fn lookups_by_time_stay_within_the_budgets() {
    let backlog = Backlog::of(Options::default().cores(1), 1, 1_000_000);
    let partitions = (0..PARTITIONS).map(|index| ListOffsetsPartition::default().with_partition_index(index));
    let topic = ListOffsetsTopic::default().with_name(topic_name(TOPIC)).with_partitions(partitions.collect());
    let request = ListOffsetsRequest::default().with_topics(vec![topic]);

    let mut clients: Vec<Client> = (0..24).map(|_| Client::connect(backlog.broker.bootstrap())).collect();
    assert!(clients.iter_mut().all(|client| client.request(6, &request)));
    for client in &mut clients {
        let response = client.response::<ListOffsetsRequest>(6, PATIENCE).unwrap();
        assert!(response.topics[0].partitions.iter().all(|partition| partition.offset == 0), "{response:?}");
    }
    backlog.assert_within_budgets();
}

#[test]
fn lagging_share_consumers_stay_within_the_budgets() {
    let mut backlog = Backlog::new(2);
    let bootstrap = backlog.broker.bootstrap().to_owned();
    let groups: Vec<String> = (0..4).map(|number| format!("group-{number}")).collect();
    groups.iter().for_each(|group| create_group(&bootstrap, group, TOPIC));
    backlog.idle_mib = peak_mib(&backlog.broker);
    let member = |id: usize| Member::connect(&bootstrap, &groups[id % 4], id as u128 + 2, (backlog.topic, PARTITIONS));
    let counts = at_once((0..160).map(member).collect(), |member| {
        let mut member = member.unwrap();
        (member.fetch(500, FOR_EVER_MS, &[]).unwrap().delivered.len(), member)
    });
    assert!(counts.iter().all(|(count, _)| *count > 0));
    backlog.assert_within_budgets();
}

#[test]
fn a_sequential_reader_gets_every_record_from_one_read_of_the_drive() {
    let mut broker = Broker::start(Options::default().cores(1).property("thalweg.read.cache.bytes", 256 << 20));
    create_topic(broker.bootstrap(), TOPIC, PARTITIONS);
    fill(&broker, 12, 250_000);
    broker.stop();
    broker.restart();
    let (broker, stored) = (&broker, 12 * 250_000 * PARTITIONS as u64);
    let read_bytes = || broker.metric("thalweg_drive_read_bytes_total");
    let (before, mut consumer) = (read_bytes(), Consumer::new(broker.bootstrap(), TOPIC, PARTITIONS));
    consumer.fetch(FOR_EVER_MS);
    let (sent, deadline) = (broker.metric("thalweg_fetched_bytes_total"), Instant::now() + PATIENCE);
    while read_bytes() - before < 2 * sent {
        assert!(Instant::now() < deadline, "the next windows are not read ahead");
    }
    consumer.read_up_to(&[12; PARTITIONS as usize]);
    assert!(read_bytes() - before < stored + stored / 5, "{} of {stored}", read_bytes() - before);
}

#[test]
fn written_records_are_read_from_the_read_caches_budget() {
    // The scrubber's reads would count as the consumer's.
    let options =
        Options::default().property("thalweg.memory.bytes", 64 << 20).property("thalweg.scrub.interval.ms", 0);
    let broker = Broker::start(options.property("thalweg.read.cache.bytes", 128 << 20));
    create_topic(broker.bootstrap(), TOPIC, PARTITIONS);
    fill(&broker, BATCHES, BATCH_BYTES);
    let before = broker.metric("thalweg_drive_read_bytes_total");
    Consumer::new(broker.bootstrap(), TOPIC, PARTITIONS).read_up_to(&[BATCHES; PARTITIONS as usize]);
    assert_eq!(broker.metric("thalweg_drive_read_bytes_total"), before);
    let used = |budget| broker.metric(&format!("thalweg_memory_used_bytes{{core=\"0\",budget=\"{budget}\"}}"));
    assert!(used("tail_cache") == 8 << 20 && used("read_cache") > 16 << 20);
}

#[test]
fn the_caches_shrink_while_the_process_exceeds_its_budgets() {
    // Each core takes about 2 MiB that no budget counts.
    const CORES: u64 = 48;
    let options = Options::default()
        .cores(CORES as usize)
        .property("thalweg.memory.bytes", 64 << 20)
        .property("thalweg.state.memory.bytes", 16 << 20)
        .property("thalweg.read.cache.bytes", 0)
        .property("thalweg.wal.block.bytes", 128 << 10)
        .property("thalweg.wal.file.bytes", 4 << 20);
    let broker = Broker::start(options);
    create_topic(broker.bootstrap(), TOPIC, PARTITIONS);
    fill(&broker, 20, 40_000);
    eventually(|| {
        let (_, page) = broker.admin_get("/metrics").unwrap();
        let used = page.lines().filter(|line| line.starts_with("thalweg_memory_used_bytes{"));
        let of_tails = used.filter_map(|line| line.split_once("\"tail_cache\"} "));
        let most_bytes: u64 = of_tails.map(|(_, bytes)| bytes.parse().unwrap()).max().unwrap();
        let is_a_quarter = most_bytes <= (16 << 20) / CORES / 4;
        is_a_quarter.then_some(()).ok_or_else(|| format!("{most_bytes} bytes, at {} MiB", peak_mib(&broker)))
    });
    Consumer::new(broker.bootstrap(), TOPIC, PARTITIONS).read_up_to(&[20; PARTITIONS as usize]);
}
