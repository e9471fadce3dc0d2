//! A table in its writer's memory, and the steps of an attempt.

mod follow;
mod refill;
mod versions;

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use thalweg_messages::table::{TableEvent, TableMode};
use thalweg_model::config::TopicConfig;
use thalweg_model::metadata::{Table, TableProgress, TableTarget, Topic};
use thalweg_service::cluster::Cluster as _;

use self::versions::later_version;
use super::Attempt;
use super::index::KeyIndex;
use super::unread::Unread;
use crate::content::Content;
use crate::{Result, Site};

const EVENTS_MAX: usize = 8;
/// The time for which the rows stay readable that a fork has taken from a table.
const FORK_RETENTION_MS: i64 = 7 * 24 * 3_600_000;

#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Flags {
    /// The registry has had a subject for the topic's values.
    has_subject: bool,
    /// The topic has not waited for the table at some time since it last caught up.
    was_paused: bool,
    /// The topic's `thalweg.table.erase.ms` and `thalweg.table.snapshot.retention.ms`, which outlast it.
    upkeep_ms: Option<[i64; 2]>,
    /// Unlike its date, this outlasts a fork.
    has_reached_cut: bool,
    is_detached: bool,
    /// The recoveries of the cluster's metadata that the table has seen.
    recoveries: u32,
    /// No file is deleted before this date.
    spared_until_ms: i64,
    unread: Unread,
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
        let flags = self.flags.clone();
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
            let Some(topic) = topic.filter(|topic| target.is_of(topic)) else {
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
        attempt.folder.mark_generation(recoveries).await?;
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

    fn note(&mut self, attempt: &Attempt<impl Site>, text: String) {
        let events = &mut self.progress.events;
        events.push(TableEvent { date_ms: attempt.now_ms(), text });
        events.drain(..events.len().saturating_sub(EVENTS_MAX));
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
}
