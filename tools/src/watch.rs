//! A full-screen display of data that is fetched at intervals.
//!
//! Fetching has its own thread, so that keys work while a broker is slow.

use std::io::{self, IsTerminal, Stdout, Write};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender, SyncSender};
use std::time::Duration;
use std::{env, thread};

use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGWINCH};
use signal_hook::iterator::Signals;
pub(crate) use termion::event::Key;
use termion::input::TermRead;
use termion::raw::{IntoRawMode, RawTerminal};
use termion::screen::{ToAlternateScreen, ToMainScreen};
use termion::{clear, cursor, style};

use crate::escape::printable;

/// Without wrapping, double-width characters cannot spill into the next line.
const WRAP_OFF: &str = "\x1b[?7l";
const WRAP_ON: &str = "\x1b[?7h";

#[derive(Debug)]
pub(crate) enum Event<T> {
    Data(T),
    Key(Key),
    Resized,
    Quit,
}

#[derive(Debug)]
pub(crate) enum Line {
    Plain(String),
    Inverted(String),
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Size {
    pub(crate) width: usize,
    pub(crate) height: usize,
}

/// The value of `--interval`.
pub(crate) fn interval(text: &str) -> Result<Duration, &'static str> {
    let seconds = text.parse().ok().filter(|seconds| (0.1..=3600.0).contains(seconds));
    seconds.map(Duration::from_secs_f64).ok_or("expected seconds from 0.1 to 3600")
}

pub(crate) fn is_interactive() -> bool {
    io::stdin().is_terminal() && io::stdout().is_terminal() && env::var_os("TERM").is_none_or(|term| term != "dumb")
}

/// Owns the terminal, and restores it when dropped. Keys and signals stay captured until the process ends.
pub(crate) struct Watch<Q, T> {
    terminal: RawTerminal<Stdout>,
    queries: Sender<Q>,
    events: Receiver<Event<T>>,
}

impl<Q: Send + 'static, T: Send + 'static> Watch<Q, T> {
    /// Calls `fetch` with the latest query after each `interval`.
    pub(crate) fn start(
        mut query: Q,
        interval: Duration,
        mut fetch: impl FnMut(&Q) -> T + Send + 'static,
    ) -> io::Result<Self> {
        crate::progress::finish();
        let (sender, events) = mpsc::sync_channel(1);
        let (queries, asked) = mpsc::channel();
        forward_signals(sender.clone())?;
        let mut watch = Self { terminal: io::stdout().into_raw_mode()?, queries, events };
        watch.write(&format!("{ToAlternateScreen}{}{WRAP_OFF}", cursor::Hide))?;
        forward_keys(sender.clone());
        thread::spawn(move || {
            loop {
                match asked.recv_timeout(interval) {
                    Ok(next) => query = asked.try_iter().last().unwrap_or(next),
                    Err(RecvTimeoutError::Timeout) => {}
                    Err(RecvTimeoutError::Disconnected) => return,
                }
                let _ = sender.send(Event::Data(fetch(&query)));
            }
        });
        Ok(watch)
    }
}

impl<Q, T> Watch<Q, T> {
    /// Replaces the query and fetches at once. Data for the earlier query may still arrive.
    pub(crate) fn ask(&self, query: Q) {
        let _ = self.queries.send(query);
    }

    pub(crate) fn next_event(&self) -> Event<T> {
        self.events.recv().unwrap_or(Event::Quit)
    }

    /// Replaces the screen with the lines for the window's size, and cuts off what does not fit.
    pub(crate) fn draw(&mut self, lines: impl FnOnce(Size) -> Vec<Line>) -> io::Result<()> {
        let (columns, rows) = termion::terminal_size().ok().filter(|size| size.0 > 0 && size.1 > 0).unwrap_or((80, 24));
        let width = usize::from(columns);
        let mut lines = lines(Size { width, height: rows.into() }).into_iter();
        let mut frame = String::new();
        for row in 1..=rows {
            let text = match lines.next() {
                Some(Line::Plain(text)) => format!("{:.width$}", printable(&text)),
                Some(Line::Inverted(text)) => {
                    format!("{}{:width$.width$}{}", style::Invert, printable(&text), style::Reset)
                }
                None => String::new(),
            };
            frame += &format!("{}{}{text}", cursor::Goto(1, row), clear::CurrentLine);
        }
        self.write(&frame)
    }

    fn write(&mut self, text: &str) -> io::Result<()> {
        self.terminal.write_all(text.as_bytes()).and_then(|()| self.terminal.flush())
    }
}

impl<Q, T> Drop for Watch<Q, T> {
    fn drop(&mut self) {
        // The terminal is gone after a hangup.
        let _ = self.write(&format!("{WRAP_ON}{}{ToMainScreen}", cursor::Show));
    }
}

fn forward_signals<T: Send + 'static>(events: SyncSender<Event<T>>) -> io::Result<()> {
    let mut signals = Signals::new([SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGWINCH])?;
    let event = |signal| if signal == SIGWINCH { Event::Resized } else { Event::Quit };
    thread::spawn(move || signals.forever().try_for_each(|signal| events.send(event(signal))));
    Ok(())
}

fn forward_keys<T: Send + 'static>(events: SyncSender<Event<T>>) {
    thread::spawn(move || {
        let keys = io::stdin().keys().map_while(Result::ok);
        let keys = keys.take_while(|key| !matches!(key, Key::Char('q') | Key::Ctrl('c' | 'd')));
        keys.map(Event::Key).chain([Event::Quit]).try_for_each(|event| events.send(event))
    });
}
