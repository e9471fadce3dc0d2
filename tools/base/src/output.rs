//! Command output on stdout: text, or one JSON document per command.

use std::io::{self, Write};

use serde::Serialize;
pub use thalweg_text::units::{bytes, commas, count};

use crate::escape::{printable, printable_json, printable_lines};
use crate::failure::Failure;
use crate::progress;

#[derive(Debug, Clone, Copy)]
pub struct Output {
    pub json: bool,
}

impl Output {
    /// One result, as JSON or as the text that `text` makes of it.
    pub fn emit<T: Serialize>(self, value: &T, text: impl FnOnce(&T) -> String) -> Result<(), Failure> {
        let text = if self.json {
            printable_json(&serde_json::to_string_pretty(value).map_err(unencodable)?)
        } else {
            printable_lines(&text(value))
        };
        write_stdout(text.trim_end_matches('\n'))
    }

    /// One of several results: a line of JSON, or the text and an empty line.
    pub fn emit_next<T: Serialize>(self, value: &T, text: impl FnOnce(&T) -> String) -> Result<(), Failure> {
        if self.json {
            write_stdout(&json_line(value)?)
        } else {
            write_stdout(&format!("{}\n", printable_lines(&text(value)).trim_end_matches('\n')))
        }
    }
}

pub fn json_line(value: &impl Serialize) -> Result<String, Failure> {
    serde_json::to_string(value).map(|json| printable_json(&json)).map_err(unencodable)
}

fn unencodable(error: serde_json::Error) -> Failure {
    Failure::new(format!("cannot write JSON: {error}"))
}

fn write_stdout(text: &str) -> Result<(), Failure> {
    progress::finish();
    let mut stdout = io::stdout().lock();
    let written =
        if text.is_empty() { Ok(()) } else { stdout.write_all(text.as_bytes()).and_then(|()| stdout.write_all(b"\n")) };
    written.and_then(|()| stdout.flush()).map_err(|error| Failure::output(&error))
}

/// Columns under a heading, each as wide as its widest cell.
#[derive(Debug)]
pub struct Table {
    rows: Vec<Vec<String>>,
}

impl Table {
    pub fn new<const N: usize>(heading: [&str; N]) -> Self {
        Self::with_headings(heading.map(str::to_uppercase))
    }

    pub fn with_headings(headings: impl IntoIterator<Item = String>) -> Self {
        Self { rows: vec![headings.into_iter().collect()] }
    }

    /// Control characters are escaped, because clients choose many of the names.
    pub fn row(&mut self, cells: impl IntoIterator<Item = String>) {
        self.rows.push(cells.into_iter().map(|cell| printable(&cell)).collect());
    }

    pub fn render(&self) -> String {
        let columns = self.rows.iter().map(Vec::len).max().unwrap_or(0);
        let widths: Vec<usize> = (0..columns)
            .map(|column| {
                self.rows.iter().filter_map(|row| row.get(column)).map(|cell| cell.chars().count()).max().unwrap_or(0)
            })
            .collect();
        let mut text = String::new();
        for row in &self.rows {
            let cells: Vec<String> = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}")).collect();
            text.push_str(cells.join("  ").trim_end());
            text.push('\n');
        }
        text
    }
}

/// A number that may be unknown, for a table.
pub fn or_dash<T: ToString>(value: Option<T>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

#[cfg(test)]
mod tests {
    use super::Table;

    #[test]
    fn tables_align_and_leave_no_trailing_blanks() {
        let mut table = Table::new(["name", "n"]);
        table.row(["orders".to_owned(), "12".to_owned()]);
        table.row(["p".to_owned(), String::new()]);
        assert_eq!(table.render(), "NAME    N\norders  12\np\n");
    }
}
