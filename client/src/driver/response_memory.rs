//! A budget for the large responses of any number of connections.

use std::sync::Arc;

use bytes::Bytes;
use thalweg_protocol::messages::ApiKey;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

const UNIT_BYTES: usize = 1024;

/// A response takes its share before it is read, and keeps it while any part of its frame is in use. Clones are the
/// same budget.
#[derive(Clone, Debug)]
pub struct ResponseMemory {
    units: Arc<Semaphore>,
    total_units: u32,
}

/// The memory of one frame.
pub(super) struct Share(OwnedSemaphorePermit);

struct PaidFrame {
    bytes: Vec<u8>,
    _permit: OwnedSemaphorePermit,
}

impl ResponseMemory {
    pub fn new(total_bytes: usize) -> Self {
        let total_units = units(total_bytes);
        Self { units: Arc::new(Semaphore::new(total_units as usize)), total_units }
    }

    /// A fetch's caller chooses its size. Metadata is needed by callers that hold another response, and would wait for
    /// themselves.
    pub(super) const fn counts(api_key: i16) -> bool {
        api_key != ApiKey::Fetch as i16 && api_key != ApiKey::Metadata as i16
    }

    /// Waits in the order of arrival. A frame above the budget takes all of it.
    pub(super) async fn take(&self, size_bytes: usize) -> Share {
        let taken = Arc::clone(&self.units).acquire_many_owned(units(size_bytes).min(self.total_units)).await;
        Share(taken.expect("the semaphore is never closed"))
    }
}

impl Share {
    /// The share returns when the last slice of the result is dropped.
    pub(super) fn cover(self, bytes: Vec<u8>) -> Bytes {
        Bytes::from_owner(PaidFrame { bytes, _permit: self.0 })
    }
}

impl AsRef<[u8]> for PaidFrame {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

fn units(size_bytes: usize) -> u32 {
    u32::try_from(size_bytes.div_ceil(UNIT_BYTES)).unwrap_or(u32::MAX)
}
