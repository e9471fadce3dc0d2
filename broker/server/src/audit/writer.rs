//! The thread that moves lines from the queues to the files.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use thalweg_model::config::audit::AuditSettings;
use thalweg_replica::errors;

use super::{Audit, SinkStats, Stream, lock};

/// The longest wait of an access event. A change wakes the writer at once.
const WRITE_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after each round. It limits the syncs that compete with the WAL.
const PAUSE: Duration = Duration::from_millis(50);
const REPEATS_INTERVAL: Duration = Duration::from_secs(10);
const WRITE_MAX_BYTES: u64 = 1 << 20;

pub(crate) struct Writer {
    thread: JoinHandle<()>,
    is_closing: Arc<AtomicBool>,
}

impl Writer {
    pub(crate) fn start(audit: &Arc<Audit>, settings: &AuditSettings) -> Result<Self, String> {
        if let Some(dir) = settings.file_dir.as_ref().filter(|_| settings.file_enable) {
            std::fs::create_dir_all(dir)
                .map_err(|error| format!("cannot create {}: {error}; check thalweg.audit.file.dir", dir.display()))?;
        }
        let is_closing = Arc::new(AtomicBool::new(false));
        let log = Arc::clone(audit);
        let flag = Arc::clone(&is_closing);
        let thread = thread::Builder::new().name("audit".to_owned()).spawn(move || log.run_writer(&flag));
        let thread = thread.map_err(|error| format!("cannot start the audit thread: {error}"))?;
        audit.writer.get_or_init(|| thread.thread().clone());
        Ok(Self { thread, is_closing })
    }

    /// Writes the remaining events. Call it after the cores have stopped.
    pub(crate) fn close(self) -> Result<(), String> {
        self.is_closing.store(true, Ordering::Release);
        self.thread.thread().unpark();
        self.thread.join().map_err(|_| "the audit thread panicked".to_owned())
    }
}

impl Audit {
    fn run_writer(&self, is_closing: &AtomicBool) {
        let mut summarized = Instant::now();
        while !is_closing.load(Ordering::Acquire) {
            thread::sleep(PAUSE);
            thread::park_timeout(WRITE_INTERVAL);
            if summarized.elapsed() >= REPEATS_INTERVAL {
                summarized = Instant::now();
                self.summarize_repeats();
            }
            self.write_or_warn();
        }
        self.close();
    }

    fn close(&self) {
        self.summarize_repeats();
        for sink in self.sinks() {
            sink.queue(Stream::Changes).count_lost(self.requests_in_flight());
        }
        self.write_or_warn();
        let _writing = lock(&self.writing);
        for sink in self.sinks() {
            Stream::ALL.into_iter().for_each(|stream| sink.queue(stream).abandon());
            if let SinkStats { sink, lost: lost @ 1.., .. } = sink.stats() {
                tracing::warn!(sink, lost, "audit events were lost since this node started");
            }
        }
    }

    fn write_or_warn(&self) {
        if let Err(error) = self.write_files()
            && errors::is_news(&error.to_string(), Instant::now())
        {
            tracing::warn!(dir = %self.files.dir.display(), %error, "cannot write the audit log; its events wait in memory");
        }
    }

    /// Writes the lines that are queued now. Blocks.
    pub(super) fn write_files(&self) -> io::Result<()> {
        let _writing = lock(&self.writing);
        let [changes, access] = Stream::ALL.map(|stream| {
            self.write_stream(stream)?;
            self.report_losses(&self.to_file, stream);
            self.write_stream(stream)
        });
        changes.and(access)
    }

    fn write_stream(&self, stream: Stream) -> io::Result<()> {
        let size_bytes = self.files.file_bytes.min(WRITE_MAX_BYTES) as usize;
        let mut left = self.to_file.queue(stream).len();
        while left > 0 {
            let lines = self.to_file.queue(stream).peek(size_bytes);
            self.files.append(stream, &lines)?;
            self.to_file.queue(stream).confirm(lines.len());
            left = left.saturating_sub(lines.len());
        }
        Ok(())
    }
}
