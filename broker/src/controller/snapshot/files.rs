//! The controller's snapshot files. They are stored next to its segments and named as in Kafka.
//!
//! A node keeps two snapshots and the log from the older one, so an unreadable newest snapshot only slows the start.

use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use bytes::Bytes;
use thalweg_protocol::KafkaOffset;
use thalweg_storage::io::Disk;
use thalweg_storage::log::LogPoint;

use super::format::Snapshot;

const SUFFIX: &str = "checkpoint";
const KEPT: usize = 2;

/// A directory with snapshots.
#[derive(Clone)]
pub(in crate::controller) struct SnapshotFiles {
    disk: Rc<dyn Disk>,
    dir: PathBuf,
}

/// `<next offset, 20 digits>-<leader epoch, 10 digits>.checkpoint`, as `Snapshots.filenameFromSnapshotId`.
fn name_of(point: LogPoint) -> String {
    format!("{:020}-{:010}.{SUFFIX}", point.next_offset.0, point.term.leader_epoch().0)
}

/// The offset in such a name.
fn parse_name(name: &Path) -> Option<KafkaOffset> {
    let (offset, rest) = name.to_str()?.split_once('-')?;
    let (epoch, suffix) = rest.split_once('.')?;
    let is_number = |text: &str, digits| text.len() == digits && text.bytes().all(|byte| byte.is_ascii_digit());
    let fits = is_number(offset, 20) && is_number(epoch, 10) && suffix == SUFFIX;
    offset.parse().ok().filter(|_| fits).map(KafkaOffset)
}

impl SnapshotFiles {
    pub(in crate::controller) fn new(disk: Rc<dyn Disk>, dir: PathBuf) -> Self {
        Self { disk, dir }
    }

    pub(in crate::controller) fn dir(&self) -> &Path {
        &self.dir
    }

    /// The newest first.
    async fn list(&self) -> io::Result<Vec<(KafkaOffset, PathBuf)>> {
        let names = match self.disk.read_dir(&self.dir).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            names => names?,
        };
        let mut found: Vec<_> =
            names.into_iter().filter_map(|name| Some((parse_name(&name)?, self.dir.join(name)))).collect();
        found.sort_by(|a, b| b.cmp(a));
        Ok(found)
    }

    /// Writes a snapshot atomically and durably.
    pub(in crate::controller) async fn write(&self, point: LogPoint, bytes: Bytes) -> io::Result<()> {
        self.disk.replace_file(&self.dir.join(name_of(point)), bytes).await
    }

    /// The newest valid snapshot and its bytes. Invalid ones are logged and skipped.
    pub(in crate::controller) async fn newest(&self) -> io::Result<Option<(Snapshot, Bytes)>> {
        for (_, path) in self.list().await? {
            let bytes = self.disk.read_file(&path).await?;
            let read = bytes.clone();
            match thalweg_reactor::unblock(move || Snapshot::decode(&read)).await {
                Ok(snapshot) => return Ok(Some((snapshot, bytes))),
                Err(error) => {
                    tracing::error!(
                        "{}: this snapshot of the cluster's metadata cannot be read: {error}",
                        path.display()
                    );
                }
            }
        }
        Ok(None)
    }

    /// Removes all but the two newest snapshots. If there are two, returns the older one's offset: the log before it
    /// can be deleted.
    pub(in crate::controller) async fn prune(&self) -> io::Result<Option<KafkaOffset>> {
        let found = self.list().await?;
        for (_, path) in found.iter().skip(KEPT) {
            self.disk.remove_file(path).await?;
        }
        Ok(found.get(KEPT - 1).map(|(offset, _)| *offset))
    }
}
