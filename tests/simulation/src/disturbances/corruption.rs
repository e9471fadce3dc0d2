//! Flipped bits in any file: segments, indexes, checkpoints, write-ahead logs and the controller's log.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::{Path, PathBuf};

use futures::executor::block_on;
use thalweg_protocol::NodeId;
use thalweg_protocol::records::BatchHeader;
use thalweg_raft_types::GroupId;
use thalweg_storage::io::sim::SimDisk;

use crate::machine::FreeSpace;
use crate::model::{History, Verdict};
use crate::operator::Cleanup;
use crate::process::DATA_DIR;
use crate::process::SimCore;
use crate::run::Run;
use crate::seen::Count;

/// The first byte of a batch that its CRC covers.
const CRC_COVERS_FROM: usize = 21;

/// The corruption injected so far. Every batch must keep an intact copy.
#[derive(Default)]
pub(crate) struct Corruption {
    /// The base offsets of the batches that were corrupted on some replica.
    batches: BTreeSet<(GroupId, i64)>,
    /// The only host with corruption, for compacted logs. They are repaired in larger pieces.
    hosts: BTreeMap<GroupId, NodeId>,
}

impl Run {
    /// Flips a bit in a file of one of a host's replicas.
    pub(crate) fn corrupt(&mut self, at: usize) -> Verdict {
        let Some((core, group)) = self.any_replica(at).filter(|_| self.hazards.corrupts) else { return Ok(()) };
        let Some(end) = self.committed_everywhere(group) else { return Ok(()) };
        let is_compacted = self.model.cleanup(group) == Cleanup::Compaction;
        let node = core.birth.node;
        if is_compacted && *self.corruption.hosts.entry(group).or_insert(node) != node {
            return Ok(());
        }
        let (history, dir) = core
            .replicas
            .with(group, |it| (History::of(&it.log.borrow()), it.log.borrow().descriptor().dir.clone()))
            .unwrap();
        let in_segment = self.random.one_in(2);
        if in_segment && !self.confirm_direct_appends(at, &core) {
            return Ok(());
        }
        let mut files = files(&core.disk, &dir);
        files.retain(|(path, _)| path.extension().is_some_and(|extension| extension == "log") == in_segment);
        let Some((path, content)) = self.any(&files) else { return Ok(()) };
        let mut bytes = 0..content.len();
        if in_segment {
            let mut batches = batches(&content);
            batches.retain(|(header, bytes)| {
                let is_known = is_compacted || self.model.is_committed(history, &content[bytes.clone()]);
                is_known
                    && header.last_offset().0 < end
                    && !self.corruption.batches.contains(&(group, header.base_offset.0))
            });
            let Some((header, batch)) = self.any(&batches) else { return Ok(()) };
            self.corruption.batches.insert((group, header.base_offset.0));
            bytes = if self.random.one_in(2) {
                batch.start..batch.start + CRC_COVERS_FROM
            } else if self.random.one_in(2) {
                batch.start..batch.start + BatchHeader::LEN
            } else {
                batch
            };
        }
        self.model.seen.note(if in_segment { Count::CorruptBatches } else { Count::CorruptIndexes });
        self.flip_bit(at, &path, bytes);
        if self.random.one_in(4) {
            core.fetch(group, 0, 1 << 20);
        }
        Ok(())
    }

    /// After a crash, a corrupt batch whose reference is not confirmed looks like a torn write.
    fn confirm_direct_appends(&mut self, at: usize, core: &SimCore) -> bool {
        let (wal, appended) = (core.store.wal(), core.store.wal().last_appended());
        wal.flush_all();
        self.machines[at].live.iter_mut().for_each(|process| process.go_on(None));
        wal.durable() >= appended
    }

    /// The offset before which three replicas have committed everything, if the partition is not moving.
    fn committed_everywhere(&self, group: GroupId) -> Option<i64> {
        let image = self.model.image();
        let info = image.partition_of_group(group).filter(|info| info.replicas.len() == 3 && !info.is_reassigning())?;
        let high_watermark = |node: &i32| {
            let log = self.machines[usize::try_from(*node).unwrap()].live.as_ref()?.owner(group).store.log(group)?;
            Some(log.borrow().committed_offset().0)
        };
        info.replicas.iter().map(high_watermark).min()?
    }

