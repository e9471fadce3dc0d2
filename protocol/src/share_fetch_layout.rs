//! ShareFetch responses, laid out without copying a record, as in [`crate::fetch_response`].

use bytes::{BufMut as _, Bytes, BytesMut};

use crate::messages::ShareFetchResponse;
use crate::messages::share_fetch_response::PartitionData;
use crate::response::EncodeError;
use crate::wire::put_unsigned_varint;

/// The pieces of a response's frame, which is the same in all versions. `records` has the batches of each partition, in
/// the response's order. The partitions' own `records`, node endpoints and tagged fields are left out.
///
/// # Errors
/// When the response is larger than a frame can be.
pub fn share_fetch_pieces(
    correlation_id: i32,
    response: &ShareFetchResponse,
    records: Vec<Vec<Bytes>>,
) -> Result<Vec<Bytes>, EncodeError> {
    let records_bytes: usize = records.iter().flatten().map(Bytes::len).sum();
    let mut writer = Writer { own: BytesMut::new(), cuts: Vec::new() };
    writer.own.put_i32(0);
    writer.own.put_i32(correlation_id);
    writer.own.put_u8(NO_TAGS);
    writer.body(response, records)?;
    let size_bytes = writer.own.len() + records_bytes;
    let announced = i32::try_from(size_bytes - 4).map_err(|_| EncodeError::TooLarge { size_bytes })?;
    for (place, byte) in writer.own.iter_mut().zip(announced.to_be_bytes()) {
        *place = byte;
    }
    let (own, mut pieces, mut position) = (writer.own.freeze(), Vec::new(), 0);
    for (cut, batches) in writer.cuts {
        pieces.push(own.slice(position..cut));
        pieces.extend(batches);
        position = cut;
    }
    pieces.push(own.slice(position..));
    Ok(pieces)
}

const NO_TAGS: u8 = 0;
const NULL: u8 = 0;

struct Writer {
    /// Everything but records.
    own: BytesMut,
    /// Each partition's batches, with their position in `own`.
    cuts: Vec<(usize, Vec<Bytes>)>,
}

impl Writer {
    fn body(&mut self, response: &ShareFetchResponse, records: Vec<Vec<Bytes>>) -> Result<(), EncodeError> {
        self.own.put_i32(response.throttle_time_ms);
        self.error(response.error_code, response.error_message.as_deref())?;
        self.own.put_i32(response.acquisition_lock_timeout_ms);
        self.count(response.responses.len())?;
        let mut records = records.into_iter();
        for topic in &response.responses {
            self.own.put_slice(topic.topic_id.as_bytes());
            self.count(topic.partitions.len())?;
            for data in &topic.partitions {
                self.partition(data, records.next().unwrap_or_default())?;
            }
            self.own.put_u8(NO_TAGS);
        }
        self.count(0)?;
        self.own.put_u8(NO_TAGS);
        Ok(())
    }

    fn partition(&mut self, data: &PartitionData, batches: Vec<Bytes>) -> Result<(), EncodeError> {
        self.own.put_i32(data.partition_index);
        self.error(data.error_code, data.error_message.as_deref())?;
        self.error(data.acknowledge_error_code, data.acknowledge_error_message.as_deref())?;
        self.own.put_i32(data.current_leader.leader_id);
        self.own.put_i32(data.current_leader.leader_epoch);
        self.own.put_u8(NO_TAGS);
        self.count(batches.iter().map(Bytes::len).sum())?;
        if !batches.is_empty() {
            self.cuts.push((self.own.len(), batches));
        }
        self.count(data.acquired_records.len())?;
        for acquired in &data.acquired_records {
            self.own.put_i64(acquired.first_offset);
            self.own.put_i64(acquired.last_offset);
            self.own.put_i16(acquired.delivery_count);
            self.own.put_u8(NO_TAGS);
        }
        self.own.put_u8(NO_TAGS);
        Ok(())
    }

    fn error(&mut self, code: i16, message: Option<&str>) -> Result<(), EncodeError> {
        self.own.put_i16(code);
        match message {
            Some(message) => self.count(message.len()).map(|()| self.own.put_slice(message.as_bytes()))?,
            None => self.own.put_u8(NULL),
        }
        Ok(())
    }

    /// The compact length of an array, a string or records.
    fn count(&mut self, count: usize) -> Result<(), EncodeError> {
        let count = i32::try_from(count).map_err(|_| EncodeError::TooLarge { size_bytes: count })?;
        put_unsigned_varint(&mut self.own, count.cast_unsigned() + 1);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use kafka_protocol::protocol::{Message as _, StrBytes};

    use super::*;
    use crate::messages::share_fetch_response::{AcquiredRecords, LeaderIdAndEpoch, ShareFetchableTopicResponse};
    use crate::response::encode_response;

    #[test]
    fn every_version_is_laid_out_as_the_message_type_encodes_it_and_without_a_copy() {
        let acquired = AcquiredRecords::default().with_first_offset(3).with_last_offset(9).with_delivery_count(2);
        let served = PartitionData::default().with_partition_index(4).with_acquired_records(vec![acquired; 2]);
        let failed = PartitionData::default()
            .with_error_code(6)
            .with_error_message(Some(StrBytes::from_static_str("elsewhere")))
            .with_acknowledge_error_code(121)
            .with_current_leader(LeaderIdAndEpoch::default().with_leader_id(2).with_leader_epoch(5));
        let topic = ShareFetchableTopicResponse::default().with_topic_id(uuid::Uuid::from_u128(7));
        let topics =
            vec![topic.clone().with_partitions(vec![served.clone(), failed]), topic.with_partitions(vec![served])];
        let response = ShareFetchResponse::default().with_acquisition_lock_timeout_ms(30).with_responses(topics);
        let batch = Bytes::from(vec![7; 200]);
        let records = vec![vec![batch.clone(), Bytes::from_static(b"another")], Vec::new(), vec![batch.clone()]];
        let mut copied = response.clone();
        for (data, batches) in copied.responses.iter_mut().flat_map(|topic| &mut topic.partitions).zip(&records) {
            data.records = Some(batches.concat().into());
        }
        for version in ShareFetchResponse::VERSIONS.min..=ShareFetchResponse::VERSIONS.max {
            let pieces = share_fetch_pieces(9, &response, records.clone()).unwrap();
            assert_eq!(pieces.concat(), encode_response(9, version, &copied).unwrap(), "version {version}");
            assert_eq!(pieces[1].as_ptr(), batch.as_ptr());
        }
    }
}
