//! Decodes and encodes any message of any API, for tests. It is behind a feature, because it links the code of every
//! message.

use std::fmt::Debug;

use bytes::{Bytes, BytesMut};

use crate::messages::{ApiKey, RequestKind, ResponseKind};

/// A decoded message.
#[derive(Debug)]
pub struct Recoded {
    /// The `Debug` text, with field names.
    pub text: String,
    /// The message, encoded again.
    pub written: anyhow::Result<Bytes>,
}

/// Decodes a request and encodes it again.
///
/// # Errors
/// When the bytes are no such request.
pub fn recode_request(api: ApiKey, version: i16, body: &mut Bytes) -> anyhow::Result<Recoded> {
    let request = RequestKind::decode(api, body, version)?;
    let mut again = BytesMut::new();
    let written = request.encode(&mut again, version).map(|()| again.freeze());
    Ok(Recoded { text: inner_text(&request), written })
}

/// Decodes a response and encodes it again.
///
/// # Errors
/// When the bytes are no such response.
pub fn recode_response(api: ApiKey, version: i16, body: &mut Bytes) -> anyhow::Result<Recoded> {
    let response = ResponseKind::decode(api, body, version)?;
    let mut again = BytesMut::new();
    let written = response.encode(&mut again, version).map(|()| again.freeze());
    Ok(Recoded { text: inner_text(&response), written })
}

/// The `Debug` text without the enclosing variant.
fn inner_text(kind: &impl Debug) -> String {
    let text = format!("{kind:?}");
    let inner = text.split_once('(').and_then(|(_, rest)| rest.strip_suffix(')'));
    inner.map(str::to_owned).unwrap_or(text)
}
