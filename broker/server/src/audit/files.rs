//! The numbered files of each stream. They are never renamed, so a reader's position survives rotation.
//!
//! All functions block.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::PathBuf;

use bytes::Bytes;

use super::Stream;

/// Readable by the broker's group, for log shippers.
const MODE: u32 = 0o640;

pub(super) struct Files {
    pub(super) dir: PathBuf,
    pub(super) file_bytes: u64,
    pub(super) files_max: usize,
}

impl Files {
    pub(super) fn path(&self, stream: Stream, number: u64) -> PathBuf {
        self.dir.join(format!("{}-{number:08}.jsonl", stream.name()))
    }

    /// The numbers of a stream's files, in ascending order.
    pub(super) fn numbers(&self, stream: Stream) -> io::Result<Vec<u64>> {
        let number = |name: &str| -> Option<u64> {
            name.strip_prefix(stream.name())?.strip_prefix('-')?.strip_suffix(".jsonl")?.parse().ok()
        };
        let entries = match fs::read_dir(&self.dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };
        let mut numbers = Vec::new();
        for entry in entries {
            numbers.extend(entry?.file_name().to_str().and_then(number));
        }
        numbers.sort_unstable();
        Ok(numbers)
    }

    /// Appends lines durably. After an error the caller can repeat the call.
    pub(super) fn append(&self, stream: Stream, lines: &[Bytes]) -> io::Result<()> {
        let file = self.current(stream)?;
        let end = file.metadata()?.len();
        let mut text = Vec::new();
        if has_torn_line(&file, end)? {
            text.push(b'\n');
        }
        for line in lines {
            text.extend_from_slice(line);
            text.push(b'\n');
        }
        // If the truncation fails too, the retry duplicates some lines.
        file.write_all_at(&text, end).and_then(|()| file.sync_data()).inspect_err(|_| drop(file.set_len(end)))
    }

    /// Opens the newest file. If that is full, removes the oldest ones and starts the next.
    fn current(&self, stream: Stream) -> io::Result<File> {
        let open = |number| {
            File::options()
                .read(true)
                .write(true)
                .create(true)
                .truncate(false)
                .mode(MODE)
                .open(self.path(stream, number))
        };
        let numbers = self.numbers(stream)?;
        if let Some(newest) = numbers.last() {
            let file = open(*newest)?;
            if file.metadata()?.len() < self.file_bytes {
                return Ok(file);
            }
        }
        for old in numbers.iter().rev().skip(self.files_max - 1) {
            fs::remove_file(self.path(stream, *old))?;
        }
        fs::create_dir_all(&self.dir)?;
        let file = open(numbers.last().map_or(1, |newest| newest.saturating_add(1)))?;
        File::open(&self.dir)?.sync_all()?;
        Ok(file)
    }
}

/// Whether a crash left the last line incomplete.
fn has_torn_line(file: &File, end: u64) -> io::Result<bool> {
    let mut last = *b"\n";
    if end > 0 {
        file.read_exact_at(&mut last, end - 1)?;
    }
    Ok(last != *b"\n")
}
