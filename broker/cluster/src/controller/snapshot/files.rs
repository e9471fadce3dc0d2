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

const SUFFIX: &str = "checkpoint";

/// A directory with snapshots.
#[derive(Clone)]
pub(super) struct SnapshotFiles {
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
    pub(super) fn new(disk: Rc<dyn Disk>, dir: PathBuf) -> Self {
        Self { disk, dir }
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    /// The newest first.
    pub(super) async fn list(&self) -> io::Result<Vec<(KafkaOffset, PathBuf)>> {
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
    pub(super) async fn write(&self, point: LogPoint, bytes: Bytes) -> io::Result<()> {
        self.disk.replace_file(&self.dir.join(name_of(point)), bytes).await
    }

    pub(super) async fn read(&self, path: &Path) -> io::Result<Bytes> {
        self.disk.read_file(path).await
    }

    pub(super) async fn read_back(&self, point: LogPoint) -> io::Result<Bytes> {
        self.read(&self.dir.join(name_of(point))).await
    }

    /// Removes a snapshot durably.
    pub(super) async fn remove(&self, point: LogPoint) -> io::Result<()> {
        self.disk.remove_file(&self.dir.join(name_of(point))).await?;
        self.disk.sync_dir(&self.dir).await
    }

    /// Gives a snapshot a name that no start loads, durably.
    pub(super) async fn set_aside(&self, point: LogPoint) -> io::Result<()> {
        let name = name_of(point);
        self.disk.rename(&self.dir.join(&name), &self.dir.join(format!("{name}.lost"))).await?;
        self.disk.sync_dir(&self.dir).await
    }

    /// Removes the snapshots before `newest`, except the last of them. Returns that one's offset: the log before it can
    /// be deleted. Later files do not count, because the log may never reach them.
    pub(super) async fn prune(&self, newest: LogPoint) -> io::Result<Option<KafkaOffset>> {
        let mut found = self.list().await?;
        found.retain(|(offset, _)| *offset < newest.next_offset);
        for (_, path) in found.iter().skip(1) {
            self.disk.remove_file(path).await?;
        }
        Ok(found.first().map(|(offset, _)| *offset))
    }
}
