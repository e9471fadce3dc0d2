//! Reads a table's current snapshot back, for a writer that takes it over.

use std::collections::HashMap;

use thalweg_columns::Deletes;

use super::{Content, DeleteFile, Listed, RowNumber};
use crate::iceberg::{FileKind, History, read_manifest};
use crate::jobs::{KeyHash, ReadDeletes, ReadKeys};
use crate::writer::Attempt;
use crate::{Error, Result, Site};

impl Content {
    pub(crate) async fn load(attempt: &Attempt<impl Site>, name: &'static str, history: History) -> Result<Self> {
        let mut content = Self::empty(name, history);
        let mut files = Vec::new();
        for manifest in &content.history.manifests {
            let entries = read_manifest(&attempt.folder, &attempt.folder.get(&manifest.path).await?);
            let entries = entries.filter(|entries| entries.len() as u64 == manifest.files());
            let entries = entries.ok_or("it is not the table's manifest").map_err(Error::unreadable(&manifest.path))?;
            let listed = entries.into_iter().map(|entry| Listed { entry, manifest: Some(manifest.path.clone()) });
            files.extend(listed.map(|listed| (manifest.kind, listed)));
        }

        // The data comes first, and in the order of its writing.
        files.sort_by(|(kind, one), (other_kind, other)| {
            (*kind as u8, &one.entry.path).cmp(&(*other_kind as u8, &other.entry.path))
        });
        let mut first_rows = HashMap::new();
        for (kind, listed) in files {
            match kind {
                FileKind::Data => {
                    _ = first_rows.insert(attempt.folder.url_of(&listed.entry.path), content.insert(listed))
                }
                FileKind::Deletes => {
                    let deletes = attempt.read(&listed.entry.path, ReadDeletes).await?;
                    content.add_deletes(listed, &deletes, &first_rows)?;
                }
            }
        }
        Ok(content)
    }

    fn add_deletes(&mut self, listed: Listed, all: &[Deletes], first_rows: &HashMap<String, RowNumber>) -> Result<()> {
        let mut rows = Vec::new();
        for Deletes { url, positions } in all {
            // The file was rewritten without these rows.
            let Some(first) = first_rows.get(url) else { continue };
            let file = self.data.get_mut(first).expect("the file is present");
            file.dead += positions.len() as u64;
            if file.dead > file.rows() || positions.iter().any(|position| u64::from(*position) >= file.rows()) {
                return Err(Error::unreadable(&listed.entry.path)("it deletes rows that do not exist"));
            }
            rows.extend(positions.iter().map(|position| first.plus((*position).into())));
        }
        rows.sort();
        self.deletes.push(DeleteFile { listed, rows });
        Ok(())
    }

    /// Passes the key and the number of each live row to `visit`.
    pub(crate) async fn read_keys(
        &mut self,
        attempt: &Attempt<impl Site>,
        mut visit: impl FnMut(&mut dyn Iterator<Item = (KeyHash, RowNumber)>) -> Result<()>,
    ) -> Result<()> {
        let files: Vec<_> = self.data.iter().map(|(first, file)| (*first, file.listed.entry.path.clone())).collect();
        for (first, path) in files {
            let keys = attempt.read(&path, ReadKeys).await?;
            if first.plus(keys.len() as u64) != self.numbers_of(first).end {
                return Err(Error::unreadable(&path)("it has other rows than its manifest says"));
            }

            let mut dead = self.dead_positions(first).into_iter().peekable();
            let live = (0_u32..).zip(keys).filter(|(position, _)| dead.next_if_eq(position).is_none());
            visit(&mut live.map(|(position, key)| (key, first.plus(position.into()))))?;
        }
        Ok(())
    }
}
