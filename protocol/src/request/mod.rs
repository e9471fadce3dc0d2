//! Decodes request bodies, after a check of their shape. [`ProduceBody`] and [`read_usual_fetch`] do both in one pass.

mod fetch;
mod produce;

use std::marker::PhantomData;

use bytes::Bytes;
use kafka_protocol::protocol::Request;
use thiserror::Error;

pub use crate::shape::guard::{ELEMENTS_MAX, GuardError, STRING_MAX_BYTES, check_body};
use crate::shape::guard::{Measures, measure_body};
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
    CheckedBody::new(std::mem::take(body), version)?.decode()
}

/// A body that has the shape of a `T`. The memory of its decoded form is known, and not allocated yet.
pub struct CheckedBody<T> {
    body: Bytes,
    version: i16,
    measures: Measures,
    request: PhantomData<T>,
}

impl<T: Request> CheckedBody<T> {
    /// # Errors
    /// If the bytes do not begin with the shape of a `T` of that version.
    pub fn new(body: Bytes, version: i16) -> Result<Self, DecodeError> {
        let api_key = T::KEY;
        if version < T::VERSIONS.min || version > T::VERSIONS.max {
            return Err(DecodeError::Message { api_key, version, reason: "the version is unknown".to_owned() });
        }
        let measures =
            measure_body(api_key, version, &body).map_err(|source| DecodeError::Shape { api_key, version, source })?;
        Ok(Self { body, version, measures, request: PhantomData })
    }

    /// As [`ELEMENTS_MAX`] counts them.
    pub const fn elements(&self) -> usize {
        self.measures.elements
    }

    /// # Errors
    /// If a field is invalid, such as a string that is not UTF-8.
    pub fn decode(self) -> Result<T, DecodeError> {
        let Self { mut body, version, measures: Measures { trailing_bytes, .. }, .. } = self;
        let message = |reason| DecodeError::Message { api_key: T::KEY, version, reason };
        let request = T::decode(&mut body, version).map_err(|error| message(error.to_string()))?;
        if body.len() != trailing_bytes {
            return Err(message(format!(
                "the decoder left {} trailing bytes, but the schema check left {trailing_bytes}",
                body.len()
            )));
        }
        Ok(request)
    }
}
