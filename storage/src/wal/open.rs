//! Opening the log: finds its files, replays their records, and chooses the file for the next write.
//!
//! Writing always continues in another file, under an unused number. Blocks after a torn write are therefore never
//! overwritten or continued.

use std::collections::VecDeque;
use std::path::Path;
use std::rc::Rc;

use super::block::{BlockHeader, NoBlock};
use super::file::{WalFile, file_number};
use super::filler::ZERO_PIECE_BYTES;
use super::frame::frames;
use super::recovery::{Decision, Later, decide};
use super::replay::{BlockLocation, Replay};
use super::scan::{Block, Evidence, Scanner, classify, find_evidence};
use super::state::{Beginning, Sealed, State};
use super::unconfirmed::Unconfirmed;
use super::{WalConfig, WalRecord};
use crate::StorageError;
use crate::io::Disk;
use crate::types::WalSequence;

pub(super) async fn open(
    disk: &dyn Disk,
    config: &WalConfig,
    from: WalSequence,
    sink: &mut dyn FnMut(WalSequence, WalRecord),
) -> Result<State, StorageError> {
    let files = open_files(disk, &config.dir).await?;
    let mut next_file_number = files.last().map_or(1, |file| file.number + 1);
    let found = recover(&files, from, sink).await?;
    let needed: VecDeque<Sealed> = found.needed.into();
    let mut free = VecDeque::new();
    for file in files.iter().filter(|file| needed.iter().all(|needed| needed.file.number != file.number)) {
        free.push_back(file.renumber(disk, &config.dir, next_file_number).await?);
        next_file_number += 1;
    }
    let current = match free.pop_front() {
        Some(file) => file,
        None => {
            next_file_number += 1;
            WalFile::create(disk, &config.dir, next_file_number - 1).await?
        }
    };
    let again = found.unconfirmed.joined(&current, config.file_size_bytes);
    let begun_bytes = again.map_or(0, |header| header.size_bytes() as u64);
    let first_piece = ZERO_PIECE_BYTES.min(config.file_size_bytes).max(begun_bytes);
    if current.zeroed_bytes.get() < first_piece {
        current.zero_more(disk, first_piece, first_piece).await?;
    }
    disk.sync_dir(&config.dir).await.map_err(StorageError::sync(&config.dir))?;
    match &again {
        Some(header) => found.unconfirmed.rewrite(disk, &current, header).await?,
        None => sync(&needed).await?,
    }
    Ok(State::new(Beginning {
        last_sequence: found.last_sequence,
        last_block: again.map_or(found.last_block, |header| header.block),
        begun_bytes,
        sealed: needed,
        current,
        spares: free,
        next_file_number,
    }))
}

/// The fallback if the unconfirmed blocks do not fit into one block.
async fn sync(needed: &VecDeque<Sealed>) -> Result<(), StorageError> {
    for Sealed { file, .. } in needed {
        file.handle.fdatasync().await.map_err(StorageError::sync(&file.path))?;
    }
    Ok(())
}

/// The log's files, by number. Creates the directory if it is missing.
async fn open_files(disk: &dyn Disk, dir: &Path) -> Result<Vec<Rc<WalFile>>, StorageError> {
    let names = match disk.read_dir(dir).await {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            create_dir(disk, dir).await?;
            Vec::new()
        }
        names => names.map_err(StorageError::io("list", dir))?,
    };
    let mut numbers: Vec<u64> = names.iter().filter_map(|name| file_number(name)).collect();
    numbers.sort_unstable();
    let mut files = Vec::with_capacity(numbers.len());
    for number in numbers {
        files.push(WalFile::open(disk, dir, number).await?);
    }
    Ok(files)
}

/// `<log.dir>/thalweg/core-<n>/wal` may be new down from `thalweg`; each name must be durable in its parent.
async fn create_dir(disk: &dyn Disk, dir: &Path) -> Result<(), StorageError> {
    disk.create_dir_all(dir).await.map_err(StorageError::io("create", dir))?;
    for parent in dir.ancestors().skip(1).take(3).filter(|parent| !parent.as_os_str().is_empty()) {
        disk.sync_dir(parent).await.map_err(StorageError::sync(parent))?;
    }
    Ok(())
}

