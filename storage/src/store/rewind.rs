//! Carries out the rewinds of several logs, with one checkpoint for all.

use futures::{StreamExt as _, stream};
use thalweg_raft_types::Limit;

use super::Store;
use crate::error::StorageError;
use crate::log::{LogRef, Rewound, discard_rewound_bytes, rewind};

const IN_FLIGHT_MAX: usize = 16;

impl Store {
    /// The replicas must be closed. The results are in the order of `logs`. A failed rewind can be repeated.
    ///
    /// # Errors
    /// When the checkpoint fails.
    pub async fn rewind(&self, logs: &[LogRef]) -> Result<Vec<Result<Rewound, StorageError>>, StorageError> {
        let at_once = Limit::Rewinds.for_demand(logs.len(), IN_FLIGHT_MAX);
        let cut: Vec<_> = stream::iter(logs).map(rewind).buffered(at_once).collect().await;
        self.inner.wait_durable(self.inner.wal.last_appended()).await?;
        self.inner.checkpoint().await?;
        let finish = async |(log, cut): (&LogRef, Result<Rewound, StorageError>)| {
            if matches!(cut, Ok(Rewound::Done)) {
                discard_rewound_bytes(log).await?;
            }
            cut
        };
        Ok(stream::iter(logs.iter().zip(cut)).map(finish).buffered(at_once).collect().await)
    }
}
