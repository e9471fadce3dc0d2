//! Columns of named boxes with curves between them, as SVG. It needs no script.

use askama::Template;

use super::{Html, clipped};

const BOX_WIDTH: usize = 250;
const BOX_HEIGHT: usize = 42;
const COLUMN_STEP: usize = 380;
const ROW_STEP: usize = 52;
const HEADING_HEIGHT: usize = 28;
const LABEL_CHARACTERS_MAX: usize = 30;
/// The widths of the curves of the smallest and the largest weight.
const STROKE_MIN: f64 = 1.5;
const STROKE_MAX: f64 = 9.0;

/// One box.
pub(crate) struct Stop {
    pub(crate) label: String,
    pub(crate) note: String,
    pub(crate) href: Option<String>,
}

#[derive(Default)]
pub(crate) struct Flow {
    /// Each has a heading.
    pub(crate) columns: Vec<(&'static str, Vec<Stop>)>,
    curves: Vec<Curve>,
}

struct Curve {
    /// The column on its left, and the rows at its two ends.
    column: usize,
    rows: (usize, usize),
    weight: u64,
    title: String,
}

struct Placed {
    x: usize,
    y: usize,
    title: String,
    label: String,
    note: String,
    href: Option<String>,
}

struct Drawn {
    path: String,
    stroke: String,
    title: String,
}

#[derive(Template)]
#[template(path = "flow.html")]
struct View {
    width: usize,
    height: usize,
    headings: Vec<(usize, &'static str)>,
    boxes: Vec<Placed>,
    curves: Vec<Drawn>,
}

impl Flow {
    /// Joins a box of `column` to one of the next column. A weight of 0 gives the thinnest curve.
    pub(crate) fn join(&mut self, column: usize, rows: (usize, usize), weight: u64, title: String) {
        self.curves.push(Curve { column, rows, weight, title });
    }

    pub(crate) fn html(self) -> Html {
        let top = |row: usize| HEADING_HEIGHT + row * ROW_STEP;
        let heaviest = self.curves.iter().map(|curve| curve.weight).max().unwrap_or(0).max(1);
        let curves = self.curves.iter().map(|curve| {
            let left = curve.column * COLUMN_STEP + BOX_WIDTH;
            let right = (curve.column + 1) * COLUMN_STEP;
            let middle = left.midpoint(right);
            let from = top(curve.rows.0) + BOX_HEIGHT / 2;
            let to = top(curve.rows.1) + BOX_HEIGHT / 2;
            let share = (curve.weight as f64 / heaviest as f64).sqrt();
            Drawn {
                path: format!("M{left} {from}C{middle} {from} {middle} {to} {right} {to}"),
                stroke: format!("{:.1}", STROKE_MIN + share * (STROKE_MAX - STROKE_MIN)),
                title: clipped(&curve.title, 600),
            }
        });

        let mut view = View {
            width: self.columns.len().saturating_sub(1) * COLUMN_STEP + BOX_WIDTH,
            height: top(self.columns.iter().map(|(_, stops)| stops.len()).max().unwrap_or(0)),
            headings: Vec::new(),
            boxes: Vec::new(),
            curves: curves.collect(),
        };
        for (column, (heading, stops)) in self.columns.into_iter().enumerate() {
            let x = column * COLUMN_STEP;
            view.headings.push((x, heading));
            for (row, Stop { label, note, href }) in stops.into_iter().enumerate() {
                let title = clipped(&label, 300);
                view.boxes.push(Placed {
                    x,
                    y: top(row),
                    title,
                    label: clipped(&label, LABEL_CHARACTERS_MAX),
                    note,
                    href,
                });
            }
        }
        Html::of(&view)
    }
}