pub(super) struct Found {
    last_sequence: WalSequence,
    last_block: u64,
    /// The files with records after the checkpoint, oldest first.
    needed: Vec<Sealed>,
    unconfirmed: Unconfirmed,
}

/// A file's first block, if it has the file's number.
#[derive(Clone, Copy)]
pub(super) struct First {
    header: BlockHeader,
    /// Its first frame is the start of a record.
    starts_record: bool,
}

impl First {
    /// Whether earlier files are unneeded if the checkpoint covers the records up to `from`.
    pub(super) fn reaches_back_to(&self, from: WalSequence) -> bool {
        let first = WalSequence(self.header.first_sequence);
        first <= from || (first == from.next() && self.starts_record)
    }
}

pub(super) async fn recover(
    files: &[Rc<WalFile>],
    from: WalSequence,
    sink: &mut dyn FnMut(WalSequence, WalRecord),
) -> Result<Found, StorageError> {
    let mut firsts = Vec::with_capacity(files.len());
    for file in files {
        firsts.push(first_block(file).await?);
    }
    let replay = Replay::new(from, sink);
    let begins = |index: &usize| firsts.get(*index).copied().flatten();
    let reaching = (0..files.len()).rev().find(|index| begins(index).is_some_and(|first| first.reaches_back_to(from)));
    match reaching.and_then(|index| Some((index, begins(&index)?))) {
        Some((index, first)) => {
            let (needed, unconfirmed) = (Vec::new(), Unconfirmed::default());
            let walk = Walk { files, firsts: &firsts, replay, needed, unconfirmed, from, expected: first.header.block };
            walk.run(index).await
        }
        None => recover_without_first_file(files, &firsts, from).await,
    }
}

pub(super) async fn first_block(file: &Rc<WalFile>) -> Result<Option<First>, StorageError> {
    let found = Scanner::new(file).block(0).await?;
    Ok(found
        .ok()
        .filter(|block| block.header.file == file.number)
        .map(|block| First { header: block.header, starts_record: starts_record(&block) }))
}

fn starts_record(block: &Block) -> bool {
    // A closing mark has no frame, so it continues no record.
    frames(&block.payload).next().is_none_or(|frame| frame.is_ok_and(|frame| frame.kind.starts()))
}

/// Handles a log in which no file starts at or before the checkpoint. Either no record was acknowledged, or the first
/// file is lost. A later block's durable mark distinguishes the two.
async fn recover_without_first_file(
    files: &[Rc<WalFile>],
    firsts: &[Option<First>],
    from: WalSequence,
) -> Result<Found, StorageError> {
    let (mut lowest, mut last_block) = (None, 0);
    for file in files {
        let mut scanner = Scanner::new(file);
        if let Some((_, header)) = scanner.next_own(0, super::scan::SPARE_SCAN_BYTES).await? {
            lowest.get_or_insert((Rc::clone(file), header));
            last_block = last_block.max(header.block);
        }
    }
    let Some((file, header)) = lowest else {
        return Ok(Found {
            last_sequence: from,
            last_block: 0,
            needed: Vec::new(),
            unconfirmed: Unconfirmed::default(),
        });
    };
    // The missing block is this file's first, or the last one of the previous file.
    let begins = firsts.iter().flatten().any(|first| first.header.file == file.number);
    let missing = if begins { header.file_first_block.saturating_sub(1) } else { header.file_first_block };
    let later: Vec<_> = files.iter().filter(|other| other.number > file.number).cloned().collect();
    let evidence = find_evidence(&mut Scanner::new(&file), 0, &later, missing).await?;
    if missing > 0 && evidence.later != Later::Silent {
        if begins {
            let (first_missing, last_missing) = (from.next(), WalSequence(header.first_sequence).previous());
            return Err(StorageError::WalGap { file: file.path.clone(), first_missing, last_missing });
        }
        return Err(corrupt(&file.path, 0, missing, "no whole block begins there", evidence));
    }
    Ok(Found { last_sequence: from, last_block, needed: Vec::new(), unconfirmed: Unconfirmed::default() })
}

