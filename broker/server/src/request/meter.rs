//! Measures one request's usage and throttles its client.
//!
//! Request time is the time that the connection's core and a handler's worker spend decoding, handling and encoding. Waits are excluded.

use std::cell::Cell;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context as TaskContext, Poll};
use std::time::{Duration, Instant};

use futures::FutureExt as _;
use thalweg_model::quota::{ClientQuotas, Kind, Quota, Unit, Usage};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::ApiKey;
use thalweg_protocol::set_throttle_time;

use super::{Answer, Context, Pending, Starting};
use crate::clients::Client;
use crate::cores::Core;
use crate::quota::Pause;
use crate::refused::Refused;

/// The largest value that fits `throttle_time_ms`.
const THROTTLE_TIME_MAX: Duration = Duration::from_millis(i32::MAX as u64);

/// Shared by the request's handler and the future that completes its response.
pub struct Meter {
    core: Core,
    client: Rc<Client>,
    api: ApiKey,
    version: i16,
    quotas: Rc<ClientQuotas>,
    /// Processing time, excluding the current poll.
    busy: Cell<Duration>,
    turn_began: Cell<Option<Instant>>,
    /// Whether `busy` has been charged to the quota.
    is_timed: Cell<bool>,
    /// The quota with the longest throttle, and the end of that throttle.
    throttled: Cell<Option<(Kind, Instant)>>,
}

/// Kafka's inter-broker APIs are never throttled.
const fn is_exempt(api: ApiKey) -> bool {
    matches!(
        api,
        ApiKey::WriteTxnMarkers
            | ApiKey::InitializeShareGroupState
            | ApiKey::ReadShareGroupState
            | ApiKey::WriteShareGroupState
            | ApiKey::DeleteShareGroupState
            | ApiKey::ReadShareGroupStateSummary
    )
}

impl Meter {
    /// Returns `None` if no quota applies. A Produce request is charged on arrival, so the throttle delays the
    /// connection's next request however many are in flight.
    pub fn start(context: &Context, api: ApiKey, size_bytes: usize) -> Option<Rc<Self>> {
        let Context { core, client, client_id, .. } = context;
        if is_exempt(api) {
            return None;
        }

        let generation = core.clients.quotas.generation();
        let quotas = client.quotas(generation, client_id.as_ref(), |principal| {
            let table = &core.image().security.quotas;
            ClientQuotas::find(&core.shared.quotas, table, generation, principal, client_id.clone())
        })?;

        let meter = Self {
            core: core.clone(),
            client: Rc::clone(client),
            api,
            version: context.version,
            quotas,
            busy: Cell::default(),
            turn_began: Cell::new(Some(Instant::now())),
            is_timed: Cell::default(),
            throttled: Cell::default(),
        };
        meter.count(Usage::Received { api, bytes: size_bytes });
        meter.pause();
        Some(Rc::new(meter))
    }

    /// Wraps the request's futures to measure their processing time.
    pub fn follow(self: Rc<Self>, starting: Starting) -> Starting {
        self.end_turn();
        match starting {
            Starting::Ordered(answer) => Starting::Ordered(self.answer(answer)),
            Starting::Ordering(ordering) => {
                let timed = Timed { meter: Rc::clone(&self), inner: ordering };
                Starting::Ordering(timed.map(move |answer| self.answer(answer)).boxed_local())
            }
        }
    }

    fn answer(self: Rc<Self>, answer: Pending) -> Pending {
        Timed { meter: Rc::clone(&self), inner: answer }.map(move |answer| self.finish(answer)).boxed_local()
    }

    /// Puts the throttle time into the response, and pauses the connection for that long.
    fn finish(&self, answer: Answer) -> Answer {
        let Answer::Send(mut pieces) = answer else {
            // Produce with acks=0 is exempt from the request time quota, as in Kafka.
            self.report();
            return answer;
        };
        self.count_time();
        if let Some((_, until)) = self.throttled.get() {
            let left = until.saturating_duration_since(Instant::now());
            let left_ms = i32::try_from(left.as_micros().div_ceil(1000)).unwrap_or(i32::MAX);
            if let Some(first) = pieces.first_mut()
                && let Some(told) = set_throttle_time(self.api, self.version, first, left_ms)
            {
                *first = told;
            }
            self.report();
            self.pause();
        }
        Answer::Send(pieces)
    }

    /// The size limit for a fetch. A larger response would be throttled even without earlier usage. It is at least 1,
    /// which admits one batch: a single quota window has no allowance.
    pub fn fetch_max_bytes(&self) -> usize {
        let windows = self.core.shared.quotas.windows;
        self.quotas.of(Kind::Fetch).map_or(usize::MAX, |quota| windows.allowance(quota.per_second) as usize).max(1)
    }

