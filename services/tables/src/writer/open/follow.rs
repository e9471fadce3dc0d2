//! Brings a table's rows to a cut: the rewind after a fork, the new records, and those that the topic no longer has.

use std::ops::Range;
use std::rc::Rc;

use thalweg_columns::error_layout;
use thalweg_messages::link::End;
use thalweg_messages::table::TableMode;
use thalweg_model::config::TopicConfig;
use thalweg_model::metadata::{Table, TableTarget, Topic};

use super::{FORK_RETENTION_MS, OpenTable};
use crate::iceberg::Tag;
use crate::jobs::Converted;
use crate::writer::Attempt;
use crate::writer::index::KeyIndex;
use crate::writer::ingest::Ingest;
use crate::writer::rewind::{self, KEPT, Rewind};
use crate::{Error, Result, Site};

const EARLIER_TOPICS_MAX: usize = 8;

impl OpenTable {
    /// Returns whether the table has reached the target.
    pub(super) async fn follow(
        &mut self,
        attempt: &Attempt<impl Site>,
        table: &Table,
        target: &TableTarget,
        topic: &Topic,
        config: &TopicConfig,
        overdue_ms: i64,
    ) -> Result<bool> {
        let site = &attempt.site;
        if self.progress.ends.is_empty() {
            self.progress.ends = target.bounds.iter().map(|bounds| End::at(bounds.start)).collect();
            for (partition, bounds) in target.bounds.iter().enumerate() {
                self.flags.unread.note(partition, 0..bounds.start);
            }
        } else if let Some(rewind) = rewind::find(site, table, target, topic, &self.flags.unread).await? {
            self.rewind(attempt, table.mode, &rewind).await?;
            if table.mode == TableMode::Upsert && target.bounds.iter().any(|bounds| bounds.start > 0) {
                let text = "The topic's first records have expired. A key that had one may now be missing, or have \
                    an earlier value from another partition.";
                self.note(attempt, text.to_owned());
            }
        }
        if self.progress.topic_id != target.topic_id {
            let earlier = &mut self.progress.earlier_topic_ids;
            earlier.push(self.progress.topic_id);
            earlier.drain(..earlier.len().saturating_sub(EARLIER_TOPICS_MAX));
        }
        self.progress.ends.resize(target.bounds.len(), End::default());
        self.progress.topic_id = target.topic_id;
        self.progress.metadata_version = target.metadata_version;

        let mut has_news = false;
        for (partition, (end, bounds)) in (0..).zip(self.progress.ends.iter().zip(&target.bounds)) {
            has_news |= end.offset < bounds.end.offset;
            if end.offset > bounds.end.offset {
                let reason = format!("it ends at offset {}, before the table does", bounds.end.offset);
                return Err(Error::Partition { partition, offset: end.offset, reason });
            }
        }

        let regained = self.regained(table, target, topic);
        if table.mode == TableMode::Append && regained.iter().any(|offsets| !offsets.is_empty()) {
            let has_schemas = self.has_schemas(site, table, config).await?;
            self.refill(attempt, table, target, &regained, has_schemas).await?;
        }
        self.note_aborted(site, table, target, topic).await?;

        if has_news {
            let has_schemas = self.has_schemas(site, table, config).await?;
            if table.mode == TableMode::Upsert && self.index.is_none() {
                self.index = Some(self.read_index(attempt).await?);
            }
            let mut ingest = Ingest::new(attempt, table, target, self, has_schemas);
            let is_finished = ingest.run(overdue_ms).await?;

            let compacted = ingest.compacted;
            if compacted > 0 && table.mode == TableMode::Append {
                self.note_compaction(attempt, compacted);
            } else if compacted > 0 && self.may_lack_tombstones(attempt, table, topic, config) {
                return Err(Error::Compacted(table.name.clone()));
            }
            if !is_finished {
                return Ok(false);
            }
            self.index.as_mut().map(KeyIndex::settle).transpose()?;
        }
        self.flags.was_paused = false;
        self.flags.has_reached_cut = true;
        self.progress.as_of_ms = Some(target.taken_ms);
        self.progress.held_since_ms = target.taken_ms;
        Ok(true)
    }

    /// Whether values are decoded. A list of fields has no use for their bytes.
    async fn has_schemas(&mut self, site: &impl Site, table: &Table, config: &TopicConfig) -> Result<bool> {
        let is_automatic = config.table_values == "auto" && table.fields.is_none();
        if is_automatic && !self.flags.has_subject {
            self.flags.has_subject = site.has_subject(&table.name).await?;
        }
        let has_schemas = if is_automatic {
            self.flags.has_subject
        } else {
            config.table_values == "schema" || table.fields.is_some()
        };
        if has_schemas && table.has_foreign_schemas && !config.table_trusts_registry {
            Err(Error::ForeignSchemas)
        } else {
            Ok(has_schemas)
        }
    }

    /// The offsets without records before a table's first cut were so before it began.
    fn note_compaction(&mut self, attempt: &Attempt<impl Site>, offsets: u64) {
        if self.flags.has_reached_cut {
            self.progress.missed_offsets += offsets;
            self.note(attempt, format!("Compaction had removed {offsets} records before the table could read them."));
        }
    }

