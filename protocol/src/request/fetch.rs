//! Decodes a consumer's usual Fetch request in one pass: topics by id, none forgotten, and no tagged fields.

use bytes::Bytes;
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

use crate::messages::FetchRequest;
use crate::messages::fetch_request::{FetchPartition, FetchTopic};
use crate::shape::guard::ELEMENTS_MAX;
use crate::wire::Reader;

/// These versions differ only in their tagged fields.
const VERSIONS: std::ops::RangeInclusive<i16> = 15..=18;
/// The size of a topic without partitions. A partition is larger.
const ELEMENT_LEN_MIN: usize = 18;

/// `None` for any other body, valid or not. [`super::decode_request`] reads that, or names its defect.
pub fn read_usual_fetch(body: &Bytes, version: i16) -> Option<FetchRequest> {
    if !VERSIONS.contains(&version) || body.len() / ELEMENT_LEN_MIN > ELEMENTS_MAX {
        return None;
    }

    let reader = &mut Reader::new(body);
    let mut request = FetchRequest::default();
    request.max_wait_ms = reader.i32().ok()?;
    request.min_bytes = reader.i32().ok()?;
    request.max_bytes = reader.i32().ok()?;
    request.isolation_level = reader.u8().ok()?.cast_signed();
    request.session_id = reader.i32().ok()?;
    request.session_epoch = reader.i32().ok()?;
    request.topics = array(reader, topic)?;
    if length(reader)? > 0 {
        return None;
    }

    let rack_len = length(reader)?;
    request.rack_id = StrBytes::from_utf8(body.slice_ref(reader.take(rack_len).ok()?)).ok()?;
    without_tags(reader, request)
}

fn topic(reader: &mut Reader<'_>) -> Option<FetchTopic> {
    let mut topic = FetchTopic::default();
    topic.topic_id = Uuid::from_bytes(reader.array().ok()?);
    topic.partitions = array(reader, partition)?;
    without_tags(reader, topic)
}

fn partition(reader: &mut Reader<'_>) -> Option<FetchPartition> {
    let mut partition = FetchPartition::default();
    partition.partition = reader.i32().ok()?;
    partition.current_leader_epoch = reader.i32().ok()?;
    partition.fetch_offset = reader.i64().ok()?;
    partition.last_fetched_epoch = reader.i32().ok()?;
    partition.log_start_offset = reader.i64().ok()?;
    partition.partition_max_bytes = reader.i32().ok()?;
    without_tags(reader, partition)
}

fn array<T>(reader: &mut Reader<'_>, element: impl Fn(&mut Reader<'_>) -> Option<T>) -> Option<Vec<T>> {
    let count = length(reader)?;
    let mut elements = Vec::with_capacity(count.min(reader.remaining() / ELEMENT_LEN_MIN));
    for _ in 0..count {
        elements.push(element(reader)?);
    }
    Some(elements)
}

fn length(reader: &mut Reader<'_>) -> Option<usize> {
    reader.length(true).ok()?
}

fn without_tags<T>(reader: &mut Reader<'_>, value: T) -> Option<T> {
    (reader.u8().ok()? == 0).then_some(value)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]
mod tests {
    use kafka_protocol::protocol::Encodable as _;

    use super::*;
    use crate::request::decode_request;

    #[test]
    fn whatever_it_reads_the_generic_decoder_reads_alike() {
        let topic = FetchTopic::default().with_partitions(vec![FetchPartition::default(); 2]);
        let request = FetchRequest::default().with_topics(vec![topic; 2]).with_rack_id("east".into());
        for version in VERSIONS {
            let mut body = Vec::new();
            request.encode(&mut body, version).unwrap();
            assert_eq!(read_usual_fetch(&body.clone().into(), version).as_ref(), Some(&request));

            for position in 0..body.len() {
                assert_eq!(read_usual_fetch(&body[..position].to_vec().into(), version), None);
                for value in [0, 1, 2, 127, 128, 255] {
                    let mut changed = Bytes::from([&body[..position], &[value], &body[position + 1..]].concat());
                    if let Some(read) = read_usual_fetch(&changed, version) {
                        assert_eq!(Ok(read), decode_request(&mut changed, version), "{value} at {position}");
                    }
                }
            }
        }
    }
}
