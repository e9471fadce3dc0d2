//! A leader's checks of a produced batch in format v2: Kafka's `ProduceRequest.validateRecords`,
//! `UnifiedLog.analyzeAndValidateRecords` and `LogValidator`.

use std::io::BufRead;

use bytes::{Bytes, BytesMut};

use super::builder::assemble;
use super::compression::{Codec, Compression, Compressor, Deadline, Decompressor, Terms};
use super::header::{BatchHeader, RecordError, TimestampType};
use super::recompress::Tee;
use super::rewrite::Rewriter;
use super::scan::{Prefix, Scanned, at_end, scan_record};
use super::stamp::set_max_timestamp;
use super::view::{BatchView, batches};
use crate::error::ErrorCode;
use crate::types::{KafkaOffset, TimestampMs};

/// A batch may decompress to this multiple of its topic's largest batch. Kafka has no limit, but here a megabyte of
/// compressed zeros would take a thread for seconds.
const EXPANSION_MAX: usize = 64;
/// Any batch may decompress to this size, whatever its topic's limit.
const DECOMPRESSED_SIZE_FLOOR_BYTES: usize = 64 * 1024 * 1024;
/// No batch may decompress to more, because the readers of whole batches must hold it.
pub const DECOMPRESSED_SIZE_MAX_BYTES: usize = 256 * 1024 * 1024;
/// The limit on the headers of all records in a batch. A header of two bytes takes thirty times as much when decoded.
const HEADERS_MAX: i64 = 1_000_000;
/// The limit on the rejected records that a response names.
const RECORD_ERRORS_MAX: usize = 1000;

/// A topic's `compression.type`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum TopicCompression {
    /// Whatever the producer chose.
    #[default]
    Producer,
    /// Batches with another codec are recompressed. Those with only another level are not.
    Fixed(Codec),
}

/// A topic's rules for batches.
#[derive(Clone, Debug)]
pub struct BatchRules {
    pub compression: TopicCompression,
    /// `message.timestamp.type`
    pub timestamp_type: TimestampType,
    /// `message.timestamp.before.max.ms`
    pub timestamp_before_max_ms: i64,
    /// `message.timestamp.after.max.ms`
    pub timestamp_after_max_ms: i64,
    /// `max.message.bytes`
    pub message_size_max_bytes: usize,
    /// `max.decompressed.message.bytes`: the largest record in a compressed batch.
    pub record_size_max_bytes: usize,
    /// Whether `cleanup.policy` has `compact`, so that every record must have a key.
    pub compacted: bool,
}

impl BatchRules {
    pub fn decompressed_size_max_bytes(&self) -> usize {
        let wanted = self.message_size_max_bytes.saturating_mul(EXPANSION_MAX);
        wanted.clamp(DECOMPRESSED_SIZE_FLOOR_BYTES, DECOMPRESSED_SIZE_MAX_BYTES)
    }

    /// The codec to which a batch of `source` is recompressed, if any.
    pub fn target(&self, source: Compression) -> Option<Codec> {
        match self.compression {
            TopicCompression::Fixed(codec) if codec.compression != source => Some(codec),
            TopicCompression::Fixed(_) | TopicCompression::Producer => None,
        }
    }

    const fn body_size_max_bytes(&self) -> usize {
        self.message_size_max_bytes.saturating_sub(BatchHeader::LEN)
    }
}

/// A validated copy of a batch, ready for its offset and leader epoch.
#[derive(Clone, Debug)]
pub struct ValidBatch {
    pub bytes: BytesMut,
    pub header: BatchHeader,
}

impl ValidBatch {
    /// Sets the time of the append, if the topic has LogAppendTime.
    #[must_use]
    pub fn appended_at(mut self, now: TimestampMs) -> Self {
        if self.header.attributes.timestamp_type() == TimestampType::LogAppendTime && self.header.max_timestamp != now {
            set_max_timestamp(&mut self.bytes, &mut self.header, TimestampType::LogAppendTime, now);
        }
        self
    }
}

/// The error for one partition of a produce request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ProduceRejection {
    pub code: ErrorCode,
    pub message: String,
    /// The index and the reason of each invalid record.
    pub record_errors: Vec<(i32, String)>,
}

impl ProduceRejection {
    /// A rejection of the whole batch.
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), record_errors: Vec::new() }
    }
}

