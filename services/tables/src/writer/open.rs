//! A table in its writer's memory, and the steps of an attempt.

use std::collections::{BTreeSet, HashSet};
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use thalweg_columns::{Layout, error_layout};
use thalweg_messages::link::End;
use thalweg_messages::table::{TableEvent, TableMode, TableSize};
use thalweg_model::config::TopicConfig;
use thalweg_model::metadata::{Table, TableChange, TableFiles, TableProgress, TableTarget, Topic};
use thalweg_service::cluster::Cluster as _;
use thalweg_service::files::FileError;

use super::Attempt;
use super::index::KeyIndex;
use super::ingest::Ingest;
use super::rewind::{self, KEPT, Rewind};
use crate::content::Content;
use crate::folder::{STATES, parse_path};
use crate::iceberg::{History, Tag, metadata_json};
use crate::jobs::Converted;
use crate::{Error, Result, Site};

/// That of the file with a [`State`].
const STATE_FORMAT: u32 = 1;
const STATE_ENDING: &str = "state.json";
const METADATA_ENDING: &str = "table.metadata.json";
const EVENTS_MAX: usize = 8;
const EARLIER_TOPICS_MAX: usize = 8;
/// The time for which the rows stay readable that a fork has taken from a table.
const FORK_RETENTION_MS: i64 = 7 * 24 * 3_600_000;
const SWEEP_INTERVAL_MAX_MS: i64 = 600_000;
/// A node whose metadata lags, or was recovered from an earlier state, still finds these versions.
const VERSIONS_KEPT: usize = 16;

/// A writer's stored state, apart from the manifests.
#[derive(Serialize, Deserialize)]
struct State<H> {
    format: u32,
    rows: H,
    errors: H,
    flags: Flags,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Flags {
    /// The registry has had a subject for the topic's values.
    has_subject: bool,
    /// The topic has not waited for the table at some time since it last caught up.
    was_paused: bool,
    /// The topic's `thalweg.table.erase.ms` and `thalweg.table.snapshot.retention.ms`, which outlast it.
    upkeep_ms: Option<[i64; 2]>,
    is_detached: bool,
    /// The recoveries of the cluster's metadata that the table has seen.
    recoveries: u32,
    /// No file is deleted before this date.
    spared_until_ms: i64,
}

pub(super) struct OpenTable {
    /// The committed one, except during an attempt.
    pub(super) progress: TableProgress,
    pub(super) rows: Content,
    errors: Content,
    flags: Flags,
    /// `None` until an upsert needs it.
    index: Option<KeyIndex>,
    swept_ms: Option<i64>,
}

impl OpenTable {
    pub(super) async fn load(attempt: &Attempt<impl Site>, table: &Table) -> Result<Self> {
        let state = match &table.progress.files {
            Some(TableFiles { state: path, .. }) => {
                let file = attempt.folder.get(path).await;
                if matches!(file, Err(Error::Files(FileError::Missing(_))))
                    && let Some(url) = later_version(attempt).await?
                {
                    return Err(Error::Outdated(url));
                }
                let state = serde_json::from_slice(&file?);
                let state: State<History> = state.map_err(Error::unreadable(path))?;
                if state.format != STATE_FORMAT {
                    return Err(Error::unreadable(path)("a later release has written it"));
                }
                state
            }
            None => State {
                format: STATE_FORMAT,
                rows: History::new(table.id, Layout::default()),
                errors: History::new(attempt.site.unique_id(), error_layout()),
                flags: Flags::default(),
            },
        };
        Ok(Self {
            progress: table.progress.clone(),
            rows: Content::load(attempt, "rows", state.rows).await?,
            errors: Content::load(attempt, "errors", state.errors).await?,
            flags: state.flags,
            index: None,
            swept_ms: None,
        })
    }

