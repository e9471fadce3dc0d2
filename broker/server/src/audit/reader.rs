//! Reads a node's audit files for the admin API, one bounded page per request.

use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::Path;
use std::sync::Arc;

use thalweg_messages::audit::{Event, Filter, LOST, Page, Position, Query};
use thalweg_protocol::error::ErrorCode;
use thalweg_reactor::unblock;

use super::entry::unix_ms;
use super::files::Files;
use super::{Audit, Stream};
use crate::refused::Refused;

/// The bytes of each stream that one request scans. It exceeds the longest line.
const SCAN_BYTES: usize = 256 * 1024;
/// The allowance for file systems with coarse modification times.
const MODIFIED_SLACK_MS: i64 = 2_000;

/// The caller has checked the user's rights.
pub(crate) async fn read(audit: Arc<Audit>, query: Query) -> Result<Page, Refused> {
    if !audit.to_file.is_enabled {
        return Err(Refused::new(ErrorCode::InvalidConfig, "thalweg.audit.file.enable is false"));
    }
    let turn = Arc::clone(&audit.reading).lock_owned().await;
    let page = unblock(move || {
        let _turn = turn;
        audit.page(&query)
    });
    page.await.map_err(|error| Refused::new(ErrorCode::KafkaStorageError, format!("cannot read the files: {error}")))
}

impl Audit {
    fn page(&self, Query { filter, from }: &Query) -> io::Result<Page> {
        // A reader must see the requests that completed before its own.
        let write_error = self.write_files().err().map(|error| error.to_string());
        let mut page = Page { write_error, ..Page::default() };
        page.next.changes = scan(&self.files, Stream::Changes, from.changes, filter, &mut page)?;
        page.next.access = scan(&self.files, Stream::Access, from.access, filter, &mut page)?;
        Ok(page)
    }
}

/// Adds the matches in the next part of a stream to `page`, and returns the position after that part.
fn scan(files: &Files, stream: Stream, from: Position, filter: &Filter, page: &mut Page) -> io::Result<Position> {
    let mut numbers = files.numbers(stream)?.into_iter().filter(|number| *number >= from.file);
    let Some(file) = numbers.next() else { return Ok(from) };
    let offset = if file == from.file { from.offset } else { 0 };
    let text = read_part(&files.path(stream, file), offset, filter.since_ms)?;
    let is_at_end = text.len() < SCAN_BYTES;
    let mut scanned = 0;
    // An incomplete line is left for the next request. One that fills the whole part is damage, and is skipped.
    let is_complete = |line: &&[u8]| line.ends_with(b"\n") || line.len() == SCAN_BYTES;
    for line in text.split_inclusive(|byte| *byte == b'\n').filter(is_complete) {
        scanned += line.len() as u64;
        select(line, filter, page);
    }
    let next_file = numbers.next().filter(|_| is_at_end);
    page.has_more |= !is_at_end || next_file.is_some();
    Ok(next_file.map_or(Position { file, offset: offset + scanned }, |file| Position { file, offset: 0 }))
}

/// Returns nothing for a file that was just rotated away, or last written before `since_ms`.
fn read_part(path: &Path, offset: u64, since_ms: Option<i64>) -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    let mut file = match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(text),
        file => file?,
    };
    let modified_ms = unix_ms(file.metadata()?.modified()?).saturating_add(MODIFIED_SLACK_MS);
    if since_ms.is_none_or(|since_ms| since_ms <= modified_ms) {
        file.seek(SeekFrom::Start(offset))?;
        file.take(SCAN_BYTES as u64).read_to_end(&mut text)?;
    }
    Ok(text)
}

fn select(line: &[u8], filter: &Filter, page: &mut Page) {
    let Ok(event) = serde_json::from_slice::<Event>(line) else {
        page.lost = page.lost.saturating_add(1);
        return;
    };
    if event.action == LOST && filter.covers_time(event.time_ms) {
        page.lost = page.lost.saturating_add(event.count);
    }
    if filter.matches(&event) {
        page.events.push(event);
    }
}
