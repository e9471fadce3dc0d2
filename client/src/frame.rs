//! Requests to frames, and frames to responses. Sans-IO.
//!
//! The generic functions are compiled for each request in each crate, so they handle only the body.

use std::fmt::Display;
use std::io::{self, Read};

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use thalweg_messages::admin::{self, AdminReply, AdminRequest};
use thalweg_protocol::messages::{ApiKey, RequestHeader, ResponseHeader};
use thalweg_protocol::request::{STRING_MAX_BYTES, check_body};
use thalweg_protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes, decode_response, throttle_time_ms};

use crate::error::{Error, Result, api_name};

/// The size prefix of a frame.
pub const PREFIX_BYTES: usize = 4;
/// The metadata of 100 000 partitions takes 10 MiB.
pub(crate) const RESPONSE_SIZE_MAX_BYTES: usize = 128 << 20;

/// A request with its size prefix and header, ready to send.
pub fn encode<Q: Request>(request: &Q, version: i16, correlation_id: i32, client_id: &StrBytes) -> Result<Bytes> {
    let mut frame = start_request(Q::KEY, version, Q::header_version(version), correlation_id, client_id)?;
    if Q::KEY == ApiKey::Produce as i16 {
        // A growing buffer would copy the records several times.
        frame.reserve(request.compute_size(version).unwrap_or_default());
    }
    let header_bytes = frame.len();
    request.encode(&mut frame, version).map_err(|error| unencodable(Q::KEY, version, &error))?;
    check_limits(Q::KEY, version, frame.get(header_bytes..).unwrap_or_default())?;
    finish_request(frame, Q::KEY, version)
}

/// The response in a frame without its size prefix. It must have this correlation id.
pub fn decode<Q: Request>(frame: Bytes, version: i16, correlation_id: i32) -> Result<Q::Response> {
    decode_with_throttle::<Q>(frame, version, correlation_id).map(|(response, _)| response)
}

/// Also returns the throttle time in milliseconds, except for Produce.
pub(crate) fn decode_with_throttle<Q: Request>(
    mut frame: Bytes,
    version: i16,
    correlation_id: i32,
) -> Result<(Q::Response, i32)> {
    let header_version = Q::Response::header_version(version);
    let throttle_ms = start_response(&mut frame, Q::KEY, version, header_version, correlation_id)?;
    let response = decode_response::<Q>(frame, version).map_err(|error| Error::decode(Q::KEY, error))?;
    Ok((response, throttle_ms))
}

pub(crate) fn encode_admin(request: &AdminRequest, correlation_id: i32) -> Result<Bytes> {
    let mut frame = BytesMut::zeroed(PREFIX_BYTES);
    frame.put_i16(admin::API_KEY);
    frame.put_i16(admin::VERSION);
    frame.put_i32(correlation_id);

    let body = serde_json::to_vec(request).map_err(|error| unencodable(admin::API_KEY, admin::VERSION, &error))?;
    frame.put_slice(&body);
    finish_request(frame, admin::API_KEY, admin::VERSION)
}

pub(crate) fn decode_admin(mut frame: Bytes, correlation_id: i32) -> Result<AdminReply> {
    let found = frame.try_get_i32().map_err(|error| Error::decode(admin::API_KEY, error))?;
    check_correlation(admin::API_KEY, correlation_id, found)?;
    serde_json::from_slice(&frame).map_err(|error| Error::decode(admin::API_KEY, error))
}

/// Reads the next frame and returns it without its size prefix.
pub fn read(stream: &mut impl Read) -> io::Result<Bytes> {
    let mut prefix = [0; PREFIX_BYTES];
    stream.read_exact(&mut prefix)?;
    let size = size(prefix, RESPONSE_SIZE_MAX_BYTES)?;
    // The buffer grows as bytes arrive, so a wrong prefix costs no memory.
    let mut frame = Vec::new();
    if stream.take(size as u64).read_to_end(&mut frame)? < size {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(frame.into())
}

/// Removes the first frame from `input`, if it is complete, and returns it without its size prefix.
pub fn split(input: &mut BytesMut) -> io::Result<Option<Bytes>> {
    let Some(prefix) = input.first_chunk() else { return Ok(None) };
    let size = size(*prefix, RESPONSE_SIZE_MAX_BYTES)?;
    if input.len() < PREFIX_BYTES + size {
        return Ok(None);
    }
    input.advance(PREFIX_BYTES);
    Ok(Some(input.split_to(size).freeze()))
}

/// An empty frame is valid: after SaslHandshake version 0, it carries an empty token.
pub(crate) fn size(prefix: [u8; PREFIX_BYTES], limit_bytes: usize) -> io::Result<usize> {
    usize::try_from(i32::from_be_bytes(prefix)).ok().filter(|size| *size <= limit_bytes).ok_or_else(not_kafka)
}

pub(crate) fn not_kafka() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "that is not Kafka's protocol")
}

pub(crate) fn check_correlation(api_key: i16, expected: i32, found: i32) -> Result<()> {
    if found == expected {
        return Ok(());
    }
    Err(Error::decode(api_key, format!("its correlation id is {found} instead of {expected}")))
}

/// Removes and checks the header, and returns the throttle time in milliseconds.
fn start_response(
    frame: &mut Bytes,
    api_key: i16,
    version: i16,
    header_version: i16,
    correlation_id: i32,
) -> Result<i32> {
    let header = ResponseHeader::decode(frame, header_version).map_err(|error| Error::decode(api_key, error))?;
    check_correlation(api_key, correlation_id, header.correlation_id)?;
    Ok(ApiKey::try_from(api_key).ok().and_then(|api| throttle_time_ms(api, version, frame)).unwrap_or(0))
}

/// Room for the size prefix, and the header.
fn start_request(
    api_key: i16,
    version: i16,
    header_version: i16,
    correlation_id: i32,
    client_id: &StrBytes,
) -> Result<BytesMut> {
    let header = RequestHeader::default()
        .with_request_api_key(api_key)
        .with_request_api_version(version)
        .with_correlation_id(correlation_id)
        .with_client_id(Some(client_id.clone()));

    let mut frame = BytesMut::new();
    frame.put_i32(0);
    header.encode(&mut frame, header_version).map_err(|error| unencodable(api_key, version, &error))?;
    Ok(frame)
}

/// A broker closes the connection at a request beyond the protocol's limits, so only the client can name the cause.
fn check_limits(api_key: i16, version: i16, body: &[u8]) -> Result<()> {
    if body.len() <= STRING_MAX_BYTES || api_key == ApiKey::Produce as i16 {
        return Ok(());
    }
    check_body(api_key, version, body).map(drop).map_err(|error| unencodable(api_key, version, &error))
}

/// Fills in the size prefix.
fn finish_request(mut frame: BytesMut, api_key: i16, version: i16) -> Result<Bytes> {
    let too_large = |_| unencodable(api_key, version, &"it exceeds 2 GiB");
    let size = i32::try_from(frame.len() - PREFIX_BYTES).map_err(too_large)?;
    if let Some(prefix) = frame.first_chunk_mut() {
        *prefix = size.to_be_bytes();
    }
    Ok(frame.freeze())
}

fn unencodable(api_key: i16, version: i16, problem: &dyn Display) -> Error {
    Error::Encode { request: api_name(api_key), version, problem: problem.to_string() }
}
