//! Rates of change, from one node's successive scrapes.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::page::{Key, Page};

/// Gauges such as lag and free space move in steps, so their rates cover one to two of these periods.
const TREND_PERIOD: Duration = Duration::from_secs(30);
pub(super) const START_TIME: &str = "process_start_time_seconds";

#[derive(Debug)]
pub(super) struct Series {
    pub(super) key: Key,
    pub(super) value: f64,
    /// The change per second, if it is known.
    pub(super) rate: Option<f64>,
}

#[derive(Debug)]
struct Scrape {
    at: Instant,
    page: Page,
}

#[derive(Debug, Default)]
pub(super) struct History {
    previous: Option<Arc<Scrape>>,
    /// The first scrapes of the previous and the current period.
    periods: [Option<Arc<Scrape>>; 2],
}

impl History {
    pub(super) fn is_empty(&self) -> bool {
        self.previous.is_none()
    }

    /// Whether the page comes from another process than the previous one.
    pub(super) fn is_restart(&self, page: &Page) -> bool {
        let key = Key { name: START_TIME.to_owned(), labels: Vec::new() };
        self.previous.as_ref().is_some_and(|previous| previous.page.get(&key) != page.get(&key))
    }

    pub(super) fn push(&mut self, page: Page, at: Instant) -> Vec<Series> {
        let series =
            page.iter().map(|(key, &value)| Series { key: key.clone(), value, rate: self.rate(key, value, at) });
        let series = series.collect();
        let scrape = Arc::new(Scrape { at, page });
        let [older, current] = &mut self.periods;
        if current.as_ref().is_none_or(|first| at - first.at >= TREND_PERIOD) {
            *older = current.replace(Arc::clone(&scrape));
        }
        self.previous = Some(scrape);
        series
    }

    fn rate(&self, key: &Key, value: f64, at: Instant) -> Option<f64> {
        let since = |scrape: &Scrape, earlier: f64| (value - earlier) / (at - scrape.at).as_secs_f64();
        let previous = self.previous.as_ref()?;
        if key.is_cumulative() {
            // A counter appears at its first use, and falls if its topic or client was dropped in between.
            let earlier = previous.page.get(key).copied().unwrap_or(0.0);
            return (value >= earlier).then(|| since(previous, earlier));
        }
        self.periods.iter().flatten().chain([previous]).find_map(|scrape| Some(since(scrape, *scrape.page.get(key)?)))
    }
}

#[cfg(test)]
mod tests {
    use super::super::page::parse;
    use super::*;

    #[test]
    fn counters_cover_one_interval_and_gauges_up_to_a_minute() {
        let (mut history, start) = (History::default(), Instant::now());
        let mut rates = |seconds, text| -> Vec<_> {
            let series = history.push(parse(text).expect("a valid page"), start + Duration::from_secs(seconds));
            series.iter().map(|series| series.rate).collect()
        };
        assert_eq!(rates(0, "a_total 10\nb 100"), [None, None]);
        assert_eq!(rates(10, "a_total 30\nb 40\nc_total 10\nd 10"), [Some(2.0), Some(-6.0), Some(1.0), None]);
        assert_eq!(rates(30, "a_total 30\nb 40\nc_total 5\nd 30"), [Some(0.0), Some(-2.0), None, Some(1.0)]);
        assert_eq!(rates(60, "b 40"), [Some(-1.0)]);
        assert_eq!(rates(61, "b 40"), [Some(0.0)]);
    }
}
