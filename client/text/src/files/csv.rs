//! One record for each row of a spreadsheet's CSV file. The value is a JSON object with the headings as names.

use std::io::{BufRead, Cursor, Read};

use super::rows::{Cells, Dialect, Rows};
use super::{Flaw, Numbered, Options, Record, Written, unreadable};

/// In order of preference. Cells and headings often have commas without quotes, and rarely the other two.
const DELIMITERS: [u8; 3] = *b"\t;,";
/// The part of a file whose rows decide the delimiter.
const SAMPLE_BYTES: u64 = 4 << 20;

/// A pipe's delimiter is judged by the rows that have arrived with the first one.
pub fn records(
    text: impl BufRead,
    is_file: bool,
    options: &Options<'_>,
) -> Result<impl Iterator<Item = Numbered>, Flaw> {
    let (head, rows) = table(text, is_file, options)?;
    Ok(rows.map(move |(number, row)| (number, row.and_then(|cells| record(&head, cells, options)))))
}

/// The rows of a file that has commas and no headings.
pub fn plain_rows(text: &str) -> impl Iterator<Item = Numbered<Vec<String>>> {
    let rows = Rows::new(text.as_bytes(), Dialect { delimiter: b',', skips_spaces: false }, 0);
    rows.map(|(number, row)| (number, row.and_then(cells)))
}

pub struct Head {
    pub headings: Vec<String>,
    delimiter: u8,
}

/// The headings, and the rows below them.
pub fn table(
    mut text: impl BufRead,
    is_file: bool,
    options: &Options<'_>,
) -> Result<(Head, impl Iterator<Item = Numbered<Vec<String>>>), Flaw> {
    let mut sample = Vec::new();
    for _ in 0..=options.skip_lines {
        sample.clear();
        if text.read_until(b'\n', &mut sample).map_err(unreadable)? == 0 {
            break;
        }
    }
    // Excel's way to name the delimiter.
    let named = sample.trim_ascii_end().strip_prefix(b"sep=").and_then(|rest| <[u8; 1]>::try_from(rest).ok());
    if named.is_some() {
        sample.clear();
    }
    let more_bytes = if is_file { SAMPLE_BYTES } else { text.fill_buf().map_err(unreadable)?.len() as u64 };
    if text.by_ref().take(more_bytes).read_to_end(&mut sample).map_err(unreadable)? > 0 && !sample.ends_with(b"\n") {
        text.read_until(b'\n', &mut sample).map_err(unreadable)?;
    }
    let delimiter = options.delimiter.or(named.map(|[byte]| byte)).unwrap_or_else(|| guess_delimiter(&sample));
    let dialect = Dialect { delimiter, skips_spaces: has_spaces_after(delimiter, &sample) };
    let skipped_lines = options.skip_lines as u64 + u64::from(named.is_some());
    check_no_title(&sample, dialect, skipped_lines)?;
    let rows = Rows::new(Cursor::new(sample).chain(text), dialect, skipped_lines);
    let mut rows = rows.map(|(number, row)| (number, row.and_then(cells)));
    let headings = rows.next().map_or(Ok(Vec::new()), |(_, row)| row).and_then(check_headings);
    let headings = headings.map_err(|flaw| flaw.context("the headings"))?;
    Ok((Head { headings, delimiter }, rows))
}

/// The candidate that splits the most rows into as many cells as the first row that it splits at all.
fn guess_delimiter(sample: &[u8]) -> u8 {
    let even_rows = |delimiter: &u8| {
        let rows = Rows::new(sample, Dialect { delimiter: *delimiter, skips_spaces: false }, 0);
        let widths: Vec<usize> = rows.map_while(|(_, row)| Some(row.ok()?.len())).collect();
        let columns = widths.iter().find(|width| **width > 1);
        (widths.first() == columns && columns.is_some(), widths.iter().filter(|width| Some(*width) == columns).count())
    };
    let best = DELIMITERS.into_iter().rev().max_by_key(|it| (even_rows(it).1, even_rows(it).0));
    // A single column stays whole whatever its cells contain, unless they have commas.
    best.filter(|best| even_rows(best).0 || even_rows(best).1 > 1).unwrap_or(b',')
}

