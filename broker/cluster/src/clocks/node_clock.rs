//! The time that the threads of a node read.

use std::sync::Arc;
use std::time::{Duration, Instant, UNIX_EPOCH};

use arc_swap::ArcSwap;
use thalweg_coordinator::{MonotonicMs, Now};
use thalweg_protocol::{NodeId, TimestampMs};
use thalweg_storage::time::{DateCheck, Moment};

use super::comparison::{Answer, Comparison, Offset, Verdict};

/// Judges each reading of the host's clock by the last comparison. Before the first one, no date is agreed.
pub struct NodeClock {
    started: Instant,
    verdict: ArcSwap<Verdict>,
}

impl NodeClock {
    pub fn new(started: Instant) -> Self {
        Self { started, verdict: ArcSwap::default() }
    }

    #[inline]
    pub fn now(&self) -> Now {
        self.judge(Instant::now(), host_date())
    }

    #[inline]
    pub fn date(&self) -> TimestampMs {
        self.now().date
    }

    /// The node's time at a reading of the host's two clocks.
    pub fn judge(&self, instant: Instant, host_date: TimestampMs) -> Now {
        let verdict = self.verdict.load();
        let monotonic = self.monotonic(instant);
        let own = Offset::of(host_date, monotonic);

        let is_agreed = verdict.is_alone || verdict.majority.is_some_and(|majority| majority.agrees_with(own));
        let date = match verdict.witnessed {
            Some(witnessed) if !witnessed.agrees_with(own) => witnessed.date_at(monotonic),
            _ => host_date,
        };

        Now { monotonic, date, is_agreed }
    }

    /// Takes the result of a round. `answers` has one entry for each other node of the cluster.
    pub fn conclude(
        &self,
        comparison: &mut Comparison,
        instant: Instant,
        host_date: TimestampMs,
        answers: &[(NodeId, Answer)],
    ) {
        let verdict = comparison.decide(self.monotonic(instant), host_date, answers);
        self.verdict.store(Arc::new(verdict));
    }

    /// [`Self::judge`] for a core's store.
    pub fn date_check(self: &Arc<Self>) -> DateCheck {
        let clock = Arc::clone(self);

        Box::new(move |instant, host_date| {
            let Now { date, is_agreed, .. } = clock.judge(instant, host_date);
            Moment { instant, date, is_agreed }
        })
    }

    fn monotonic(&self, instant: Instant) -> MonotonicMs {
        MonotonicMs(milliseconds(instant.saturating_duration_since(self.started)))
    }
}

/// The host's wall clock, which may be wrong.
pub fn host_date() -> TimestampMs {
    TimestampMs(milliseconds(UNIX_EPOCH.elapsed().unwrap_or_default()))
}

fn milliseconds(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}
