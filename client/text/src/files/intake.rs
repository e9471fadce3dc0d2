//! The way of records into a topic: their partitions, and the checks before any of them is written. Sans-IO.
//!
//! `thalweg produce` and all of the console's writes use it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Flaw, Record};
use crate::time::format_ms;

/// A batch's header, and the attributes and the two deltas of its first record.
const BATCH_OVERHEAD_BYTES: usize = 61;
const RECORD_OVERHEAD_BYTES: usize = 3;

/// The partitions of records that name one.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Placement {
    /// A record keeps its partition, unless it comes from a topic with another number of them.
    #[default]
    Auto,
    Keep,
    ByKey,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Timestamps {
    /// A record without one gets the time at which it is sent.
    #[default]
    Own,
    /// The time at which each is sent.
    Now,
    /// In Unix milliseconds.
    At(i64),
}

/// The settings by which a topic refuses or changes records. The default refuses none.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct Rules {
    pub needs_keys: bool,
    /// `None` also for a writer that compresses.
    pub batch_bytes_max: Option<usize>,
    pub replaces_timestamps: bool,
    age_max_ms: Option<i64>,
    lead_max_ms: Option<i64>,
    retention_ms: Option<i64>,
}

#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct Intake {
    pub topic: String,
    pub partitions: usize,
    /// The input can outlast the addition of partitions, so only the producer can tell which exist.
    pub may_grow: bool,
    pub rules: Rules,
    pub placement: Placement,
    pub timestamps: Timestamps,
}

/// The fate of a record that the topic takes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Admitted {
    Kept,
    /// It is older than the topic's retention, which may delete it at once.
    Expired,
}

impl Placement {
    pub const ALL: [Self; 3] = [Self::Auto, Self::Keep, Self::ByKey];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Auto => "auto",
            Self::Keep => "keep",
            Self::ByKey => "by-key",
        }
    }

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|placement| placement.name() == name)
    }
}

impl Rules {
    pub const SETTINGS: [&str; 6] = [
        "cleanup.policy",
        "max.message.bytes",
        "message.timestamp.type",
        "message.timestamp.before.max.ms",
        "message.timestamp.after.max.ms",
        "retention.ms",
    ];

    /// From the topic's values of [`Self::SETTINGS`]. A missing one refuses nothing.
    pub fn of(settings: &BTreeMap<String, String>) -> Self {
        let [policy, size, timestamps, before, after, retention] =
            Self::SETTINGS.map(|key| settings.get(key).map_or("", |value| value.trim()));
        let has_policy = |wanted: &str| policy.split(',').any(|word| word.trim() == wanted);
        let limit = |text: &str| text.parse::<i64>().ok().filter(|limit| *limit >= 0);
        Self {
            needs_keys: has_policy("compact"),
            batch_bytes_max: size.parse().ok(),
            replaces_timestamps: timestamps == "LogAppendTime",
            age_max_ms: limit(before),
            lead_max_ms: limit(after),
            retention_ms: if has_policy("delete") { limit(retention) } else { None },
        }
    }
}

impl Intake {
    /// Gives the record its partition and its timestamp. Fails if the broker would refuse it.
    pub fn admit(&self, record: &mut Record, now_ms: i64) -> Result<Admitted, Flaw> {
        record.partition = self.partition_of(record);
        record.timestamp = match self.timestamps {
            Timestamps::Own => record.timestamp,
            Timestamps::Now => None,
            Timestamps::At(unix_ms) => Some(unix_ms),
        };

        self.check_partition(record)?;
        if self.rules.needs_keys && record.key.is_none() {
            return Err(Flaw::new("it has no key, and a compacted topic takes only records with a key"));
        }
        self.check_size(record)?;
        match record.timestamp {
            Some(timestamp_ms @ 0..) if !self.rules.replaces_timestamps => self.check_timestamp(timestamp_ms, now_ms),
            _ => Ok(Admitted::Kept),
        }
    }

    /// Whether records from a topic with so many partitions keep theirs.
    pub fn keeps_partitions_of(&self, topic_partitions: Option<usize>) -> bool {
        match self.placement {
            Placement::Auto => topic_partitions.is_none_or(|count| count == self.partitions),
            Placement::Keep => true,
            Placement::ByKey => false,
        }
    }

    /// `None` leaves the choice to the producer, which hashes the key.
    fn partition_of(&self, record: &Record) -> Option<i32> {
        if self.keeps_partitions_of(record.topic_partitions) {
            return record.partition;
        }
        if record.key.is_some() {
            return None;
        }
        // The keyless records of one partition stay in their order.
        record.partition?.checked_rem(i32::try_from(self.partitions).ok()?)
    }

    fn check_partition(&self, record: &Record) -> Result<(), Flaw> {
        match record.partition {
            Some(index) if !self.may_grow && index.unsigned_abs() as usize >= self.partitions => {
                Err(Flaw::new(format!("topic `{}` has no partition {index}", self.topic))
                    .hint("let the keys choose the partitions, as `--partitions by-key` does"))
            }
            _ => Ok(()),
        }
    }

    fn check_size(&self, record: &Record) -> Result<(), Flaw> {
        let size_bytes = batch_size_bytes(record);
        if self.rules.batch_bytes_max.is_none_or(|limit| size_bytes <= limit) {
            return Ok(());
        }
        Err(Flaw::new(format!("it takes {size_bytes} bytes, which is more than the topic's max.message.bytes"))
            .hint(format!("raise the topic's limit: thalweg config set topic {} max.message.bytes=BYTES", self.topic)))
    }