    /// Returns whether the target needs no further attempt. One without bounds asks only for upkeep.
    pub(super) async fn advance(
        &mut self,
        attempt: &Attempt<impl Site>,
        table: &Table,
        target: &TableTarget,
    ) -> Result<bool> {
        let image = attempt.site.image();
        let topic = image.topic(&table.name).filter(|topic| table.is_of(topic));
        let settings = attempt.site.settings();
        let config =
            topic.map_or_else(|| settings.topic_config_default(), |topic| settings.topic_config(&topic.configs));
        let flags = self.flags;
        let [erase_ms, retention_ms] = self.note_topic(attempt, topic, &config);
        let overdue_ms = attempt.began_ms.saturating_sub(erase_ms);
        self.note_recovery(attempt, image.generation.number).await?;
        let sequences = [&self.rows, &self.errors].map(|content| content.history.next_sequence());

        let mut is_finished = true;
        let mut timestamp_ms = 0;
        if target.bounds.is_empty() {
            self.flags.was_paused = true;
            self.index = None;
        } else {
            // The next cut has the topic as it is now.
            let Some(topic) = topic.filter(|topic| is_unchanged(topic, target)) else {
                (self.flags, self.progress) = (flags, table.progress.clone());
                return Ok(true);
            };
            is_finished = self.follow(attempt, table, target, topic, &config, overdue_ms).await?;
            // A query for the cut's time must not get a snapshot that has only a part of it.
            timestamp_ms = target.taken_ms - i64::from(!is_finished);
        }

        // Readers that follow appends skip a snapshot that also replaces files.
        if table.mode == TableMode::Append {
            self.rows.snapshot(attempt, timestamp_ms).await?;
        }
        self.errors.snapshot(attempt, timestamp_ms).await?;
        self.merge(attempt, overdue_ms).await?;

        let mut are_changed = [false; 2];
        let contents = [&mut self.rows, &mut self.errors].into_iter().zip(sequences);
        for ((content, sequence), is_changed) in contents.zip(&mut are_changed) {
            content.snapshot(attempt, timestamp_ms).await?;
            let date_ms = attempt.site.agreed_date_ms();
            let has_expired = date_ms.is_some_and(|ms| content.history.expire(ms, retention_ms));
            *is_changed = has_expired || content.history.next_sequence() != sequence;
        }

        if are_changed.contains(&true) || self.flags != flags {
            self.write_metadata(attempt).await?;
        }
        if self.progress != table.progress || table.failure.is_some() {
            self.commit(attempt, table).await?;
        }
        self.sweep(attempt, retention_ms).await;
        Ok(is_finished)
    }

    /// The metadata may have lost later versions of the table, whose files may be the last copies of their records.
    async fn note_recovery(&mut self, attempt: &Attempt<impl Site>, recoveries: u32) -> Result<()> {
        if std::mem::replace(&mut self.flags.recoveries, recoveries) == recoveries {
            return Ok(());
        }
        if let Some(url) = later_version(attempt).await? {
            self.flags.spared_until_ms = attempt.began_ms + FORK_RETENTION_MS;
            self.note(attempt, format!("After a recovery of the metadata, the table went back to an earlier version. The later one stays for seven days, at {url}"));
        }
        Ok(())
    }

    /// Returns the times for erasure and for snapshots.
    fn note_topic(
        &mut self,
        attempt: &Attempt<impl Site>,
        topic: Option<&Arc<Topic>>,
        config: &TopicConfig,
    ) -> [i64; 2] {
        if topic.is_none() && !self.flags.is_detached {
            self.note(attempt, "The topic was deleted. The table lacks any records after its last cut.".to_owned());
        }
        self.flags.is_detached = topic.is_none();

        let remembered = self.flags.upkeep_ms.filter(|_| topic.is_none());
        *self.flags.upkeep_ms.insert(remembered.unwrap_or([config.table_erase_ms, config.table_snapshot_retention_ms]))
    }

    async fn follow(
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
            self.progress.ends = target.bounds.iter().map(|bounds| at(bounds.start)).collect();
        } else if let Some(rewind) = rewind::find(site, table, target, topic).await? {
            self.rewind(attempt, &rewind).await?;
        }
        if self.progress.topic_id != target.topic_id {
            let earlier = &mut self.progress.earlier_topic_ids;
            earlier.push(self.progress.topic_id);
            earlier.drain(..earlier.len().saturating_sub(EARLIER_TOPICS_MAX));
        }
        self.progress.ends.resize(target.bounds.len(), End::default());
        (self.progress.topic_id, self.progress.metadata_version) = (target.topic_id, target.metadata_version);

        let mut has_news = false;
        for (partition, (end, bounds)) in (0..).zip(self.progress.ends.iter().zip(&target.bounds)) {
            has_news |= end.offset < bounds.end.offset;
            if end.offset > bounds.end.offset {
                let reason = format!("it ends at offset {}, before the table does", bounds.end.offset);
                return Err(Error::Partition { partition, offset: end.offset, reason });
            }
        }

