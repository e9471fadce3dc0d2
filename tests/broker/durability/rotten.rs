//! A byte of a segment changes on the drive: nobody gets it, everything else can be read, and the log says where it is.

use std::fs;
use std::time::{Duration, Instant};

use thalweg_protocol::messages::FetchRequest;
use thalweg_testkit::{Broker, Options};

use crate::records::{batch, create, fetch, produced};
use crate::wire::{Client, PATIENCE};

const BATCHES: u8 = 40;
const ROTTEN: i64 = 4;
const CORRUPT_MESSAGE: i16 = 2;

pub(crate) fn run() {
    let mut broker = Broker::start(Options::default().cores(1).property("log.segment.bytes", 1 << 20));
    let mut client = Client::connect(broker.bootstrap());
    assert_eq!(create(&mut client, "topic"), 0);
    let value = |number: u8| vec![number; 100_000];
    for number in 0..BATCHES {
        assert_eq!(produced(&mut client, "topic", batch(&value(number))), (0, i64::from(number)));
    }
    broker.stop();
    let file = broker.log_dirs()[0].join("topic-0/00000000000000000000.log");
    let mut bytes = fs::read(&file).unwrap();
    let place = bytes.windows(100).position(|window| window.iter().all(|byte| i64::from(*byte) == ROTTEN)).unwrap();
    bytes[place + 50_000] ^= 1;
    fs::write(&file, bytes).unwrap();

    broker.restart();
    let mut client = Client::connect(broker.bootstrap());
    for offset in 0..i64::from(BATCHES) {
        let answer = client.ask(11, &at(offset));
        let partition = &answer.responses[0].partitions[0];
        let records = partition.records.clone().unwrap_or_default();
        if offset == ROTTEN {
            assert_eq!((partition.error_code, records.len()), (CORRUPT_MESSAGE, 0));
        } else {
            let expected = value(u8::try_from(offset).unwrap());
            assert_eq!(partition.error_code, 0);
            assert!(records.windows(expected.len()).any(|window| window == expected), "{offset} is wrong");
        }
    }
    let names_it = |line: &&str| line.contains("topic-0/00000000000000000000.log") && line.contains("offset 4 ");
    let until = Instant::now() + PATIENCE;
    let log = loop {
        let log = broker.log();
        if log.contains("this replica is damaged, and there is no other") {
            break log;
        }
        assert!(Instant::now() < until, "{log}");
        std::thread::sleep(Duration::from_millis(50));
    };
    let told = log.lines().filter(names_it).filter(|line| line.contains("a request failed on storage"));
    assert_eq!(told.count(), 1, "{log}");
    assert_eq!(broker.metric("thalweg_damaged_partitions"), 1);
    broker.stop();
}

/// One batch, from this offset on.
fn at(offset: i64) -> FetchRequest {
    let mut request = fetch("topic");
    let partition = &mut request.topics[0].partitions[0];
    (partition.fetch_offset, partition.partition_max_bytes) = (offset, 1);
    request
}
