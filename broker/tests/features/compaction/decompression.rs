//! Batches that decompress to tens of megabytes, through Produce, lookups by timestamp and compaction.

use std::time::Duration;

use thalweg_protocol::TimestampMs;
use thalweg_protocol::messages::ListOffsetsRequest;
use thalweg_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use thalweg_protocol::records::{BatchBuilder, BatchHeader, Compression, batches, compute_crc};
use thalweg_testkit::{Broker, LongSteps, Options, assert_short_steps, eventually, operate};

use crate::records::{self, NOW};
use crate::wire::Client;

const HUGE_BYTES: usize = 64 << 20;
const SMALL_RECORDS: i64 = 300_000;
/// The process holds no huge record even once. Its caches and its copies of compressed batches count too.
const GROWTH_MAX_BYTES: u64 = HUGE_BYTES as u64;
const PATIENCE: Duration = Duration::from_secs(120);
const LATER: TimestampMs = TimestampMs(NOW.0 + 1);

/// A huge value and a huge key stay. The last record replaces the first.
fn huge_records(codec: Compression) -> Vec<u8> {
    let zeros = vec![0; HUGE_BYTES];
    let mut builder = BatchBuilder::new().with_compression(codec);
    builder.push(NOW, Some(b"replaced"), Some(b"old"), &[]).unwrap();
    builder.push(NOW, Some(b"huge"), Some(&zeros), &[]).unwrap();
    builder.push(NOW, Some(&zeros[..HUGE_BYTES / 16]), Some(b"huge key"), &[]).unwrap();
    builder.push(LATER, Some(b"replaced"), Some(b"new"), &[]).unwrap();
    builder.build().unwrap().to_vec()
}

/// The last record of each of two keys stays.
fn small_records(codec: Compression) -> Vec<u8> {
    let mut builder = BatchBuilder::new().with_compression(codec);
    for index in 1..=SMALL_RECORDS {
        let timestamp = if index == SMALL_RECORDS { LATER } else { NOW };
        builder.push(timestamp, Some(&[index as u8 % 2]), Some(b""), &[]).unwrap();
    }
    builder.build().unwrap().to_vec()
}

fn peak_bytes(broker: &Broker) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", broker.pid())).unwrap();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    peak.trim_end_matches("kB").trim().parse::<u64>().unwrap() << 10
}

fn produce(client: &mut Client, topic: &str, batch: Vec<u8>) {
    let response = client.ask_within(9, &records::produce(topic, batch), PATIENCE).unwrap();
    let partition = &response.responses[0].partition_responses[0];
    assert_eq!(partition.error_code, 0, "{topic}: {:?}", partition.error_message);
}

fn offset_at(client: &mut Client, topic: &str, at: TimestampMs) -> i64 {
    let partition = ListOffsetsPartition::default().with_timestamp(at.0);
    let topic = ListOffsetsTopic::default().with_name(records::name(topic)).with_partitions(vec![partition]);
    let request = ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(vec![topic]);
    client.ask_within(7, &request, PATIENCE).unwrap().topics[0].partitions[0].offset
}

fn records_in_first_batch(client: &mut Client, topic: &str) -> i32 {
    let response = client.ask(12, &records::fetch(topic));
    let fetched = response.responses[0].partitions[0].records.clone().unwrap_or_default();
    batches(&fetched).next().map_or(-1, |batch| batch.unwrap().header.records_count)
}

/// Takes a batch whose last record is its latest through Produce, lookups and compaction.
fn store_and_compact(broker: &Broker, topic: &str, batch: Vec<u8>, kept: i32) {
    let settings = "-c cleanup.policy=compact -c segment.ms=1 -c max.message.bytes=4000000";
    operate(broker.bootstrap(), &format!("topic create {topic} -p 1 {settings}"));
    let mut client = Client::connect(broker.bootstrap());
    let last_offset = batches(&batch).next().unwrap().unwrap().header.last_offset().0;
    produce(&mut client, topic, batch);
    assert_eq!(offset_at(&mut client, topic, LATER), last_offset, "{topic}");

    // This record seals the segment.
    operate(broker.bootstrap(), &format!("produce {topic} -K : seal:1"));
    eventually(|| {
        let count = records_in_first_batch(&mut client, topic);
        if count == kept { Ok(()) } else { Err(format!("{topic} has {count} records")) }
    });
    assert_eq!(offset_at(&mut client, topic, LATER), last_offset, "{topic} after compaction");
}

