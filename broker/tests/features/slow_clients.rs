//! Clients that stop in the middle of a request or a response hold up no other client, and can go on later.

use std::io::{self, Read, Write};

use bytes::Bytes;
use thalweg_client::frame;
use thalweg_protocol::Request;
use thalweg_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use thalweg_protocol::messages::metadata_request::MetadataRequestTopic;
use thalweg_protocol::messages::share_fetch_request::{FetchPartition, FetchTopic};
use thalweg_protocol::messages::{
    DeleteRecordsRequest, FetchRequest, GroupId, MetadataRequest, ProduceRequest, ShareFetchRequest,
};
use thalweg_testkit::{Broker, eventually};
use uuid::Uuid;

use crate::asker::topic_name;
use crate::consumer::{Consumer, FOR_EVER_MS, VERSION, fetch_request, produce_request, write};
use crate::share_member::{create_group, create_topic, string};
use crate::tls::{Served, serve};
use crate::tls_client;
use crate::wire::{CORRELATION, Client, PATIENCE, Reply, request_frame};

const TOPIC: &str = "topic";
const RECALLED: &str = "thalweg_slow_responses_recalled_total";
const CLOSED: &str = "thalweg_slow_connections_closed_total";
/// More than the sockets' buffers take, and nearly the whole budget for fetches.
const HUGE_BYTES: usize = 7 << 20;

/// No timeout frees the memory of a slow client.
fn start(cores: usize) -> Served {
    serve(&[
        ("thalweg.cores", &cores.to_string()),
        ("thalweg.memory.bytes", &(cores * (64 << 20)).to_string()),
        ("thalweg.read.cache.bytes", "0"),
        ("thalweg.request.receive.max.ms", "600000"),
        ("message.max.bytes", "16000000"),
    ])
}

trait Socket: Read + Write {}
impl<T: Read + Write> Socket for T {}

enum Slow {
    Plain(std::net::TcpStream),
    Tls(Box<tls_client::Client>),
}

impl Slow {
    /// Every other client uses TLS.
    fn connect(served: &Served, number: usize) -> Self {
        if number.is_multiple_of(2) {
            return Self::Plain(tls_client::tcp(served.broker.bootstrap()));
        }
        Self::Tls(Box::new(tls_client::Client::connect(&served.address, &served.authority, None).unwrap()))
    }

    fn socket(&mut self) -> &mut dyn Socket {
        match self {
            Self::Plain(stream) => stream,
            Self::Tls(client) => client.stream(),
        }
    }

    fn send(&mut self, bytes: &[u8]) {
        self.socket().write_all(bytes).unwrap();
        self.socket().flush().unwrap();
    }

    fn response<R: Request>(&mut self, version: i16) -> io::Result<R::Response> {
        Ok(frame::decode::<R>(frame::read(&mut self.socket())?, version, CORRELATION).unwrap())
    }
}

fn await_at_least(broker: &Broker, metric: &str, least: u64) {
    eventually(|| match broker.metric(metric) {
        value if value >= least => Ok(()),
        value => Err(format!("{metric} is {value}")),
    });
}

fn used(budget: &str) -> String {
    format!("thalweg_memory_used_bytes{{core=\"0\",budget=\"{budget}\"}}")
}

/// The values do not repeat at any power of two, so misplaced bytes show.
fn fill(broker: &Broker, partition: i32, batches: i64, value_bytes: usize) {
    let mut value = (0..251).collect::<Vec<u8>>().repeat(value_bytes / 251 + 1);
    value.truncate(value_bytes);
    let mut client = Client::connect(broker.bootstrap());
    for _ in 0..batches {
        let response = client.ask(9, &produce_request(TOPIC, partition, &value));
        assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
    }
}

fn from_start(partitions: impl Iterator<Item = i32>) -> FetchRequest {
    fetch_request(TOPIC, partitions.map(|partition| (partition, 0))).with_max_wait_ms(FOR_EVER_MS)
}

fn records_of(broker: &Broker, partition: i32) -> Bytes {
    let response = Client::connect(broker.bootstrap()).ask(VERSION, &from_start(partition..=partition));
    response.responses[0].partitions[0].records.clone().unwrap()
}

