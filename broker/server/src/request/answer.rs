//! The outcome of a request, and its encoding.

use std::any::type_name;

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use thalweg_protocol::{Encodable, EncodeError, Few, HeaderVersion};

/// The outcome of a request.
pub enum Answer {
    /// The response, in pieces to be sent back to back.
    Send(Few<Bytes>),
    /// Produce with acks=0 has no response.
    Nothing,
    /// Sends the response, then closes the connection and logs the reason.
    Last(Few<Bytes>, String),
    /// This node does not serve clients yet. The connection is closed as if it had never been accepted.
    NotYet,
    /// No valid response is possible. Closes the connection and logs the reason.
    Close(String),
}

/// The future outcome of a request in flight.
pub type Pending = LocalBoxFuture<'static, Answer>;

/// Whether a started request is already ordered before the later requests of its connection.
pub enum Starting {
    /// The request takes effect before any later request.
    Ordered(Pending),
    /// The order is fixed once this future resolves. Later requests of the connection must wait for it.
    Ordering(LocalBoxFuture<'static, Pending>),
}

/// Encodes a response in full.
pub fn encode<Response: Encodable + HeaderVersion>(correlation_id: i32, version: i16, response: &Response) -> Answer {
    answer_with(type_name::<Response>(), version, thalweg_protocol::encode_response(correlation_id, version, response))
}

/// Like [`encode`], for small and frequent responses.
pub fn encode_small<Response: Encodable + HeaderVersion>(
    correlation_id: i32,
    version: i16,
    response: &Response,
) -> Answer {
    answer_with(
        type_name::<Response>(),
        version,
        thalweg_protocol::encode_small_response(correlation_id, version, response),
    )
}

#[inline(never)]
fn answer_with(type_path: &str, version: i16, encoded: Result<Bytes, EncodeError>) -> Answer {
    match encoded {
        Ok(bytes) => Answer::Send([bytes].into()),
        Err(error) => {
            let name = type_path.rsplit("::").next().unwrap_or_default();
            Answer::Close(format!("a {name} of version {version} could not be encoded: {error}"))
        }
    }
}
