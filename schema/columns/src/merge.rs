//! Joins files of one layout, and leaves rows out. It copies columns, and so needs to know no type.

use bytes::Bytes;
use parquet::column::reader::get_typed_column_reader;
use parquet::column::writer::{ColumnCloseResult, ColumnWriter, ColumnWriterImpl};
use parquet::data_type::DataType;
use parquet::file::metadata::RowGroupMetaData;
use parquet::file::reader::{FileReader as _, SerializedFileReader};
use parquet::file::writer::SerializedFileWriter;

use crate::writer::properties;
use crate::{Error, Result};

/// A row group of this size is copied without decoding, if it loses no row.
const SPLICED: Size = Size { bytes: 2 << 20, rows: 100_000 };
/// Smaller ones are joined until they have this size.
const JOINED: Size = Size { bytes: 16 << 20, rows: 500_000 };
const ROWS_PER_READ: usize = 8192;

pub struct MergeInput<'a> {
    pub file: Bytes,
    /// The positions of the rows to leave out, ascending.
    pub dead: &'a [u32],
}

/// Either measure can reach it. The bytes are encoded, and not compressed.
#[derive(Clone, Copy)]
struct Size {
    bytes: i64,
    rows: i64,
}

/// A row group of an input.
struct Part<'a> {
    file: &'a Bytes,
    reader: &'a SerializedFileReader<Bytes>,
    index: usize,
    first_row: u32,
    dead: &'a [u32],
}

/// The rows keep their order.
pub fn merge(inputs: &[MergeInput<'_>]) -> Result<Vec<u8>> {
    let readers = inputs.iter().map(|input| SerializedFileReader::new(input.file.clone()));
    let readers: Vec<_> = readers.collect::<std::result::Result<_, _>>()?;
    let mut schemas = readers.iter().map(|reader| reader.metadata().file_metadata().schema_descr().root_schema_ptr());
    let schema = schemas.next().filter(|first| schemas.all(|other| other == *first)).ok_or(Error::OtherColumns)?;

    let mut out = SerializedFileWriter::new(Vec::new(), schema, properties())?;
    let mut pending = Vec::new();
    for part in inputs.iter().zip(&readers).flat_map(|(input, reader)| parts_of(input, reader)) {
        if part.dead.is_empty() && SPLICED.is_reached_by(std::slice::from_ref(&part)) {
            join(&mut out, std::mem::take(&mut pending))?;
            splice(&mut out, &part)?;
        } else if part.dead.len() < part.rows() as usize {
            pending.push(part);
        }
        if JOINED.is_reached_by(&pending) {
            join(&mut out, std::mem::take(&mut pending))?;
        }
    }
    join(&mut out, pending)?;
    Ok(out.into_inner()?)
}

fn parts_of<'a>(input: &'a MergeInput<'a>, reader: &'a SerializedFileReader<Bytes>) -> impl Iterator<Item = Part<'a>> {
    let mut first_row = 0;
    let mut rest = input.dead;
    (0..reader.num_row_groups()).map(move |index| {
        let mut part = Part { file: &input.file, reader, index, first_row, dead: &[] };
        first_row += part.rows();
        (part.dead, rest) = rest.split_at(rest.partition_point(|position| *position < first_row));
        part
    })
}

impl Part<'_> {
    fn group(&self) -> &RowGroupMetaData {
        self.reader.metadata().row_group(self.index)
    }

    fn rows(&self) -> u32 {
        u32::try_from(self.group().num_rows()).expect("a file has a limit on its rows")
    }
}

impl Size {
    fn is_reached_by(self, parts: &[Part<'_>]) -> bool {
        let groups = || parts.iter().map(Part::group);
        groups().map(RowGroupMetaData::total_byte_size).sum::<i64>() >= self.bytes
            || groups().map(RowGroupMetaData::num_rows).sum::<i64>() >= self.rows
    }
}

fn splice(out: &mut SerializedFileWriter<Vec<u8>>, part: &Part<'_>) -> Result<()> {
    let mut group = out.next_row_group()?;
    for column in part.group().columns() {
        let chunk = ColumnCloseResult {
            bytes_written: column.compressed_size().unsigned_abs(),
            rows_written: part.rows().into(),
            metadata: column.clone(),
            bloom_filter: None,
            column_index: None,
            offset_index: None,
        };
        group.append_column(part.file, chunk)?;
    }
    group.close()?;
    Ok(())
}

fn join(out: &mut SerializedFileWriter<Vec<u8>>, parts: Vec<Part<'_>>) -> Result<()> {
    if parts.is_empty() {
        return Ok(());
    }

    let mut group = out.next_row_group()?;
    let mut index = 0;
    while let Some(mut column) = group.next_column()? {
        for part in &parts {
            match column.untyped() {
                ColumnWriter::BoolColumnWriter(to) => copy(part, index, to),
                ColumnWriter::Int32ColumnWriter(to) => copy(part, index, to),
                ColumnWriter::Int64ColumnWriter(to) => copy(part, index, to),
                ColumnWriter::FloatColumnWriter(to) => copy(part, index, to),
                ColumnWriter::DoubleColumnWriter(to) => copy(part, index, to),
                ColumnWriter::ByteArrayColumnWriter(to) => copy(part, index, to),
                ColumnWriter::FixedLenByteArrayColumnWriter(to) => copy(part, index, to),
                ColumnWriter::Int96ColumnWriter(_) => Err(Error::OtherColumns),
            }?;
        }
        column.close()?;
        index += 1;
    }
    group.close()?;
    Ok(())
}

fn copy<T: DataType>(part: &Part<'_>, column: usize, to: &mut ColumnWriterImpl<'_, T>) -> Result<()> {
    let mut from = get_typed_column_reader::<T>(part.reader.get_row_group(part.index)?.get_column_reader(column)?);
    let present = to.get_descriptor().max_def_level();
    let mut rows = Rows { next: part.first_row, dead: part.dead, is_kept: true };
    loop {
        let (mut definitions, mut repetitions, mut values) = (Vec::new(), Vec::new(), Vec::new());
        from.read_records(ROWS_PER_READ, Some(&mut definitions), Some(&mut repetitions), &mut values)?;
        if definitions.is_empty() {
            break;
        }

        // A column outside all lists has no repetitions.
        repetitions.resize(definitions.len(), 0);
        let kept: Vec<bool> = repetitions.iter().map(|repetition| rows.keeps(*repetition)).collect();
        let of_values = definitions.iter().zip(&kept).filter(|(definition, _)| **definition == present);
        retain(&mut values, of_values.map(|(_, is_kept)| *is_kept));
        retain(&mut definitions, kept.iter().copied());
        retain(&mut repetitions, kept.iter().copied());
        to.write_batch(&values, Some(&definitions), Some(&repetitions))?;
    }
    assert_eq!(rows.next, part.first_row + part.rows(), "a column has all rows of its group");
    Ok(())
}

/// Follows the rows through a column's levels.
struct Rows<'a> {
    next: u32,
    dead: &'a [u32],
    is_kept: bool,
}

impl Rows<'_> {
    fn keeps(&mut self, repetition: i16) -> bool {
        if repetition == 0 {
            self.is_kept = self.dead.first() != Some(&self.next);
            self.dead = self.dead.split_at(usize::from(!self.is_kept)).1;
            self.next += 1;
        }
        self.is_kept
    }
}

fn retain<T>(items: &mut Vec<T>, mut kept: impl Iterator<Item = bool>) {
    items.retain(|_| kept.next().expect("each item has a level"));
}
