//! Columns: their units, their order, and their layout in a window.

use std::iter;

use serde_json::Value;

use super::report::sort_descending;
use crate::escape::printable;
use crate::output::bytes;

const GAP: &str = "  ";
/// Names are not shortened below this width.
const NAME_WIDTH_MIN: usize = 16;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Unit {
    /// Text or an id.
    Name,
    Number,
    Bytes,
    Seconds,
    Ratio,
}

impl Unit {
    pub(super) fn format(self, figure: f64) -> String {
        match self {
            Self::Number if figure.abs() < 10.0 && figure.fract() != 0.0 => format!("{figure:.1}"),
            Self::Name | Self::Number => format!("{figure:.0}"),
            Self::Bytes => format!("{}{}", if figure <= -1.0 { "-" } else { "" }, bytes(figure.abs() as u64)),
            Self::Seconds => duration(figure),
            Self::Ratio => format!("{:.0}%", figure * 100.0),
        }
    }
}

fn duration(seconds: f64) -> String {
    let units = [(86_400.0, "d"), (3600.0, "h"), (60.0, "min"), (1.0, "s"), (1e-3, "ms"), (1e-6, "µs")];
    let unit = units.into_iter().find(|(size, _)| seconds >= *size);
    unit.map_or_else(|| "0".to_owned(), |(size, name)| format!("{} {name}", Unit::Number.format(seconds / size)))
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Column {
    pub(super) heading: &'static str,
    /// The field of a row in JSON.
    pub(super) field: &'static str,
    unit: Unit,
}

impl Column {
    pub(super) const fn new(heading: &'static str, field: &'static str, unit: Unit) -> Self {
        Self { heading, field, unit }
    }

    /// Names ascend and figures descend.
    pub(super) fn sort(&self, rows: &mut [Value]) {
        if self.unit == Unit::Name {
            rows.sort_by_cached_key(|row| (self.value(row).is_null(), self.value(row).as_i64(), self.cell(row)));
        } else {
            sort_descending(rows, |row| self.value(row).as_f64());
        }
    }

    fn value<'a>(&self, row: &'a Value) -> &'a Value {
        row.get(self.field).expect("each column is a field of its view's rows")
    }

    fn cell(&self, row: &Value) -> String {
        match self.value(row) {
            Value::String(text) if !text.is_empty() => printable(text),
            value => value.as_f64().map_or_else(|| "-".to_owned(), |figure| self.unit.format(figure)),
        }
    }
}

/// The heading and the rows. To fit a window's width, long names are shortened, and then the last columns are omitted.
pub(super) fn table(columns: &[Column], rows: &[Value], window: Option<usize>) -> Vec<String> {
    let cells = |column: &Column| -> Vec<String> {
        iter::once(column.heading.to_uppercase()).chain(rows.iter().map(|row| column.cell(row))).collect()
    };
    let cells: Vec<_> = columns.iter().map(cells).collect();
    let mut widths: Vec<_> =
        cells.iter().map(|cells| cells.iter().map(|cell| cell.chars().count()).max().unwrap_or(0)).collect();
    if let Some(window) = window {
        fit(&mut widths, window);
    }
    let mut lines = vec![String::new(); rows.len() + 1];
    for ((column, cells), width) in columns.iter().zip(&cells).zip(widths) {
        for (line, cell) in lines.iter_mut().zip(cells) {
            let cell = shorten(cell, width);
            let padding = " ".repeat(width - cell.chars().count());
            line.extend(if column.unit == Unit::Name { [&cell, &padding, GAP] } else { [&padding, &cell, GAP] });
        }
    }
    lines.iter().map(|line| line.trim_end().to_owned()).collect()
}

fn fit(widths: &mut Vec<usize>, window: usize) {
    let overflows = |widths: &[usize]| widths.iter().map(|width| width + GAP.len()).sum::<usize>() > window + GAP.len();
    while widths.len() > 1 && overflows(widths) {
        match widths.iter_mut().max().filter(|widest| **widest > NAME_WIDTH_MIN) {
            Some(widest) => *widest -= 1,
            None => widths.truncate(widths.len() - 1),
        }
    }
}

/// Cuts out the middle, because names and paths often differ only at one end.
fn shorten(text: &str, width: usize) -> String {
    let excess = text.chars().count().saturating_sub(width);
    if excess == 0 {
        return text.to_owned();
    }
    text.chars().take(width / 2).chain(['…']).chain(text.chars().skip(width / 2 + excess + 1)).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{Column, Unit, table};

    #[test]
    fn a_narrow_window_shortens_names_and_then_omits_columns() {
        let columns = [
            Column::new("dir", "a", Unit::Name),
            Column::new("p99", "b", Unit::Seconds),
            Column::new("growth", "c", Unit::Bytes),
        ];
        let rows = [json!({"a": "/var/lib/thalweg/drive-1", "b": 0.0025, "c": -2048})];
        let row = |window| table(&columns, &rows, window).pop().unwrap_or_default();
        assert_eq!(row(None), "/var/lib/thalweg/drive-1  2.5 ms  -2.0 KiB");
        assert_eq!(row(Some(34)), "/var/lib…drive-1  2.5 ms  -2.0 KiB");
        assert_eq!(row(Some(33)), "/var/lib…drive-1  2.5 ms");
    }
}