impl From<RecordError> for ProduceRejection {
    fn from(error: RecordError) -> Self {
        let code = match &error {
            RecordError::Truncated { .. } | RecordError::BadLength { .. } | RecordError::CrcMismatch { .. } => {
                ErrorCode::CorruptMessage
            }
            // Kafka fails the whole request with UNKNOWN_SERVER_ERROR over a number that names no codec.
            RecordError::UnknownCompression { .. } => ErrorCode::UnsupportedCompressionType,
            RecordError::TooLarge { .. } => ErrorCode::MessageTooLarge,
            RecordError::Interrupted => ErrorCode::RequestTimedOut,
            // The CRC is right, so sending the same bytes again cannot help: not CORRUPT_MESSAGE, which is retriable.
            RecordError::UnsupportedMagic { .. }
            | RecordError::Decompress { .. }
            | RecordError::DecompressedTooLarge { .. }
            | RecordError::BadRecord { .. }
            | RecordError::RecordCount { .. }
            | RecordError::BadControlRecord { .. } => ErrorCode::InvalidRecord,
        };
        Self::new(code, error.to_string())
    }
}

/// Refuses zstd from clients whose Produce version cannot know it (KIP-110).
///
/// # Errors
/// UNSUPPORTED_COMPRESSION_TYPE for such a batch. [`validate_produced`] finds all other defects.
pub fn check_produce_version(version: i16, records: &Bytes) -> Result<(), ProduceRejection> {
    let zstd = BatchHeader::parse(records).is_ok_and(|header| header.attributes.compression() == Ok(Compression::Zstd));
    if zstd && version < 7 {
        let message = format!("zstd requires Produce version 7 or later, but the request has version {version}");
        return Err(ProduceRejection::new(ErrorCode::UnsupportedCompressionType, message));
    }
    Ok(())
}

/// Validates one partition's records and copies them once, with the changes that the topic's rules require. Records are
/// always scanned, in fixed memory, because the count in the header determines offsets.
///
/// # Errors
/// With the code that Kafka 4 answers in the same case.
pub fn validate_produced(
    records: &Bytes,
    rules: &BatchRules,
    now: TimestampMs,
) -> Result<ValidBatch, ProduceRejection> {
    validate_until(records, rules, now, None)
}

/// Like [`validate_produced`], for a batch that may be too heavy for a core.
///
/// # Errors
/// Also REQUEST_TIMED_OUT, if it misses the deadline.
pub fn validate_until(
    records: &Bytes,
    rules: &BatchRules,
    now: TimestampMs,
    deadline: Deadline<'_>,
) -> Result<ValidBatch, ProduceRejection> {
    let view = single_batch(records)?;
    check_batch(&view, rules)?;
    let source = view.header.attributes.compression()?;
    let terms = Terms { deadline, ..Terms::up_to(rules.decompressed_size_max_bytes()) };

    let mut walk = Walk::new(&view.header, rules, now);
    let recompressed = walk.run(&view, source, terms)?;
    walk.reject_refused()?;
    if walk.offsets_wrong {
        let renumbered = renumbered(&view, rules, terms).map_err(|error| reject_rewritten(error, rules))?;
        return validate_until(&renumbered, rules, now, deadline);
    }

    let (mut bytes, mut header) = match recompressed {
        Some((codec, body)) => {
            let attributes = view.header.attributes.with_compression(codec.compression);
            assemble(BatchHeader { attributes, ..view.header }, &body)?
        }
        None => (BytesMut::from(view.bytes), view.header),
    };
    check_size(bytes.len(), rules)?;
    let max = match rules.timestamp_type {
        TimestampType::CreateTime => walk.max_timestamp,
        TimestampType::LogAppendTime => now,
    };
    if header.max_timestamp != max || header.attributes.timestamp_type() != rules.timestamp_type {
        set_max_timestamp(&mut bytes, &mut header, rules.timestamp_type, max);
    }
    Ok(ValidBatch { bytes, header })
}

