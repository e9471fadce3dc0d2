//! Drains tail consumers at the end of a run, within a time limit.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use thalweg_client::fetch::Session;
use thalweg_client::offsets::{Moment, list_offsets};

use super::worker::FetchWorker;

/// Records that take longer count as never arrived.
const DRAIN_LIMIT: Duration = Duration::from_secs(10);

pub(super) struct Drain {
    deadline: Instant,
    /// The end offset to reach, by slot.
    ends: Vec<(usize, i64)>,
}

impl Drain {
    pub(super) fn is_late(&self) -> bool {
        Instant::now() >= self.deadline
    }

    pub(super) fn is_done(&self, session: &Session) -> bool {
        self.is_late() || self.ends.iter().all(|(slot, end)| !session.is_live(*slot) || session.position(*slot) >= *end)
    }
}

impl FetchWorker {
    /// Looks up the partitions' end offsets. They include open transactions, whose end a `read_committed` consumer
    /// reaches once their markers are written.
    pub(super) fn begin_draining(&self) -> Result<Drain> {
        let deadline = Instant::now() + DRAIN_LIMIT;
        let fetched = self.fetched();
        let partitions: Vec<_> = fetched.keys().copied().collect();
        let mut connection = self.shared.scenario.access.open(self.fetcher.peer(), DRAIN_LIMIT)?;
        let end = Moment::Latest { read_committed: false };
        let offsets = list_offsets(&mut connection, &self.settings.topics, &partitions, end)
            .context("fetching the end offsets")?;
        let ends = offsets.into_iter().filter_map(|(partition, end)| Some((*fetched.get(&partition)?, end.ok()?)));
        Ok(Drain { deadline, ends: ends.collect() })
    }
}
