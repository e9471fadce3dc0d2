//! `thalweg log dump`

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::Args;
use serde::Serialize;
use thalweg_protocol::records::{BatchHeader, batches};

use super::batch::BatchLine;
use super::files::{self, DataFile, Kind, unreadable};
use super::index;
use super::object::{self, Item, PartLine};
use super::segment::{Batch, Next, Reader};
use super::wal;
use crate::escape::{printable, printable_lines};
use crate::failure::Failure;
use crate::global::Global;
use crate::output::json_line;

/// Reads segments (.log), their indexes (.index, .timeindex, .txnindex), the write-ahead log (.wal), its checkpoint and
/// objects of the remote store. With --json, prints one line of JSON per batch or entry.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Data files, or directories that contain them
    #[arg(required = true)]
    paths: Vec<PathBuf>,
    /// Also print each record
    #[arg(short, long)]
    records: bool,
    /// Only batches that hold this offset or later ones
    #[arg(long, value_name = "OFFSET")]
    from: Option<i64>,
    /// Stop after this many batches or entries per file
    #[arg(short = 'n', long, value_name = "N")]
    count: Option<usize>,
    /// The keys of encrypted objects, as in thalweg.remote.key.file
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
}

/// One line of JSON.
#[derive(Serialize)]
struct Line<'a, T: Serialize> {
    file: &'a Path,
    #[serde(flatten)]
    item: T,
}

#[derive(Serialize)]
struct End<'a> {
    position: u64,
    end: &'a str,
}

pub(super) fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    let mut out = Out { out: io::BufWriter::new(io::stdout().lock()), json: global.json };
    let mut damaged = 0_usize;
    for file in files::find(&arguments.paths)? {
        out.heading(&file)?;
        damaged += match file.kind {
            Kind::Segment => segment(&file, arguments, &mut out)?,
            Kind::OffsetIndex | Kind::TimeIndex | Kind::TransactionIndex => entries(&file, arguments, &mut out)?,
            Kind::WriteAhead => write_ahead(&file, arguments, &mut out)?,
            Kind::Checkpoint => checkpoint(&file, &mut out)?,
            Kind::Object => remote_object(&file, arguments, &mut out)?,
        };
    }
    out.out.flush().map_err(|error| Failure::output(&error))?;
    if damaged > 0 {
        return Err(Failure::new("there are damaged batches").hint("`thalweg log verify` lists them all"));
    }
    Ok(())
}

struct Out {
    out: io::BufWriter<io::StdoutLock<'static>>,
    json: bool,
}

impl Out {
    fn heading(&mut self, file: &DataFile) -> Result<(), Failure> {
        if self.json {
            return Ok(());
        }
        self.line(&printable(&format!("{} ({}, {} B)", file.path.display(), file.kind.name(), file.size_bytes)))
    }

    fn item<T: Serialize>(&mut self, file: &DataFile, item: T, text: impl FnOnce(&T) -> String) -> Result<(), Failure> {
        if !self.json {
            return self.line(&printable_lines(&text(&item)));
        }
        self.line(&json_line(&Line { file: &file.path, item })?)
    }

    fn line(&mut self, text: &str) -> Result<(), Failure> {
        writeln!(self.out, "{text}").map_err(|error| Failure::output(&error))
    }
}

/// Prints a segment, and returns the number of damaged batches.
fn segment(file: &DataFile, arguments: &Arguments, out: &mut Out) -> Result<usize, Failure> {
    let mut reader = Reader::open(file)?;
    let (mut shown, mut damaged) = (0, 0);
    while arguments.count.is_none_or(|count| shown < count) {
        let position = reader.position;
        let end = match reader.next().map_err(|error| unreadable(&file.path, &error))? {
            Next::Batch(batch) => {
                if arguments.from.is_some_and(|from| batch.header.last_offset().0 < from) {
                    continue;
                }
                let line = BatchLine::new(&batch, arguments.records);
                damaged += usize::from(line.is_damaged());
                out.item(file, line, BatchLine::text)?;
                shown += 1;
                continue;
            }
            Next::End => break,
            Next::Truncated { bytes } => format!("the file ends inside a batch, {bytes} B long so far"),
            Next::Zeros { bytes } => format!("{bytes} B of zeros until the end"),
            Next::Damaged(error) => {
                damaged += 1;
                format!("DAMAGED: {error}")
            }
        };
        out.item(file, End { position, end: &end }, |end| format!("  at {:<10} {}", end.position, end.end))?;
        break;
    }
    Ok(damaged)
}

