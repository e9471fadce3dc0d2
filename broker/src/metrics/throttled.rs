//! Throttling, by kind of quota.

use std::fmt::Write as _;
use std::time::Duration;

use thalweg_model::quota::Kind;

use super::{Counter, write_header};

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

    pub(super) fn render(&self, text: &mut String) {
        let counters = [
            ("throttled_requests_total", "Requests of clients that were over a quota", &self.requests),
            ("throttled_milliseconds_total", "Time for which clients were throttled", &self.time_ms),
        ];
        for (name, help, counters) in counters {
            write_header(text, name, help, Counter::TYPE);
            for (kind, counter) in Kind::ALL.iter().zip(counters) {
                let _ = writeln!(text, "thalweg_{name}{{quota=\"{}\"}} {}", kind.key(), counter.get());
            }
        }
    }
}
