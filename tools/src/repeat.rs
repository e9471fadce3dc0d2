//! `--watch`: a command's report, again and again.

use std::thread;
use std::time::Duration;

use clap::Args;
use serde::Serialize;

use crate::failure::Failure;
use crate::output::Output;
use crate::watch::{self, Event, Key, Line, Size, Watch};
use crate::{progress, time};

#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct Repeat {
    /// Repeat until Ctrl-C: full screen on a terminal, appended in a pipe, one line each with --json
    #[arg(short, long)]
    pub(crate) watch: bool,
    /// With --watch: the time between reports
    #[arg(long, value_name = "SECONDS", default_value = "2", requires = "watch", value_parser = watch::interval)]
    interval: Duration,
}

impl Repeat {
    /// Only the first failure of `fetch` ends the command, because people watch a cluster while its nodes restart.
    pub(crate) fn run<T: Serialize + Send + 'static>(
        self,
        output: Output,
        mut fetch: impl FnMut() -> Result<T, Failure> + Send + 'static,
        text: fn(&T) -> String,
    ) -> Result<(), Failure> {
        let first = fetch()?;
        if !self.watch {
            return output.emit(&first, text);
        }
        let stamped = move |report: &T| format!("{}\n{}\n", time::format_ms(time::now_ms()), text(report));
        if !output.json && watch::is_interactive() {
            let fetch = move |(): &()| fetch().map(|report| stamped(&report));
            let shown = Watch::start((), self.interval, fetch).and_then(|watch| display(watch, stamped(&first)));
            return shown.map_err(|error| Failure::output(&error));
        }
        output.emit_next(&first, stamped)?;
        loop {
            thread::sleep(self.interval);
            match fetch() {
                Ok(report) => output.emit_next(&report, stamped)?,
                Err(failure) => progress::note(failure.text(output.json).trim_end()),
            }
        }
    }
}

fn display(mut watch: Watch<(), Result<String, Failure>>, mut report: String) -> std::io::Result<()> {
    let (mut first_line, mut status) = (0_usize, String::new());
    loop {
        watch.draw(|Size { height, .. }| {
            first_line = first_line.min(report.lines().count().saturating_sub(height - 1));
            let lines = report.lines().skip(first_line).chain(std::iter::repeat("")).take(height - 1);
            let status = Line::Inverted(format!("q quit  ↑↓ scroll{status}"));
            lines.map(|line| Line::Plain(line.to_owned())).chain([status]).collect()
        })?;
        match watch.next_event() {
            Event::Quit => return Ok(()),
            Event::Data(Ok(next)) => (report, status) = (next, String::new()),
            Event::Data(Err(failure)) => status = format!(" | OUT OF DATE: {failure}"),
            Event::Key(Key::Down) => first_line += 1,
            Event::Key(Key::Up) => first_line = first_line.saturating_sub(1),
            Event::Key(_) | Event::Resized => {}
        }
    }
}
