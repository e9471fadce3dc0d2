//! The flags of `run`. Each overrides one key of the scenario file.

use std::path::PathBuf;

use anyhow::Result;
use thalweg_protocol::records::Compression;

use super::scenario::{Acks, Consume, Keys, Produce, Scenario, Size, Spread};
use crate::client::Access;

#[derive(clap::Args, Clone, Debug, Default)]
pub(crate) struct Args {
    /// A scenario file; without one, the flags and defaults define the scenario
    scenario: Option<PathBuf>,
    /// The run's name in reports
    #[arg(long)]
    name: Option<String>,
    /// host:port of a broker
    #[arg(long)]
    bootstrap: Option<String>,
    #[command(flatten)]
    access: Access,
    /// Seconds of warm-up before measuring
    #[arg(long, value_name = "SECONDS")]
    warmup: Option<u64>,
    /// Unmeasured seconds at the start of each later step
    #[arg(long, value_name = "SECONDS")]
    settle: Option<u64>,
    /// Measured seconds per step
    #[arg(long, value_name = "SECONDS")]
    duration: Option<u64>,
    /// Seconds to ramp up to the full rate, at the start of the warm-up
    #[arg(long, value_name = "SECONDS")]
    ramp: Option<u64>,
    /// Start time in milliseconds since 1970, to synchronise several processes
    #[arg(long)]
    start_at_ms: Option<u64>,
    /// The run id; processes with the same id count each other's records
    #[arg(long, value_name = "NUMBER")]
    run: Option<u32>,
    #[command(flatten)]
    topics: TopicFlags,
    #[command(flatten)]
    produce: ProduceFlags,
    #[command(flatten)]
    consume: ConsumeFlags,
    /// Print the result as JSON instead of text
    #[arg(long)]
    pub(super) json: bool,
    /// Also write the result to this file as JSON
    #[arg(long)]
    pub(super) out: Option<PathBuf>,
    /// Write latency percentiles to this file, in HdrHistogram's text format
    #[arg(long)]
    pub(super) hgrm: Option<PathBuf>,
    /// Write per-second latencies to this file during the run, as an HdrHistogram interval log
    #[arg(long)]
    pub(super) hlog: Option<PathBuf>,
    /// Write an HTML report to this file
    #[arg(long)]
    pub(super) report: Option<PathBuf>,
}

#[derive(clap::Args, Clone, Debug, Default)]
struct TopicFlags {
    /// The topic name, or the name prefix of several topics
    #[arg(long)]
    topic: Option<String>,
    /// Number of topics
    #[arg(long)]
    topics: Option<u32>,
    /// Partitions per created topic
    #[arg(long)]
    partitions: Option<i32>,
    /// Replication factor of created topics
    #[arg(long)]
    replication: Option<i16>,
    /// Whether to create missing topics
    #[arg(long)]
    create: Option<bool>,
    /// A key=value setting for created topics; may be repeated
    #[arg(long, value_parser = parse_config)]
    config: Vec<(String, String)>,
}

