//! Keeps the metadata within `thalweg.metadata.max.bytes` (ADR 0072).
//!
//! The controller adds up the growth of the commands that it applies. The sum ignores deletions, so it is an upper
//! bound. Only a proposal that exceeds the limit by this bound has the image measured, off the core.

use std::cell::Cell;

use futures::lock::Mutex;
use thalweg_model::metadata::Command;
use thalweg_reactor::yield_if_due;

use super::Controller;
use super::snapshot::SnapshotHost;
use crate::requests::metadata::Excess;

/// Owned by the controller.
#[derive(Default)]
pub(super) struct Capacity {
    /// An upper bound on the image's footprint. Only a measurement lowers it.
    footprint_bytes: Cell<usize>,
    /// The growth of the proposals in flight.
    reserved_bytes: Cell<usize>,
    /// The version of the image that was measured last. The lock allows one measurement at a time.
    measured_version: Mutex<Option<u64>>,
}

/// Room for one proposal. It is held until the proposal is applied or has failed.
pub(super) struct Reservation<'a> {
    capacity: &'a Capacity,
    size_bytes: usize,
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        self.capacity.reserved_bytes.update(|reserved| reserved - self.size_bytes);
    }
}

impl Capacity {
    /// Counts an applied command's growth, or the whole footprint of an image that replaces the present one.
    pub(super) fn add(&self, size_bytes: usize) {
        self.footprint_bytes.update(|footprint| footprint + size_bytes);
    }

    fn used_bytes(&self) -> usize {
        self.footprint_bytes.get() + self.reserved_bytes.get()
    }
}

impl Controller {
    /// Commands that add nothing always pass.
    pub(super) async fn reserve<'a>(
        &self,
        host: &impl SnapshotHost,
        commands: impl IntoIterator<Item = &'a Command>,
    ) -> Result<Reservation<'_>, Excess> {
        let mut growth_bytes = 0;
        for (number, command) in commands.into_iter().enumerate() {
            // A lone command keeps its place among concurrent proposals.
            if number > 0 {
                yield_if_due().await;
            }
            growth_bytes += self.image.borrow().growth_bytes(command);
        }

        let capacity = &self.capacity;
        let max_bytes = host.settings().metadata_max_bytes;
        let fits = || growth_bytes == 0 || capacity.used_bytes() + growth_bytes <= max_bytes;
        if !fits() {
            self.measure(host).await;
        }
        if !fits() {
            return Err(Excess::Metadata { used_bytes: capacity.used_bytes(), growth_bytes, max_bytes });
        }

        capacity.reserved_bytes.update(|reserved| reserved + growth_bytes);
        Ok(Reservation { capacity, size_bytes: growth_bytes })
    }

    /// Lowers the bound to the image's footprint. Growth during the measurement stays counted.
    async fn measure(&self, host: &impl SnapshotHost) {
        let mut measured_version = self.capacity.measured_version.lock().await;
        let image = self.image();
        let version = image.version;
        if *measured_version == Some(version) {
            return;
        }

        let bound_before = self.capacity.footprint_bytes.get();
        let footprint_bytes = host.compute(move || image.footprint_bytes()).await;
        self.capacity.footprint_bytes.update(|bound| bound - bound_before + footprint_bytes);
        *measured_version = Some(version);
    }
}