fn remote_object(file: &DataFile, arguments: &Arguments, out: &mut Out) -> Result<usize, Failure> {
    let (mut shown, mut damaged) = (0, 0);
    object::read(file, &object::read_keys(arguments.key_file.as_deref())?, |item| {
        match item {
            Item::Part(part) => out.item(file, part, PartLine::text)?,
            Item::Batch(batch) if arguments.from.is_some_and(|from| batch.header.last_offset().0 < from) => {}
            Item::Batch(batch) => {
                let line = BatchLine::new(&batch, arguments.records);
                (shown, damaged) = (shown + 1, damaged + usize::from(line.is_damaged()));
                out.item(file, line, BatchLine::text)?;
            }
            Item::Damaged { position, problem } => {
                damaged += 1;
                let end = End { position, end: &format!("DAMAGED: {problem}") };
                out.item(file, end, |end| format!("  at {:<10} {}", end.position, end.end))?;
            }
        }
        Ok(arguments.count.is_none_or(|count| shown < count))
    })?;
    Ok(damaged)
}

fn entries(file: &DataFile, arguments: &Arguments, out: &mut Out) -> Result<usize, Failure> {
    let entries = index::read(file)?;
    for entry in entries.iter().take(arguments.count.unwrap_or(usize::MAX)) {
        out.item(file, *entry, |entry| entry.text())?;
    }
    Ok(0)
}

/// Prints a file of the write-ahead log, and returns the number of damaged places.
fn write_ahead(file: &DataFile, arguments: &Arguments, out: &mut Out) -> Result<usize, Failure> {
    let (mut shown, mut damaged, mut result) = (0, 0, Ok(()));
    wal::read(file, &mut |finding| {
        let line = wal::FindingLine::new(&finding);
        if arguments.count.is_some_and(|count| shown >= count) || result.is_err() || !line.is_shown(arguments.records) {
            return;
        }
        shown += 1;
        damaged += usize::from(finding.is_damage());
        result = out.item(file, line, wal::FindingLine::text);
    })?;
    result.map(|()| damaged)
}

fn checkpoint(file: &DataFile, out: &mut Out) -> Result<usize, Failure> {
    let (line, damaged) = wal::CheckpointLine::of(file);
    out.item(file, line, wal::CheckpointLine::text)?;
    Ok(usize::from(damaged))
}

/// Prints the records of segments that arrive in pieces.
pub struct BatchPrinter {
    json: bool,
    /// The start of a batch whose end has not arrived.
    pending: Vec<u8>,
    position: u64,
    damaged: usize,
}

impl BatchPrinter {
    pub const fn new(global: &Global) -> Self {
        Self { json: global.json, pending: Vec::new(), position: 0, damaged: 0 }
    }

    /// Prints the batches that this piece completes.
    pub fn print(&mut self, file: &Path, piece: &[u8]) -> Result<(), Failure> {
        self.pending.extend_from_slice(piece);
        let mut printed_bytes = 0;
        for view in batches(&self.pending).map_while(Result::ok) {
            let bytes = self.pending.iter().skip(printed_bytes).take(view.header.size_bytes()).copied().collect();
            let batch = Batch { position: self.position + printed_bytes as u64, header: view.header, bytes };
            let line = BatchLine::new(&batch, true);
            self.damaged += usize::from(line.is_damaged());
            let text = if self.json {
                json_line(&Line { file, item: line })?
            } else {
                printable_lines(&line.text()).to_string()
            };
            writeln!(io::stdout(), "{text}").map_err(|error| Failure::output(&error))?;
            printed_bytes += view.header.size_bytes();
        }
        self.pending.drain(..printed_bytes);
        self.position += printed_bytes as u64;
        Ok(())
    }

    pub fn end_segment(&mut self, file: &Path) {
        if self.pending.iter().any(|byte| *byte != 0) {
            // A crash can end a segment inside a batch, which is no damage.
            let is_blank_after_header = self.pending.iter().skip(BatchHeader::LEN).all(|byte| *byte == 0);
            let is_cut = BatchHeader::parse(&self.pending).is_ok() || is_blank_after_header;
            self.damaged += usize::from(!is_cut || super::segment::hides_batch(&self.pending));

            let rest_bytes = self.pending.len();
            crate::progress::note(format!("warning: the last {rest_bytes} B of {} are no whole batch", file.display()));
        }
        self.pending.clear();
        self.position = 0;
    }

    /// Fails if a batch was damaged.
    pub fn finish(self) -> Result<(), Failure> {
        if self.damaged > 0 { Err(Failure::new("there are damaged batches")) } else { Ok(()) }
    }
}