/// The request's only batch. A truncated batch after it is ignored, as in `MemoryRecords.batches`.
fn single_batch(records: &Bytes) -> Result<BatchView<'_>, ProduceRejection> {
    let invalid = |message| Err(ProduceRejection::new(ErrorCode::InvalidRecord, message));
    let mut found = batches(records);
    let first = match found.next() {
        None => {
            return invalid("a produce request must have one record batch for each of its partitions");
        }
        Some(Err(RecordError::UnsupportedMagic { magic })) if !(0..=1).contains(&magic) => {
            return Err(ProduceRejection::new(ErrorCode::CorruptMessage, format!("unknown message format {magic}")));
        }
        Some(first) => first?,
    };
    if found.next().is_some() {
        return invalid("a produce request must have exactly one record batch for each of its partitions");
    }
    Ok(first)
}

fn check_size(size_bytes: usize, rules: &BatchRules) -> Result<(), ProduceRejection> {
    let limit = rules.message_size_max_bytes;
    if size_bytes > limit {
        let message = format!("the record batch has {size_bytes} bytes, max.message.bytes is {limit}");
        return Err(ProduceRejection::new(ErrorCode::MessageTooLarge, message));
    }
    Ok(())
}

/// The checks of the header, in Kafka's order.
fn check_batch(view: &BatchView<'_>, rules: &BatchRules) -> Result<(), ProduceRejection> {
    let header = &view.header;
    let invalid = |message: String| Err(ProduceRejection::new(ErrorCode::InvalidRecord, message));
    if header.base_offset != KafkaOffset::ZERO {
        return invalid(format!("the base offset of a produced batch must be 0, it is {}", header.base_offset));
    }
    check_size(view.bytes.len(), rules)?;
    view.check_crc()?;
    if header.records_count <= 0 || header.last_offset_delta < 0 {
        return invalid(format!(
            "invalid record count {} or last offset delta {}",
            header.records_count, header.last_offset_delta
        ));
    }
    if i64::from(header.last_offset_delta) + 1 != i64::from(header.records_count) {
        return invalid(format!(
            "record count {} does not match last offset delta {}",
            header.records_count, header.last_offset_delta
        ));
    }
    if header.attributes.is_control() {
        return invalid("clients may not write control records".to_owned());
    }
    if header.has_producer_id() && header.base_sequence < 0 {
        return invalid(format!(
            "invalid sequence number {} for producer id {}",
            header.base_sequence, header.producer_id
        ));
    }
    Ok(())
}

/// A scan of a batch's records, and its findings.
struct Walk<'a> {
    header: &'a BatchHeader,
    rules: &'a BatchRules,
    now: TimestampMs,
    max_timestamp: TimestampMs,
    /// A record's offset delta differs from its position in the batch.
    offsets_wrong: bool,
    refused: Vec<(i32, String)>,
    refused_count: usize,
    timestamp_refused: bool,
}

impl<'a> Walk<'a> {
    const fn new(header: &'a BatchHeader, rules: &'a BatchRules, now: TimestampMs) -> Self {
        Self {
            header,
            rules,
            now,
            max_timestamp: TimestampMs::NONE,
            offsets_wrong: false,
            refused: Vec::new(),
            refused_count: 0,
            timestamp_refused: false,
        }
    }

    /// Scans the records, and recompresses them meanwhile if the topic has another codec.
    fn run(
        &mut self,
        view: &BatchView<'_>,
        source: Compression,
        terms: Terms<'_>,
    ) -> Result<Option<(Codec, Vec<u8>)>, ProduceRejection> {
        let target = self.rules.target(source);
        // The plain case, in a copy of this code without dynamic dispatch.
        if source == Compression::None && target.is_none() && terms.deadline.is_none() {
            let mut body = view.body();
            self.records(&mut body, |error| RecordError::Decompress { codec: source, reason: error.to_string() })?;
            return Ok(None);
        }
        let mut reader = Decompressor::new(source, view.body(), terms)?;
        let explain = reader.explain();
        let Some(target) = target else {
            self.records(&mut reader, explain)?;
            return Ok(None);
        };
        let compressor = Compressor::new(target, Vec::new(), self.rules.body_size_max_bytes())?;
        let mut tee = Tee::new(reader, compressor);
        self.records(&mut tee, explain)?;
        let body = tee.finish().map_err(|error| reject_rewritten(error, self.rules))?;
        Ok(Some((target, body)))
    }

