//! Producer settings: rates, sizes, keys, batching and acknowledgements.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use thalweg_protocol::records::Compression;

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Produce {
    pub producers: u32,
    /// Records per second over all producers. Without it and `steps`, the run is a closed loop.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rate: Option<u64>,
    /// Rates that are offered in sequence.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<u64>,
    /// Ends a closed loop after this many records, over all producers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub records: Option<u64>,
    /// A shorthand for one size. Validation turns it into `sizes`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size: Option<u32>,
    pub sizes: Vec<Size>,
    pub compressible: u8,
    /// Values are cut from JSON events, instead of random bytes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub json_values: bool,
    /// Values begin with this id in the registry's wire format, instead of with their due time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schema_id: Option<i32>,
    #[serde(with = "codec")]
    pub compression: Compression,
    pub keys: Keys,
    pub key_count: u64,
    pub key_bytes: u32,
    /// Validation fills in the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spread: Option<Spread>,
    pub batch_bytes: u32,
    pub linger_ms: u64,
    pub in_flight: u32,
    pub buffer_mib: u32,
    /// A closed loop fills its buffer once, and then sends those batches again and again.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub replay: bool,
    pub acks: Acks,
    pub idempotent: bool,
    pub transactional: bool,
    pub transaction_records: u64,
    pub transaction_ms: u64,
    pub abort_percent: u8,
}

impl Produce {
    pub(crate) fn may_replay(&self) -> bool {
        let is_closed_loop = self.rate.is_none() && self.steps.is_empty();
        is_closed_loop && self.records.is_none() && !self.idempotent && !self.transactional
    }
}

impl Default for Produce {
    fn default() -> Self {
        Self {
            producers: 1,
            rate: None,
            steps: Vec::new(),
            records: None,
            size: None,
            sizes: Vec::new(),
            compressible: 0,
            json_values: false,
            schema_id: None,
            compression: Compression::None,
            keys: Keys::None,
            key_count: 1_000_000,
            key_bytes: 8,
            spread: None,
            batch_bytes: 16_384,
            linger_ms: 0,
            in_flight: 5,
            buffer_mib: 32,
            replay: false,
            acks: Acks::All,
            idempotent: false,
            transactional: false,
            transaction_records: 1000,
            transaction_ms: 100,
            abort_percent: 0,
        }
    }
}

/// A value size, and its relative frequency.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Size {
    pub(crate) bytes: u32,
    pub(crate) weight: u32,
}

/// The key distribution.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "snake_case")]
pub enum Keys {
    None,
    /// A different key for each record
    Unique,
    /// `key_count` keys, all equally frequent
    Uniform,
    /// `key_count` keys; the k-th is 1/k as frequent as the first
    Zipf,
}

/// The partitioning strategy.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "snake_case")]
pub enum Spread {
    /// Stay on a partition until its batch is full, as Kafka's producer does without keys
    Batch,
    /// Round-robin by record, which gives many small batches
    Record,
    /// Hash the key, as Kafka's producer does with keys
    Key,
}

/// The acknowledgement level.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Acks {
    All,
    Leader,
    /// The broker sends no response.
    None,
}

impl Acks {
    /// The value in a Produce request.
    pub(crate) const fn code(self) -> i16 {
        match self {
            Self::All => -1,
            Self::Leader => 1,
            Self::None => 0,
        }
    }

    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        match text {
            "-1" | "all" => Ok(Self::All),
            "1" => Ok(Self::Leader),
            "0" => Ok(Self::None),
            _ => Err("acks must be all, 1 or 0".to_owned()),
        }
    }
}

impl Serialize for Acks {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(match self {
            Self::All => "all",
            Self::Leader => "1",
            Self::None => "0",
        })
    }
}

impl<'de> Deserialize<'de> for Acks {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        /// Accepts both `"all"` and `1`.
        #[derive(Deserialize)]
        #[serde(untagged)]
        enum Written {
            Number(i64),
            Text(String),
        }
        let text = match Written::deserialize(from)? {
            Written::Number(number) => number.to_string(),
            Written::Text(text) => text,
        };
        Self::parse(&text).map_err(D::Error::custom)
    }
}

mod codec {
    use super::*;

    pub(super) fn serialize<S: Serializer>(codec: &Compression, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(codec.name())
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Compression, D::Error> {
        let name = String::deserialize(from)?;
        Compression::from_name(&name)
            .ok_or_else(|| D::Error::custom("compression must be none, gzip, snappy, lz4 or zstd"))
    }
}
