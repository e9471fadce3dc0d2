//! Positions of Raft entries in segments, whose index files know only offsets and times. Without them, each read for a
//! lagging follower would count the batches from the segment's start.

use super::rules::Cursor;
use crate::log::segment::{Identity, Segment};
use crate::types::RaftIndex;

/// One for each follower of five replicas.
const BOOKMARKS_MAX: usize = 4;

/// The start of a batch.
#[derive(Clone, Copy)]
pub(super) struct EntryStart {
    pub(super) index: RaftIndex,
    pub(super) cursor: Cursor,
}

/// The first and the last batch of a read. The follower may be sent only a part of it.
pub(super) struct Bookmark {
    pub(super) segment: Identity,
    pub(super) first: EntryStart,
    pub(super) last: EntryStart,
}

/// Oldest first.
#[derive(Default)]
pub(in crate::log) struct Bookmarks(Vec<Bookmark>);

impl Bookmarks {
    /// Takes the nearest start at or before `index`, an entry of `segment`.
    pub(super) fn take(&mut self, segment: &Segment, index: RaftIndex) -> Option<EntryStart> {
        self.0.retain(|bookmark| !bookmark.segment.is_retired());

        let starts = self.0.iter().enumerate().flat_map(|(at, bookmark)| [(at, bookmark.first), (at, bookmark.last)]);
        let usable = starts.filter(|(_, start)| (segment.base_index..=index).contains(&start.index));
        let (at, nearest) = usable.max_by_key(|(_, start)| start.index)?;
        self.0.remove(at);
        Some(nearest)
    }

    pub(super) fn put(&mut self, bookmark: Bookmark) {
        if self.0.len() == BOOKMARKS_MAX {
            self.0.remove(0);
        }
        self.0.push(bookmark);
    }
}
