//! Responses: size, header, body.

use std::ops::DerefMut;

use bytes::{Bytes, BytesMut};
use kafka_protocol::protocol::buf::ByteBufMut;
use kafka_protocol::protocol::{Decodable as _, Encodable, HeaderVersion, Request};
use thiserror::Error;

use crate::request::DecodeError;
use crate::shape::guard::check_response;

/// A bug in the broker: a field that the version lacks, or a response that exceeds a frame.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum EncodeError {
    #[error("a response cannot be encoded in version {version}: {reason}")]
    Message { version: i16, reason: String },
    #[error("a response of {size_bytes} bytes does not fit a frame")]
    TooLarge { size_bytes: usize },
}

/// The initial capacity for a small response.
const SMALL_ROOM_BYTES: usize = 256;

/// Decodes the body of the response to a `Q`.
///
/// # Errors
/// When the bytes do not begin with such a body. No length in them has caused an allocation.
pub fn decode_response<Q: Request>(mut body: Bytes, version: i16) -> Result<Q::Response, DecodeError> {
    let api_key = Q::KEY;
    check_response(api_key, version, &body).map_err(|source| DecodeError::Shape { api_key, version, source })?;
    Q::Response::decode(&mut body, version).map_err(|error| undecodable(api_key, version, error))
}

fn undecodable(api_key: i16, version: i16, error: anyhow::Error) -> DecodeError {
    DecodeError::Message { api_key, version, reason: error.to_string() }
}

pub(crate) fn unencodable(version: i16, error: anyhow::Error) -> EncodeError {
    EncodeError::Message { version, reason: error.to_string() }
}

/// The whole frame: four bytes of size, the response header of the version that belongs to `version`, the body.
///
/// # Errors
/// When the body cannot be expressed in `version` or its size is beyond what a frame announces.
pub fn encode_response<T: Encodable + HeaderVersion>(
    correlation_id: i32,
    version: i16,
    body: &T,
) -> Result<Bytes, EncodeError> {
    let size = body.compute_size(version).map_err(|error| unencodable(version, error))?;
    let mut frame = BytesMut::with_capacity(head_len::<T>(version) + size);
    write(&mut frame, correlation_id, version, body)?;
    Ok(frame.freeze())
}

/// Like [`encode_response`], but without computing the size first, which costs as much as encoding a small response.
///
/// # Errors
/// As [`encode_response`].
pub fn encode_small_response<T: Encodable + HeaderVersion>(
    correlation_id: i32,
    version: i16,
    body: &T,
) -> Result<Bytes, EncodeError> {
    // Unlike `BytesMut`, a vector takes a field without a call.
    let mut frame = Vec::with_capacity(SMALL_ROOM_BYTES);
    write(&mut frame, correlation_id, version, body)?;
    Ok(frame.into())
}

/// The size, the correlation id, and in flexible versions no tags. A full buffer is frozen without an allocation.
fn head_len<T: HeaderVersion>(version: i16) -> usize {
    8 + usize::from(T::header_version(version) >= 1)
}

fn write<T: Encodable + HeaderVersion>(
    frame: &mut (impl ByteBufMut + DerefMut<Target = [u8]>),
    correlation_id: i32,
    version: i16,
    body: &T,
) -> Result<(), EncodeError> {
    frame.put_i32(0);
    frame.put_i32(correlation_id);
    if T::header_version(version) >= 1 {
        frame.put_u8(0);
    }
    body.encode(frame, version).map_err(|error| unencodable(version, error))?;
    let size_bytes = frame.len() - 4;
    let announced = i32::try_from(size_bytes).map_err(|_| EncodeError::TooLarge { size_bytes })?;
    for (place, byte) in frame.iter_mut().zip(announced.to_be_bytes()) {
        *place = byte;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use kafka_protocol::messages::{ApiVersionsResponse, MetadataResponse};

    use super::*;

    #[test]
    fn the_response_header_is_of_the_version_that_belongs_to_the_body() {
        let plain = encode_response(7, 1, &MetadataResponse::default()).unwrap();
        assert_eq!(&plain[..8], [0, 0, 0, 16, 0, 0, 0, 7]);
        assert_eq!(plain.len(), 20);
        let flexible = encode_response(7, 9, &MetadataResponse::default()).unwrap();
        assert_eq!(&flexible[4..9], [0, 0, 0, 7, 0]);
        assert_eq!(encode_small_response(7, 9, &MetadataResponse::default()).unwrap(), flexible);
    }

    /// A client that does not know the broker's version yet must be able to read it (KIP-511).
    #[test]
    fn api_versions_are_answered_with_the_oldest_header() {
        let response = encode_response(7, 3, &ApiVersionsResponse::default().with_error_code(35)).unwrap();
        assert_eq!(&response[4..10], [0, 0, 0, 7, 0, 35]);
    }

    #[test]
    fn an_unknown_version_is_an_error() {
        let body = MetadataResponse::default();
        assert!(encode_response(7, 9, &body).is_ok());
        assert!(matches!(encode_response(7, 99, &body), Err(EncodeError::Message { version: 99, .. })));
    }
}
