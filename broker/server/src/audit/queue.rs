//! The bounded queues before a sink. A line stays queued until it is written, so a failed write loses nothing.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard};

use bytes::Bytes;

use super::{Stream, lock};

/// Holds the events of several requests of the largest size, such as 10 000 ACLs.
const CHANGES_MAX_BYTES: usize = 16 << 20;
const ACCESS_MAX_BYTES: usize = 2 << 20;

/// The counters of one sink.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SinkStats {
    /// `file` or `topic`.
    pub sink: &'static str,
    pub events: u64,
    pub lost: u64,
    pub queued_bytes: u64,
}

pub(crate) struct Sink {
    name: &'static str,
    pub(crate) is_enabled: bool,
    changes: Mutex<Queue>,
    access: Mutex<Queue>,
}

impl Sink {
    pub(super) fn new(name: &'static str, is_enabled: bool) -> Self {
        let queue = |size_max_bytes| Mutex::new(Queue { size_max_bytes, ..Queue::default() });
        Self { name, is_enabled, changes: queue(CHANGES_MAX_BYTES), access: queue(ACCESS_MAX_BYTES) }
    }

    pub(crate) fn queue(&self, stream: Stream) -> MutexGuard<'_, Queue> {
        lock(match stream {
            Stream::Changes => &self.changes,
            Stream::Access => &self.access,
        })
    }

    pub(crate) fn stats(&self) -> SinkStats {
        let mut stats = SinkStats { sink: self.name, events: 0, lost: 0, queued_bytes: 0 };
        for stream in Stream::ALL {
            let queue = self.queue(stream);
            stats.events += queue.written;
            stats.lost += queue.lost;
            stats.queued_bytes += queue.size_bytes as u64;
        }
        stats
    }
}

/// Has many producers and one consumer at a time.
#[derive(Default)]
pub(crate) struct Queue {
    /// Each line with the number of events that it stands for.
    lines: VecDeque<(Bytes, u64)>,
    size_bytes: usize,
    size_max_bytes: usize,
    /// A line did not fit, and none was written since.
    is_full: bool,
    written: u64,
    lost: u64,
    lost_reported: u64,
}

impl Queue {
    /// Appends a line. A full queue counts its events as lost and returns false.
    pub(super) fn push(&mut self, line: Bytes, events: u64) -> bool {
        if self.size_bytes + line.len() > self.size_max_bytes {
            self.is_full = true;
            self.count_lost(events);
            return false;
        }
        self.size_bytes += line.len();
        self.lines.push_back((line, events));
        true
    }

    pub(super) fn count_lost(&mut self, events: u64) {
        self.lost += events;
    }

    pub(super) fn report_losses(&mut self, line: impl FnOnce(u64) -> Bytes) {
        if self.lost > self.lost_reported && self.push(line(self.lost - self.lost_reported), 0) {
            self.lost_reported = self.lost;
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.is_full
    }

    pub(crate) fn len(&self) -> usize {
        self.lines.len()
    }

    /// The oldest lines, up to and including the one that reaches `size_bytes`.
    pub(crate) fn peek(&self, size_bytes: usize) -> Vec<Bytes> {
        let mut taken_bytes = 0;
        let has_room = |line: &&Bytes| {
            let had_room = taken_bytes < size_bytes;
            taken_bytes += line.len();
            had_room
        };
        self.lines.iter().map(|(line, _)| line).take_while(has_room).cloned().collect()
    }

    /// Removes the oldest lines after they are written.
    pub(crate) fn confirm(&mut self, lines: usize) {
        self.is_full = false;
        for (line, events) in self.lines.drain(..lines) {
            self.size_bytes -= line.len();
            self.written += events;
        }
    }

    /// Counts all queued events as lost.
    pub(super) fn abandon(&mut self) {
        self.lost += self.lines.drain(..).map(|(_, events)| events).sum::<u64>();
        self.size_bytes = 0;
    }
}
