//! Encodes a Metadata response partition by partition, so that the caller can pause in between.

use bytes::{BufMut as _, Bytes, BytesMut};
use kafka_protocol::protocol::Encodable;

use crate::messages::MetadataResponse;
use crate::messages::metadata_response::{MetadataResponsePartition, MetadataResponseTopic};
use crate::response::{EncodeError, encode_response, unencodable};
use crate::wire::put_unsigned_varint;

const FIRST_FLEXIBLE: i16 = 9;
/// A larger buffer would be copied for long when it grows.
const PIECE_BYTES: usize = 256 << 10;

pub struct MetadataEncoder {
    version: i16,
    topics: u32,
    pieces: Vec<Bytes>,
    end: BytesMut,
    /// The last topic's fields after its partitions.
    topic_end: Vec<u8>,
    missing_partitions: usize,
}

impl MetadataEncoder {
    pub fn new(version: i16) -> Self {
        Self {
            version,
            topics: 0,
            pieces: Vec::new(),
            end: BytesMut::new(),
            topic_end: Vec::new(),
            missing_partitions: 0,
        }
    }

    /// Returns the topic's partitions. The caller must pass them to [`Self::add_partition`].
    ///
    /// # Errors
    /// As [`encode_response`].
    pub fn begin_topic(
        &mut self,
        mut topic: MetadataResponseTopic,
    ) -> Result<Vec<MetadataResponsePartition>, EncodeError> {
        assert!(topic.unknown_tagged_fields.is_empty());
        self.end_topic();
        let partitions = std::mem::take(&mut topic.partitions);
        self.topics += 1;
        self.missing_partitions = partitions.len();
        self.add(&topic)?;

        let array_end = self.end.len() - bytes_after_partitions(self.version);
        self.topic_end.extend(self.end.split_at(array_end).1);
        self.end.truncate(array_end);
        replace_empty_array(&mut self.end, partitions.len() as u32, self.version);
        Ok(partitions)
    }

    /// # Errors
    /// As [`encode_response`].
    pub fn add_partition(&mut self, partition: &MetadataResponsePartition) -> Result<(), EncodeError> {
        self.missing_partitions -= 1;
        self.add(partition)
    }

    fn add(&mut self, part: &impl Encodable) -> Result<(), EncodeError> {
        if self.end.len() >= PIECE_BYTES {
            self.pieces.push(self.end.split().freeze());
        }
        part.encode(&mut self.end, self.version).map_err(|error| unencodable(self.version, error))
    }

    fn end_topic(&mut self) {
        assert_eq!(self.missing_partitions, 0, "a topic's partitions are already counted in the frame");
        self.end.extend(self.topic_end.drain(..));
    }

    /// The frame of `response` with the added topics, in pieces.
    ///
    /// # Errors
    /// As [`encode_response`].
    pub fn finish(mut self, correlation_id: i32, response: &MetadataResponse) -> Result<Vec<Bytes>, EncodeError> {
        assert!(response.topics.is_empty() && response.unknown_tagged_fields.is_empty());
        self.end_topic();
        let mut head = BytesMut::from(encode_response(correlation_id, self.version, response)?);
        self.end.put_slice(&head.split_off(head.len() - bytes_after_topics(self.version)));
        self.pieces.push(self.end.freeze());
        replace_empty_array(&mut head, self.topics, self.version);

        let size_bytes = head.len() - size_of::<i32>() + self.pieces.iter().map(Bytes::len).sum::<usize>();
        head.as_mut().put_i32(i32::try_from(size_bytes).map_err(|_| EncodeError::TooLarge { size_bytes })?);
        self.pieces.insert(0, head.freeze());
        Ok(self.pieces)
    }
}

/// `out` ends with an empty array, which gets the length `count`.
fn replace_empty_array(out: &mut BytesMut, count: u32, version: i16) {
    if version >= FIRST_FLEXIBLE {
        out.truncate(out.len() - 1);
        put_unsigned_varint(out, count + 1);
    } else {
        out.truncate(out.len() - size_of::<u32>());
        out.put_u32(count);
    }
}

fn bytes_after_partitions(version: i16) -> usize {
    let topic_operations = if version >= 8 { size_of::<i32>() } else { 0 };
    let tagged_fields = usize::from(version >= FIRST_FLEXIBLE);
    topic_operations + tagged_fields
}

fn bytes_after_topics(version: i16) -> usize {
    let cluster_operations = if (8..=10).contains(&version) { size_of::<i32>() } else { 0 };
    let error_code = if version >= 13 { size_of::<i16>() } else { 0 };
    let tagged_fields = usize::from(version >= FIRST_FLEXIBLE);
    cluster_operations + error_code + tagged_fields
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use kafka_protocol::protocol::Message as _;

    use super::*;

    #[test]
    fn the_pieces_are_the_librarys_frame_in_every_version() {
        let topic = MetadataResponseTopic::default().with_partitions(vec![Default::default(); 150]);
        let response = MetadataResponse::default().with_brokers(vec![Default::default()]);

        for version in 0..=MetadataResponse::VERSIONS.max {
            for count in [0, 1, 200] {
                let mut encoder = MetadataEncoder::new(version);
                for _ in 0..count {
                    let partitions = encoder.begin_topic(topic.clone()).unwrap();
                    partitions.iter().for_each(|partition| encoder.add_partition(partition).unwrap());
                }

                let whole = response.clone().with_topics(vec![topic.clone(); count]);
                let expected = encode_response(7, version, &whole).unwrap();
                assert!(encoder.finish(7, &response).unwrap().concat() == expected, "version {version}");
            }
        }
    }
}
