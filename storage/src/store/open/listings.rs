//! Lists each data directory once for all cores of a starting node. A directory can have 100 000 entries.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::lock::Mutex;

use crate::error::StorageError;
use crate::io::Disk;
use crate::store::cores::names_in;

/// Clones share the listings, which are from before any of their stores has run.
#[derive(Clone, Default)]
pub struct Listings(Arc<Mutex<BTreeMap<PathBuf, Arc<Listing>>>>);

pub(in crate::store) struct Listing {
    /// In the order of their bytes.
    names: Vec<PathBuf>,
}

impl Listings {
    pub(in crate::store) async fn of(&self, disk: &dyn Disk, log_dir: &Path) -> Result<Arc<Listing>, StorageError> {
        let mut listings = self.0.lock().await;
        if let Some(listing) = listings.get(log_dir) {
            return Ok(Arc::clone(listing));
        }

        let listing = Arc::new(Listing { names: names_in(disk, log_dir).await? });
        listings.insert(log_dir.to_owned(), Arc::clone(&listing));
        Ok(listing)
    }
}

impl Listing {
    pub(in crate::store) fn contains(&self, name: &Path) -> bool {
        self.names.binary_search_by_key(&name.as_os_str(), |listed| listed.as_os_str()).is_ok()
    }

    /// All but the replicas' own directories, whose names end in a partition's number.
    pub(in crate::store) fn others(&self) -> impl Iterator<Item = &PathBuf> {
        self.names.iter().filter(|name| !name.as_os_str().as_encoded_bytes().last().is_some_and(u8::is_ascii_digit))
    }
}