fn corrupt(file: &Path, position: u64, expected_block: u64, found: &str, evidence: Evidence) -> StorageError {
    let (file, found) = (file.to_path_buf(), found.to_owned());
    StorageError::WalCorrupt { file, position, expected_block, found, evidence: evidence.text }
}

/// The replay of the files, block by block.
struct Walk<'a> {
    files: &'a [Rc<WalFile>],
    firsts: &'a [Option<First>],
    replay: Replay<'a>,
    needed: Vec<Sealed>,
    unconfirmed: Unconfirmed,
    from: WalSequence,
    /// Number of the next block.
    expected: u64,
}

impl Walk<'_> {
    async fn run(mut self, mut index: usize) -> Result<Found, StorageError> {
        while let Some(file) = self.files.get(index) {
            let next = self.file(index, file).await?;
            match next {
                Some(next) => index = next,
                None => break,
            }
        }
        let (last_sequence, last_block) = (self.replay.last_sequence(), self.expected - 1);
        Ok(Found { last_sequence, last_block, needed: self.needed, unconfirmed: self.unconfirmed })
    }

    /// Replays one file. Returns the index of the next file, or `None` at the end of the log.
    async fn file(&mut self, index: usize, file: &Rc<WalFile>) -> Result<Option<usize>, StorageError> {
        let mut scanner = Scanner::new(file);
        let (mut position, mut last_sequence) = (0, WalSequence::ZERO);
        let next_file = loop {
            let found = scanner.block(position).await?;
            let here = classify(&found, file.number, self.expected);
            let next = self.continuation(index);
            let evidence = match (next, &found) {
                (Some(_), _) => Evidence { later: Later::Continues, text: String::new() },
                (None, Ok(_)) if here == super::recovery::Here::Expected => {
                    Evidence { later: Later::Silent, text: String::new() }
                }
                (None, _) => {
                    let later = self.files.get(index + 1..).unwrap_or_default();
                    find_evidence(&mut scanner, position, later, self.expected).await?
                }
            };
            match (decide(here, evidence.later), found) {
                (Decision::Accept, Ok(block)) => {
                    self.replay.block(&block, BlockLocation { file: &file.path, position })?;
                    position += block.header.size_bytes() as u64;
                    last_sequence = last_sequence.max(WalSequence(block.header.last_sequence));
                    self.expected += 1;
                    self.unconfirmed.push(block);
                }
                (Decision::NextFile, _) => break next,
                (Decision::Truncate, found) => {
                    report_cut(file, position, self.expected, &found);
                    break None;
                }
                (Decision::Corrupt | Decision::Accept, found) => {
                    let found = match found {
                        Ok(block) => format!("{here:?}: block {} of file {}", block.header.block, block.header.file),
                        Err(none) => none.to_string(),
                    };
                    return Err(corrupt(&file.path, position, self.expected, &found, evidence));
                }
            }
        };
        if last_sequence > self.from {
            self.needed.push(Sealed { file: Rc::clone(file), size_bytes: position, last_sequence });
        }
        Ok(next_file)
    }

    /// The last of the later files that start with the expected block. Several starts may have rewritten the same
    /// blocks.
    fn continuation(&self, index: usize) -> Option<usize> {
        let begins = |first: &Option<First>| first.is_some_and(|first| first.header.block == self.expected);
        self.firsts.iter().rposition(begins).filter(|later| *later > index)
    }
}

/// Logs an unfinished write. Old blocks of a recycled file follow the end even after a clean stop, and are not
/// reported.
fn report_cut(file: &WalFile, position: u64, expected: u64, found: &Result<Block, NoBlock>) {
    let was_under_way = match found {
        Ok(block) => block.header.file == file.number,
        Err(none) => matches!(none, NoBlock::Checksum { .. }),
    };
    if was_under_way {
        let file = file.path.display();
        tracing::info!(%file, position, block = expected, "discarded an unfinished write at the end of the write-ahead log");
    }
}
