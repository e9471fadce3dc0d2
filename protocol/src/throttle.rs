//! The field `throttle_time_ms` in encoded responses, so that neither handlers nor callers need to know it.
//!
//! Most responses begin with it. The table here has the exceptions, and each API's first version with the field.

use bytes::{Bytes, BytesMut};
use kafka_protocol::protocol::Decodable as _;

use crate::messages::{ApiKey, ProduceResponse};
use crate::response::encode_response;
use crate::wire::Reader;

/// The position of the field in a response.
#[derive(Clone, Copy)]
enum FieldPosition {
    /// The position in the body.
    At(usize),
    /// After the list of APIs.
    AfterApis,
    /// The last field of a response without tagged fields.
    Last,
    /// The last field. The leaders' endpoints may follow as a tagged field (KIP-951).
    BeforeEndpoints,
}

/// Puts `throttle_time_ms` into a response; `frame` is its first piece, from the frame's size on. `None` if the version has no
/// such field.
pub fn set_throttle_time(api: ApiKey, version: i16, frame: &Bytes, throttle_time_ms: i32) -> Option<Bytes> {
    let header = if api.response_header_version(version) >= 1 { 9 } else { 8 };
    let position = match field_position(api, version)? {
        FieldPosition::At(position) => header + position,
        FieldPosition::AfterApis => header + 2 + apis_size(version, frame.get(header + 2..)?)?,
        FieldPosition::Last => frame.len().checked_sub(4 + (header - 8)).filter(|position| *position >= header)?,
        FieldPosition::BeforeEndpoints => return produce(version, frame, header, throttle_time_ms),
    };
    let mut changed = BytesMut::from(&frame[..]);
    changed.get_mut(position..position + 4)?.copy_from_slice(&throttle_time_ms.to_be_bytes());
    Some(changed.freeze())
}

/// Reads `throttle_time_ms` from a response's body. `None` if the version lacks the field, and for Produce, whose
/// callers take it from the decoded response.
pub fn throttle_time_ms(api: ApiKey, version: i16, body: &[u8]) -> Option<i32> {
    let position = match field_position(api, version)? {
        FieldPosition::At(position) => position,
        FieldPosition::AfterApis => 2 + apis_size(version, body.get(2..)?)?,
        FieldPosition::Last => body.len().checked_sub(4 + usize::from(api.response_header_version(version) >= 1))?,
        FieldPosition::BeforeEndpoints => return None,
    };
    Some(i32::from_be_bytes(*body.get(position..)?.first_chunk()?))
}

fn field_position(api: ApiKey, version: i16) -> Option<FieldPosition> {
    let (since, field_position) = match api {
        ApiKey::Produce => (1, FieldPosition::BeforeEndpoints),
        ApiKey::ApiVersions => (1, FieldPosition::AfterApis),
        ApiKey::OffsetDelete => (0, FieldPosition::At(2)),
        ApiKey::CreateDelegationToken
        | ApiKey::RenewDelegationToken
        | ApiKey::ExpireDelegationToken
        | ApiKey::DescribeDelegationToken => (0, FieldPosition::Last),
        ApiKey::Metadata | ApiKey::OffsetCommit | ApiKey::OffsetFetch => (3, FieldPosition::At(0)),
        ApiKey::ListOffsets | ApiKey::JoinGroup | ApiKey::OffsetForLeaderEpoch => (2, FieldPosition::At(0)),
        ApiKey::FindCoordinator
        | ApiKey::Heartbeat
        | ApiKey::LeaveGroup
        | ApiKey::SyncGroup
        | ApiKey::DescribeGroups
        | ApiKey::ListGroups => (1, FieldPosition::At(0)),
        ApiKey::SaslHandshake
        | ApiKey::SaslAuthenticate
        | ApiKey::WriteTxnMarkers
        | ApiKey::Vote
        | ApiKey::BeginQuorumEpoch
        | ApiKey::EndQuorumEpoch
        | ApiKey::DescribeQuorum
        | ApiKey::Envelope
        | ApiKey::InitializeShareGroupState
        | ApiKey::ReadShareGroupState
        | ApiKey::WriteShareGroupState
        | ApiKey::DeleteShareGroupState
        | ApiKey::ReadShareGroupStateSummary => return None,
        _ => (0, FieldPosition::At(0)),
    };
    (version >= since).then_some(field_position)
}

/// Bytes of the list of APIs in an ApiVersions response: its length, and three numbers each.
fn apis_size(version: i16, list: &[u8]) -> Option<usize> {
    let flexible = version >= 3;
    let mut reader = Reader::new(list);
    let count = reader.length(flexible).ok()??;
    // Each entry ends with an empty list of tagged fields.
    let apis = count.checked_mul(6 + usize::from(flexible))?;
    apis.checked_add(list.len() - reader.remaining())
}

/// The endpoints have no fixed size, so the response is decoded and encoded again.
fn produce(version: i16, frame: &Bytes, header: usize, throttle_time_ms: i32) -> Option<Bytes> {
    let correlation_id = i32::from_be_bytes(frame.get(4..8)?.try_into().ok()?);
    let mut body = frame.get(header..).map(|body| frame.slice_ref(body))?;
    let response = ProduceResponse::decode(&mut body, version).ok()?.with_throttle_time_ms(throttle_time_ms);
    encode_response(correlation_id, version, &response).ok()
}

#[cfg(test)]
mod tests;