    /// For an `upsert` table that has found offsets without records. No setting tells what those were, because it may
    /// have changed since.
    fn may_lack_tombstones(
        &self,
        attempt: &Attempt<impl Site>,
        table: &Table,
        topic: &Topic,
        config: &TopicConfig,
    ) -> bool {
        // A mirror that waits for its table has its source's gaps. Its link looks after their tombstones.
        let lag_ms = attempt.now_ms().saturating_sub(table.progress.held_since_ms);
        let is_of_source = topic.mirror.is_some() && !self.flags.was_paused && lag_ms < config.table_wait_ms;

        // Without a cut, it has just read the whole topic.
        self.progress.as_of_ms.is_some() && !is_of_source
    }

    async fn read_index(&mut self, attempt: &Attempt<impl Site>) -> Result<KeyIndex> {
        let mut index = KeyIndex::new(Rc::clone(&attempt.budgets));
        let add = |rows: &mut dyn Iterator<Item = _>| {
            for (key, row) in rows {
                if index.set(key, row).is_some() {
                    return Err(Error::unreadable("rows/data")("a key has two rows"));
                }
            }
            index.pay()
        };
        self.rows.read_keys(attempt, add).await?;
        Ok(index)
    }

    /// The rows that it removes may be the last copies of their records, so a tag keeps the snapshot before it.
    async fn rewind(
        &mut self,
        attempt: &Attempt<impl Site>,
        mode: TableMode,
        Rewind { offsets, cause }: &Rewind,
    ) -> Result<()> {
        let may_replace_rows = mode == TableMode::Upsert;
        let has_lost_partitions = self.progress.ends.len() > offsets.len();
        let lowest = offsets.iter().copied().min().filter(|_| !has_lost_partitions).unwrap_or(0);
        let tag = Tag { name: format!("before-{}", attempt.version), until_ms: attempt.began_ms + FORK_RETENTION_MS };
        self.index = None;

        let mut removed = 0;
        let sequence = self.rows.history.next_sequence() - 1;
        for content in [&mut self.rows, &mut self.errors] {
            let killed = content.kill_from(attempt, offsets, lowest).await?;
            if let Some(snapshot) = content.history.snapshots.last_mut().filter(|_| killed > 0 || may_replace_rows) {
                snapshot.tag = Some(tag.clone());
            }
            removed += killed;
        }

        self.progress.as_of_ms = None;
        self.progress.held_since_ms = attempt.began_ms;
        self.progress.ends.resize(offsets.len(), End::default());
        for (partition, (end, offset)) in self.progress.ends.iter_mut().zip(offsets).enumerate() {
            if *offset != KEPT {
                *end = End::at(*offset);
                self.flags.unread.forget_from(partition, *offset);
            }
        }
        let partitions = offsets.iter().filter(|offset| **offset != KEPT).count();
        let mut text =
            format!("After {cause}, the table removed {removed} rows and read {partitions} of its partitions again.");
        if removed > 0 || may_replace_rows {
            text +=
                &format!(" Snapshot {sequence}, with the tag `{}`, keeps the earlier state for seven days.", tag.name);
        }
        self.note(attempt, text);
        Ok(())
    }

    /// Compaction has removed some of these records before the table could read them.
    pub(in crate::writer) fn note_compacted(&mut self, partition: usize, offsets: Range<i64>) {
        self.flags.unread.note(partition, offsets);
    }

    /// The offsets before the table's end were only being read again.
    pub(in crate::writer) fn note_gap(&mut self, attempt: &Attempt<impl Site>, partition: i32, offsets: Range<i64>) {
        self.flags.unread.note(partition as usize, offsets.clone());
        let end = self.progress.ends.get(partition as usize).copied().unwrap_or_default();
        let is_beginning = self.progress.files.is_none() && offsets.start == end.offset;
        if offsets.is_empty() || is_beginning {
            return;
        }

        self.progress.missed_offsets += offsets.end.abs_diff(offsets.start);
        let Range { start, end } = offsets;
        let last = end - 1;
        self.note(attempt, format!("Partition {partition} had deleted the offsets {start} to {last} before the table had all their records."));
    }

    pub(in crate::writer) async fn add(&mut self, attempt: &Attempt<impl Site>, converted: Converted) -> Result<()> {
        if let Some(file) = converted.errors {
            self.errors.append(attempt, error_layout(), file).await?;
        }
        let mut next_row = match converted.rows {
            Some(file) => Some(self.rows.append(attempt, converted.layout, file).await?),
            None => None,
        };

        let Some(index) = &mut self.index else { return Ok(()) };
        for change in &converted.changes {
            let row = next_row.filter(|_| change.has_row);
            next_row = row.map(|row| row.plus(1)).or(next_row);
            if let Some(dead) = index.apply(change, row) {
                self.rows.kill(dead, attempt.began_ms);
            }
        }
        index.pay()
    }
}