#[derive(clap::Args, Clone, Debug, Default)]
struct ProduceFlags {
    /// Number of producers; each has one connection per leader
    #[arg(long)]
    producers: Option<u32>,
    /// Records per second, over all producers; unlimited by default
    #[arg(long)]
    rate: Option<u64>,
    /// Rates to run in sequence, such as 10000,20000
    #[arg(long, value_delimiter = ',', conflicts_with = "rate")]
    steps: Vec<u64>,
    /// End a closed loop after this many records, over all producers
    #[arg(long, conflicts_with_all = ["rate", "steps"])]
    records: Option<u64>,
    /// Bytes of each record's value
    #[arg(long)]
    size: Option<u32>,
    /// Value sizes and their weights, such as 100:9,10000:1
    #[arg(long, value_delimiter = ',', conflicts_with = "size", value_parser = parse_size)]
    sizes: Vec<Size>,
    /// The compressible percentage of each value
    #[arg(long)]
    compressible: Option<u8>,
    /// Whether values are cut from JSON events, instead of random bytes
    #[arg(long, conflicts_with = "compressible")]
    json_values: Option<bool>,
    /// none, gzip, snappy, lz4 or zstd
    #[arg(long, value_parser = parse_compression)]
    compression: Option<Compression>,
    /// The key distribution
    #[arg(long, value_enum)]
    keys: Option<Keys>,
    /// Number of distinct keys (uniform, zipf)
    #[arg(long)]
    key_count: Option<u64>,
    /// Bytes of each key
    #[arg(long)]
    key_bytes: Option<u32>,
    #[arg(long, value_enum)]
    spread: Option<Spread>,
    /// Bytes at which a batch is sent without waiting
    #[arg(long)]
    batch_bytes: Option<u32>,
    /// Milliseconds that a batch waits for more records
    #[arg(long)]
    linger_ms: Option<u64>,
    /// Requests in flight per connection
    #[arg(long)]
    in_flight: Option<u32>,
    /// Buffer limit per producer, in MiB
    #[arg(long)]
    buffer_mib: Option<u32>,
    /// all (-1): all in-sync replicas; 1: the leader; 0: no response
    #[arg(long, value_parser = Acks::parse, allow_hyphen_values = true)]
    acks: Option<Acks>,
    /// Fill the buffer once and send its batches again and again, which takes far less CPU time
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    replay: Option<bool>,
    /// Use idempotent producers, which retry failed batches in order
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    idempotent: Option<bool>,
    /// Write records in transactions
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    transactional: Option<bool>,
    /// Records after which a transaction ends
    #[arg(long)]
    transaction_records: Option<u64>,
    /// Milliseconds after which a transaction ends
    #[arg(long)]
    transaction_ms: Option<u64>,
    /// Percentage of transactions to abort
    #[arg(long)]
    abort_percent: Option<u8>,
}

#[derive(clap::Args, Clone, Debug, Default)]
struct ConsumeFlags {
    /// Consumers at the tail
    #[arg(long, value_name = "CONSUMERS")]
    tail: Option<u32>,
    /// Consumers that read from the beginning
    #[arg(long, value_name = "CONSUMERS")]
    catch_up: Option<u32>,
    /// Number of groups; each has that many consumers and reads every record
    #[arg(long)]
    groups: Option<u32>,
    /// Whether catch-up consumers restart when they reach the end
    #[arg(long)]
    repeat: Option<bool>,
    /// Minimum bytes per fetch response, for all consumers
    #[arg(long)]
    fetch_min_bytes: Option<i32>,
    /// Maximum milliseconds that a fetch waits, for all consumers
    #[arg(long)]
    fetch_wait_ms: Option<i32>,
    /// Maximum bytes per fetch response, for all consumers
    #[arg(long)]
    fetch_max_bytes: Option<i32>,
    /// Maximum bytes per partition in a fetch response, for all consumers
    #[arg(long)]
    partition_max_bytes: Option<i32>,
    /// Use read_committed isolation for all consumers
    #[arg(long)]
    read_committed: Option<bool>,
    /// Whether all consumers commit their offsets after each response with records, and wait for that
    #[arg(long)]
    commit: Option<bool>,
}

impl Args {
    /// The checked scenario: the file, overridden by the flags.
    pub(super) fn scenario(&self) -> Result<Scenario> {
        let mut scenario = match &self.scenario {
            Some(path) => Scenario::read(path)?,
            None => Scenario::default(),
        };
        set(&mut scenario.name, self.name.as_ref());
        set(&mut scenario.bootstrap, self.bootstrap.as_ref());
        scenario.access = self.access.clone();
        set(&mut scenario.warmup_s, self.warmup.as_ref());
        set(&mut scenario.settle_s, self.settle.as_ref());
        set(&mut scenario.duration_s, self.duration.as_ref());
        set(&mut scenario.ramp_s, self.ramp.as_ref());
        set(&mut scenario.start_at_ms, self.start_at_ms.as_ref());
        set(&mut scenario.run, self.run.as_ref());
        self.topics.put_into(&mut scenario);
        self.consume.put_into(&mut scenario);
        let flags = self.produce.applied(scenario.produce.clone().unwrap_or_default());
        let asked = flags != Produce::default();
        // Without a file, a run produces unless the flags name only consumers.
        let implied = self.scenario.is_none() && scenario.tail.is_none() && scenario.catch_up.is_none();
        if scenario.produce.is_some() || asked || implied {
            scenario.produce = Some(flags);
        }
        scenario.checked()
    }
}

