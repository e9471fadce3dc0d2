//! Reading the body of a request.

use http_body_util::BodyExt as _;
use hyper::body::{Body as _, Incoming};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::timeout;

use super::Transfer;
use super::limits::{BODY_TIME_MAX, DISCARD_TIME_MAX, SMALL_BODY_BYTES};

pub struct Received {
    pub bytes: Vec<u8>,
    /// Returns the memory to its budget when it is dropped.
    pub memory: Option<OwnedSemaphorePermit>,
}

#[derive(thiserror::Error, Debug)]
pub enum BodyError {
    #[error("The request is too large.")]
    TooLarge,
    #[error("The request did not arrive within a minute.")]
    TooSlow,
    #[error("The request broke off: {0}")]
    Broken(hyper::Error),
    #[error("This node holds too many large requests. Try again.")]
    NoMemory,
}

/// Refuses a body by its `Content-Length`, without waiting for any of it.
pub fn check_announced(body: &Incoming, bytes_max: usize) -> Result<(), BodyError> {
    if body.size_hint().lower() > bytes_max as u64 { Err(BodyError::TooLarge) } else { Ok(()) }
}

/// Only bytes that have arrived are counted, so a slow sender holds little.
pub async fn receive(body: &mut Incoming, bytes_max: usize, mut transfer: Transfer) -> Result<Received, BodyError> {
    let read = async {
        let mut bytes = Vec::new();
        loop {
            check_announced(body, bytes_max.checked_sub(bytes.len()).ok_or(BodyError::TooLarge)?)?;
            let Some(frame) = body.frame().await else { return Ok(Received { bytes, memory: transfer.finish() }) };
            let Ok(data) = frame.map_err(BodyError::Broken)?.into_data() else { continue };
            if bytes.len() + data.len() > SMALL_BODY_BYTES && !transfer.grow(data.len()).await {
                return Err(BodyError::NoMemory);
            }
            bytes.extend_from_slice(&data);
        }
    };
    timeout(BODY_TIME_MAX, read).await.unwrap_or(Err(BodyError::TooSlow))
}

/// Reads the rest of a body if that is small and at hand. Returns whether the body has ended.
pub(super) async fn skip(mut body: Incoming) -> bool {
    if body.is_end_stream() {
        return true;
    }
    let read = async {
        let mut room_bytes = SMALL_BODY_BYTES;
        loop {
            check_announced(&body, room_bytes).ok()?;
            let Some(frame) = body.frame().await else { return Some(()) };
            room_bytes = room_bytes.checked_sub(frame.ok()?.data_ref().map_or(0, bytes::Bytes::len))?;
        }
    };
    timeout(DISCARD_TIME_MAX, read).await == Ok(Some(()))
}