#[test]
fn stalled_consumers_hold_up_no_other_and_get_their_exact_records() {
    const BATCHES: [i64; 3] = [40, 7, 1];
    /// Together they exceed the sockets' buffers.
    const FETCHES: usize = 8;
    let mut served = start(2);
    create_topic(served.broker.bootstrap(), TOPIC, 3);
    for (partition, batches) in (0..).zip(BATCHES) {
        fill(&served.broker, partition, batches, 900_000 / batches as usize);
    }
    let expected = [0, 1, 2].map(|partition| records_of(&served.broker, partition));

    for is_on_drive in [false, true] {
        if is_on_drive {
            served.broker.stop();
            served.broker.restart();
        }
        let mut stalled: Vec<Slow> = (0..20).map(|number| Slow::connect(&served, number)).collect();
        for (first, client) in (0..).zip(&mut stalled) {
            let request = from_start((first..first + 3).map(|partition| partition % 3));
            client.send(&request_frame(VERSION, &request).repeat(FETCHES));
        }
        await_at_least(&served.broker, RECALLED, 2);
        Consumer::new(served.broker.bootstrap(), TOPIC, 3).read_up_to(&BATCHES);

        for client in &mut stalled {
            for _ in 0..FETCHES {
                for partition in &client.response::<FetchRequest>(VERSION).unwrap().responses[0].partitions {
                    let records = partition.records.as_ref().unwrap();
                    assert!(expected[partition.partition_index as usize].starts_with(records));
                }
            }
        }
        assert!(served.broker.metric("thalweg_slow_responses_reread_bytes_total") > 0);
        served.broker.await_metric(&used("fetches"), 0);
    }
}

#[test]
fn a_stalled_share_consumer_gives_back_a_batch_above_every_grant() {
    let served = start(1);
    let broker = &served.broker;
    let topic = create_topic(broker.bootstrap(), TOPIC, 1);
    fill(broker, 0, 1, HUGE_BYTES);
    create_group(broker.bootstrap(), "group", TOPIC);

    let request = ShareFetchRequest::default()
        .with_group_id(Some(GroupId(string("group"))))
        .with_member_id(Some(string(&Uuid::from_u128(2).to_string())))
        .with_max_wait_ms(FOR_EVER_MS)
        .with_max_bytes(1 << 20)
        .with_max_records(1)
        .with_batch_size(1)
        .with_topics(vec![FetchTopic::default().with_topic_id(topic).with_partitions(vec![FetchPartition::default()])]);
    let mut stalled = Client::connect(broker.bootstrap());
    assert!(stalled.request(2, &request));
    await_at_least(broker, RECALLED, 1);
    broker.await_metric(&used("fetches"), 0);

    let expected = records_of(broker, 0);
    let response = stalled.response::<ShareFetchRequest>(2, PATIENCE).unwrap();
    assert!(response.responses[0].partitions[0].records == Some(expected));
}

#[test]
fn a_response_whose_records_were_deleted_meanwhile_ends_its_connection() {
    let served = start(1);
    let broker = &served.broker;
    create_topic(broker.bootstrap(), TOPIC, 1);
    fill(broker, 0, 2, HUGE_BYTES);
    let mut stalled = Client::connect(broker.bootstrap());
    assert!(stalled.request(VERSION, &from_start(0..1)));
    await_at_least(broker, RECALLED, 1);

    let partitions = vec![DeleteRecordsPartition::default().with_offset(1)];
    let topics = vec![DeleteRecordsTopic::default().with_name(topic_name(TOPIC)).with_partitions(partitions)];
    let request = DeleteRecordsRequest::default().with_topics(topics).with_timeout_ms(30_000);
    assert_eq!(Client::connect(broker.bootstrap()).ask(2, &request).topics[0].partitions[0].error_code, 0);

    assert!(matches!(stalled.reply(PATIENCE), Reply::Closed));
    broker.await_log("deleted, compacted or replaced meanwhile");
}