    /// Charges the bytes of a fetch, or returns `false` if the response must be withheld. The request time quota
    /// withholds nothing: the time is already spent, and each retry would exceed the quota again.
    pub fn may_fetch(&self, bytes: usize) -> bool {
        let Some(Quota { per_second, account }) = self.quotas.of(Kind::Fetch) else { return true };
        let now = self.core.shared.quotas.now();
        let admission = self.quotas.fetch_gate.admit(account, now, bytes, *per_second);
        self.throttle(Kind::Fetch, admission.throttle);
        admission.is_sent
    }

    /// Charges the bytes delivered to a share group member.
    pub fn has_fetched(&self, bytes: usize) {
        self.count(Usage::Fetched { bytes });
    }

    /// Charges created or deleted partitions. With `strict`, a change over the quota is rejected.
    fn change_partitions(&self, partitions: usize, strict: bool) -> Result<(), Refused> {
        let accounts = &self.core.shared.quotas;
        for (kind, Quota { per_second, account }, cost) in self.quotas.charged_for(Usage::Mutated { partitions }) {
            let taken = account.tokens.take(accounts.now(), cost as usize, *per_second, accounts.burst, strict);
            let (Ok(time) | Err(time)) = taken;
            self.throttle(kind, time);
            let message = "The throttling quota has been exceeded.";
            taken.map_err(|_| Refused::new(ErrorCode::ThrottlingQuotaExceeded, message))?;
        }
        Ok(())
    }

    fn count(&self, usage: Usage) {
        let accounts = &self.core.shared.quotas;
        for (kind, Quota { per_second, account }, cost) in self.quotas.charged_for(usage) {
            let time = match kind.unit() {
                Unit::Bytes | Unit::Events => account.rate.record(accounts.now(), cost, *per_second),
                // One per cent is 1e7 ns per second. Kafka throttles for one window at most.
                Unit::CorePercent => {
                    account.rate.record(accounts.now(), cost, per_second * 1e7).min(accounts.windows.size())
                }
            };
            self.throttle(kind, time);
        }
    }

    /// Counts the request's time so far, once.
    fn count_time(&self) {
        if !self.is_timed.replace(true) {
            let turn = self.turn_began.get().map(|began| began.elapsed()).unwrap_or_default();
            self.count(Usage::Busy(self.busy.get() + turn));
        }
    }

    fn throttle(&self, kind: Kind, time: Duration) {
        let until = Instant::now() + time.min(THROTTLE_TIME_MAX);
        if !time.is_zero() && self.throttled.get().is_none_or(|(_, longest)| longest < until) {
            self.throttled.set(Some((kind, until)));
        }
    }

    fn pause(&self) {
        if let Some((_, until)) = self.throttled.get() {
            self.client.pause(Pause { until, generation: self.quotas.generation });
        }
    }

    fn report(&self) {
        if let Some((kind, until)) = self.throttled.get() {
            let time = until.saturating_duration_since(Instant::now());
            self.core.shared.metrics.throttled.add(kind, time);
            if let Some(usage) = self.client.usage() {
                usage.note_throttled(time);
            }
        }
    }

    /// Adds the time that a worker has spent on the request.
    pub(super) fn add_time(&self, time: Duration) {
        self.busy.set(self.busy.get() + time);
    }

    fn end_turn(&self) {
        let turn = self.turn_began.take().map(|began| began.elapsed()).unwrap_or_default();
        self.busy.set(self.busy.get() + turn);
    }
}

/// Measures the time spent polling a future.
struct Timed<F> {
    meter: Rc<Meter>,
    inner: F,
}

impl<F: Future + Unpin> Future for Timed<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut TaskContext<'_>) -> Poll<F::Output> {
        self.meter.turn_began.set(Some(Instant::now()));
        let polled = self.inner.poll_unpin(context);
        self.meter.end_turn();
        polled
    }
}

impl Context {
    /// Stops reading from the client for `time`.
    pub fn pause(&self, time: Duration) {
        self.client.pause(Pause { until: Instant::now() + time, generation: self.core.clients.quotas.generation() });
    }

    /// Charges created or deleted partitions to the client's quota. From version `strict_since` on, a change over the
    /// quota is rejected (KIP-599).
    pub fn change_partitions(&self, count: usize, strict_since: i16) -> Result<(), Refused> {
        self.meter.as_ref().map_or(Ok(()), |meter| meter.change_partitions(count, self.version >= strict_since))
    }
}
