//! The extent of a write-ahead log: as its writer knows it, and as its files show it. Nothing here changes a file.

use std::path::Path;
use std::rc::Rc;

use super::file::{WalFile, file_number};
use super::open::{first_block, recover};
use super::scan::Scanner;
use super::{Wal, WalRecord};
use crate::StorageError;
use crate::io::{BLOCK_SIZE_BYTES, Disk};
use crate::types::WalSequence;

/// An extent lists this many of the newest files, so that it fits into one block.
pub(crate) const EXTENT_FILES_MAX: usize = 128;

/// The contents of a log at one moment.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub(crate) struct Extent {
    pub(crate) durable: WalSequence,
    /// The last record that a durable checkpoint covers.
    pub(crate) covered: WalSequence,
    /// A file that is recycled later gets at least this number.
    pub(crate) next_file_number: u64,
    /// Oldest first. The last one is being written.
    pub(crate) files: Vec<FileExtent>,
    /// The log keeps at least this many files, with its spares. Recycling changes only their numbers.
    pub(crate) files_min: u64,
    /// The file that the writer takes next.
    pub(crate) spare: Option<Spare>,
}

impl Extent {
    fn names(&self, number: u64) -> bool {
        self.files.iter().any(|file| file.number == number) || self.spare.is_some_and(|spare| spare.number == number)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Spare {
    pub(crate) number: u64,
    pub(crate) len_bytes: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct FileExtent {
    pub(crate) number: u64,
    pub(crate) len_bytes: u64,
    pub(crate) last_sequence: WalSequence,
}

impl Wal {
    /// The extent that every later start finds. It syncs the files that `known` lacks, because a killed process may
    /// have left their lengths only in the cache.
    pub(crate) async fn extent(&self, known: &Extent) -> Result<Extent, StorageError> {
        let mut unsynced = Vec::new();
        let extent = {
            let state = self.shared.state.borrow();
            let skipped = (state.sealed.len() + 1).saturating_sub(EXTENT_FILES_MAX);
            let sealed = state.sealed.iter().skip(skipped).map(|sealed| (&sealed.file, sealed.last_sequence));

            let mut files = Vec::new();
            for (file, last_sequence) in sealed.chain([(&state.current.file, state.durable)]) {
                files.push(FileExtent { number: file.number, len_bytes: file.zeroed_bytes.get(), last_sequence });
                if !known.names(file.number) {
                    unsynced.push(Rc::clone(file));
                }
            }

            let spare = state.spares.front();
            unsynced.extend(spare.filter(|file| !known.names(file.number)).cloned());

            // A file that is being recycled is in none of these, but has been counted before.
            let named_files = state.sealed.len() + 1 + state.spares.len();
            let files_min = known.files_min.max(named_files.min(self.shared.config.files_max) as u64);
            Extent {
                durable: state.durable,
                covered: state.covered,
                next_file_number: state.next_file_number,
                files,
                files_min,
                spare: spare.map(|file| Spare { number: file.number, len_bytes: file.zeroed_bytes.get() }),
            }
        };

        for file in unsynced {
            file.handle.fdatasync().await.map_err(StorageError::sync(&file.path))?;
        }
        Ok(extent)
    }
}

/// The files of a log that is not open, by number.
pub(crate) struct WalFiles {
    files: Vec<Rc<WalFile>>,
}

/// The result of a look at each file's first block, and at all of the newest file.
#[derive(Clone, Copy, Default)]
pub(crate) struct Ends {
    /// The newest file that starts with a block of its own number.
    pub(crate) newest_file: Option<u64>,
    pub(crate) last_sequence: WalSequence,
    /// The newest file that starts at or before the checkpoint.
    pub(crate) first_needed_file: Option<u64>,
}

impl WalFiles {
    pub(crate) fn is_file(name: &Path) -> bool {
        file_number(name).is_some()
    }

    /// `names` are the sorted entries of `dir`.
    pub(crate) async fn open(disk: &dyn Disk, dir: &Path, names: &[impl AsRef<Path>]) -> Result<Self, StorageError> {
        let mut files = Vec::new();
        for number in names.iter().filter_map(|name| file_number(name.as_ref())) {
            files.push(WalFile::open_to_read(disk, dir, number).await?);
        }
        Ok(Self { files })
    }

    pub(crate) fn highest_number(&self) -> Option<u64> {
        self.files.last().map(|file| file.number)
    }

    pub(crate) fn count(&self) -> u64 {
        self.files.len() as u64
    }

    pub(crate) fn len_bytes(&self, number: u64) -> Option<u64> {
        self.files.iter().find(|file| file.number == number).map(|file| file.zeroed_bytes.get())
    }

    pub(crate) async fn ends(&self, covered: WalSequence) -> Result<Ends, StorageError> {
        let mut ends = Ends::default();
        for file in self.files.iter().rev() {
            let Some(first) = first_block(file).await? else { continue };
            if ends.newest_file.is_none() {
                ends.newest_file = Some(file.number);
                ends.last_sequence = last_sequence_in(file).await?;
            }
            if first.reaches_back_to(covered) {
                ends.first_needed_file = Some(file.number);
                break;
            }
        }
        Ok(ends)
    }

    /// The highest sequence in any block, also from before its file was recycled. It reads all files.
    pub(crate) async fn highest_sequence(&self) -> Result<WalSequence, StorageError> {
        let mut highest = WalSequence::ZERO;
        for file in &self.files {
            let mut scanner = Scanner::new(file);
            for position in (0..file.zeroed_bytes.get()).step_by(BLOCK_SIZE_BYTES) {
                if let Ok(block) = scanner.block(position).await? {
                    highest = highest.max(WalSequence(block.header.last_sequence));
                }
            }
        }
        Ok(highest)
    }

    /// Passes on the records after `from`, as a start would. After an error, `sink` has had those before the damage.
    pub(crate) async fn read(
        &self,
        from: WalSequence,
        sink: &mut dyn FnMut(WalSequence, WalRecord),
    ) -> Result<(), StorageError> {
        recover(&self.files, from, sink).await.map(drop)
    }
}

async fn last_sequence_in(file: &Rc<WalFile>) -> Result<WalSequence, StorageError> {
    let mut scanner = Scanner::new(file);
    let mut position = 0;
    let mut last = WalSequence::ZERO;
    while let Ok(block) = scanner.block(position).await?
        && block.header.file == file.number
    {
        last = last.max(WalSequence(block.header.last_sequence));
        position += block.header.size_bytes() as u64;
    }
    Ok(last)
}
