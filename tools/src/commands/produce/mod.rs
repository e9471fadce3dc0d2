//! `thalweg produce`

mod delivery;
mod input;
mod record;

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use thalweg_client::producer::{Config, NewRecord, Producer};
use thalweg_protocol::{TimestampMs, records};

use crate::cli::Global;
use crate::client::{Overrides, property};
use crate::cluster::{Cluster, check_partitions};
use crate::encoding::Encoding;
use crate::failure::Failure;
use crate::progress::Progress;

use delivery::Summary;
use record::Record;

/// Each VALUE is one record. Without VALUEs, each line of stdin or of --file is one record.
#[derive(Debug, Args)]
pub(crate) struct Arguments {
    topic: String,
    /// Values, one record each
    #[arg(value_name = "VALUE", conflicts_with_all = ["file", "json_lines", "whole"])]
    values: Vec<String>,
    /// Read records from this file instead of stdin (`-` is stdin)
    #[arg(short, long)]
    file: Option<PathBuf>,
    /// The whole input is one record
    #[arg(long, conflicts_with_all = ["json_lines", "key_separator"])]
    whole: bool,
    /// Each line is a record as `thalweg consume --json` writes it: key, value, headers, partition, timestamp
    #[arg(long, conflicts_with_all = ["key", "key_separator", "header", "bytes", "empty_is_null"])]
    json_lines: bool,
    /// The key of every record
    #[arg(short, long)]
    key: Option<String>,
    /// The separator between key and value on each line; \t is a tab
    #[arg(short = 'K', long, value_name = "TEXT", conflicts_with = "key", value_parser = separator)]
    key_separator: Option<String>,
    /// A header for every record; may be repeated
    #[arg(short = 'H', long, value_name = "NAME=VALUE", value_parser = property)]
    header: Vec<(String, String)>,
    /// Write to this partition, regardless of the key
    #[arg(short, long, value_parser = clap::value_parser!(i32).range(0..))]
    partition: Option<i32>,
    /// Keys and values are given in this encoding
    #[arg(long, value_enum, default_value_t)]
    bytes: Encoding,
    /// Write an empty value as null: a tombstone in a compacted topic
    #[arg(long)]
    empty_is_null: bool,
    /// The compression of batches
    #[arg(short = 'z', long, value_enum, default_value_t = Compression::None)]
    compression: Compression,
    /// The replicas that must acknowledge a record
    #[arg(short, long, value_enum, default_value_t = Acks::All)]
    acks: Acks,
    /// Print no summary
    #[arg(short, long)]
    quiet: bool,
    /// A client property, with librdkafka's name; may be repeated
    #[arg(short = 'X', long, value_name = "KEY=VALUE", value_parser = property)]
    property: Vec<(String, String)>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Compression {
    None,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Acks {
    /// Every in-sync replica
    All,
    /// The leader
    #[value(name = "1")]
    Leader,
    /// None: the broker sends no response
    #[value(name = "0")]
    Nobody,
}

fn separator(text: &str) -> Result<String, String> {
    let text = text.replace("\\t", "\t");
    if text.is_empty() { Err("a separator has at least one character".to_owned()) } else { Ok(text) }
}

pub(crate) fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    let overrides = Overrides::parse(&arguments.property)?;
    let mut cluster = Cluster::connect_with(global, &overrides)?;
    let topic = cluster.topic(&arguments.topic)?;
    check_partitions(&topic, arguments.partition.as_slice())?;
    let input = input::open(arguments)?;
    let mut producer = Producer::start(cluster.into_client(), &topic, overrides.producer(&config(global, arguments))?);
    let mut progress = Progress::new("records", input.size_bytes, !arguments.quiet && input.from_file);
    let sent = send_all(&mut producer, arguments, input, &mut progress);
    let deliveries = producer.finish();
    drop(progress);
    let outcome = sent.and(delivery::check(&deliveries, &arguments.topic, global));
    let summary = Summary::new(&deliveries, &arguments.topic);
    if !arguments.quiet && (summary.records > 0 || outcome.is_ok()) {
        global.output().emit(&summary, Summary::text)?;
    }
    outcome
}

fn config(global: &Global, arguments: &Arguments) -> Config {
    let compression = match arguments.compression {
        Compression::None => records::Compression::None,
        Compression::Gzip => records::Compression::Gzip,
        Compression::Snappy => records::Compression::Snappy,
        Compression::Lz4 => records::Compression::Lz4,
        Compression::Zstd => records::Compression::Zstd,
    };
    Config {
        acks: match arguments.acks {
            Acks::All => -1,
            Acks::Leader => 1,
            Acks::Nobody => 0,
        },
        is_idempotent: arguments.acks == Acks::All,
        codec: compression.into(),
        request_timeout: global.timeout(),
        delivery_timeout: global.timeout(),
        ..Config::default()
    }
}

fn send_all(
    producer: &mut Producer,
    arguments: &Arguments,
    mut input: input::Input,
    progress: &mut Progress,
) -> Result<(), Failure> {
    let (mut count, mut size_bytes) = (0_u64, 0_u64);
    while let Some(record) = input.next(arguments)? {
        size_bytes += record.size_bytes();
        count += 1;
        send(producer, &record).map_err(|error| delivery::refusal(&arguments.topic, &error))?;
        if producer.has_failed() {
            break;
        }
        progress.at(count, size_bytes);
    }
    Ok(())
}

fn send(producer: &mut Producer, record: &Record) -> thalweg_client::Result<()> {
    let headers: Vec<_> = record.headers.iter().map(|(key, value)| (key.as_bytes(), value.as_deref())).collect();
    producer.send(&NewRecord {
        key: record.key.as_deref(),
        value: record.value.as_deref(),
        headers: &headers,
        partition: record.partition,
        // 0 means the current time, as in librdkafka.
        timestamp: record.timestamp.filter(|ms| *ms != 0).map(TimestampMs),
    })
}
