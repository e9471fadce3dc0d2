//! A table's folder in the store, and the names of its files.

use std::rc::Rc;

use bytes::Bytes;
use thalweg_model::metadata::TableLocation;
use thalweg_service::files::Files;
use uuid::Uuid;

use crate::{Result, Site};

/// The folder of the writers' states.
pub(crate) const STATES: &str = "state";
/// Each has only files.
const SUBFOLDERS: [&str; 5] = ["rows/data", "rows/metadata", "errors/data", "errors/metadata", STATES];
/// Precedes the number in the name of a generation's mark.
const GENERATION: &str = "generation-";
const DELETIONS_PER_REQUEST_MAX: usize = 1000;

/// Paths are relative to it.
#[derive(Clone)]
pub(crate) struct Folder {
    files: Rc<dyn Files>,
    location: TableLocation,
}

/// `subfolder/VERSION-UNIQUE-ending`. The names sort by their versions.
pub(crate) fn path_for(subfolder: &str, version: u64, unique: Uuid, ending: &str) -> String {
    format!("{subfolder}/{version:012}-{}-{ending}", unique.simple())
}

/// The version and the ending. `None` for a name that no writer would choose.
pub(crate) fn parse_path(path: &str) -> Option<(u64, &str)> {
    let (version, rest) = path.rsplit_once('/')?.1.split_once('-')?;
    let (unique, ending) = rest.split_once('-')?;
    Uuid::try_parse(unique).ok().and(version.parse().ok()).map(|version| (version, ending))
}

/// The generation of the metadata that the file marks, if it is such a mark.
pub(crate) fn marked_generation(path: &str) -> Option<u32> {
    let (_, ending) = parse_path(path)?;
    ending.strip_prefix(GENERATION)?.parse().ok()
}

impl Folder {
    pub(crate) fn open(site: &impl Site, location: &TableLocation) -> Result<Self> {
        Ok(Self { files: site.files(&location.url)?, location: location.clone() })
    }

    pub(crate) fn url_of(&self, path: &str) -> String {
        format!("{}/{path}", self.location)
    }

    pub(crate) fn path_of<'a>(&self, url: &'a str) -> Option<&'a str> {
        url.strip_prefix(&self.url_of(""))
    }

    fn within_store(&self, path: &str) -> String {
        format!("{}/{path}", self.location.folder)
    }

    pub(crate) async fn put(&self, path: &str, content: impl Into<Bytes>) -> Result<()> {
        Ok(self.files.put(&self.within_store(path), content.into()).await?)
    }

    /// Tells the nodes that a recovery of the metadata has given up that the table has gone on without them.
    pub(crate) async fn mark_generation(&self, generation: u32) -> Result<()> {
        let path = path_for(STATES, 0, Uuid::nil(), &format!("{GENERATION}{generation}"));
        self.put(&path, "This table has gone on after a recovery of its cluster's metadata.\n").await
    }

    pub(crate) async fn get(&self, path: &str) -> Result<Bytes> {
        Ok(self.files.get(&self.within_store(path)).await?)
    }

    /// The paths of all files that writers have made.
    pub(crate) async fn list(&self) -> Result<Vec<String>> {
        let mut paths = Vec::new();
        for subfolder in SUBFOLDERS {
            let names = self.files.list(&self.within_store(subfolder)).await?;
            paths.extend(names.into_iter().map(|name| format!("{subfolder}/{name}")));
        }
        paths.retain(|path| parse_path(path).is_some());
        Ok(paths)
    }

    pub(crate) async fn delete(&self, paths: &[String]) -> Result<()> {
        for some in paths.chunks(DELETIONS_PER_REQUEST_MAX) {
            self.files.delete(some.iter().map(|path| self.within_store(path)).collect()).await?;
        }
        Ok(())
    }

    /// Deletes every file of a table that was dropped.
    pub(crate) async fn purge(&self) -> Result<()> {
        self.delete(&self.list().await?).await
    }
}