/// Whether a space follows each delimiter in the headings.
fn has_spaces_after(delimiter: u8, sample: &[u8]) -> bool {
    let first = sample.split(|byte| *byte == b'\n').find(|line| !line.trim_ascii().is_empty()).unwrap_or_default();
    let unquoted = first.split(|byte| *byte == b'"').step_by(2);
    let mut after = unquoted.flat_map(|part| part.split(|byte| *byte == delimiter).skip(1)).peekable();
    after.peek().is_some() && after.all(|cell| cell.starts_with(b" "))
}

/// A title has one filled cell, above a row with several.
fn check_no_title(sample: &[u8], dialect: Dialect, skipped_lines: u64) -> Result<(), Flaw> {
    let filled = |cells: Cells| cells.iter().filter(|cell| !cell.is_empty()).count();
    let mut rows = Rows::new(sample, dialect, skipped_lines).map_while(|(line, row)| Some((line, filled(row.ok()?))));
    let first = rows.next().filter(|(_, filled)| *filled == 1);
    let Some((line, _)) = first.and_then(|_| rows.take(5).find(|(_, filled)| *filled > 1)) else { return Ok(()) };
    Err(Flaw::new(format!("the first row looks like a title: it has one cell, and line {line} has several")).hint(
        format!("--skip-lines {} takes that line for the headings; a cell with the delimiter needs quotes", line - 1),
    ))
}

fn cells(row: Cells) -> Result<Vec<String>, Flaw> {
    let cells = row.into_iter().map(String::from_utf8).collect::<Result<_, _>>();
    cells.map_err(|_| {
        Flaw::new("it is not UTF-8 text: save the file as UTF-8")
            .hint("a spreadsheet calls that \"CSV UTF-8\"; or convert it: iconv -f WINDOWS-1252 -t UTF-8 FILE")
    })
}

fn check_headings(headings: Vec<String>) -> Result<Vec<String>, Flaw> {
    let mut seen = std::collections::BTreeSet::new();
    match headings.iter().find(|heading| !heading.is_empty() && !seen.insert(*heading)) {
        Some(twice) => Err(Flaw::new(format!("two columns are called `{twice}`"))
            .hint("the first row must name the columns; without --csv, each line is sent as it is")),
        None => Ok(headings),
    }
}

/// The record of one row.
pub fn record(head: &Head, cells: Vec<String>, options: &Options<'_>) -> Result<Record, Flaw> {
    let headings = &head.headings;
    if cells.len() != headings.len() {
        return Err(Flaw::new(format!("it has {} cells, and the first row has {}", cells.len(), headings.len()))
            .hint("a cell that contains the delimiter needs quotes; --delimiter names another delimiter"));
    }
    if let Some((_, cell)) = headings.iter().zip(&cells).find(|(heading, cell)| heading.is_empty() && !cell.is_empty())
    {
        return Err(Flaw::new(format!("`{cell}` is in a column without a heading")).hint("name it in the first row"));
    }
    let fields: Vec<_> = headings.iter().zip(cells).filter(|(heading, _)| !heading.is_empty()).collect();
    let quote = |text: &str| serde_json::Value::from(text).to_string();
    let members: Vec<_> = fields.iter().map(|(name, cell)| format!("{}:{}", quote(name), quote(cell))).collect();
    let key = |cell: &String| if options.encodes_keys { quote(cell) } else { cell.clone() }.into_bytes();
    let keys = fields.iter().map(|(name, cell)| (name.as_str(), Some(key(cell))));
    let record = Record::from_object(format!("{{{}}}", members.join(",")), keys, options)?;
    Ok(Record { written: Written::AsRow { has_semicolons: head.delimiter == b';' }, ..record })
}
