//! The simulated drive's state: durable data, unsynced data, and the effect of a power cut on them.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Instant;

use bytes::Bytes;
use thalweg_protocol::TimestampMs;

use super::links::LinkTable;
use super::names::Names;
use super::{SimFaults, SimRandom};
use crate::io::{BLOCK_SIZE_BYTES, DmaBuffer};

/// A file's identity, independent of its name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct InodeId(u64);

/// The average number of writes that start before a killed process's write lands. [`SimFaults::late_by_writes`] adds to
/// it.
const WRITES_PER_LATE_WRITE: u64 = 6;

/// Identity of a write in flight.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct WriteId(u64);

#[derive(Default)]
struct Inode {
    /// The content that reads return.
    content: Vec<u8>,
    /// The content that is certain to survive a power cut.
    durable: Vec<u8>,
    /// The sectors of `content` that may differ from `durable`.
    unsynced: BTreeSet<usize>,
    /// The range that the next sync copies to `durable`. Empty if the file is clean.
    dirty: Range<usize>,
}

impl Inode {
    /// Extends the dirty range to cover `bytes`.
    fn mark_dirty(&mut self, bytes: Range<usize>) {
        self.dirty = if self.dirty.is_empty() {
            bytes
        } else {
            self.dirty.start.min(bytes.start)..self.dirty.end.max(bytes.end)
        };
    }

    fn sync(&mut self) {
        set_len(&mut self.durable, self.content.len());
        let dirty = self.dirty.start.min(self.content.len())..self.dirty.end.min(self.content.len());
        if let (Some(to), Some(from)) = (self.durable.get_mut(dirty.clone()), self.content.get(dirty)) {
            to.copy_from_slice(from);
        }
        self.mark_clean();
    }

    /// Marks the file clean without copying anything. Reads still return unsynced data, but no sync makes it durable.
    fn mark_clean(&mut self) {
        self.dirty = 0..0;
        self.unsynced.clear();
    }
}

pub(super) struct InFlight {
    inode: InodeId,
    position: usize,
    buffer: DmaBuffer,
}

pub(super) struct Medium {
    pub(super) faults: SimFaults,
    pub(super) sector_bytes: usize,
    pub(super) power_cuts: u64,
    pub(super) wall_clock: TimestampMs,
    pub(super) instant: Instant,
    /// The number of writes, and their bytes.
    pub(super) writes_begun: (u64, u64),
    random: SimRandom,
    inodes: BTreeMap<InodeId, Inode>,
    names: Names,
    durable_names: Names,
    directories: BTreeSet<PathBuf>,
    pub(super) links: LinkTable,
    in_flight: BTreeMap<WriteId, InFlight>,
    /// Writes of killed processes that have yet to land.
    pub(super) late: Vec<InFlight>,
    next_id: u64,
}

