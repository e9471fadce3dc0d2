//! The samples that the cores leave for a scrape.

use std::sync::Arc;

use thalweg_model::config::Config;
use thalweg_model::config::monitoring::Detail;

use super::Series;
use super::sample_channel::SampleChannel;

/// The cores' latest samples.
pub(crate) struct Samples {
    pub(crate) by_core: Vec<SampleChannels>,
    pub(crate) scraping: Arc<futures::lock::Mutex<()>>,
}

impl Samples {
    pub(crate) fn new(cores: usize) -> Self {
        Self { by_core: (0..cores).map(|_| SampleChannels::default()).collect(), scraping: Arc::default() }
    }
}

/// The samples of one core.
#[derive(Default)]
pub(crate) struct SampleChannels {
    pub(crate) core: SampleChannel<CoreSample>,
    pub(crate) groups: SampleChannel<Box<dyn Sample>>,
}

pub(crate) struct CoreSample {
    /// The settings, including dynamic ones.
    pub(crate) config: Arc<Config>,
    pub(crate) figures: Box<dyn Sample>,
}

/// Numbers that a core has copied. The thread that scrapes turns them into series.
pub(crate) trait Sample: Send + Sync {
    fn report(&self, series: &mut Series, detail: Detail);
}