        if has_news {
            let has_schemas = self.has_schemas(site, table, config).await?;
            if table.mode == TableMode::Upsert && self.index.is_none() {
                self.index = Some(self.read_index(attempt).await?);
            }
            let mut ingest = Ingest::new(attempt, table, target, self, has_schemas);
            let is_finished = ingest.run(overdue_ms).await?;
            let compacted = ingest.compacted;
            self.note_compaction(attempt, table, config, compacted)?;
            if !is_finished {
                return Ok(false);
            }
            self.index.as_mut().map(KeyIndex::settle).transpose()?;
        }
        self.flags.was_paused = false;
        (self.progress.as_of_ms, self.progress.held_since_ms) = (Some(target.taken_ms), target.taken_ms);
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
        if has_schemas && table.has_foreign_schemas { Err(Error::ForeignSchemas) } else { Ok(has_schemas) }
    }

    /// While the topic waits for the table, the offsets without records were so before the table began.
    fn note_compaction(
        &mut self,
        attempt: &Attempt<impl Site>,
        table: &Table,
        config: &TopicConfig,
        offsets: u64,
    ) -> Result<()> {
        let lag_ms = attempt.now_ms().saturating_sub(table.progress.held_since_ms);
        let was_held = !self.flags.was_paused && lag_ms < config.table_wait_ms;
        if offsets == 0 || was_held || self.progress.as_of_ms.is_none() {
            return Ok(());
        }

        if table.mode == TableMode::Append {
            self.progress.missed_offsets += offsets;
            self.note(attempt, format!("Compaction had removed {offsets} records before the table could read them."));
        } else if lag_ms >= config.delete_retention_ms {
            return Err(Error::Compacted(table.name.clone()));
        }
        Ok(())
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
    async fn rewind(&mut self, attempt: &Attempt<impl Site>, Rewind { offsets, cause }: &Rewind) -> Result<()> {
        let has_lost_partitions = self.progress.ends.len() > offsets.len();
        let lowest = offsets.iter().copied().min().filter(|_| !has_lost_partitions).unwrap_or(0);
        let tag = Tag { name: format!("before-{}", attempt.version), until_ms: attempt.began_ms + FORK_RETENTION_MS };
        self.index = None;

        let mut removed = 0;
        let sequence = self.rows.history.next_sequence() - 1;
        for content in [&mut self.rows, &mut self.errors] {
            let killed = content.kill_from(attempt, offsets, lowest).await?;
            if let Some(snapshot) = content.history.snapshots.last_mut().filter(|_| killed > 0) {
                snapshot.tag = Some(tag.clone());
            }
            removed += killed;
        }

        self.progress.as_of_ms = None;
        self.progress.ends.resize(offsets.len(), End::default());
        for (end, offset) in self.progress.ends.iter_mut().zip(offsets).filter(|(_, offset)| **offset != KEPT) {
            *end = at(*offset);
        }
        let partitions = offsets.iter().filter(|offset| **offset != KEPT).count();
        let mut text =
            format!("After {cause}, the table removed {removed} rows and read {partitions} of its partitions again.");
        if removed > 0 {
            text +=
                &format!(" Snapshot {sequence}, with the tag `{}`, keeps the earlier state for seven days.", tag.name);
        }
        self.note(attempt, text);
        Ok(())
    }

    /// The offsets before the table's end were only being read again.
    pub(super) fn note_gap(&mut self, attempt: &Attempt<impl Site>, partition: i32, offsets: Range<i64>) {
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

    fn note(&mut self, attempt: &Attempt<impl Site>, text: String) {
        let events = &mut self.progress.events;
        events.push(TableEvent { date_ms: attempt.now_ms(), text });
        events.drain(..events.len().saturating_sub(EVENTS_MAX));
    }

    pub(super) async fn add(&mut self, attempt: &Attempt<impl Site>, converted: Converted) -> Result<()> {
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

    /// Does the merges that are due, as far as the time allows.
    pub(super) async fn merge(&mut self, attempt: &Attempt<impl Site>, overdue_ms: i64) -> Result<()> {
        let deadline = attempt.deadline();
        while self.errors.merge(attempt, overdue_ms, false).await?.is_some() && attempt.site.now() < deadline {}

        while let Some((first, keys)) = self.rows.merge(attempt, overdue_ms, self.index.is_some()).await? {
            if let Some(index) = &mut self.index {
                for (position, key) in (0..).zip(keys) {
                    index.set(key, first.plus(position)).expect("a live row is in the index");
                }
            }
            if attempt.site.now() >= deadline {
                break;
            }
        }
        Ok(())
    }

    async fn write_metadata(&mut self, attempt: &Attempt<impl Site>) -> Result<()> {
        let write = async |content: &mut Content| {
            let path = attempt.new_path(&format!("{}/metadata", content.name), METADATA_ENDING);
            content.history.log_metadata(path.clone(), attempt.now_ms(), VERSIONS_KEPT);
            let metadata = metadata_json(&content.history, &attempt.folder, content.name);
            attempt.folder.put(&path, metadata.to_string()).await.map(|()| path)
        };
        let (rows, errors) = (write(&mut self.rows).await?, write(&mut self.errors).await?);

        let state =
            State { format: STATE_FORMAT, rows: &self.rows.history, errors: &self.errors.history, flags: self.flags };
        let path = attempt.new_path(STATES, STATE_ENDING);
        attempt.folder.put(&path, serde_json::to_vec(&state).expect("a state is plain data")).await?;
        self.progress.files = Some(TableFiles { state: path, rows, errors });

        let totals = [self.rows.totals(), self.errors.totals()];
        self.progress.size = TableSize {
            rows: self.rows.live_rows(),
            errors: self.errors.live_rows(),
            files: totals.iter().map(|totals| totals.data_files + totals.delete_files).sum(),
            size_bytes: totals.iter().map(|totals| totals.size_bytes).sum(),
        };
        Ok(())
    }

    async fn commit(&mut self, attempt: &Attempt<impl Site>, table: &Table) -> Result<()> {
        self.progress.version = attempt.version;
        let commit =
            TableChange::Commit { name: table.name.clone(), id: table.id, progress: self.progress.clone().into() };
        attempt.site.submit(vec![commit.into()]).await?;

        let image = attempt.site.image();
        if image.tables.named.get(table.name.as_str()).is_none_or(|present| present.progress != self.progress) {
            return Err(Error::Overtaken);
        }
        for event in self.progress.events.iter().filter(|event| !table.progress.events.contains(event)) {
            tracing::warn!(table = table.name, "{}", event.text);
        }
        Ok(())
    }

    /// Deletes the files that the committed version does not need. A file for that version or an earlier one cannot
    /// become part of a later version, and the files for later versions are left alone.
    async fn sweep(&mut self, attempt: &Attempt<impl Site>, retention_ms: i64) {
        let interval_ms = retention_ms.min(SWEEP_INTERVAL_MAX_MS);
        let is_recent = |swept_ms| attempt.began_ms.abs_diff(swept_ms) < interval_ms.unsigned_abs();
        if self.swept_ms.is_some_and(is_recent) || attempt.began_ms < self.flags.spared_until_ms {
            return;
        }

        let swept = async { attempt.folder.delete(&self.unused(attempt.folder.list().await?)).await };
        match swept.await {
            Ok(()) => self.swept_ms = Some(attempt.began_ms),
            Err(error) => tracing::warn!(%error, "cannot delete the unused files of a table"),
        }
    }

    fn unused(&self, mut paths: Vec<String>) -> Vec<String> {
        let Some(files) = &self.progress.files else { return Vec::new() };
        let pointers = [&files.state, &files.rows, &files.errors].map(String::as_str);
        let used: HashSet<&str> = self.rows.paths().chain(self.errors.paths()).chain(pointers).collect();

        let parsed = paths.iter().filter_map(|path| parse_path(path));
        let states = parsed.filter(|(version, ending)| *ending == STATE_ENDING && *version <= self.progress.version);
        let versions: BTreeSet<u64> = states.map(|(version, _)| version).collect();
        let oldest_kept = versions.into_iter().rev().take(VERSIONS_KEPT).next_back().unwrap_or(0);

        paths.retain(|path| {
            let Some((version, ending)) = parse_path(path) else { return false };
            let is_recent_pointer = [STATE_ENDING, METADATA_ENDING].contains(&ending) && version >= oldest_kept;
            version <= self.progress.version && !is_recent_pointer && !used.contains(path.as_str())
        });
        paths
    }
}

/// The URL of the latest metadata of the rows, if it is later than the committed version.
async fn later_version(attempt: &Attempt<impl Site>) -> Result<Option<String>> {
    let is_metadata = |(version, ending): (u64, &str)| version >= attempt.version && ending == METADATA_ENDING;
    let is_later = |path: &String| path.starts_with("rows/") && parse_path(path).is_some_and(is_metadata);
    let latest = attempt.folder.list().await?.into_iter().filter(is_later).max();
    Ok(latest.map(|path| attempt.folder.url_of(&path)))
}

/// The end of a table that has every committed record before an offset, and none after it.
const fn at(offset: i64) -> End {
    End { offset, stable: offset }
}

fn is_unchanged(topic: &Topic, target: &TableTarget) -> bool {
    let mut forks = topic.partitions.iter().map(|info| info.forks.last_number());
    topic.id == target.topic_id && forks.all(|fork| fork.0 <= target.metadata_version)
}