    fn check_timestamp(&self, timestamp_ms: i64, now_ms: i64) -> Result<Admitted, Flaw> {
        let age_ms = now_ms.saturating_sub(timestamp_ms);
        let exceeds = |span_ms: i64, limit: Option<i64>| limit.is_some_and(|limit| span_ms > limit);
        let refusal = |side: &str| {
            let time = format_ms(timestamp_ms);
            Flaw::new(format!("its timestamp {time} is beyond the topic's message.timestamp.{side}.max.ms"))
                .hint("give the records the present time, as `--timestamp now` does")
        };

        if exceeds(age_ms, self.rules.age_max_ms) {
            return Err(refusal("before"));
        }
        if exceeds(age_ms.saturating_neg(), self.rules.lead_max_ms) {
            return Err(refusal("after"));
        }
        Ok(if exceeds(age_ms, self.rules.retention_ms) { Admitted::Expired } else { Admitted::Kept })
    }
}

/// The size of an uncompressed batch with only this record.
fn batch_size_bytes(record: &Record) -> usize {
    let with_length = |size: usize| varint_size(size) + size;
    let part = |bytes: &Option<Vec<u8>>| with_length(bytes.as_ref().map_or(0, Vec::len));
    let headers: usize = record.headers.iter().map(|(name, value)| with_length(name.len()) + part(value)).sum();

    let body = RECORD_OVERHEAD_BYTES + part(&record.key) + part(&record.value);
    BATCH_OVERHEAD_BYTES + with_length(body + varint_size(record.headers.len()) + headers)
}

/// Kafka's varints have a bit for the sign, and seven bits in each byte.
const fn varint_size(number: usize) -> usize {
    (number * 2 + 1).ilog2() as usize / 7 + 1
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use thalweg_protocol::TimestampMs;
    use thalweg_protocol::records::BatchBuilder;

    use super::*;

    fn intake(settings: &str) -> Intake {
        let pairs = settings.split_whitespace().map(|pair| pair.split_once('=').unwrap());
        let rules = Rules::of(&pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect());
        Intake { topic: "t".to_owned(), partitions: 3, rules, ..Intake::default() }
    }

    #[test]
    fn a_record_keeps_its_partition_only_among_as_many() {
        use Placement::{Auto, ByKey, Keep};
        for (placement, has_key, partition, topic_partitions, expected) in [
            (Auto, true, 2, Some(3), Ok(Some(2))),
            (Auto, true, 0, Some(1), Ok(None)),
            (Auto, true, 7, Some(8), Ok(None)),
            (Auto, false, 7, Some(8), Ok(Some(1))),
            (Auto, true, 2, None, Ok(Some(2))),
            (Auto, true, 3, None, Err(())),
            (Keep, true, 0, Some(1), Ok(Some(0))),
            (Keep, true, 7, Some(8), Err(())),
            (ByKey, true, 2, Some(3), Ok(None)),
        ] {
            let key = has_key.then(Vec::new);
            let mut record = Record { key, partition: Some(partition), topic_partitions, ..Record::default() };
            let admitted = Intake { placement, ..intake("") }.admit(&mut record, 0);
            assert_eq!(admitted.map(|_| record.partition).map_err(drop), expected, "{placement:?} {record:?}");
        }
    }

    #[test]
    fn a_timestamp_is_refused_or_expired_as_at_the_broker() {
        let week = "cleanup.policy=delete retention.ms=700";
        for (settings, timestamp_ms, expected) in [
            (week, 300, Ok(Admitted::Kept)),
            (week, 299, Ok(Admitted::Expired)),
            (week, -1, Ok(Admitted::Kept)),
            ("cleanup.policy=delete retention.ms=-1", 0, Ok(Admitted::Kept)),
            ("cleanup.policy=compact retention.ms=700", 0, Ok(Admitted::Kept)),
            (&format!("{week} message.timestamp.type=LogAppendTime"), 0, Ok(Admitted::Kept)),
            ("message.timestamp.before.max.ms=10", 989, Err(())),
            ("message.timestamp.after.max.ms=10", 1010, Ok(Admitted::Kept)),
            ("message.timestamp.after.max.ms=10", 1011, Err(())),
        ] {
            let mut record = Record { key: Some(Vec::new()), timestamp: Some(timestamp_ms), ..Record::default() };
            assert_eq!(intake(settings).admit(&mut record, 1000).map_err(drop), expected, "{settings}: {timestamp_ms}");
        }
    }

    #[test]
    fn the_size_is_that_of_a_real_batch() {
        for size in [0, 1, 56, 63, 64, 8191, 8192, 1 << 20] {
            let value = vec![7; size];
            let mut builder = BatchBuilder::new();
            builder.push(TimestampMs(5), None, Some(&value), &[(b"h", None), (b"", Some(&value))]).unwrap();

            let headers = vec![(b"h".to_vec(), None), (Vec::new(), Some(value.clone()))];
            let record = Record { value: Some(value), headers, ..Record::default() };
            assert_eq!(batch_size_bytes(&record), builder.build().unwrap().len(), "{size}");
        }
    }
}
