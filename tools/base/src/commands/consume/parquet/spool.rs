//! Records that wait in a nameless file, until the columns of all are known.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, BufWriter, Read as _, Seek as _, Write as _};
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

const BUFFER_BYTES: usize = 1 << 20;

#[derive(Serialize, Deserialize)]
pub(super) struct Spooled<'a> {
    pub(super) partition: i32,
    pub(super) offset: i64,
    pub(super) timestamp_ms: i64,
    #[serde(borrow)]
    pub(super) key: Option<&'a Bytes>,
    pub(super) value: Option<&'a Bytes>,
    pub(super) headers: Vec<(&'a Bytes, Option<&'a Bytes>)>,
    pub(super) form: Form<'a>,
}

/// What the value is.
#[derive(Serialize, Deserialize)]
pub(super) enum Form<'a> {
    /// Bytes without a schema, or a tombstone.
    Plain,
    /// With the position of its reader.
    Typed(usize),
    /// With the reason.
    Undecodable(&'a str),
}

/// Each entry follows its length.
pub(super) struct Spool {
    file: BufWriter<File>,
    entry: Vec<u8>,
}

impl Spool {
    pub(super) fn in_dir(dir: &Path) -> io::Result<Self> {
        Ok(Self { file: BufWriter::with_capacity(BUFFER_BYTES, tempfile::tempfile_in(dir)?), entry: Vec::new() })
    }

    pub(super) fn push(&mut self, record: &Spooled<'_>) -> io::Result<()> {
        self.entry.clear();
        postcard::to_extend(record, &mut self.entry).map_err(io::Error::other)?;
        self.file.write_all(&self.entry.len().to_le_bytes())?;
        self.file.write_all(&self.entry)
    }

    pub(super) fn replay(self, mut visit: impl FnMut(Spooled<'_>) -> io::Result<()>) -> io::Result<()> {
        let Self { file, mut entry } = self;
        let mut file = file.into_inner()?;
        file.rewind()?;

        let mut reader = BufReader::with_capacity(BUFFER_BYTES, file);
        while !reader.fill_buf()?.is_empty() {
            let mut length = [0; size_of::<usize>()];
            reader.read_exact(&mut length)?;
            entry.resize(usize::from_le_bytes(length), 0);
            reader.read_exact(&mut entry)?;
            visit(postcard::from_bytes(&entry).map_err(io::Error::other)?)?;
        }
        Ok(())
    }
}
