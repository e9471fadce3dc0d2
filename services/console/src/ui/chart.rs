//! A line chart over time, as SVG. A script adds the values under the pointer.

use std::fmt::Write as _;

use askama::Template;

use super::{Html, format};

/// The size of the drawing, which the stylesheet stretches.
const WIDTH: f64 = 600.0;
const HEIGHT: f64 = 100.0;
/// The axis covers the shortest of these, in minutes, that holds all points.
const SPANS: [i64; 4] = [2, 10, 30, 60];

#[derive(Clone, Copy)]
pub(crate) enum Unit {
    BytesPerSecond,
    PerSecond,
    Seconds,
    Records,
}

pub(crate) struct Line {
    pub(crate) label: &'static str,
    /// One for each of the chart's times. A gap is unknown, which is not zero.
    pub(crate) values: Vec<Option<f64>>,
}

pub(crate) struct Chart<'a> {
    pub(crate) title: &'static str,
    pub(crate) unit: Unit,
    pub(crate) times_ms: &'a [i64],
    pub(crate) lines: Vec<Line>,
    /// Stands there while no value is known.
    pub(crate) empty: &'static str,
}

struct Drawn {
    label: &'static str,
    latest: String,
    line: String,
    area: String,
}

#[derive(Template)]
#[template(path = "chart.html")]
struct View {
    title: &'static str,
    lines: Vec<Drawn>,
    /// The labels of the top, the middle and the bottom.
    scale: [String; 3],
    minutes: i64,
    /// For the script, with `;` and `|` between them: each time's position from 0 to 1, its label, and its values.
    points: String,
    empty: Option<&'static str>,
}

impl Unit {
    fn text(self, value: f64) -> String {
        match self {
            Self::BytesPerSecond => format!("{}/s", format::bytes(value as u64).replace(".0 ", " ")),
            Self::PerSecond => format!("{}/s", format::amount(value)),
            Self::Seconds => format::duration(value),
            Self::Records => format::amount(value),
        }
    }

    /// A round number that is not below `value`, and whose half is round too.
    fn ceiling(self, value: f64) -> f64 {
        let (value, unit) = match self {
            Self::BytesPerSecond => (value.max(1024.0), 1024_f64.powf(value.max(1024.0).log(1024.0).floor())),
            Self::Seconds => (value.max(0.001), 1.0),
            Self::PerSecond | Self::Records => (value.max(10.0), 1.0),
        };
        let decade = unit * 10_f64.powf((value / unit).log10().floor());
        [1.0, 2.0, 4.0, 6.0, 8.0]
            .into_iter()
            .map(|step| step * decade)
            .find(|top| *top >= value)
            .unwrap_or(10.0 * decade)
    }
}

impl Chart<'_> {
    pub(crate) fn html(&self) -> Html {
        let (first, last) = (self.times_ms.first().copied().unwrap_or(0), self.times_ms.last().copied().unwrap_or(0));
        let minutes = SPANS.into_iter().find(|minutes| last - first <= minutes * 60_000).unwrap_or(60);
        let places: Vec<f64> =
            self.times_ms.iter().map(|at| (1.0 - (last - at) as f64 / (minutes * 60_000) as f64).max(0.0)).collect();
        let highest = self.lines.iter().flat_map(|line| line.values.iter().flatten().copied()).reduce(f64::max);
        let top = self.unit.ceiling(highest.unwrap_or(0.0));
        let text =
            |value: Option<&Option<f64>>| value.copied().flatten().map_or("–".to_owned(), |it| self.unit.text(it));
        let points = self.times_ms.iter().zip(&places).enumerate().map(|(index, (at, place))| {
            let values: Vec<_> = self.lines.iter().map(|line| text(line.values.get(index))).collect();
            format!("{place:.4}|{}|{}", format::time(*at).get(11..19).unwrap_or_default(), values.join("|"))
        });
        let drawn = |line: &Line| {
            let (path, area) = paths(&places, &line.values, top);
            Drawn { label: line.label, latest: text(line.values.last()), line: path, area }
        };
        Html::of(&View {
            title: self.title,
            lines: self.lines.iter().map(drawn).collect(),
            scale: [self.unit.text(top), self.unit.text(top / 2.0), "0".to_owned()],
            minutes,
            points: points.collect::<Vec<_>>().join(";"),
            empty: highest.is_none().then_some(self.empty),
        })
    }
}

/// The line, and the area below it. A value between two gaps is a dot.
fn paths(places: &[f64], values: &[Option<f64>], top: f64) -> (String, String) {
    let points: Vec<_> =
        places.iter().zip(values).map(|(x, y)| y.map(|y| (x * WIDTH, HEIGHT - y / top * HEIGHT))).collect();
    let (mut line, mut area) = (String::new(), String::new());
    for run in points.split(Option::is_none) {
        let (Some(Some((left, _))), Some(Some((right, _)))) = (run.first(), run.last()) else { continue };
        let corners: Vec<_> = run.iter().flatten().map(|(x, y)| format!("{x:.1} {y:.1}")).collect();
        let corners = corners.join(" ");
        let _ = (write!(line, "M{corners}h0"), write!(area, "M{left:.1} {HEIGHT} {corners} {right:.1} {HEIGHT}z"));
    }
    (line, area)
}

#[cfg(test)]
mod tests {
    use super::{Unit, paths};

    #[test]
    fn the_scale_is_round_in_its_unit() {
        let top = |unit: Unit, value| unit.text(unit.ceiling(value));
        assert_eq!([0.0, 1500.0, 3.5e6].map(|it| top(Unit::BytesPerSecond, it)), ["1 KiB/s", "2 KiB/s", "4 MiB/s"]);
        assert_eq!([top(Unit::Seconds, 0.0123), top(Unit::Records, 81_000.0)], ["20 ms", "100,000"]);
    }

    #[test]
    fn an_unknown_value_breaks_the_line() {
        let (line, _) = paths(&[0.0, 0.25, 0.5, 1.0], &[Some(0.0), Some(5.0), None, Some(10.0)], 10.0);
        assert_eq!(line, "M0.0 100.0 150.0 50.0h0M600.0 0.0h0");
    }
}
