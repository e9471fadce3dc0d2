//! Throttling, by kind of quota.

use std::time::Duration;

use thalweg_model::counters::Counter;
use thalweg_model::quota::Kind;

use super::{Metric, Series};

/// In the order of [`Kind::ALL`].
#[derive(Default)]
pub struct Throttled {
    requests: [Counter; Kind::COUNT],
    time_ms: [Counter; Kind::COUNT],
}

impl Throttled {
    pub fn add(&self, kind: Kind, time: Duration) {
        if let (Some(requests), Some(time_ms)) = (self.requests.get(kind as usize), self.time_ms.get(kind as usize)) {
            requests.add(1);
            time_ms.add(u64::try_from(time.as_millis()).unwrap_or(0));
        }
    }

    pub(super) fn report(&self, series: &mut Series) {
        for ((kind, requests), time_ms) in Kind::ALL.iter().zip(&self.requests).zip(&self.time_ms) {
            let (quota, time_ms) = (&[kind.key().into()], time_ms.get());
            series.add(Metric::throttled_requests_total, quota, requests.get());
            series.add(Metric::throttled_seconds_total, quota, Duration::from_millis(time_ms));
        }
    }
}
