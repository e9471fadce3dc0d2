//! The bytes of a stream of events. With gzip, an id costs only its difference from the id before it.

use super::event_id::SEPARATOR;
use crate::http::Gzip;

/// A clone is a mark to go back to, if a part cannot be sent.
#[derive(Clone)]
pub(super) struct EventWriter {
    sink: Sink,
    last_id: String,
    /// The position of `last_id` in the uncompressed stream. It is `None` before the first id, and without gzip.
    last_id_at: Option<u64>,
}

#[derive(Clone)]
enum Sink {
    Plain(Vec<u8>),
    Gzip(Gzip),
}

impl EventWriter {
    /// `id` is the place at which the stream begins.
    pub(super) fn new(id: String, uses_gzip: bool) -> Self {
        let sink = if uses_gzip { Sink::Gzip(Gzip::new()) } else { Sink::Plain(Vec::new()) };
        Self { sink, last_id: id, last_id_at: None }
    }

    /// Without data it is no event, but a client that loses the stream resumes there.
    pub(super) fn opening(&mut self) {
        self.write(b"retry: 1000\n");
        self.id(self.last_id.clone());
        self.write(b"\n");
    }

    pub(super) fn keepalive(&mut self) {
        self.write(b":\n\n");
    }

    /// `data` is one line.
    pub(super) fn event(&mut self, name: Option<&str>, id: String, data: &[u8]) {
        if let Some(name) = name {
            self.write(format!("event: {name}\n").as_bytes());
        }
        self.id(id);
        self.write(b"data: ");
        self.write(data);
        self.write(b"\n\n");
    }

    /// The bytes after the last call.
    pub(super) fn take(&mut self) -> Vec<u8> {
        match &mut self.sink {
            Sink::Plain(bytes) => std::mem::take(bytes),
            Sink::Gzip(gzip) => gzip.flush(),
        }
    }

    /// The last bytes: an event named `error`. It repeats the last id, because by the HTML standard a connection's
    /// events begin with an empty one.
    pub(super) fn fail(mut self, data: &[u8]) -> Vec<u8> {
        self.event(Some("error"), self.last_id.clone(), data);
        match self.sink {
            Sink::Plain(bytes) => bytes,
            Sink::Gzip(gzip) => gzip.finish(),
        }
    }

    fn write(&mut self, bytes: &[u8]) {
        match &mut self.sink {
            Sink::Plain(out) => out.extend_from_slice(bytes),
            Sink::Gzip(gzip) => gzip.write(bytes),
        }
    }

    fn id(&mut self, id: String) {
        if id.is_empty() {
            return;
        }
        self.write(b"id: ");
        match &mut self.sink {
            Sink::Plain(out) => out.extend_from_slice(id.as_bytes()),
            Sink::Gzip(gzip) => match self.last_id_at.replace(gzip.position()) {
                Some(at) => write_after(gzip, &id, &self.last_id, at),
                None => gzip.write(id.as_bytes()),
            },
        }
        self.write(b"\n");
        self.last_id = id;
    }
}

/// Each part of `id` repeats the start and the end of the same part of `earlier`, which is at the position `at`.
fn write_after(gzip: &mut Gzip, id: &str, earlier: &str, mut at: u64) {
    let mut earlier_parts = earlier.split_inclusive(SEPARATOR).map(str::as_bytes);
    for part in id.split_inclusive(SEPARATOR).map(str::as_bytes) {
        let earlier = earlier_parts.next().unwrap_or_default();
        let (start, rest) = part.split_at(equal_bytes(part.iter(), earlier.iter()));
        let end_length = equal_bytes(rest.iter().rev(), earlier.iter().rev());
        let (middle, end) = rest.split_at(rest.len() - end_length);

        gzip.repeat(start, at);
        gzip.write(middle);
        at += earlier.len() as u64;
        gzip.repeat(end, at - end_length as u64);
    }
}

fn equal_bytes<'a>(one: impl Iterator<Item = &'a u8>, other: impl Iterator<Item = &'a u8>) -> usize {
    one.zip(other).take_while(|(one, other)| one == other).count()
}