impl Medium {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            faults: SimFaults::default(),
            sector_bytes: BLOCK_SIZE_BYTES,
            power_cuts: 0,
            wall_clock: TimestampMs(0),
            instant: Instant::now(),
            writes_begun: (0, 0),
            random: SimRandom::new(seed),
            inodes: BTreeMap::new(),
            names: Names::default(),
            durable_names: Names::default(),
            directories: BTreeSet::from([PathBuf::from("/"), PathBuf::new()]),
            links: LinkTable::default(),
            in_flight: BTreeMap::new(),
            late: Vec::new(),
            next_id: 0,
        }
    }

    /// Returns this medium for an operation on `path`, or EIO if that path's drive is dead.
    pub(super) fn at(&mut self, path: &Path) -> io::Result<&mut Self> {
        match &self.faults.dead {
            Some(dead) if path.starts_with(dead) => Err(io::Error::from_raw_os_error(libc::EIO)),
            _ => Ok(self),
        }
    }

    fn next_id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id
    }

    // Names.

    pub(super) fn open(&mut self, path: &Path, create_new: bool) -> io::Result<InodeId> {
        let path = &*self.links.follow(path);
        match (self.names.get(path), create_new) {
            (Some(_), true) => Err(io::ErrorKind::AlreadyExists.into()),
            (Some(inode), false) => Ok(inode),
            (None, false) => Err(io::ErrorKind::NotFound.into()),
            (None, true) => self.create(path),
        }
    }

    fn create(&mut self, path: &Path) -> io::Result<InodeId> {
        self.check_directory(path.parent().unwrap_or(Path::new("")))?;
        let inode = InodeId(self.next_id());
        self.inodes.insert(inode, Inode::default());
        self.names.insert(path, inode);
        Ok(inode)
    }

    fn check_directory(&self, path: &Path) -> io::Result<()> {
        if self.directories.contains(path) { Ok(()) } else { Err(io::ErrorKind::NotFound.into()) }
    }

    /// Directories are durable at once. A power cut can lose only their files.
    pub(super) fn create_dir_all(&mut self, path: &Path) {
        let path = &*self.links.follow(path);
        self.directories.extend(path.ancestors().map(Path::to_path_buf));
    }

    pub(super) fn read_dir(&self, path: &Path) -> io::Result<Vec<PathBuf>> {
        let path = &*self.links.follow(path);
        self.check_directory(path)?;
        let directories = self.directories.iter().filter(|entry| entry.parent() == Some(path));
        let directories = directories.filter_map(|entry| entry.file_name());
        let names: BTreeSet<PathBuf> =
            self.names.list(path).map(PathBuf::from).chain(directories.map(PathBuf::from)).collect();
        Ok(names.into_iter().collect())
    }

    pub(super) fn remove_file(&mut self, path: &Path) -> io::Result<()> {
        let path = &*self.links.follow(path);
        self.names.remove(path).map(|_| ()).ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    pub(super) fn empty_dir(&mut self, path: &Path) -> io::Result<()> {
        self.check_directory(path)?;
        self.directories.retain(|directory| directory == path || !directory.starts_with(path));
        self.names.remove_below(path);
        self.durable_names.remove_below(path);
        self.links.remove_below(path);
        Ok(())
    }

    pub(super) fn remove_dir(&mut self, path: &Path) -> io::Result<()> {
        if self.names.any_below(path) {
            return Err(io::ErrorKind::DirectoryNotEmpty.into());
        }
        self.directories.retain(|directory| !directory.starts_with(path));
        Ok(())
    }

    /// Renames a file, or a directory with everything below it.
    pub(super) fn rename(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let from = &*self.links.follow_parent(from);
        let to = &*self.links.follow_parent(to);
        self.check_directory(to.parent().unwrap_or(Path::new("")))?;
        if let Some(inode) = self.names.remove(from) {
            self.names.insert(to, inode);
            return Ok(());
        }
        self.check_directory(from)?;
        if self.names.any_below(to) {
            return Err(io::ErrorKind::DirectoryNotEmpty.into());
        }
        let moved = |path: &PathBuf| match path.strip_prefix(from) {
            Ok(rest) if rest.as_os_str().is_empty() => to.to_path_buf(),
            Ok(rest) => to.join(rest),
            Err(_) => path.clone(),
        };
        self.directories = self.directories.iter().map(moved).collect();
        self.names.move_directories(moved);
        self.durable_names.move_directories(moved);
        self.links.move_links(moved);
        Ok(())
    }

    pub(super) fn sync_dir(&mut self, path: &Path) -> io::Result<()> {
        let path = &*self.links.follow(path);
        self.check_directory(path)?;
        self.durable_names.copy_directory_from(&self.names, path);
        Ok(())
    }

    pub(super) fn sync_below(&mut self, root: &Path) -> io::Result<()> {
        let root = self.links.follow(root).into_owned();
        let below: Vec<PathBuf> = self.directories.iter().filter(|dir| dir.starts_with(&root)).cloned().collect();
        for dir in below {
            let inodes: Vec<_> = self.names.list(&dir).filter_map(|name| self.names.get(&dir.join(name))).collect();
            inodes.into_iter().try_for_each(|inode| self.sync(inode))?;
            self.sync_dir(&dir)?;
        }
        Ok(())
    }

    pub(super) fn replace_file(&mut self, path: &Path, content: &[u8]) -> io::Result<()> {
        let path = &*self.links.follow(path);
        self.check_growth(content.len())?;
        let inode = self.create(path)?;
        self.durable_names.insert(path, inode);
        let file = Inode { content: content.to_vec(), durable: content.to_vec(), ..Inode::default() };
        self.inodes.insert(inode, file);
        Ok(())
    }

    /// Overwrites the file in place. The content is not durable before a sync.
    pub(super) fn write_file(&mut self, path: &Path, content: &[u8]) -> io::Result<()> {
        let path = &*self.links.follow(path);
        let inode = match self.open(path, false) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => self.create(path)?,
            opened => opened?,
        };
        let growth = content.len().saturating_sub(self.inode(inode)?.content.len());
        if growth > 0 {
            self.check_growth(growth)?;
        }
        let inode = self.inode(inode)?;
        inode.mark_dirty(0..content.len().max(inode.content.len()));
        inode.content = content.to_vec();
        inode.unsynced.extend(sectors(0, content.len()));
        Ok(())
    }

    pub(super) fn read_file(&self, path: &Path) -> io::Result<Bytes> {
        let path = &*self.links.follow(path);
        let inode = self.names.get(path).ok_or(io::ErrorKind::NotFound)?;
        self.check_readable(inode, 0..u64::MAX)?;
        self.content(path).map(Bytes::from).ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn check_readable(&self, inode: InodeId, wanted: Range<u64>) -> io::Result<()> {
        let Some(bad) = &self.faults.unreadable else { return Ok(()) };
        let touched = wanted.start < bad.bytes.end && bad.bytes.start < wanted.end;
        if touched && self.names.get(&bad.path) == Some(inode) {
            return Err(io::Error::from_raw_os_error(libc::EIO));
        }
        Ok(())
    }

    // Contents.

    fn inode(&mut self, inode: InodeId) -> io::Result<&mut Inode> {
        self.inodes.get_mut(&inode).ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    pub(super) fn content(&self, path: &Path) -> Option<Vec<u8>> {
        let path = &*self.links.follow(path);
        Some(self.inodes.get(&self.names.get(path)?)?.content.clone())
    }

    pub(super) fn used_bytes(&self) -> u64 {
        let named: BTreeSet<InodeId> = self.names.inodes().collect();
        named.iter().filter_map(|inode| self.inodes.get(inode)).map(|inode| inode.content.len() as u64).sum()
    }

    fn check_growth(&self, bytes: usize) -> io::Result<()> {
        match self.faults.capacity_bytes {
            Some(capacity) if self.used_bytes() + self.faults.others_bytes + bytes as u64 > capacity => {
                Err(io::ErrorKind::StorageFull.into())
            }
            _ => Ok(()),
        }
    }

    /// Starts a write. Returns its id and the number of polls that it takes.
    pub(super) fn begin_write(
        &mut self,
        inode: InodeId,
        position: u64,
        buffer: DmaBuffer,
    ) -> io::Result<(WriteId, u64)> {
        let position = position as usize;
        assert!(position.is_multiple_of(BLOCK_SIZE_BYTES), "write at {position}: not aligned");
        assert!(buffer.len().is_multiple_of(BLOCK_SIZE_BYTES), "write of {} bytes: not aligned", buffer.len());
        let growth = (position + buffer.len()).saturating_sub(self.inode(inode)?.content.len());
        if growth > 0 {
            self.check_growth(growth)?;
        }
        self.writes_begun = (self.writes_begun.0 + 1, self.writes_begun.1 + buffer.len() as u64);
        if !self.late.is_empty() && self.random.one_in(WRITES_PER_LATE_WRITE + self.faults.late_by_writes) {
            let write = self.late.swap_remove(self.random.below(self.late.len() as u64) as usize);
            self.land(&write);
        }
        let id = WriteId(self.next_id());
        self.in_flight.insert(id, InFlight { inode, position, buffer });
        Ok((id, self.random.below(self.faults.write_delay_polls_max + 1)))
    }

    pub(super) fn finish_write(&mut self, id: WriteId, durable: bool) -> io::Result<()> {
        match &mut self.faults.writes_until_error {
            // The write stays in flight, because any part of a failed write may be found after a restart.
            Some(0) => return Err(io::Error::from_raw_os_error(libc::EIO)),
            Some(left) => *left -= 1,
            None => {}
        }
        let Some(write) = self.in_flight.remove(&id) else {
            return Err(io::Error::other("a write finished twice"));
        };
        let inode = self.inode(write.inode)?;
        let end = write.position + write.buffer.len();
        // A write past the end also dirties the gap before it.
        let start = write.position.min(inode.content.len());
        put(&mut inode.content, write.position, write.buffer.as_slice());
        if durable {
            put(&mut inode.durable, write.position, write.buffer.as_slice());
        } else {
            inode.unsynced.extend(sectors(write.position, write.buffer.len()));
            inode.mark_dirty(start..end);
        }
        Ok(())
    }

    pub(super) fn read(&mut self, inode: InodeId, position: u64, len: usize) -> io::Result<Bytes> {
        self.check_readable(inode, position..position.saturating_add(len as u64))?;
        let content = &self.inode(inode)?.content;
        let start = (position as usize).min(content.len());
        let end = start.saturating_add(len).min(content.len());
        Ok(Bytes::copy_from_slice(content.get(start..end).unwrap_or_default()))
    }

    pub(super) fn sync(&mut self, inode: InodeId) -> io::Result<()> {
        match &mut self.faults.syncs_until_loss {
            Some(0) => {
                self.faults.syncs_until_loss = None;
                self.inode(inode)?.mark_clean();
                return if self.faults.ignores_sync_errors { Ok(()) } else { Err(io::ErrorKind::StorageFull.into()) };
            }
            Some(left) => *left -= 1,
            None => {}
        }
        self.inode(inode)?.sync();
        Ok(())
    }

    pub(super) fn truncate(&mut self, inode: InodeId, len: u64) -> io::Result<()> {
        let before = self.inode(inode)?.content.len();
        if len as usize > before {
            self.check_growth(len as usize - before)?;
        } else if before > len as usize {
            self.land_late_writes(inode);
        }
        let (inode, len) = (self.inode(inode)?, len as usize);
        inode.mark_dirty(len.min(inode.content.len())..len.max(inode.content.len()));
        set_len(&mut inode.content, len);
        Ok(())
    }

    pub(super) fn len(&mut self, inode: InodeId) -> io::Result<u64> {
        Ok(self.inode(inode)?.content.len() as u64)
    }

    // Faults.

    pub(super) fn rot(&mut self, path: &Path, position: u64, flip: u8) -> bool {
        let path = &*self.links.follow(path);
        let inode = self.names.get(path).and_then(|inode| self.inodes.get_mut(&inode));
        let Some(inode) = inode else { return false };
        let Some(byte) = inode.content.get_mut(position as usize) else {
            return false;
        };
        *byte ^= flip;
        if let Some(byte) = inode.durable.get_mut(position as usize) {
            *byte ^= flip;
        }
        true
    }

    pub(super) fn power_cut(&mut self) {
        self.power_cuts += 1;
        self.cut_names();
        for inode in self.inodes.values_mut() {
            cut_unsynced(inode, &mut self.random);
        }
        let mut in_flight: Vec<InFlight> = std::mem::take(&mut self.in_flight).into_values().collect();
        in_flight.append(&mut self.late);
        while !in_flight.is_empty() {
            let write = in_flight.swap_remove(self.random.below(in_flight.len() as u64) as usize);
            cut_in_flight(&mut self.inodes, &write, &mut self.random);
        }
        for inode in self.inodes.values_mut() {
            inode.content.clone_from(&inode.durable);
            inode.dirty = 0..0;
        }
    }

    pub(super) fn kill(&mut self) {
        for write in std::mem::take(&mut self.in_flight).into_values() {
            match self.random.below(3) {
                0 => {}
                1 => self.land(&write),
                _ => self.late.push(write),
            }
        }
    }

    pub(super) fn await_earlier_writes(&mut self, inode: InodeId) -> io::Result<()> {
        if !self.faults.ignores_late_writes {
            self.land_late_writes(inode);
        }
        self.inode(inode).map(|_| ())
    }

    /// Completes the writes of killed processes to one file.
    fn land_late_writes(&mut self, inode: InodeId) {
        for write in self.late.extract_if(.., |write| write.inode == inode).collect::<Vec<_>>() {
            self.land(&write);
        }
    }

    /// Puts a write into the drive's cache, if its file still exists.
    fn land(&mut self, write: &InFlight) {
        let Some(inode) = self.inodes.get_mut(&write.inode) else { return };
        let end = write.position + write.buffer.len();
        inode.mark_dirty(write.position.min(inode.content.len())..end);
        put(&mut inode.content, write.position, write.buffer.as_slice());
        inode.unsynced.extend(sectors(write.position, write.buffer.len()));
    }

    /// A directory's unsynced changes all survive or are all lost, because file systems journal them in order.
    fn cut_names(&mut self) {
        for directory in self.directories.clone() {
            if self.random.one_in(2) {
                // The directory is there, so this cannot fail.
                let _ = self.sync_dir(&directory);
            }
        }
        self.names.clone_from(&self.durable_names);
        let named: BTreeSet<InodeId> = self.names.inodes().collect();
        self.inodes.retain(|inode, _| named.contains(inode));
    }
}

fn sectors(position: usize, len: usize) -> std::ops::Range<usize> {
    position / BLOCK_SIZE_BYTES..(position + len).div_ceil(BLOCK_SIZE_BYTES)
}

/// As `Vec::resize` with zeros, which writes byte by byte in the profile of the tests.
fn set_len(file: &mut Vec<u8>, len: usize) {
    file.truncate(len);
    file.extend_from_slice(&vec![0; len - file.len()]);
}

/// Writes `bytes` at `position`, growing the file with zeros.
fn put(file: &mut Vec<u8>, position: usize, bytes: &[u8]) {
    let end = position + bytes.len();
    if file.len() < end {
        set_len(file, end);
    }
    if let Some(target) = file.get_mut(position..end) {
        target.copy_from_slice(bytes);
    }
}

fn cut_unsynced(inode: &mut Inode, random: &mut SimRandom) {
    if inode.durable.len() > inode.content.len() && random.one_in(2) {
        inode.durable.truncate(inode.content.len());
    }
    for sector in std::mem::take(&mut inode.unsynced) {
        let start = sector * BLOCK_SIZE_BYTES;
        let end = (start + BLOCK_SIZE_BYTES).min(inode.content.len());
        if let Some(bytes) = inode.content.get(start..end)
            && random.one_in(2)
        {
            put(&mut inode.durable, start, bytes);
        }
    }
}

fn cut_in_flight(inodes: &mut BTreeMap<InodeId, Inode>, write: &InFlight, random: &mut SimRandom) {
    let Some(inode) = inodes.get_mut(&write.inode) else {
        return;
    };
    // A write survives whole (0), is torn at sector boundaries (1), or is lost (2).
    let fate = random.below(3);
    for (index, sector) in write.buffer.as_slice().chunks(BLOCK_SIZE_BYTES).enumerate() {
        if fate == 0 || (fate == 1 && random.one_in(2)) {
            put(&mut inode.durable, write.position + index * BLOCK_SIZE_BYTES, sector);
        }
    }
}