#[test]
fn stalled_producers_hold_up_no_other_and_finish_later() {
    let served = start(1);
    let broker = &served.broker;
    create_topic(broker.bootstrap(), TOPIC, 1);

    // The budgets of these two sizes have 15 and 6 MiB. With TLS, the kernel cannot tell that one byte is missing.
    for (count, value_bytes, withheld_bytes) in [(24, 1 << 20, 900_000), (3, HUGE_BYTES, 6 << 20), (1, 4 << 20, 1)] {
        let frame = request_frame(9, &produce_request(TOPIC, 0, &vec![7; value_bytes]));
        let (start, rest) = frame.split_at(frame.len() - withheld_bytes);
        let mut stalled: Vec<Slow> = (1..=count).map(|number| Slow::connect(&served, number)).collect();
        stalled.iter_mut().for_each(|client| client.send(start));

        write(&mut Client::connect(broker.bootstrap()), TOPIC, 0, value_bytes);

        for client in &mut stalled {
            client.send(rest);
            let response = client.response::<ProduceRequest>(9).unwrap();
            assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
        }
    }
    assert_eq!(broker.metric(CLOSED), 0);
    broker.await_metric("thalweg_request_memory_bytes", 0);
}

#[test]
fn unread_responses_release_their_requests_and_have_a_budget() {
    const NAMES: usize = 240;
    let served = start(1);
    // The response repeats the invalid names, and so fills the budget of slow clients.
    let names = (0..NAMES).map(|number| topic_name(&format!("{number:03}").repeat(10_000)));
    let topics = names.map(|name| MetadataRequestTopic::default().with_name(Some(name))).collect();
    let request = MetadataRequest::default().with_topics(Some(topics)).with_allow_auto_topic_creation(false);

    let mut first = Client::connect(served.broker.bootstrap());
    assert!(first.request(9, &request));
    await_at_least(&served.broker, &used("slow_clients"), 1);

    let mut second = Client::connect(served.broker.bootstrap());
    assert!(second.request(9, &request));
    await_at_least(&served.broker, CLOSED, 1);
    assert!(matches!(second.reply(PATIENCE), Reply::Closed));
    assert_eq!(first.response::<MetadataRequest>(9, PATIENCE).unwrap().topics.len(), NAMES);
}

#[test]
fn produce_requests_after_an_unread_response_release_their_memory() {
    let served = start(1);
    let broker = &served.broker;
    create_topic(broker.bootstrap(), TOPIC, 1);
    let mut wordy = produce_request(&"n".repeat(30_000), 0, b"");
    wordy.topic_data = vec![wordy.topic_data[0].clone(); 240];

    let mut stalled = Client::connect(broker.bootstrap());
    assert!(stalled.request(9, &wordy));
    for _ in 0..20 {
        assert!(stalled.request(9, &produce_request(TOPIC, 0, &vec![7; 1 << 20])));
    }
    Consumer::new(broker.bootstrap(), TOPIC, 1).read_up_to(&[20]);
    await_at_least(broker, &used("slow_clients"), 1);
    broker.await_metric(&used("requests"), 0);

    for offset in -1..20 {
        let response = stalled.response::<ProduceRequest>(9, PATIENCE).unwrap();
        assert_eq!(response.responses[0].partition_responses[0].base_offset, offset);
    }
}

#[test]
fn stalled_uploads_to_the_registry_give_way() {
    const BODY_BYTES: usize = 8 << 20;
    let broker = Broker::start(thalweg_testkit::Options::default().with_registry());
    let head = format!("POST /subjects/s/versions HTTP/1.1\r\nHost: a\r\nContent-Length: {BODY_BYTES}\r\n\r\n");
    // The oldest connection holds no memory, so only the idle timeout closes it.
    let mut witness = tls_client::tcp(broker.registry());
    witness.write_all(head.as_bytes()).unwrap();
    witness.set_nonblocking(true).unwrap();

    let upload = [head.as_bytes(), &vec![b' '; BODY_BYTES - 1]].concat();
    let mut stalled = Vec::new();
    for _ in 0..8 {
        let mut stream = tls_client::tcp(broker.registry());
        // An upload may already have to give way to another.
        if stream.write_all(&upload).is_ok() {
            stalled.push(stream);
        }
    }

    let body = format!(r#"{{"schema": "\"int\""{}}}"#, " ".repeat(1 << 20));
    eventually(|| match thalweg_testkit::request("POST", broker.registry(), "/subjects/s/versions", &body) {
        Ok((200, _)) => Ok(()),
        other => Err(format!("{other:?}")),
    });
    assert_eq!(witness.read(&mut [0]).unwrap_err().kind(), io::ErrorKind::WouldBlock);
}
