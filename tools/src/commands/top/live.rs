//! The live display: its keys and its layout.

use std::{io, iter};

use clap::ValueEnum;

use super::column::{self, Column};
use super::report::Report;
use super::{Arguments, View};
use crate::failure::Failure;
use crate::metrics::{Sample, Sampler};
use crate::watch::{Event, Key, Line, Size, Watch};

/// The views, the heading, the gap below the table, and the status.
const FIXED_LINES: usize = 4;

struct Display<'a> {
    arguments: &'a Arguments,
    view: View,
    sort: Option<&'static Column>,
    first_row: usize,
    page_rows: usize,
    sample: Result<Sample, Failure>,
}

pub(super) fn run(
    arguments: &Arguments,
    sort: Option<&'static Column>,
    mut sampler: Sampler,
    first: Sample,
) -> io::Result<()> {
    let mut display = Display { arguments, view: arguments.view, sort, first_row: 0, page_rows: 0, sample: Ok(first) };
    let fetch = move |view: &View| (*view, sampler.sample(view.definition().query));
    let mut watch = Watch::start(display.view, arguments.interval, fetch)?;
    loop {
        watch.draw(|size| display.lines(size))?;
        match watch.next_event() {
            Event::Quit => return Ok(()),
            Event::Data((view, sample)) if view == display.view => display.sample = sample,
            Event::Data(_) | Event::Resized => {}
            Event::Key(key) => match chosen_view(display.view, key) {
                Some(view) => {
                    let sample = Ok(Sample { nodes: Vec::new() });
                    display = Display { view, sort: None, first_row: 0, sample, ..display };
                    watch.ask(view);
                }
                None => display.press(key),
            },
        }
    }
}

fn chosen_view(current: View, key: Key) -> Option<View> {
    let mut views = View::value_variants().iter().copied();
    let chosen = match key {
        Key::Char('\t') | Key::Right => after(views, &current),
        Key::BackTab | Key::Left => after(views.rev(), &current),
        Key::Char(digit) => views.nth(digit.to_digit(10)?.checked_sub(1)? as usize),
        _ => None,
    };
    chosen.filter(|view| *view != current)
}

/// The next item, or the first one after the last.
fn after<T: PartialEq>(items: impl Iterator<Item = T> + Clone, current: &T) -> Option<T> {
    items.clone().chain(items).skip_while(|item| item != current).nth(1)
}

impl Display<'_> {
    fn press(&mut self, key: Key) {
        let orders = iter::once(None).chain(self.view.definition().columns.iter().map(Some));
        match key {
            Key::Char('>') => self.sort = after(orders, &self.sort).flatten(),
            Key::Char('<') => self.sort = after(orders.rev(), &self.sort).flatten(),
            Key::Down => self.first_row += 1,
            Key::Up => self.first_row = self.first_row.saturating_sub(1),
            Key::PageDown => self.first_row += self.page_rows,
            Key::PageUp => self.first_row = self.first_row.saturating_sub(self.page_rows),
            _ => {}
        }
    }

    fn lines(&mut self, size: Size) -> Vec<Line> {
        let view = self.view.definition();
        let (remarks, rows) = match &self.sample {
            Ok(sample) => {
                let report = Report::new(view, sample, self.arguments, self.sort);
                (report.remarks(), report.rows)
            }
            Err(failure) => (vec![format!("error: {failure}")], Vec::new()),
        };
        let remarks: Vec<_> =
            remarks.iter().flat_map(|remark| wrap(remark, size.width)).take(size.height / 3).collect();
        self.page_rows = size.height.saturating_sub(FIXED_LINES + remarks.len()).min(rows.len());
        self.first_row = self.first_row.min(rows.len() - self.page_rows);
        let page = rows.get(self.first_row..self.first_row + self.page_rows).unwrap_or_default();
        let mut table = column::table(view.columns, page, Some(size.width)).into_iter();

        let mut lines = vec![Line::Plain(self.tabs())];
        lines.extend(table.next().map(Line::Inverted));
        lines.extend(table.chain([String::new()]).chain(remarks).map(Line::Plain));
        lines.resize_with(size.height - 1, || Line::Plain(String::new()));
        lines.push(Line::Inverted(self.status(rows.len())));
        lines
    }

    fn tabs(&self) -> String {
        let tab = |(number, view): (u8, &View)| {
            let name = view.definition().name;
            if *view == self.view { format!("[{number} {name}]") } else { format!(" {number} {name} ") }
        };
        (1..).zip(View::value_variants()).map(tab).collect()
    }

    fn status(&self, rows: usize) -> String {
        let position = match &self.sample {
            Err(_) => "retrying".to_owned(),
            Ok(sample) if !sample.has_rates() => "measuring".to_owned(),
            Ok(_) if rows == 0 => "no rows".to_owned(),
            Ok(_) => format!("rows {}-{} of {rows}", self.first_row + 1, self.first_row + self.page_rows),
        };
        let order = self.sort.map(|column| format!(" by {}", column.heading.to_uppercase())).unwrap_or_default();
        format!("q quit  1-6 view  < > sort  ↑↓ scroll | {position}{order}")
    }
}

fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split(' ') {
        match lines.last_mut().filter(|line| line.chars().count() + word.chars().count() < width) {
            Some(line) => line.extend([" ", word]),
            None => lines.push(word.to_owned()),
        }
    }
    lines
}
