//! Splits CSV (RFC 4180) into rows and cells. The `csv` crate accepts text after a closing quote, and so merges all
//! rows between two stray quotes into one cell.

use std::io::BufRead;

use super::{Flaw, unreadable};

pub(super) type Cells = Vec<Vec<u8>>;

#[derive(Clone, Copy)]
pub(super) struct Dialect {
    pub(super) delimiter: u8,
    /// Spaces after a delimiter are no part of the cell.
    pub(super) skips_spaces: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// Nothing but spaces so far.
    Start,
    Plain,
    Quoted,
    /// After a quote inside quotes: the closing one, or the first of two.
    AfterQuote,
    /// After the closing quote and a space.
    Closed,
}

/// The rows that are not blank, each with the number of its first line. A failure ends them.
pub(super) struct Rows<R> {
    text: R,
    dialect: Dialect,
    /// The lines that were read.
    lines: u64,
    has_ended: bool,
}

impl<R: BufRead> Rows<R> {
    pub(super) const fn new(text: R, dialect: Dialect, skipped_lines: u64) -> Self {
        Self { text, dialect, lines: skipped_lines, has_ended: false }
    }

    fn next_byte(&mut self) -> Result<Option<u8>, Flaw> {
        let byte = self.text.fill_buf().map_err(unreadable)?.first().copied();
        self.text.consume(usize::from(byte.is_some()));
        self.lines += u64::from(byte == Some(b'\n'));
        Ok(byte)
    }

    fn read_row(&mut self) -> Result<Cells, Flaw> {
        const QUOTE_HINT: &str = "a cell with a quote is put in quotes, and that quote is written twice: \"\"";
        let (mut cells, mut cell, mut state) = (Cells::new(), Vec::new(), State::Start);
        loop {
            let byte = self.next_byte()?;
            state = match (state, byte) {
                (State::Quoted, None) => return Err(Flaw::new("a quote is never closed").hint(QUOTE_HINT)),
                (State::Quoted, Some(b'"')) => State::AfterQuote,
                (State::Quoted, Some(byte)) | (State::AfterQuote, Some(byte @ b'"')) => {
                    cell.push(byte);
                    State::Quoted
                }
                // The line feed after a carriage return makes a blank row.
                (_, None | Some(b'\n' | b'\r')) => {
                    self.has_ended = byte.is_none();
                    cells.push(cell);
                    return Ok(cells);
                }
                (_, Some(byte)) if byte == self.dialect.delimiter => {
                    cells.push(std::mem::take(&mut cell));
                    State::Start
                }
                (State::AfterQuote | State::Closed, Some(b' ')) => State::Closed,
                (State::AfterQuote | State::Closed, Some(_)) => {
                    let problem = format!("text follows a closing quote in line {}", self.lines + 1);
                    return Err(Flaw::new(problem).hint(QUOTE_HINT));
                }
                (State::Start, Some(b'"')) => {
                    cell.clear();
                    State::Quoted
                }
                (State::Start, Some(b' ')) if self.dialect.skips_spaces && !cells.is_empty() => State::Start,
                (_, Some(byte)) => {
                    cell.push(byte);
                    if byte == b' ' { state } else { State::Plain }
                }
            };
        }
    }
}

impl<R: BufRead> Iterator for Rows<R> {
    type Item = (u64, Result<Cells, Flaw>);

    fn next(&mut self) -> Option<Self::Item> {
        while !self.has_ended {
            let (number, row) = (self.lines + 1, self.read_row());
            self.has_ended |= row.is_err();
            if !row.as_ref().is_ok_and(|cells| cells.iter().all(|cell| cell.trim_ascii().is_empty())) {
                return Some((number, row));
            }
        }
        None
    }
}
