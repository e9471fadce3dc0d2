//! One record for each row of a spreadsheet's CSV file. The value is a JSON object with the headings as names.

use std::io::{BufRead, Cursor, Read};

use csv::{ByteRecord, ReaderBuilder};

use super::Arguments;
use super::input::{Numbered, unreadable};
use super::record::Record;
use crate::failure::Failure;

/// Appended to the input. The parser accepts a quote that is never closed, and this then ends up inside a cell.
const END: &[u8] = b"\n\0";

pub(super) fn records(
    mut text: impl BufRead,
    arguments: &Arguments,
) -> Result<impl Iterator<Item = Numbered>, Failure> {
    let mut first = Vec::new();
    text.read_until(b'\n', &mut first).map_err(unreadable)?;
    // Excel's way to name the delimiter.
    let named = first.trim_ascii_end().strip_prefix(b"sep=").and_then(|rest| <[u8; 1]>::try_from(rest).ok());
    let delimiter = arguments.delimiter.or(named.map(|[byte]| byte)).unwrap_or_else(|| guess_delimiter(&first));
    if named.is_some() {
        first.clear();
    }
    let mut reader = ReaderBuilder::new();
    let reader = reader.delimiter(delimiter).has_headers(false).flexible(true);
    let rows = reader.from_reader(Cursor::new(first).chain(text).chain(END)).into_byte_records();
    let rows = (1..).zip(rows.map(|row| cells(&row.map_err(|error| unreadable(error.into()))?)));
    let mut rows = rows.filter(|(_, row)| !row.as_ref().is_ok_and(|cells| cells.iter().all(String::is_empty)));
    let headings = rows.next().map_or(Ok(Vec::new()), |(_, row)| row).and_then(check_headings);
    let headings = headings.map_err(|failure| failure.context("the headings"))?;
    Ok(rows.map(move |(number, row)| (number, row.and_then(|cells| record(&headings, cells, arguments)))))
}

/// The most frequent candidate outside quotes. A tie goes to the comma.
fn guess_delimiter(line: &[u8]) -> u8 {
    let unquoted = || line.split(|byte| *byte == b'"').step_by(2).flatten();
    let count = |candidate: &u8| unquoted().filter(|byte| *byte == candidate).count();
    [b'\t', b';', b','].into_iter().max_by_key(count).unwrap_or(b',')
}

fn cells(row: &ByteRecord) -> Result<Vec<String>, Failure> {
    if row.as_slice() == b"\0" {
        return Ok(Vec::new());
    }
    if row.as_slice().ends_with(END) {
        return Err(Failure::new("a quote is never closed").hint("a quote inside a cell is written twice: \"\""));
    }
    let cells = row.iter().map(|cell| String::from_utf8(cell.to_vec())).collect::<Result<_, _>>();
    cells.map_err(|_| {
        Failure::new("the text is neither UTF-8 nor UTF-16")
            .hint("save it as \"CSV UTF-8\", or convert it: iconv -f WINDOWS-1252 -t UTF-8 FILE")
    })
}

fn check_headings(headings: Vec<String>) -> Result<Vec<String>, Failure> {
    let mut seen = std::collections::BTreeSet::new();
    match headings.iter().find(|heading| !heading.is_empty() && !seen.insert(*heading)) {
        Some(twice) => Err(Failure::new(format!("two columns are called `{twice}`"))
            .hint("the first row must name the columns; without --csv, each line is sent as it is")),
        None => Ok(headings),
    }
}

fn record(headings: &[String], cells: Vec<String>, arguments: &Arguments) -> Result<Record, Failure> {
    if cells.len() != headings.len() {
        return Err(Failure::new(format!("it has {} cells, and the first row has {}", cells.len(), headings.len()))
            .hint("a cell that contains the delimiter needs quotes; --delimiter names another delimiter"));
    }
    if let Some((_, cell)) = headings.iter().zip(&cells).find(|(heading, cell)| heading.is_empty() && !cell.is_empty())
    {
        return Err(Failure::new(format!("`{cell}` is in a column without a heading")).hint("name it in the first row"));
    }
    let fields: Vec<_> = headings.iter().zip(cells).filter(|(heading, _)| !heading.is_empty()).collect();
    let quote = |text: &str| serde_json::Value::from(text).to_string();
    let members: Vec<_> = fields.iter().map(|(name, cell)| format!("{}:{}", quote(name), quote(cell))).collect();
    let keys = fields.iter().map(|(name, cell)| (name.as_str(), Some(cell.as_bytes().to_vec())));
    Record::from_object(format!("{{{}}}", members.join(",")), keys, arguments)
}
