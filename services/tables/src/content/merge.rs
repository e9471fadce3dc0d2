//! Rewrites data files: small ones together, and others without their dead rows.

use super::plan::{Candidate, FileSize, next_merge};
use super::{Content, RowNumber};
use crate::jobs::{KeyHash, Merge};
use crate::writer::Attempt;
use crate::{Error, Result, Site};

/// A merge holds its files several times, so each may have this part of a decoder's memory.
const MEMORY_PER_FILE: u64 = 8;
/// The memory of a row's key or offset in a job's output.
const BYTES_PER_ROW: u64 = 32;

impl Content {
    /// Does one merge, if one is due. Returns the first row of its file, and that file's keys if they are wanted.
    ///
    /// Rows that have died before `overdue_ms` must leave their files.
    pub(crate) async fn merge(
        &mut self,
        attempt: &Attempt<impl Site>,
        overdue_ms: i64,
        wants_keys: bool,
    ) -> Result<Option<(RowNumber, Vec<KeyHash>)>> {
        let spent = self.data.iter().filter(|(_, file)| file.dead == file.rows());
        spent.map(|(first, _)| *first).collect::<Vec<_>>().into_iter().for_each(|first| self.remove(first));

        let bytes = attempt.site.decoders().1 as u64 / MEMORY_PER_FILE;
        let inputs = next_merge(&self.candidates(overdue_ms), FileSize { bytes, rows: bytes / BYTES_PER_ROW });
        let merged = if inputs.is_empty() { None } else { Some(self.rewrite(attempt, &inputs, wants_keys).await?) };

        // No commit can name these, so they need not wait for one.
        attempt.folder.delete(&std::mem::take(&mut self.discarded)).await?;
        Ok(merged)
    }

    fn candidates(&self, overdue_ms: i64) -> Vec<Candidate<'_, RowNumber>> {
        let candidates = self.data.iter().map(|(first, file)| Candidate {
            id: *first,
            schema_id: file.schema_id(),
            size: FileSize { bytes: file.listed.entry.size_bytes, rows: file.rows() },
            dead: file.dead,
            is_overdue: self.history.dead_since_ms.get(&file.listed.entry.path).is_some_and(|ms| *ms <= overdue_ms),
        });
        candidates.collect()
    }

    async fn rewrite(
        &mut self,
        attempt: &Attempt<impl Site>,
        inputs: &[RowNumber],
        wants_keys: bool,
    ) -> Result<(RowNumber, Vec<KeyHash>)> {
        let _turn = attempt.turn().await;
        let (mut bytes, mut files) = (Vec::new(), Vec::new());
        let (mut live_rows, mut label, mut last_path) = (0, String::new(), String::new());
        for first in inputs {
            let dead = self.dead_positions(*first);
            let file = self.data.get(first).expect("the file is present");
            assert_eq!(dead.len() as u64, file.dead, "each dead row is listed once");
            live_rows += file.rows() - file.dead;
            file.schema_id().unwrap_or_default().clone_into(&mut label);
            last_path.clone_from(&file.listed.entry.path);

            let content = attempt.folder.get(&last_path).await?;
            bytes.extend_from_slice(&content);
            files.push((content.len(), dead));
        }

        let merged = attempt.site.run(Merge { files, wants_keys }, bytes.into(), Vec::new()).await?;
        let unreadable = |reason| Error::Unreadable { path: format!("{last_path}, or one before it,"), reason };
        let (file, keys) = merged.map_err(unreadable)?;
        if file.summary.rows != live_rows {
            return Err(unreadable("it has other rows than its manifest says".to_owned()));
        }

        let listed = self.store(attempt, &label, file).await?;
        inputs.iter().for_each(|first| self.remove(*first));
        Ok((self.insert(listed), keys))
    }
}
