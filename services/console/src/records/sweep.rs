//! Reads all matches, one partition after the other. A failure ends it, so nothing is left out in silence.

use std::ops::Range;
use std::time::{Duration, Instant};

use super::query::Start;
use super::sift::{Keep, View};
use super::topic_reader::{Fetch as _, TopicReader, Want};
use crate::limits::FETCH_BYTES;
use crate::problem::{Problem, Result};

/// They outlast an election.
const ATTEMPTS_MAX: usize = 20;
const DECISION_TIME_MAX: Duration = Duration::from_secs(3);
const DECISION_INTERVAL: Duration = Duration::from_millis(100);
/// Of one round. Each takes memory, however small its record is.
const MATCHES_MAX: usize = 10_000;

pub(super) struct Sweep<V> {
    reader: TopicReader,
    /// For each extent.
    pub(super) unread: Vec<Range<i64>>,
    view: V,
    /// Of the batches that were read, as they are stored.
    pub(super) bytes: u64,
}

impl<V: View> Sweep<V> {
    /// Waits a moment for the transactions that are open within the range.
    pub(super) async fn new(mut reader: TopicReader, start: Start, view: V) -> Result<Self> {
        let unread = start.ranges(&reader).await?;
        await_decisions(&mut reader, &unread).await?;
        Self::within(reader, unread, view)
    }

    pub(super) fn within(reader: TopicReader, unread: Vec<Range<i64>>, view: V) -> Result<Self> {
        if let Some((partition, reason)) =
            reader.extents.iter().find_map(|it| Some((it.partition, it.failure.as_ref()?)))
        {
            return Err(unreadable(partition, reason));
        }
        Ok(Self { reader, unread, view, bytes: 0 })
    }

    /// The matches of one fetch, which may be none. `None` at the end.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<V::Item>>> {
        self.reader.pass.check()?;
        let Some((slot, unread)) = self.unread.iter_mut().enumerate().find(|(_, unread)| !unread.is_empty()) else {
            return Ok(None);
        };
        let (wants, mut reason) = ([Want { slot, offsets: unread.clone(), bytes_max: FETCH_BYTES }], None);
        for _ in 0..ATTEMPTS_MAX {
            match self.reader.viewing(&self.view).round(&wants, Keep::First(MATCHES_MAX)).await.pop() {
                Some(Ok(read)) if read.next > unread.start => {
                    self.reader.check_same_topic()?;
                    (unread.start, self.bytes) = (read.next, self.bytes + read.bytes as u64);
                    return Ok(Some(read.matches.into_iter().map(|found| found.item).collect()));
                }
                Some(Err(failure)) => reason = Some(failure),
                _ => {}
            }
            self.reader.find_leaders().await;
        }
        let partition = self.reader.extents.get(slot).map_or(-1, |extent| extent.partition);
        Err(unreadable(partition, reason.as_deref().unwrap_or("its leader sends no records")))
    }
}

/// Acknowledged records can lie behind an open transaction, and cannot be told from its own until it ends.
async fn await_decisions(reader: &mut TopicReader, ranges: &[Range<i64>]) -> Result<()> {
    let deadline = Instant::now() + DECISION_TIME_MAX;
    loop {
        let mut partitions = ranges.iter().zip(&reader.extents);
        let Some((_, held)) = partitions.find(|(range, extent)| !range.is_empty() && range.end > extent.stable) else {
            return Ok(());
        };
        if Instant::now() > deadline {
            let (partition, offset) = (held.partition, held.stable);
            return Err(Problem::busy(format!("A transaction is open at offset {offset} of partition {partition}."))
                .hint("Try again when it has ended, or use `thalweg consume --until-end`, which waits for it."));
        }
        tokio::time::sleep(DECISION_INTERVAL).await;
        reader.find_stable_offsets().await?;
    }
}

fn unreadable(partition: i32, reason: &str) -> Problem {
    Problem::busy(format!("Partition {partition} cannot be read: {reason}.")).hint("The overview shows failed nodes.")
}
