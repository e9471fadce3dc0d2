//! Decodes request bodies, after a check of their shape. [`ProduceBody`] and [`read_usual_fetch`] do both in one pass.

mod fetch;
mod produce;

use bytes::Bytes;
use kafka_protocol::protocol::Request;
use thiserror::Error;

pub use crate::shape::guard::{ELEMENTS_MAX, GuardError, check_body, count_elements};
pub use fetch::read_usual_fetch;
pub use produce::{ProduceBody, ProducePartition, ProduceTopic};

/// The reason why a body is undecodable. The connection closes without a response, as in Kafka.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum DecodeError {
    #[error("malformed body for API {api_key} version {version}: {source}")]
    Shape { api_key: i16, version: i16, source: GuardError },
    #[error("a body cannot be read as API {api_key} version {version}: {reason}")]
    Message { api_key: i16, version: i16, reason: String },
}

/// Decodes a request body; byte fields (such as a produce request's records) are slices of `body`, not copies.
///
/// # Errors
/// If the bytes do not begin with a `T` of that version. Nothing is allocated for a length that the bytes merely claim.
pub fn decode_request<T: Request>(body: &mut Bytes, version: i16) -> Result<T, DecodeError> {
    let api_key = T::KEY;
    let message = |reason| DecodeError::Message { api_key, version, reason };
    if version < T::VERSIONS.min || version > T::VERSIONS.max {
        return Err(message("the version is unknown".to_owned()));
    }
    let behind =
        check_body(api_key, version, body).map_err(|source| DecodeError::Shape { api_key, version, source })?;
    let request = T::decode(body, version).map_err(|error| message(error.to_string()))?;
    if body.len() != behind {
        return Err(message(format!(
            "the decoder left {} trailing bytes, but the schema check left {behind}",
            body.len()
        )));
    }
    body.clear();
    Ok(request)
}