impl TopicFlags {
    fn put_into(&self, scenario: &mut Scenario) {
        let topics = &mut scenario.topics;
        set(&mut topics.name, self.topic.as_ref());
        set(&mut topics.count, self.topics.as_ref());
        set(&mut topics.partitions, self.partitions.as_ref());
        set(&mut topics.replication, self.replication.as_ref());
        set(&mut topics.create, self.create.as_ref());
        topics.config.extend(self.config.iter().cloned());
    }
}

impl ProduceFlags {
    fn applied(&self, mut to: Produce) -> Produce {
        set(&mut to.producers, self.producers.as_ref());
        if self.rate.is_some() {
            (to.rate, to.steps) = (self.rate, Vec::new());
        }
        if !self.steps.is_empty() {
            (to.rate, to.steps) = (None, self.steps.clone());
        }
        to.records = self.records.or(to.records);
        if self.size.is_some() {
            (to.size, to.sizes) = (self.size, Vec::new());
        }
        if !self.sizes.is_empty() {
            (to.size, to.sizes) = (None, self.sizes.clone());
        }
        set(&mut to.compressible, self.compressible.as_ref());
        set(&mut to.json_values, self.json_values.as_ref());
        set(&mut to.compression, self.compression.as_ref());
        set(&mut to.keys, self.keys.as_ref());
        set(&mut to.key_count, self.key_count.as_ref());
        set(&mut to.key_bytes, self.key_bytes.as_ref());
        to.spread = self.spread.or(to.spread);
        set(&mut to.batch_bytes, self.batch_bytes.as_ref());
        set(&mut to.linger_ms, self.linger_ms.as_ref());
        set(&mut to.in_flight, self.in_flight.as_ref());
        set(&mut to.buffer_mib, self.buffer_mib.as_ref());
        set(&mut to.acks, self.acks.as_ref());
        set(&mut to.replay, self.replay.as_ref());
        set(&mut to.idempotent, self.idempotent.as_ref());
        set(&mut to.transactional, self.transactional.as_ref());
        set(&mut to.transaction_records, self.transaction_records.as_ref());
        set(&mut to.transaction_ms, self.transaction_ms.as_ref());
        set(&mut to.abort_percent, self.abort_percent.as_ref());
        to
    }
}

impl ConsumeFlags {
    fn put_into(&self, scenario: &mut Scenario) {
        if let Some(consumers) = self.tail {
            scenario.tail.get_or_insert_default().consumers = consumers;
        }
        if let Some(consumers) = self.catch_up {
            scenario.catch_up.get_or_insert_default().consumers = consumers;
        }
        if let Some(catch_up) = &mut scenario.catch_up {
            catch_up.repeat = self.repeat.or(catch_up.repeat);
        }
        for consume in [&mut scenario.tail, &mut scenario.catch_up].into_iter().flatten() {
            self.apply(consume);
        }
    }

    fn apply(&self, to: &mut Consume) {
        set(&mut to.groups, self.groups.as_ref());
        set(&mut to.fetch_min_bytes, self.fetch_min_bytes.as_ref());
        set(&mut to.fetch_wait_ms, self.fetch_wait_ms.as_ref());
        set(&mut to.fetch_max_bytes, self.fetch_max_bytes.as_ref());
        set(&mut to.partition_max_bytes, self.partition_max_bytes.as_ref());
        set(&mut to.read_committed, self.read_committed.as_ref());
        set(&mut to.commit, self.commit.as_ref());
    }
}

fn set<T: Clone>(to: &mut T, flag: Option<&T>) {
    if let Some(flag) = flag {
        to.clone_from(flag);
    }
}

fn parse_compression(name: &str) -> Result<Compression, String> {
    Compression::from_name(name).ok_or_else(|| "expected none, gzip, snappy, lz4 or zstd".to_owned())
}

fn parse_config(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("expected key=value")?;
    Ok((key.to_owned(), value.to_owned()))
}

fn parse_size(text: &str) -> Result<Size, String> {
    let (bytes, weight) = text.split_once(':').unwrap_or((text, "1"));
    let number = |text: &str| text.parse().map_err(|_| "expected bytes or bytes:weight".to_owned());
    Ok(Size { bytes: number(bytes)?, weight: number(weight)? })
}
