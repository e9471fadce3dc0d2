//! Encodes a Metadata response topic by topic, so that the caller can pause in between.

use bytes::{BufMut as _, Bytes, BytesMut};
use kafka_protocol::protocol::Encodable as _;

use crate::messages::MetadataResponse;
use crate::messages::metadata_response::MetadataResponseTopic;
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
}

impl MetadataEncoder {
    pub fn new(version: i16) -> Self {
        Self { version, topics: 0, pieces: Vec::new(), end: BytesMut::new() }
    }

    /// # Errors
    /// As [`encode_response`].
    pub fn add(&mut self, topic: &MetadataResponseTopic) -> Result<(), EncodeError> {
        if self.end.len() >= PIECE_BYTES {
            self.pieces.push(self.end.split().freeze());
        }
        self.topics += 1;
        topic.encode(&mut self.end, self.version).map_err(|error| unencodable(self.version, error))
    }

    /// The frame of `response` with the added topics, in pieces.
    ///
    /// # Errors
    /// As [`encode_response`].
    pub fn finish(mut self, correlation_id: i32, response: &MetadataResponse) -> Result<Vec<Bytes>, EncodeError> {
        assert!(response.topics.is_empty() && response.unknown_tagged_fields.is_empty());
        let mut head = BytesMut::from(encode_response(correlation_id, self.version, response)?);
        self.end.put_slice(&head.split_off(head.len() - bytes_after_topics(self.version)));
        self.pieces.push(self.end.freeze());

        if self.version >= FIRST_FLEXIBLE {
            head.truncate(head.len() - 1);
            put_unsigned_varint(&mut head, self.topics + 1);
        } else {
            head.truncate(head.len() - size_of::<u32>());
            head.put_u32(self.topics);
        }

        let size_bytes = head.len() - size_of::<i32>() + self.pieces.iter().map(Bytes::len).sum::<usize>();
        head.as_mut().put_i32(i32::try_from(size_bytes).map_err(|_| EncodeError::TooLarge { size_bytes })?);
        self.pieces.insert(0, head.freeze());
        Ok(self.pieces)
    }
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
                (0..count).for_each(|_| encoder.add(&topic).unwrap());

                let whole = response.clone().with_topics(vec![topic.clone(); count]);
                let expected = encode_response(7, version, &whole).unwrap();
                assert!(encoder.finish(7, &response).unwrap().concat() == expected, "version {version}");
            }
        }
    }
}