    fn records<R: BufRead>(
        &mut self,
        reader: &mut R,
        explain: impl Fn(&std::io::Error) -> RecordError,
    ) -> Result<(), RecordError> {
        let mut headers = 0;
        for index in 0..self.header.records_count {
            let record = scan_record(reader, |_| ()).map_err(|error| error.at(index, &explain))?;
            headers += i64::from(record.headers);
            if headers > HEADERS_MAX {
                return Err(RecordError::BadRecord { index, reason: "its batch has more than a million headers" });
            }
            self.record(index, record);
        }
        if !at_end(reader).map_err(|error| explain(&error))? {
            let announced = self.header.records_count;
            return Err(RecordError::RecordCount { announced, found: announced.saturating_add(1) });
        }
        Ok(())
    }

    fn record(&mut self, index: i32, record: Scanned) {
        let timestamp = self.header.timestamp_at(record.timestamp_delta);
        self.max_timestamp = self.max_timestamp.max(timestamp);
        self.offsets_wrong |= record.offset_delta != index;
        let limit = self.rules.record_size_max_bytes;
        if record.size_bytes > limit && self.header.attributes.compression() != Ok(Compression::None) {
            let size = record.size_bytes;
            self.refuse(index, || format!("it has {size} bytes, more than max.decompressed.message.bytes={limit}"));
        } else if self.rules.compacted && !record.has_key {
            self.refuse(index, || "a compacted topic does not accept a record without a key".to_owned());
        } else {
            self.check_timestamp(index, timestamp);
        }
    }

    fn check_timestamp(&mut self, index: i32, timestamp: TimestampMs) {
        let rules = self.rules;
        if rules.timestamp_type == TimestampType::CreateTime && timestamp != TimestampMs::NONE {
            let age_ms = self.now.0.saturating_sub(timestamp.0);
            if age_ms > rules.timestamp_before_max_ms || age_ms.saturating_neg() > rules.timestamp_after_max_ms {
                self.timestamp_refused = true;
                let oldest = self.now.0.saturating_sub(rules.timestamp_before_max_ms);
                let newest = self.now.0.saturating_add(rules.timestamp_after_max_ms);
                self.refuse(index, || format!("timestamp {timestamp} is not within [{oldest}, {newest}]"));
            }
        } else if self.header.attributes.timestamp_type() == TimestampType::LogAppendTime {
            self.timestamp_refused = true;
            self.refuse(index, || "producers may not set the timestamp type to LogAppendTime".to_owned());
        }
    }

    fn refuse(&mut self, index: i32, reason: impl FnOnce() -> String) {
        self.refused_count += 1;
        if self.refused.len() < RECORD_ERRORS_MAX {
            self.refused.push((index, reason()));
        }
    }

    /// One refused record refuses the batch; a bad timestamp decides which code it gets (KIP-467).
    fn reject_refused(&mut self) -> Result<(), ProduceRejection> {
        if self.refused.is_empty() {
            return Ok(());
        }
        let code = if self.timestamp_refused { ErrorCode::InvalidTimestamp } else { ErrorCode::InvalidRecord };
        let mut rejection = ProduceRejection::new(code, format!("{} records were rejected", self.refused_count));
        rejection.record_errors = std::mem::take(&mut self.refused);
        Err(rejection)
    }
}

/// The same records with consecutive offsets. Kafka also rewrites such batches of old clients instead of refusing them
/// (`validateMessagesAndAssignOffsetsCompressed`).
fn renumbered<'a>(view: &BatchView<'a>, rules: &BatchRules, terms: Terms<'a>) -> Result<Bytes, RecordError> {
    let renumber = |index: i32, record: &mut Prefix| {
        record.offset_delta = index;
        true
    };
    let mut rewriter = Rewriter::new(view, terms, rules.body_size_max_bytes())?;
    while rewriter.step(renumber)? {}
    assemble(view.header, &rewriter.finish()?).map(|(bytes, _)| bytes.freeze())
}

/// The rejection for an error of the compressor, whose limit is `max.message.bytes`.
fn reject_rewritten(error: RecordError, rules: &BatchRules) -> ProduceRejection {
    if !matches!(error, RecordError::DecompressedTooLarge { .. }) {
        return error.into();
    }
    let limit = rules.message_size_max_bytes;
    let message = format!("the recompressed record batch exceeds max.message.bytes={limit}");
    ProduceRejection::new(ErrorCode::MessageTooLarge, message)
}