    /// Stops a host, and flips a bit in a file that belongs to no partition. If the host then refuses to start, its
    /// disk is replaced.
    pub(crate) fn corrupt_node(&mut self, at: usize) -> Verdict {
        let is_sound = self.machines[at].room == FreeSpace::Plenty && self.machines[at].live.is_some();
        if !self.hazards.corrupts || !is_sound || !self.can_spare(self.machines[at].node) {
            return Ok(());
        }
        self.machines[at].disk.change_faults(|faults| faults.syncs_until_loss = None);
        self.end_process(at, false)?;
        // After a crash, a corrupt last block of the write-ahead log looks like a torn write.
        assert!(self.machines[at].shut_down());
        let dir = Path::new(DATA_DIR).join(if self.random.one_in(3) { "controller" } else { "thalweg" });
        let Some((path, content)) = self.any(&files(&self.machines[at].disk, &dir)) else { return Ok(()) };
        let used = content.iter().rposition(|byte| *byte != 0).map_or(content.len(), |last| last + 1);
        self.model.seen.note(Count::CorruptNodeFiles);
        self.flip_bit(at, &path, 0..used);
        self.machines[at].past.has_forgotten = true;
        let refuses = self.machines[at].try_start().is_err()
            || self.machines[at].live.as_mut().is_some_and(|process| {
                process.go_on(None);
                process.first().load_error.take().is_some()
            });
        if refuses {
            self.replace_disk(at);
        }
        Ok(())
    }

    /// Flips a bit within these bytes of a replica's first file of this kind, if it has one.
    pub(crate) fn corrupt_first(&mut self, at: usize, group: GroupId, extension: &str, bytes: Range<usize>) {
        let dir = self.machines[at].intact_log(group).unwrap().borrow().descriptor().dir.clone();
        let mut paths = files(&self.machines[at].disk, &dir).into_iter().map(|(path, _)| path);
        if let Some(path) = paths.find(|path| path.extension().is_some_and(|own| own == extension)) {
            self.flip_bit(at, &path, bytes);
        }
    }

    fn flip_bit(&mut self, at: usize, path: &Path, bytes: Range<usize>) {
        let (position, bit) = (bytes.start + self.below(bytes.len()), self.below(8));
        tracing::info!(node = %self.machines[at].node, path = %path.display(), position, bit, ?bytes, "a bit flips");
        self.machines[at].is_corrupted = true;
        assert!(self.machines[at].disk.rot(path, position as u64, 1 << bit));
    }

    pub(crate) fn scrub(&mut self, at: usize) -> Verdict {
        self.on_cores(at, async |core| {
            // The scrub reads direct appends only after a flush has added them to their segments.
            core.survive(
                core.store.checkpoint().await.or_else(|error| if error.is_disk_full() { Ok(()) } else { Err(error) }),
            );
            for group in core.replicas.groups_where(|_| true) {
                core.store.scrub_log(group).await;
            }
        });
        Ok(())
    }
}

/// The files below `dir` that are not empty, with their contents.
pub(super) fn files(disk: &SimDisk, dir: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut paths: Vec<PathBuf> =
        block_on(disk.disk().read_dir(dir)).unwrap_or_default().into_iter().map(|name| dir.join(name)).collect();
    paths.sort();
    let below = |path: PathBuf| match disk.content(&path) {
        Some(content) if content.is_empty() => Vec::new(),
        Some(content) => vec![(path, content)],
        None => files(disk, &path),
    };
    paths.into_iter().flat_map(below).collect()
}

/// The batches of a segment, up to the first invalid header.
fn batches(segment: &[u8]) -> Vec<(BatchHeader, Range<usize>)> {
    let (mut found, mut start) = (Vec::new(), 0);
    while let Ok(header) = BatchHeader::parse(&segment[start..])
        && start + header.size_bytes() <= segment.len()
    {
        found.push((header, start..start + header.size_bytes()));
        start += header.size_bytes();
    }
    found
}
