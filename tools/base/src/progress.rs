//! The progress line on stderr. It appears on a terminal after a command's first second, and never in a pipe.
//!
//! A thread draws it, so it also moves while the command waits for a broker. Output must call [`finish`] or [`note`].

use std::io::{self, IsTerminal, Write};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use std::{env, thread};

use crate::escape::{printable, printable_lines};
use crate::output::bytes;

const DELAY: Duration = Duration::from_secs(1);
/// Redrawing more often than this only makes the line flicker.
const INTERVAL: Duration = Duration::from_millis(100);

static LINE: Mutex<Line> = Mutex::new(Line { state: State::Unused, is_drawn: false });

struct Line {
    state: State,
    is_drawn: bool,
}

enum State {
    Unused,
    Shown(String),
    Finished,
}

impl Line {
    fn lock() -> MutexGuard<'static, Self> {
        LINE.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn erase(&mut self) {
        if std::mem::take(&mut self.is_drawn) {
            write("\r\x1b[K");
        }
    }
}

/// Says what the command is doing.
pub fn show(text: impl Into<String>) {
    let mut line = Line::lock();
    line.state = match line.state {
        State::Shown(_) => State::Shown(text.into()),
        State::Unused if io::stderr().is_terminal() && env::var_os("TERM").is_none_or(|term| term != "dumb") => {
            thread::spawn(draw_until_finished);
            State::Shown(text.into())
        }
        State::Unused | State::Finished => State::Finished,
    };
}

/// Like [`show`], but keeps a text that the command has already set.
pub fn show_by_default(text: &str) {
    if matches!(Line::lock().state, State::Unused) {
        show(text);
    }
}

/// Removes the line for the rest of the command.
pub fn finish() {
    let mut line = Line::lock();
    line.erase();
    line.state = State::Finished;
}

/// Prints a line on stderr, above the progress line.
pub fn note(text: impl AsRef<str>) {
    let mut line = Line::lock();
    line.erase();
    write(&format!("{}\n", printable_lines(text.as_ref())));
}

fn draw_until_finished() {
    let started = Instant::now();
    thread::sleep(DELAY);
    loop {
        let mut line = Line::lock();
        let State::Shown(text) = &line.state else { return };
        // A line that wraps cannot be erased.
        let columns = termion::terminal_size_fd(&io::stderr()).ok().filter(|size| size.0 > 0).map_or(80, |size| size.0);
        let text = format!("[{} s] {}", started.elapsed().as_secs(), printable(text));
        write(&format!("\r{text:.*}\x1b[K", usize::from(columns - 1)));
        line.is_drawn = true;
        drop(line);
        thread::sleep(INTERVAL);
    }
}

/// A terminal that went away must not stop the work.
fn write(text: &str) {
    let mut stderr = io::stderr().lock();
    let _ = stderr.write_all(text.as_bytes()).and_then(|()| stderr.flush());
}

/// The progress of work that is counted in things and bytes.
#[derive(Debug)]
pub struct Progress {
    noun: &'static str,
    total_bytes: Option<u64>,
    started: Instant,
    shown: Instant,
}

impl Progress {
    /// `total_bytes` is the size of the whole work, if it is known.
    pub fn new(noun: &'static str, total_bytes: Option<u64>, wanted: bool) -> Self {
        let progress = Self { noun, total_bytes, started: Instant::now(), shown: Instant::now() };
        if wanted {
            show(progress.line(0, 0))
        } else {
            finish()
        }
        progress
    }

    /// Cheap enough to call for each thing.
    pub fn at(&mut self, done: u64, done_bytes: u64) {
        if self.shown.elapsed() >= INTERVAL {
            self.shown = Instant::now();
            show(self.line(done, done_bytes));
        }
    }

    fn line(&self, done: u64, done_bytes: u64) -> String {
        let share = self
            .total_bytes
            .filter(|total| *total > 0)
            .map(|total| format!(" · {} %", done_bytes.min(total) * 100 / total))
            .unwrap_or_default();
        let rate = done_bytes as f64 / self.started.elapsed().as_secs_f64().max(0.001);
        format!("{done} {} · {}{share} · {}/s", self.noun, bytes(done_bytes), bytes(rate as u64))
    }
}
