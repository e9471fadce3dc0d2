//! Reading the body of a request.

use http_body_util::BodyExt as _;
use hyper::body::{Body as _, Incoming};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::timeout;

use super::Transfer;
use super::limits::{BODY_TIME_MAX, DISCARDED_BYTES_MAX, SMALL_BODY_BYTES};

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

/// Only bytes that have arrived are counted, so a slow sender holds little.
pub async fn receive(body: &mut Incoming, bytes_max: usize, mut transfer: Transfer) -> Result<Received, BodyError> {
    let read = async {
        let mut bytes = Vec::new();
        loop {
            if body.size_hint().lower().saturating_add(bytes.len() as u64) > bytes_max as u64 {
                return Err(BodyError::TooLarge);
            }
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

/// Reads the rest of a refused request.
pub async fn discard(mut body: Incoming) {
    let read = async {
        let mut bytes = 0;
        while bytes < DISCARDED_BYTES_MAX
            && let Some(Ok(frame)) = body.frame().await
        {
            bytes += frame.data_ref().map_or(0, bytes::Bytes::len);
        }
    };
    let _ = timeout(BODY_TIME_MAX, read).await;
}