fn check(codec: Compression) -> LongSteps {
    let settings = [
        "log.cleaner.backoff.ms=100",
        "log.cleaner.min.cleanable.ratio=0.01",
        "log.cleaner.dedupe.buffer.size=2097152",
    ];
    let broker = Broker::start(Options::default().cores(1).settings(&settings));
    let before_bytes = peak_bytes(&broker);

    store_and_compact(&broker, "huge", huge_records(codec), 3);
    store_and_compact(&broker, "small", small_records(codec), 2);

    let growth_bytes = peak_bytes(&broker) - before_bytes;
    assert!(growth_bytes <= GROWTH_MAX_BYTES, "the process has grown by {} MiB", growth_bytes >> 20);
    broker.long_steps()
}

#[test]
fn gzip_batches_take_bounded_memory_and_short_steps() {
    assert_short_steps(|| check(Compression::Gzip));
}

#[test]
fn snappy_batches_take_bounded_memory_and_short_steps() {
    assert_short_steps(|| check(Compression::Snappy));
}

#[test]
fn lz4_batches_take_bounded_memory_and_short_steps() {
    assert_short_steps(|| check(Compression::Lz4));
}

#[test]
fn zstd_batches_take_bounded_memory_and_short_steps() {
    assert_short_steps(|| check(Compression::Zstd));
}

/// A zstd frame with a window of 128 MiB. It has one record, whose value is [`HUGE_BYTES`] zeros.
fn large_window() -> Vec<u8> {
    const BLOCK_BYTES: usize = 128 << 10;
    const FRAME_HEADER: [u8; 6] = [0x28, 0xb5, 0x2f, 0xfd, 0, 17 << 3];
    let block_header = |size_bytes: usize, flags: usize| ((size_bytes << 3) | flags).to_le_bytes()[..3].to_vec();
    let (raw, run_length, last) = (0, 2, 1);

    // The record ends with the value and a zero for its headers.
    let plain = records::batch(&vec![0; HUGE_BYTES]);
    let (header, body) = plain.split_at(BatchHeader::LEN);
    let prefix = &body[..body.len() - HUGE_BYTES];
    let zeros = [block_header(BLOCK_BYTES, run_length), vec![0]].concat().repeat(HUGE_BYTES / BLOCK_BYTES);
    let frame = [&FRAME_HEADER[..], &block_header(prefix.len(), raw), prefix, &zeros, &block_header(0, last)].concat();

    let mut header = BatchHeader::parse(header).unwrap();
    header.attributes = header.attributes.with_compression(Compression::Zstd);
    header.batch_length = (BatchHeader::LEN - BatchHeader::OVERHEAD + frame.len()) as i32;
    header.crc = compute_crc(&[&header.encode()[..], &frame].concat());
    [&header.encode()[..], &frame].concat()
}

#[test]
fn large_windows_take_turns() {
    let broker = Broker::start(Options::default().cores(2).property("thalweg.memory.bytes", 256 << 20));
    operate(broker.bootstrap(), "topic create windows -p 1 -c retention.ms=-1");
    let batch = large_window();
    let before_bytes = peak_bytes(&broker);

    let bootstrap = broker.bootstrap();
    std::thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| produce(&mut Client::connect(bootstrap), "windows", batch.clone()));
        }
    });

    let growth_bytes = peak_bytes(&broker) - before_bytes;
    assert!(growth_bytes < 2 * HUGE_BYTES as u64, "the process has grown by {} MiB", growth_bytes >> 20);
}
