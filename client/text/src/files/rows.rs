//! The rows and cells of CSV (RFC 4180), from the `csv` crate's parser.
//!
//! That parser never fails: it merges all rows between two stray quotes into one cell. So it is driven cell by cell,
//! and each quoted cell is compared with the bytes that it came from.

use std::io::{BufRead, Read};

use csv_core::{ReadFieldResult, Reader, ReaderBuilder};

use super::{Flaw, unreadable};

const QUOTE_HINT: &str = "a cell with a quote is put in quotes, and that quote is written twice: \"\"";

pub(super) type Cells = Vec<Vec<u8>>;

#[derive(Clone, Copy)]
pub(super) struct Dialect {
    pub(super) delimiter: u8,
    /// Spaces after a delimiter are no part of the cell.
    pub(super) skips_spaces: bool,
}

/// The rows that are not blank, each with the number of its first line. A failure ends them.
pub(super) struct Rows<R> {
    text: R,
    dialect: Dialect,
    parser: Reader,
    /// The latest cell as the file has it, with the byte that ends it.
    source: Vec<u8>,
    /// The lines that were read.
    lines: u64,
    has_ended: bool,
}

impl<R: BufRead> Rows<R> {
    pub(super) fn new(text: R, dialect: Dialect, skipped_lines: u64) -> Self {
        let parser = ReaderBuilder::new().delimiter(dialect.delimiter).build();
        Self { text, dialect, parser, source: Vec::new(), lines: skipped_lines, has_ended: false }
    }

    fn peek(&mut self) -> Result<Option<u8>, Flaw> {
        Ok(self.text.fill_buf().map_err(unreadable)?.first().copied())
    }

    /// Goes to the start of the next row, so that its line is known. Returns whether there is one.
    fn skip_line_ends(&mut self) -> Result<bool, Flaw> {
        loop {
            match self.peek()? {
                Some(b'\n') => self.lines += 1,
                Some(b'\r') => {}
                other => return Ok(other.is_some()),
            }
            self.text.consume(1);
        }
    }

    fn read_row(&mut self) -> Result<Cells, Flaw> {
        let mut cells = Cells::new();
        loop {
            // The parser knows a quote only as a cell's first byte.
            let mut spaces = Vec::new();
            while self.dialect.delimiter != b' ' && self.peek()? == Some(b' ') {
                spaces.push(b' ');
                self.text.consume(1);
            }
            let is_quoted = self.peek()? == Some(b'"');
            if is_quoted || self.dialect.skips_spaces && !cells.is_empty() {
                spaces.clear();
            }

            let mut cell = Vec::new();
            let ends_row = self.read_cell(&spaces, &mut cell)?;
            if is_quoted {
                self.check_quotes(&mut cell)?;
            }
            self.lines += line_feeds(&self.source);
            cells.push(cell);
            if ends_row {
                return Ok(cells);
            }
        }
    }

    /// Returns whether the cell is the last of its row.
    fn read_cell(&mut self, spaces: &[u8], cell: &mut Vec<u8>) -> Result<bool, Flaw> {
        let mut text = spaces.chain(&mut self.text);
        let mut output = [0; 256];
        self.source.clear();
        loop {
            let input = text.fill_buf().map_err(unreadable)?;
            self.has_ended = input.is_empty();
            let (result, read, written) = self.parser.read_field(input, &mut output);
            self.source.extend_from_slice(input.split_at(read).0);
            cell.extend_from_slice(output.split_at(written).0);
            text.consume(read);
            match result {
                ReadFieldResult::InputEmpty | ReadFieldResult::OutputFull => {}
                ReadFieldResult::Field { record_end } => return Ok(record_end),
                ReadFieldResult::End => return Ok(true),
            }
        }
    }

    /// Only spaces may follow the closing quote. They are removed from the cell.
    fn check_quotes(&self, cell: &mut Vec<u8>) -> Result<(), Flaw> {
        let end = self.source.len() - usize::from(!self.has_ended);
        let after_opening = self.source.get(1..end).unwrap_or_default();
        let escaped = cell.iter().flat_map(|byte| std::iter::repeat_n(byte, if *byte == b'"' { 2 } else { 1 }));
        let inner_bytes = after_opening.iter().zip(escaped).take_while(|(found, expected)| found == expected).count();

        let (inner, rest) = after_opening.split_at(inner_bytes);
        let Some(after_closing) = rest.strip_prefix(b"\"") else {
            return Err(Flaw::new("a quote is never closed").hint(QUOTE_HINT));
        };
        if after_closing.iter().any(|byte| *byte != b' ') {
            let line = self.lines + line_feeds(inner) + 1;
            return Err(Flaw::new(format!("text follows a closing quote in line {line}")).hint(QUOTE_HINT));
        }
        cell.truncate(cell.len() - after_closing.len());
        Ok(())
    }
}

fn line_feeds(bytes: &[u8]) -> u64 {
    bytes.iter().filter(|byte| **byte == b'\n').count() as u64
}

impl<R: BufRead> Iterator for Rows<R> {
    type Item = (u64, Result<Cells, Flaw>);

    fn next(&mut self) -> Option<Self::Item> {
        while !self.has_ended {
            let has_row = self.skip_line_ends();
            let number = self.lines + 1;
            let row = match has_row {
                Ok(true) => self.read_row(),
                Ok(false) => break,
                Err(flaw) => Err(flaw),
            };
            self.has_ended |= row.is_err();
            if !row.as_ref().is_ok_and(|cells| cells.iter().all(|cell| cell.trim_ascii().is_empty())) {
                return Some((number, row));
            }
        }
        self.has_ended = true;
        None
    }
}
