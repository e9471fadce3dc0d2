//! Back-pressure: a core stops reading its sockets while its unwritten bytes exceed the limit.

use crate::cores::Core;

impl Core {
    /// Waits while this core's WAL exceeds its share of memory. Batches sent to other cores are bounded by the request
    /// budget, because their requests stay in flight until they are written.
    pub(crate) async fn wait_for_room(&self) {
        let mut seen = self.replicas.written.count();
        while !self.has_room() {
            seen = self.replicas.written.wait(seen).await;
        }
    }

    pub(super) fn has_room(&self) -> bool {
        self.store.wal().gathered_bytes() <= self.shared.config.unwritten_bytes_max_per_core()
    }
}
