//! The audit log: who did what to which resource, with which result. `docs/security/audit.md` is the manual.
//!
//! ```text
//! requests, logins, ACL checks ─► Entry ─► filters ─► repeats ─┬► queues ─► writer thread ─► files ─► admin API
//!                                                              └► queues ─► first core ─► topic
//! ```
//!
//! Events form two [`Stream`]s with separate queues, files and partitions, so a client without rights cannot displace
//! the record of a change. A core only appends to a queue; it never waits for a sink.

mod entry;
mod files;
pub(crate) mod names;
mod queue;
mod reader;
mod repeats;
mod writer;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread::Thread;

use bytes::Bytes;
use thalweg_messages::audit::{Actor, Event, LOST};
use thalweg_model::config::Config;
use thalweg_model::config::audit::AuditSettings;

pub(crate) use self::entry::{Entry, clip, groups_with_rules};
use self::files::Files;
use self::queue::Sink;
pub use self::queue::SinkStats;
pub(crate) use self::reader::read;
use self::repeats::Repeats;
pub(crate) use self::writer::Writer;

/// A class of events. Its number is its partition of the audit topic.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Stream {
    /// Changes that took effect, or may have.
    Changes = 0,
    /// Logins, denials and refused changes.
    Access = 1,
}

impl Stream {
    pub(crate) const ALL: [Self; 2] = [Self::Changes, Self::Access];

    const fn name(self) -> &'static str {
        match self {
            Self::Changes => "changes",
            Self::Access => "access",
        }
    }
}

/// A node's audit log, shared by all cores and the writer thread.
pub struct Audit {
    pub(crate) node: i32,
    to_file: Sink,
    pub(crate) to_topic: Sink,
    repeats: Mutex<Repeats>,
    files: Files,
    /// Held during a write to the files, and never by a core.
    writing: Mutex<()>,
    /// Limits readers to one of the blocking threads, which storage needs too.
    reading: Arc<futures::lock::Mutex<()>>,
    writer: OnceLock<Thread>,
    /// Audited requests that have no result yet.
    pub(crate) in_flight: AtomicU64,
}

impl Audit {
    pub fn new(config: &Config) -> Self {
        let settings = &config.audit;
        let default_dir = || config.log_dirs.first().cloned().unwrap_or_default().join("thalweg/audit");
        let dir = settings.file_dir.clone().unwrap_or_else(default_dir);
        Self {
            node: config.node_id.0,
            to_file: Sink::new("file", settings.file_enable),
            to_topic: Sink::new("topic", settings.topic_enable),
            repeats: Mutex::default(),
            files: Files { dir, file_bytes: settings.file_bytes, files_max: settings.files_max },
            writing: Mutex::default(),
            reading: Arc::default(),
            writer: OnceLock::new(),
            in_flight: AtomicU64::new(0),
        }
    }

    /// The counters of the file and of the topic. They stay zero for a disabled sink.
    pub fn stats(&self) -> [SinkStats; 2] {
        [self.to_file.stats(), self.to_topic.stats()]
    }

    pub(crate) fn requests_in_flight(&self) -> u64 {
        self.in_flight.load(Ordering::Acquire)
    }

    fn sinks(&self) -> impl Iterator<Item = &Sink> {
        [&self.to_file, &self.to_topic].into_iter().filter(|sink| sink.is_enabled)
    }

    /// Counts an event as lost if no sink has room, and returns true. This spares a flooded core the event's encoding.
    fn shed(&self, stream: Stream) -> bool {
        let is_full = self.sinks().all(|sink| sink.queue(stream).is_full());
        if is_full {
            self.sinks().for_each(|sink| sink.queue(stream).count_lost(1));
        }
        is_full
    }

    pub(crate) fn record(&self, settings: &AuditSettings, actor: Option<Actor>, entry: Entry) {
        if !settings.is_enabled() {
            return;
        }
        let (stream, event) = (entry.stream(), entry.into_event(self.node, actor));
        if settings.admits(&event) {
            self.submit(stream, event);
        }
    }

    fn submit(&self, stream: Stream, event: Event) {
        if self.shed(stream) || (stream == Stream::Access && lock(&self.repeats).absorb(&event)) {
            return;
        }
        self.enqueue(stream, event);
        if let (Stream::Changes, Some(writer)) = (stream, self.writer.get()) {
            writer.unpark();
        }
    }

    fn enqueue(&self, stream: Stream, event: Event) {
        let (count, line) = (event.count, encode(event));
        for sink in self.sinks() {
            sink.queue(stream).push(line.clone(), count);
        }
    }

    /// Queues one line for each event that was repeated since the last call.
    pub(crate) fn summarize_repeats(&self) {
        let repeats = std::mem::take(&mut *lock(&self.repeats));
        for event in repeats.into_summaries() {
            self.enqueue(Stream::Access, event);
        }
    }

    /// Queues a line with the number of events that a queue dropped since its last report.
    pub(crate) fn report_losses(&self, sink: &Sink, stream: Stream) {
        sink.queue(stream).report_losses(|count| {
            encode(Event { count, ..Entry::new(LOST, "stream", stream.name()).into_event(self.node, None) })
        });
    }
}

/// JSON escapes line breaks, so text from a client cannot start a line.
fn encode(mut event: Event) -> Bytes {
    event.time = format!("{:.3}", jiff::Timestamp::from_millisecond(event.time_ms).unwrap_or_default());
    serde_json::to_vec(&event).expect("an event has only text and numbers").into_boxed_slice().into()
}

/// A panic ends the process, so a poisoned lock needs no handling.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
