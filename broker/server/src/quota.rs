//! Enforces client quotas on produced bytes, fetched bytes, request time, partition mutations and connection rate.
//!
//! A client over its quota gets an immediate response with the throttle time, and its connection is not read for that
//! long. Usage is summed over all cores ([`thalweg_model::quota::accounts`]); ADR 0020 has the
//! reasons.
//!
//! The behaviour follows KIP-13, 124, 219, 599 and 612, and Kafka's `ClientQuotaManager`, `ClientRequestQuotaManager`,
//! `ControllerMutationQuotaManager` and `ConnectionQuotas`.

use std::cell::Cell;
use std::time::{Duration, Instant};

use thalweg_model::quota::find::{self, QuotaTable};
use thalweg_reactor::{Signal, within};

/// One core's quota state.
#[derive(Default)]
pub struct Quotas {
    /// Whether any quota exists, apart from connection rate quotas.
    in_use: Cell<bool>,
    /// Raised when the quotas change.
    changed: Signal,
}

impl Quotas {
    /// Applies the quotas of a newer image. A change resumes throttled connections, which are then measured against the
    /// new quotas.
    pub fn adopt(&self, old: &QuotaTable, new: &QuotaTable) {
        if !old.ptr_eq(new) && old != new {
            // The entities of addresses are adjacent, so any other one is at an end.
            let mut ends = [new.get_min(), new.get_max()].into_iter().flatten();
            self.in_use.set(ends.any(|(entity, _)| !entity.contains_key(find::IP)));
            self.changed.raise();
        }
    }

    /// Without quotas, this check is a request's only overhead.
    pub fn in_use(&self) -> bool {
        self.in_use.get()
    }

    /// A counter that increases with each quota change.
    pub fn generation(&self) -> u64 {
        self.changed.count()
    }

    /// Waits until a client's pause ends or the quotas change.
    pub async fn wait_out(&self, pending: &Cell<Option<Pause>>) {
        while let Some(pause) = pending.take() {
            let left = pause.until.saturating_duration_since(Instant::now());
            if left > Duration::ZERO {
                within(left, self.changed.wait(pause.generation)).await;
            }
        }
    }
}

/// The end of a connection's read pause, and the version of the quotas that caused it.
#[derive(Clone, Copy, Debug)]
pub struct Pause {
    pub until: Instant,
    pub generation: u64,
}
