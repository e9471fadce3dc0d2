//! One core's latencies, sizes and errors, by API.

use std::collections::BTreeMap;

use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::ApiKey;
use thalweg_reactor::Histogram;

use super::series::Label;
use super::{Metric, Series, Stage, Stages};

/// Indexed by API key. An API gets its series with its first request.
pub(crate) struct Requests(Vec<Option<Box<ApiStats>>>);

pub(crate) struct ApiStats {
    api: ApiKey,
    duration: Histogram,
    /// Without the requests that skipped the stage.
    stages: [Histogram; Stage::ALL.len()],
    request_size: Histogram,
    response_size: Histogram,
    slow: u64,
    errors: BTreeMap<&'static str, u64>,
}

impl Default for Requests {
    fn default() -> Self {
        let mut requests = Self(Vec::new());
        // A rate misses the events that create a series.
        requests.of(ApiKey::Produce);
        requests.of(ApiKey::Fetch);
        requests
    }
}

impl Requests {
    #[expect(clippy::indexing_slicing, reason = "the vector was just extended")]
    pub(crate) fn of(&mut self, api: ApiKey) -> &mut ApiStats {
        let index = api as usize;
        if index >= self.0.len() {
            self.0.resize_with(index + 1, || None);
        }
        self.0[index].get_or_insert_with(|| ApiStats::new(api))
    }

    pub(super) fn report(&self, series: &mut Series) {
        self.0.iter().flatten().for_each(|stats| stats.report(series));
    }
}

impl ApiStats {
    #[cold]
    fn new(api: ApiKey) -> Box<Self> {
        Box::new(Self {
            api,
            duration: Histogram::SECONDS,
            stages: [Histogram::SECONDS; _],
            request_size: Histogram::BYTES,
            response_size: Histogram::BYTES,
            slow: 0,
            errors: BTreeMap::new(),
        })
    }

    pub(crate) fn record(&mut self, stages: &Stages, request_bytes: usize, response_bytes: usize, is_slow: bool) {
        self.duration.record_time(stages.duration);
        for (histogram, time) in self.stages.iter_mut().zip(stages.times).filter(|(_, time)| !time.is_zero()) {
            histogram.record_time(time);
        }
        self.request_size.record(request_bytes as u64);
        self.response_size.record(response_bytes as u64);
        self.slow += u64::from(is_slow);
    }

    pub(crate) fn note_errors(&mut self, error: ErrorCode, count: u64) {
        *self.errors.entry(error.name()).or_default() += count;
    }

    fn report(&self, series: &mut Series) {
        let name = Label::from(format!("{:?}", self.api).as_str());
        let api = std::slice::from_ref(&name);
        series.add(Metric::request_duration_seconds, api, &self.duration);
        series.add(Metric::request_size_bytes, api, &self.request_size);
        series.add(Metric::response_size_bytes, api, &self.response_size);
        series.add(Metric::slow_requests_total, api, self.slow);
        for (stage, mut histogram) in Stage::ALL.into_iter().zip(self.stages.clone()) {
            if stage.occurs_in(self.api) {
                histogram.pad(self.duration.count());
                series.add(Metric::request_stage_seconds, &[name.clone(), stage.name().into()], &histogram);
            }
        }
        for (error, count) in &self.errors {
            series.add(Metric::request_errors_total, &[name.clone(), (*error).into()], *count);
        }
    }
}
