//! Writes lines to stderr without waiting for its reader.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use rustix::fs::{FileType, fstat};
use rustix::stdio::{dup2_stderr, dup2_stdout};

use super::{DROPPED, lock};

const QUEUE_SIZE_BYTES: usize = 4 << 20;
/// A blocked stderr delays an exit by this time at most.
const FLUSH_TIME_MAX: Duration = Duration::from_secs(2);

pub(super) enum Stderr {
    /// A regular file has no reader to wait for. The calling thread writes it, so `kill -9` loses no line.
    /// The path is the one it had at startup.
    File(Option<PathBuf>),
    /// A pipe, socket or terminal, which has a writer thread.
    Stream(Arc<Queue>),
}

#[derive(Default)]
pub(super) struct Queue {
    backlog: Mutex<Backlog>,
    filled: Condvar,
    drained: Condvar,
}

#[derive(Default)]
struct Backlog {
    lines: VecDeque<String>,
    /// Includes the line that is being written.
    size_bytes: usize,
    /// Lines dropped since the writer last made progress.
    dropped: u64,
    /// Dropped lines that can be reported, because stderr accepts lines again.
    to_report: u64,
}

impl Stderr {
    pub(super) fn open() -> io::Result<Self> {
        if fstat(io::stderr()).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode) == FileType::RegularFile) {
            return Ok(Self::File(fs::read_link("/proc/self/fd/2").ok().filter(|path| path.exists())));
        }
        let queue = Arc::<Queue>::default();
        let shared = Arc::clone(&queue);
        thread::Builder::new().name("log-writer".to_owned()).spawn(move || shared.write_forever())?;
        Ok(Self::Stream(queue))
    }

    pub(super) fn write(&self, line: String) {
        match self {
            Self::File(_) => write_now(&line),
            Self::Stream(queue) => {
                lock(&queue.backlog).push(line);
                queue.filled.notify_one();
            }
        }
    }

    /// Continues in a new file if the file was renamed or removed.
    pub(super) fn reopen(&self) -> io::Result<()> {
        let Self::File(Some(path)) = self else { return Ok(()) };
        let file = File::options().create(true).append(true).open(path)?;
        let [stdout, stderr] = [fstat(io::stdout())?, fstat(io::stderr())?].map(|stat| (stat.st_dev, stat.st_ino));
        // After `>log 2>&1`, stdout would keep the old file's space in use.
        if stdout == stderr {
            dup2_stdout(&file)?;
        }
        Ok(dup2_stderr(&file)?)
    }

    pub(super) fn flush(&self) {
        if let Self::Stream(queue) = self {
            drop(
                queue
                    .drained
                    .wait_timeout_while(lock(&queue.backlog), FLUSH_TIME_MAX, |backlog| backlog.size_bytes > 0),
            );
        }
    }

    pub(super) fn take_dropped(&self) -> u64 {
        match self {
            Self::File(_) => 0,
            Self::Stream(queue) => std::mem::take(&mut lock(&queue.backlog).to_report),
        }
    }
}

impl Backlog {
    /// A full queue drops its oldest lines, because the newest ones explain an exit.
    fn push(&mut self, line: String) {
        self.size_bytes += line.len();
        while self.size_bytes > QUEUE_SIZE_BYTES
            && let Some(oldest) = self.lines.pop_front()
        {
            self.size_bytes -= oldest.len();
            self.dropped += 1;
            DROPPED.fetch_add(1, Ordering::Relaxed);
        }
        self.lines.push_back(line);
    }
}

impl Queue {
    fn write_forever(&self) {
        let mut backlog = lock(&self.backlog);
        loop {
            let Some(line) = backlog.lines.pop_front() else {
                self.drained.notify_all();
                backlog = self.filled.wait(backlog).unwrap_or_else(PoisonError::into_inner);
                continue;
            };
            drop(backlog);
            write_now(&line);
            backlog = lock(&self.backlog);
            backlog.size_bytes -= line.len();
            backlog.to_report += std::mem::take(&mut backlog.dropped);
        }
    }
}

fn write_now(line: &str) {
    if io::stderr().write_all(line.as_bytes()).is_err() {
        DROPPED.fetch_add(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_queue_drops_and_counts_its_oldest_lines() {
        let mut backlog = Backlog::default();
        (0..5000).for_each(|number| backlog.push(format!("{number:1024}")));
        assert_eq!((backlog.lines.len(), backlog.dropped), (4096, 904));
        assert_eq!(backlog.lines.front().map(|line| line.trim()), Some("904"));
    }
}
