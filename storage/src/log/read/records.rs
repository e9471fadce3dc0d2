//! Chooses the thread that reads a stored batch's records. A batch of kilobytes can decompress to hundreds of megabytes.

use std::time::Duration;

use bytes::Bytes;
use thalweg_protocol::records::{BatchView, RecordError};

use crate::io::{on_worker, step_time, yield_now};
use crate::stride::in_one_step;

/// A task that has held its core for longer begins no further batch in that step.
const STEP_TIME_MAX: Duration = Duration::from_millis(5);
/// A lookup scans a batch in one step, so a core takes no batch with more records.
const RECORDS_MAX: i32 = 32_768;

/// Runs `read` on this core if the batch is light, and otherwise on a worker. It must await nothing but yields.
pub(in crate::log) async fn with_records<T: Send + 'static>(
    batch: &Bytes,
    read: impl AsyncFnOnce(BatchView<'_>) -> Result<T, RecordError> + Send + 'static,
) -> Result<T, RecordError> {
    let view = BatchView::first(batch)?;
    if view.header.records_count > RECORDS_MAX || !view.is_light() {
        let batch = batch.clone();
        return on_worker(move || in_one_step(read(BatchView::first(&batch)?))).await;
    }

    // One task can poll the lookups of many partitions, and each of them must check again.
    while step_time() > STEP_TIME_MAX {
        yield_now().await;
    }
    read(view).await
}
