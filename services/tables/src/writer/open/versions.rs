//! A table's stored versions: loading the committed one, writing and committing the next, and deleting earlier ones.

use std::collections::{BTreeSet, HashSet};

use serde::{Deserialize, Serialize};
use thalweg_columns::{Layout, error_layout};
use thalweg_messages::table::TableSize;
use thalweg_model::metadata::{Table, TableChange, TableFiles};
use thalweg_service::cluster::Cluster as _;
use thalweg_service::files::FileError;

use super::{Flags, OpenTable};
use crate::content::Content;
use crate::folder::{STATES, marked_generation, parse_path};
use crate::iceberg::{History, metadata_json};
use crate::writer::Attempt;
use crate::{Error, Result, Site};

/// That of the file with a [`State`].
const STATE_FORMAT: u32 = 1;
const STATE_ENDING: &str = "state.json";
const METADATA_ENDING: &str = "table.metadata.json";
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

impl OpenTable {
    pub(in crate::writer) async fn load(attempt: &Attempt<impl Site>, table: &Table) -> Result<Self> {
        let loaded = Self::read(attempt, table).await;
        if matches!(loaded, Err(Error::Files(FileError::Missing(_))))
            && let Some(url) = later_version(attempt).await?
        {
            return Err(Error::Outdated(url));
        }
        loaded
    }

    async fn read(attempt: &Attempt<impl Site>, table: &Table) -> Result<Self> {
        let state = match &table.progress.files {
            Some(TableFiles { state: path, .. }) => {
                let state = serde_json::from_slice(&attempt.folder.get(path).await?);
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

    pub(super) async fn write_metadata(&mut self, attempt: &Attempt<impl Site>) -> Result<()> {
        let write = async |content: &mut Content| {
            let path = attempt.new_path(&format!("{}/metadata", content.name), METADATA_ENDING);
            content.history.log_metadata(path.clone(), attempt.now_ms(), VERSIONS_KEPT);
            let metadata = metadata_json(&content.history, &attempt.folder, content.name);
            attempt.folder.put(&path, metadata.to_string()).await.map(|()| path)
        };
        let (rows, errors) = (write(&mut self.rows).await?, write(&mut self.errors).await?);

        let state = State {
            format: STATE_FORMAT,
            rows: &self.rows.history,
            errors: &self.errors.history,
            flags: self.flags.clone(),
        };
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

    pub(super) async fn commit(&mut self, attempt: &Attempt<impl Site>, table: &Table) -> Result<()> {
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
    pub(super) async fn sweep(&mut self, attempt: &Attempt<impl Site>, retention_ms: i64) {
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
        // A later generation of the metadata has given the same versions to other files, and may need any earlier one.
        if paths.iter().filter_map(|path| marked_generation(path)).any(|marked| marked > self.flags.recoveries) {
            return Vec::new();
        }
        paths.retain(|path| marked_generation(path).is_none());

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
pub(super) async fn later_version(attempt: &Attempt<impl Site>) -> Result<Option<String>> {
    let is_later = |path: &String| {
        let Some((version, ending)) = parse_path(path) else { return false };
        path.starts_with("rows/") && ending == METADATA_ENDING && version >= attempt.version
    };
    let latest = attempt.folder.list().await?.into_iter().filter(is_later).max();
    Ok(latest.map(|path| attempt.folder.url_of(&path)))
}
