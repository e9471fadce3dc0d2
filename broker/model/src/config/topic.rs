//! The typed settings of a topic.

use thalweg_protocol::records::{BatchRules, Codec, Compression, TimestampType, TopicCompression};

use super::field::Field;
use super::layers::{BrokerLayers, Overrides};
use super::value::{InvalidValue, Value};
use super::{TopicConfig, tables};

/// `compression.type`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CompressionType {
    /// Batches stay as their producer compressed them.
    Producer,
    Uncompressed,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

impl Field<String> for CompressionType {
    fn new(text: String) -> Self {
        match text.as_str() {
            "producer" => Self::Producer,
            "uncompressed" => Self::Uncompressed,
            "gzip" => Self::Gzip,
            "snappy" => Self::Snappy,
            "lz4" => Self::Lz4,
            "zstd" => Self::Zstd,
            other => panic!("the table lets compression.type be {other}"),
        }
    }
}

impl Field<String> for TimestampType {
    fn new(text: String) -> Self {
        if text == "LogAppendTime" { Self::LogAppendTime } else { Self::CreateTime }
    }
}

/// `cleanup.policy`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CleanupPolicy {
    pub compact: bool,
    pub delete: bool,
}

impl Field<Vec<String>> for CleanupPolicy {
    fn new(list: Vec<String>) -> Self {
        let has = |name| list.iter().any(|policy| policy == name);
        Self { compact: has("compact"), delete: has("delete") }
    }
}

/// Replicas of one topic.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ThrottledReplicas {
    All,
    /// Partition and broker of each.
    Listed(Vec<(i32, i32)>),
}

impl Field<Vec<String>> for ThrottledReplicas {
    /// The list's syntax is already validated. Entries that overflow `i32` are skipped.
    fn new(list: Vec<String>) -> Self {
        if list.iter().any(|entry| entry == "*") {
            return Self::All;
        }
        let pair = |entry: &String| {
            let (partition, broker) = entry.split_once(':')?;
            Some((partition.parse().ok()?, broker.parse().ok()?))
        };
        Self::Listed(list.iter().filter_map(pair).collect())
    }
}

impl ThrottledReplicas {
    /// Whether the replica of this partition on this broker is one of them.
    pub fn has(&self, partition: i32, broker: i32) -> bool {
        match self {
            Self::All => true,
            Self::Listed(replicas) => replicas.contains(&(partition, broker)),
        }
    }
}

impl TopicConfig {
    /// The effective settings of a topic with `overrides` on a broker with `layers`.
    pub fn resolve(overrides: &Overrides, layers: &BrokerLayers) -> Result<Self, InvalidValue> {
        Self::build(&Lookup { overrides, layers, lenient: false })
    }

    /// Like [`Self::resolve`], but ignores invalid overrides.
    ///
    /// # Panics
    /// If `layers` holds an invalid value.
    pub fn resolve_leniently(overrides: &Overrides, layers: &BrokerLayers) -> Self {
        let built = Self::build(&Lookup { overrides, layers, lenient: true });
        built.unwrap_or_else(|error| panic!("a broker setting was not checked: {error}"))
    }

    /// The effective value of one setting. `None` for an unknown one.
    pub fn value_of(name: &str, overrides: &Overrides, layers: &BrokerLayers) -> Option<Value> {
        tables::topic_key(name)?;
        Lookup { overrides, layers, lenient: true }.value(name).ok().flatten()
    }

    fn build(from: &Lookup<'_>) -> Result<Self, InvalidValue> {
        let mut config = Self::read(from)?;
        // Every negative size means "no limit".
        config.retention_bytes = config.retention_bytes.max(-1);
        // Higher values are valid in Kafka, and tools set them to mean "no limit".
        config.max_message_bytes = config.max_message_bytes.min(crate::limits::BATCH_MAX_BYTES);
        // As in Kafka's `LogConfig`, whose tests create tiny segments with it.
        if let Some(Value::Integer(bytes)) = from.value("internal.segment.bytes")? {
            config.segment_bytes = Field::new(bytes);
        }
        if config.write_caching && !sets_flush_messages(from.overrides, from.layers) {
            config.flush_messages = i64::MAX;
        }
        Ok(config)
    }

    /// The level of `compression_type`'s codec; -1 is gzip's own default.
    pub fn compression_level(&self) -> Option<i32> {
        match self.compression_type {
            CompressionType::Gzip => Some(self.gzip_level),
            CompressionType::Lz4 => Some(self.lz4_level),
            CompressionType::Zstd => Some(self.zstd_level),
            CompressionType::Producer | CompressionType::Uncompressed | CompressionType::Snappy => None,
        }
    }

    pub fn batch_rules(&self) -> BatchRules {
        BatchRules {
            compression: self.compression(),
            timestamp_type: self.timestamp_type,
            timestamp_before_max_ms: self.timestamp_before_max_ms,
            timestamp_after_max_ms: self.timestamp_after_max_ms,
            message_size_max_bytes: self.max_message_bytes,
            record_size_max_bytes: self.max_decompressed_message_bytes,
            compacted: self.cleanup_policy.compact,
        }
    }

    fn compression(&self) -> TopicCompression {
        let compression = match self.compression_type {
            CompressionType::Producer => return TopicCompression::Producer,
            CompressionType::Uncompressed => Compression::None,
            CompressionType::Gzip => Compression::Gzip,
            CompressionType::Snappy => Compression::Snappy,
            CompressionType::Lz4 => Compression::Lz4,
            CompressionType::Zstd => Compression::Zstd,
        };
        TopicCompression::Fixed(Codec { compression, level: self.compression_level() })
    }
}

/// Whether the topic or the broker sets `flush.messages`. Its default of 1 would switch write caching off.
fn sets_flush_messages(overrides: &Overrides, layers: &BrokerLayers) -> bool {
    overrides.contains_key("flush.messages") || layers.is_set("log.flush.interval.messages")
}

pub(super) struct Lookup<'a> {
    overrides: &'a Overrides,
    layers: &'a BrokerLayers,
    lenient: bool,
}

impl Lookup<'_> {
    /// The topic's override, else the value of a broker synonym, else the row's default.
    fn value(&self, name: &str) -> Result<Option<Value>, InvalidValue> {
        let Some(key) = tables::topic_key(name) else { panic!("{name} is not in the table of topic settings") };
        if let Some(text) = self.overrides.get(name) {
            match key.parse(text) {
                Err(_) if self.lenient => {}
                parsed => return parsed.map(Some),
            }
        }
        match self.layers.topic_default(tables::topic_synonyms(name)) {
            Some((broker, text)) => {
                let by_its_broker_name = |invalid| InvalidValue { name: broker.to_owned(), ..invalid };
                key.parse(&text).map(Some).map_err(by_its_broker_name)
            }
            None => Ok(key.default_value()),
        }
    }

    /// The value of a row that has a default.
    pub(super) fn get<Kind>(&self, name: &str) -> Result<Kind, InvalidValue>
    where
        Option<Kind>: From<Value>,
    {
        Ok(self.value(name)?.and_then(Into::into).unwrap_or_else(|| panic!("{name} has no default in the table")))
    }
}
