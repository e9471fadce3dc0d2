//! Adds the records to an `append` table that a fork has brought back, after the table had found them gone.

use std::ops::Range;

use thalweg_messages::link::{Bounds, End};
use thalweg_model::metadata::{ForkNumber, Table, TableTarget, Topic};

use super::OpenTable;
use crate::cut_reader::Partition;
use crate::writer::Attempt;
use crate::writer::ingest::Ingest;
use crate::writer::rewind::stable_before;
use crate::writer::unread::Missing;
use crate::{Error, Result, Site};

impl OpenTable {
    /// For each partition: the offsets before the table's end at which a new fork may have brought records back.
    pub(super) fn regained(&self, table: &Table, target: &TableTarget, topic: &Topic) -> Vec<Range<i64>> {
        let followed = ForkNumber(table.progress.metadata_version);
        let mut regained = Vec::new();
        for (index, ((info, bounds), end)) in
            topic.partitions.iter().zip(&target.bounds).zip(&self.progress.ends).enumerate()
        {
            let has_forked = info.forks.last_number() > followed;
            regained.push(if has_forked { self.flags.unread.within(index, bounds.start..end.stable) } else { 0..0 });
        }
        regained
    }

    /// Remembers the transactions that the new forks have aborted. A later fork may bring their commits back.
    pub(super) async fn note_aborted(
        &mut self,
        site: &impl Site,
        table: &Table,
        target: &TableTarget,
        topic: &Topic,
    ) -> Result<()> {
        let followed = ForkNumber(table.progress.metadata_version);
        for (index, bounds) in target.bounds.iter().enumerate() {
            let partition = Partition { topic_id: topic.id, index: index as i32 };
            for fork in table.forks_in(topic, index).iter().filter(|fork| fork.number > followed) {
                let stable = stable_before(site, partition, bounds, fork).await?;
                self.flags.unread.note(index, stable..fork.offset.0);
            }
        }
        Ok(())
    }

    /// Reads those of these offsets that have no row. The table's ends stay as they are.
    pub(super) async fn refill(
        &mut self,
        attempt: &Attempt<impl Site>,
        table: &Table,
        target: &TableTarget,
        regained: &[Range<i64>],
        has_schemas: bool,
    ) -> Result<()> {
        let missing = self.find_missing(attempt, regained).await?;
        let spans = || missing.iter().map(Missing::span);
        let bounds = spans().map(|span| Bounds { start: span.start, end: End::at(span.end) }).collect();
        let earlier = TableTarget { bounds, ..target.clone() };
        let rows_before = self.rows.live_rows() + self.errors.live_rows();

        let ends = std::mem::replace(&mut self.progress.ends, spans().map(|span| End::at(span.start)).collect());
        let is_finished = Ingest::new(attempt, table, &earlier, self, has_schemas).only(&missing).run(i64::MIN).await?;
        assert!(is_finished, "no later attempt could continue a refill");
        self.progress.ends = ends;

        let added = self.rows.live_rows() + self.errors.live_rows() - rows_before;
        if added > 0 {
            let text = format!("The table added {added} rows, whose records the topic has got back.");
            self.note(attempt, text);
        }
        Ok(())
    }

    async fn find_missing(&mut self, attempt: &Attempt<impl Site>, regained: &[Range<i64>]) -> Result<Vec<Missing>> {
        let mut missing: Vec<_> = regained.iter().cloned().map(Missing::all_of).collect();
        let filled = || regained.iter().filter(|offsets| !offsets.is_empty());
        let lowest = filled().map(|offsets| offsets.start).min().unwrap_or(0);
        let highest = filled().map(|offsets| offsets.end).max().unwrap_or(0);
        let bytes_max = attempt.budgets.key_bytes_max;

        for content in [&mut self.rows, &mut self.errors] {
            for file in content.files_within(&(lowest..highest)) {
                for row in content.read_live(attempt, file).await? {
                    if let Some(missing) = missing.get_mut(row.partition) {
                        missing.remove(row.offset);
                    }
                }
                if missing.iter().map(Missing::size_bytes).sum::<usize>() > bytes_max {
                    return Err(Error::Memory(bytes_max));
                }
            }
        }
        Ok(missing)
    }
}
