//! Renders a run's result: text, HdrHistogram formats, plots and an HTML page.

mod against;
mod command;
pub(crate) mod hgrm;
pub(crate) mod hlog;
pub(crate) mod input;
mod names;
mod page;
mod plot;
#[cfg(test)]
pub(crate) mod sample;
pub(crate) mod text;
mod units;
pub(crate) mod xml;

pub(crate) use self::command::{Args, run, write_page};
pub(crate) use self::plot::svg::STYLE as PLOT_STYLE;
