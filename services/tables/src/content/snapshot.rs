//! Turns the changes of a table into its next snapshot: files of deletes, manifests, and their list.

use std::collections::BTreeSet;

use thalweg_columns::Deletes;

use super::plan::{DELETES_PER_FILE_MAX, deletes_to_join};
use super::{Changes, Content, DeleteFile, Listed, RowNumber};
use crate::iceberg::{FileKind, ManifestHeader, Operation, Snapshot, schema_json, write_list};
use crate::jobs::WriteDeletes;
use crate::writer::Attempt;
use crate::{Error, Result, Site};

/// A change of one file writes its manifest again.
const FILES_PER_MANIFEST_MAX: usize = 256;
/// So many manifests with less than half of that are joined.
const SMALL_MANIFESTS_MAX: usize = 8;

impl Content {
    /// Returns whether there was a change. Readers see it only after a commit.
    pub(crate) async fn snapshot(&mut self, attempt: &Attempt<impl Site>, timestamp_ms: i64) -> Result<bool> {
        let is_first = self.history.snapshots.is_empty();
        let has_new_file = self.listed().any(|listed| listed.manifest.is_none());
        if !is_first && !has_new_file && self.unwritten.is_empty() && self.changes.stale.is_empty() {
            self.changes = Changes::default();
            return Ok(false);
        }

        self.write_deletes(attempt).await?;
        let Changes { adds_rows, deletes_rows, stale } = std::mem::take(&mut self.changes);
        let operation = match (adds_rows, deletes_rows, stale.is_empty()) {
            (_, false, true) => Operation::Append,
            (false, false, false) => Operation::Replace,
            _ => Operation::Overwrite,
        };
        self.write_manifests(attempt, stale).await?;

        let sequence = self.history.next_sequence();
        let list = attempt.new_path(&format!("{}/metadata", self.name), "list.avro");
        attempt.folder.put(&list, write_list(&attempt.folder, sequence, &self.history.manifests)).await?;

        let (schema_id, totals) = (self.history.layout().0, self.totals());
        let snapshot =
            Snapshot { sequence, timestamp_ms, replaced_ms: None, schema_id, list, operation, totals, tag: None };
        self.history.push(snapshot, attempt.now_ms());
        Ok(true)
    }

    async fn write_deletes(&mut self, attempt: &Attempt<impl Site>) -> Result<()> {
        let mut rows = std::mem::take(&mut self.unwritten);
        let mut joined = deletes_to_join(self.deletes.iter().map(|file| file.rows.len()));
        joined.sort();
        for position in joined.into_iter().rev() {
            let file = self.deletes.remove(position);
            rows.extend(file.rows);
            self.retire(file.listed);
        }
        rows.sort();

        for some in rows.chunks(DELETES_PER_FILE_MAX) {
            let _turn = attempt.turn().await;
            let job = WriteDeletes(self.by_file(attempt, some));
            let file = attempt.site.run(job, bytes::Bytes::new(), Vec::new()).await?.map_err(Error::Parquet)?;
            let listed = self.store(attempt, "deletes", file).await?;
            self.deletes.push(DeleteFile { listed, rows: some.to_vec() });
        }
        Ok(())
    }

    fn by_file(&self, attempt: &Attempt<impl Site>, mut rows: &[RowNumber]) -> Vec<Deletes> {
        let mut all = Vec::new();
        while let Some(row) = rows.first() {
            let (first, file) = self.data.range(..=row).next_back().expect("a dead row has a file");
            let (own, later) = rows.split_at(rows.partition_point(|row| *row < first.plus(file.rows())));
            assert!(!own.is_empty(), "a dead row has a file");

            let positions = own.iter().map(|row| row.position_from(*first)).collect();
            all.push(Deletes { url: attempt.folder.url_of(&file.listed.entry.path), positions });
            rows = later;
        }
        all
    }

    /// Lists the new files, and again those of the stale manifests.
    async fn write_manifests(&mut self, attempt: &Attempt<impl Site>, mut stale: BTreeSet<String>) -> Result<()> {
        let small =
            self.history.manifests.iter().filter(|manifest| manifest.files() * 2 < FILES_PER_MANIFEST_MAX as u64);
        let small: Vec<String> = small.map(|manifest| manifest.path.clone()).collect();
        if small.len() >= SMALL_MANIFESTS_MAX {
            stale.extend(small);
        }
        let replaced: Vec<_> =
            self.history.manifests.extract_if(.., |manifest| stale.contains(&manifest.path)).collect();
        replaced.into_iter().for_each(|manifest| self.history.retire(manifest.path, manifest.sequence));

        let (schema_id, layout) = self.history.layout();
        let schema = schema_json(schema_id, layout).to_string();
        let header =
            ManifestHeader { folder: &attempt.folder, sequence: self.history.next_sequence(), schema_id, schema };

        let is_unlisted = |listed: &&mut Listed| listed.manifest.as_ref().is_none_or(|path| stale.contains(path));
        let data: Vec<_> = self.data.values_mut().map(|file| &mut file.listed).filter(is_unlisted).collect();
        let deletes: Vec<_> = self.deletes.iter_mut().map(|file| &mut file.listed).filter(is_unlisted).collect();
        for (kind, mut files) in [(FileKind::Data, data), (FileKind::Deletes, deletes)] {
            for some in files.chunks_mut(FILES_PER_MANIFEST_MAX) {
                let path = attempt.new_path(&format!("{}/metadata", self.name), "manifest.avro");
                let entries: Vec<_> = some.iter().map(|listed| &listed.entry).collect();
                let (manifest, file) = header.write(path, kind, &entries);
                attempt.folder.put(&manifest.path, file).await?;

                some.iter_mut().for_each(|listed| listed.manifest = Some(manifest.path.clone()));
                self.history.manifests.push(manifest);
            }
        }
        Ok(())
    }
}
