//! Receives the events of `tracing`. The broker uses no spans.

use std::sync::atomic::Ordering;
use std::time::Instant;

use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Metadata, Subscriber};

use super::flood::Site;
use super::line::Line;
use super::{Log, SUPPRESSED, levels, lock};

impl Subscriber for &'static Log {
    /// Each call site caches the result until a level changes.
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        !metadata.is_span() && levels::enables(metadata)
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(levels::most_verbose())
    }

    fn event(&self, event: &Event<'_>) {
        let site = Site::of(event.metadata());
        if !lock(&self.flood).admit(site, Instant::now()) {
            SUPPRESSED.fetch_add(1, Ordering::Relaxed);
            return;
        }
        let mut line = Line::new(site.level, site.logger, "");
        event.record(&mut line);
        if let Some((topic, partition)) = line.raft_group().and_then(|group| self.partition_of(group)) {
            line.name_partition(&topic, partition);
        }
        self.write(&line);
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
