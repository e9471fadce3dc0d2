//! Reports the `-stray` directories in health, until an operator has deleted them.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use thalweg_cluster::LocalNode;
use thalweg_messages::admin::Concern;
use thalweg_reactor::{sleep, unblock};
use thalweg_storage::io::direct_disk;
use thalweg_storage::store::losses::strays_in;

const INTERVAL: Duration = Duration::from_secs(10);
const SUBJECT: &str = "stray replicas";

/// The strays of one data directory, which may have 100 000 entries.
#[derive(Clone, Default)]
struct Listing {
    strays: Vec<PathBuf>,
    modified: Option<SystemTime>,
    /// Two listings have had this date. A change right after the first one could have got it too.
    is_settled: bool,
}

impl Listing {
    async fn refresh(&mut self, log_dir: &Path) {
        let dir = log_dir.to_owned();
        let modified = unblock(move || std::fs::metadata(dir)?.modified()).await.ok();
        let is_unchanged = modified.is_some() && modified == self.modified;
        if is_unchanged && self.is_settled {
            return;
        }

        // The logs' own writes report a drive that fails.
        let listed = strays_in(direct_disk().as_ref(), log_dir).await;
        *self = Self { is_settled: is_unchanged && listed.is_ok(), strays: listed.unwrap_or_default(), modified };
    }
}

/// Strays are no ailment: they can stay for weeks, and a rolling restart waits for health.
pub(crate) async fn watch(node: Arc<LocalNode>) {
    let mut listings = vec![Listing::default(); node.config.log_dirs.len()];
    loop {
        for (listing, log_dir) in listings.iter_mut().zip(&node.config.log_dirs) {
            listing.refresh(log_dir).await;
        }

        let strays: Vec<&PathBuf> = listings.iter().flat_map(|listing| &listing.strays).collect();
        if let Some(first) = strays.first() {
            let message = format!(
                "directories such as {} ({} in all) may hold records that no partition has: read them with \
                 `thalweg log dump`, and keep them until their partitions have leaders and you have saved the \
                 records that those lack",
                first.display(),
                strays.len()
            );
            node.concerns.raise(Concern { subject: SUBJECT.to_owned(), message, is_ailment: false });
        } else {
            node.concerns.clear(SUBJECT);
        }
        sleep(INTERVAL).await;
    }
}
