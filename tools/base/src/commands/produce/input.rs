//! The source of records: arguments, a file or stdin.

use std::cell::Cell;
use std::fs::File;
use std::io::{self, IsTerminal, Read, Seek, SeekFrom};
use std::os::fd::AsFd;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Once;

use thalweg_text::files::key_order::KeyOrder;
use thalweg_text::files::unicode::{self, Content};
use thalweg_text::files::{Options, Record, csv, json};

use super::intake::Gate;
use super::schemas::Schemas;
use super::{Arguments, lines, record};
use crate::failure::Failure;
use crate::{files, progress};

/// No broker takes a record this large. A line or a quote without an end must not fill the memory.
const RECORD_SIZE_MAX_BYTES: u64 = 1 << 30;

/// A record or the reason why there is none, with the number of its line, row or argument.
pub(super) type Numbered = (u64, Result<Record, Failure>);

type Records<'a> = Box<dyn Iterator<Item = Numbered> + 'a>;

pub(super) struct Input<'a> {
    arguments: &'a Arguments,
    schemas: &'a Schemas,
    options: Options<'a>,
    /// `None` for arguments.
    file: Option<File>,
    name: PathBuf,
    /// The start and the size of a regular file.
    extent: Option<(u64, u64)>,
}

impl<'a> Input<'a> {
    pub(super) fn open(arguments: &'a Arguments, schemas: &'a Schemas) -> Result<Self, Failure> {
        let options = arguments.file_options();
        if !arguments.values.is_empty() {
            return Ok(Self { arguments, schemas, options, file: None, name: PathBuf::new(), extent: None });
        }
        let (name, file) = match arguments.named_file() {
            Some(path) => (path.to_owned(), File::open(path)),
            None => ("stdin".into(), io::stdin().as_fd().try_clone_to_owned().map(File::from)),
        };
        let mut file = file.map_err(|error| files::unreadable(&name, &error))?;
        let metadata = file.metadata().ok();
        if metadata.as_ref().is_some_and(|it| it.is_dir()) {
            return Err(files::unreadable(&name, &io::ErrorKind::IsADirectory.into()));
        }
        let size_bytes = metadata.filter(|it| it.is_file() && it.len() > 0).map(|it| it.len());
        let extent = file.stream_position().ok().zip(size_bytes);
        Ok(Self { arguments, schemas, options, file: Some(file), name, extent })
    }

    pub(super) fn is_terminal(&self) -> bool {
        self.file.as_ref().is_some_and(File::is_terminal)
    }

    pub(super) fn size_bytes(&self) -> Option<u64> {
        self.extent.map(|(_, size_bytes)| size_bytes)
    }

    /// Whether [`records`](Self::records) may be called twice.
    pub(super) fn is_repeatable(&self) -> bool {
        self.file.is_none() || self.extent.is_some()
    }

    /// The records from the start. Each has passed the gate unless `--skip` leaves it out, and a failure names its place.
    pub(super) fn records(&self, gate: &Gate) -> Result<impl Iterator<Item = Result<Record, Failure>>, Failure> {
        let unread_bytes = Rc::new(Cell::new(RECORD_SIZE_MAX_BYTES));
        let (records, place): (Records<'_>, _) = match &self.file {
            None => {
                let record = |value: &String| record::from_text(value.clone().into_bytes(), self.arguments);
                (Box::new((1..).zip(self.arguments.values.iter().map(record))), "value".to_owned())
            }
            Some(file) => {
                let records = self.read(Bounded { file, unread_bytes: Rc::clone(&unread_bytes) });
                let name = self.name.display();
                let unit = if self.arguments.csv { "row" } else { "line" };
                (records.map_err(|failure| failure.context(&name))?, format!("{name}: {unit}"))
            }
        };
        let mut order = KeyOrder::default();
        Ok(records.zip(1..).map(move |((number, record), count)| {
            unread_bytes.set(RECORD_SIZE_MAX_BYTES);
            let record = record.and_then(|record| self.schemas.encode(record, self.arguments));
            let record = if count > self.arguments.skip {
                record.and_then(|record| gate.admit(record, &mut order))
            } else {
                record.inspect(|record| gate.skip(record, &mut order))
            };
            record.map_err(|failure| failure.context(format_args!("{place} {number}")))
        }))
    }

    fn read<'f>(&'f self, mut input: Bounded<'f>) -> Result<Records<'f>, Failure> {
        let arguments = self.arguments;
        if let Some((start, _)) = self.extent {
            input.file.seek(SeekFrom::Start(start)).map_err(unreadable)?;
        }
        if arguments.whole {
            let mut bytes = Vec::new();
            input.read_to_end(&mut bytes).map_err(unreadable)?;
            return Ok(Box::new(std::iter::once((1, record::from_text(bytes, arguments)))));
        }
        let is_structured = arguments.csv || arguments.json_lines || arguments.json_values;
        let text = match (arguments.raw, is_structured || arguments.named_file().is_some()) {
            (true, _) => unicode::buffered(input),
            (false, true) => unicode::decode(input, Content::Text).map_err(unreadable)?,
            (false, false) => unicode::decode(input, Content::AnyBytes(warn_of_binary)).map_err(unreadable)?,
        };
        let completed = |(number, read): thalweg_text::files::Numbered| {
            (number, read.map(|record| record::from_file(record, arguments)).map_err(Failure::from))
        };
        Ok(if arguments.csv {
            Box::new(csv::records(text, self.is_repeatable(), &self.options)?.map(completed))
        } else if arguments.json_lines || arguments.json_values {
            Box::new(json::records(text, &self.options).map(completed))
        } else {
            Box::new(lines::records(text, arguments))
        })
    }
}

pub(super) fn unreadable(error: io::Error) -> Failure {
    thalweg_text::files::unreadable(error).into()
}

fn warn_of_binary(reason: &str) {
    // Stdin is read twice if it is a file.
    static WARNING: Once = Once::new();
    WARNING.call_once(|| progress::note(format!("warning: stdin is sent as it is, but {reason}")));
}

/// Fails when one record has taken too many bytes.
struct Bounded<'a> {
    file: &'a File,
    unread_bytes: Rc<Cell<u64>>,
}

impl Read for Bounded<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let size = self.file.read(buffer)?;
        let unread = self.unread_bytes.get().checked_sub(size as u64);
        self.unread_bytes.set(unread.ok_or_else(|| io::Error::other("a record is longer than 1 GiB"))?);
        Ok(size)
    }
}
