//! A decoder's work on one fetch: it finds the matching records, and makes an item of each.

use std::collections::{HashSet, VecDeque};
use std::ops::Range;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use thalweg_client::error_name;
use thalweg_client::fetch::{Reading, Visit as Verdict};
use thalweg_decoder::{Job, Shelf};
use thalweg_protocol::records::RecordRefs;
use thalweg_protocol::{FetchView, FetchedPartition};
use thalweg_text::filter::Filter;

use super::catalog::{Catalog, Wanted};
use super::lens::{DisplayRules, Fate, Lens, Seen};
use super::search::Search;
use crate::limits::BATCH_BYTES_MAX;

/// Nodes serve it from the first release on, and it needs no session.
pub(super) const FETCH_VERSION: i16 = 12;
/// A round ends after the batch that exceeds this, decompressed.
const SIFTED_BYTES_MAX: usize = 4 << 20;
/// It also ends after the match that exceeds this: decoded records can be far larger than stored ones.
const MADE_BYTES_MAX: usize = 8 << 20;

/// Turns each match into what a page or a file needs of it.
pub(super) trait View: Clone + Serialize + DeserializeOwned + Send + 'static {
    /// That of its job.
    const NAME: &'static str;
    type Item: Serialize + DeserializeOwned + Send;

    fn make(&self, record: &Seen<'_>) -> Self::Item;

    /// For items that can be far larger than their records.
    fn size_bytes(_: &Self::Item) -> usize {
        0
    }
}

/// The job's bytes are the response to the fetch.
#[derive(Serialize, Deserialize)]
pub(super) struct Sift<V> {
    pub(super) look: DisplayRules,
    pub(super) catalog: Catalog,
    pub(super) search: Option<Search>,
    pub(super) spans: Vec<Span>,
    pub(super) keep: Keep,
    pub(super) view: V,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Span {
    pub(super) partition: i32,
    pub(super) offsets: Range<i64>,
    /// The first offset of the oldest open transaction, or the end.
    pub(super) stable: i64,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Sifted<T> {
    /// For each span. An error is the reason that it cannot be read.
    Reads(Vec<Result<Read<T>, String>>),
    /// The job must run again with these in its catalog.
    Lacks(HashSet<Wanted>),
}

/// The matches of a round to keep, for each partition.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) enum Keep {
    First(usize),
    Last(usize),
}

#[derive(Serialize, Deserialize)]
pub(super) struct Match<T> {
    pub(super) offset: i64,
    pub(super) timestamp_ms: i64,
    pub(super) item: T,
}

/// The outcome of a [`Span`].
#[derive(Serialize, Deserialize)]
pub(super) struct Read<T> {
    /// The first offset that was not read. It has not moved if the response had no room for the partition.
    pub(super) next: i64,
    pub(super) matches: VecDeque<Match<T>>,
    /// Earlier matches were dropped for [`Keep::Last`].
    pub(super) is_cut: bool,
    /// The timestamps of the first and the last record that was read.
    pub(super) times_ms: Option<(i64, i64)>,
    pub(super) records: usize,
    /// Of the batches, as they are stored.
    pub(super) bytes: usize,
}

impl<V: View> Job for Sift<V> {
    const NAME: &'static str = V::NAME;
    type Output = Sifted<V::Item>;

    fn run(self, bytes: &[u8], shelf: &Shelf) -> Self::Output {
        let fetched = FetchView::parse(bytes, FETCH_VERSION).expect("the console has checked the response");
        let partitions: Vec<_> = fetched.partitions().flatten().collect();
        let lens = Lens::new(&self.look, &self.catalog, shelf);
        let filter = self.search.as_ref().map(Search::filter);

        let mut sifting =
            Sifting { lens: &lens, filter, view: &self.view, keep: self.keep, made_bytes: 0, room: SIFTED_BYTES_MAX };
        let reads =
            self.spans.iter().map(|span| match partitions.iter().find(|fetched| fetched.index.0 == span.partition) {
                Some(partition) => sifting.sift(partition, span),
                None => Ok(Read::at(span.offsets.start)),
            });
        let reads = reads.collect();

        let missing = lens.into_missing();
        if missing.is_empty() { Sifted::Reads(reads) } else { Sifted::Lacks(missing) }
    }
}

impl<T> Read<T> {
    pub(super) const fn at(next: i64) -> Self {
        Self { next, matches: VecDeque::new(), is_cut: false, times_ms: None, records: 0, bytes: 0 }
    }
}

struct Sifting<'a, V> {
    lens: &'a Lens<'a>,
    filter: Option<Filter>,
    view: &'a V,
    keep: Keep,
    made_bytes: usize,
    /// The decompressed bytes that are left for this round.
    room: usize,
}

impl<V: View> Sifting<'_, V> {
    fn sift(&mut self, partition: &FetchedPartition<'_>, span: &Span) -> Result<Read<V::Item>, String> {
        let offsets = &span.offsets;
        // Retention has overtaken the search.
        if partition.log_start_offset.0 > offsets.start {
            return Ok(Read::at(partition.log_start_offset.0.min(offsets.end)));
        }
        if let Some(error) = error_name(partition.error_code) {
            return Err(error);
        }
        let (mut read, mut stop) = (Read::at(offsets.start), None);
        let after = Reading::new(true).batches(partition, offsets.start, |batch, is_aborted| {
            if batch.header.base_offset.0 >= offsets.end {
                stop = Some(offsets.end);
            }
            if stop.is_some() || self.room == 0 {
                return Ok(Verdict::Leave);
            }
            let body = batch.decompressed(BATCH_BYTES_MAX)?;
            (self.room, read.bytes) = (self.room.saturating_sub(body.len()), read.bytes + batch.bytes.len());
            let fate = match (is_aborted, batch.header.base_offset.0 >= span.stable) {
                (true, _) => Fate::Aborted,
                (_, true) => Fate::Undecided,
                _ => Fate::Committed,
            };
            let mut matches = VecDeque::new();
            for record in RecordRefs::new(&batch.header, &body) {
                let seen = Seen::new(self.lens, partition.index.0, &batch.header, record?, fate);
                read.records += 1;
                if stop.is_none() && offsets.contains(&seen.offset()) {
                    stop = self.consider(seen, &mut matches, &mut read);
                }
            }
            self.keep(matches, &mut read);
            Ok(Verdict::Next)
        });
        let after = after.map_err(|error| error.to_string())?;
        read.next = stop.or(after).unwrap_or(offsets.start).clamp(offsets.start, offsets.end);
        Ok(read)
    }

    /// Returns the offset to stop at, if there are enough matches.
    fn consider<'r>(
        &mut self,
        seen: Seen<'r>,
        matches: &mut VecDeque<Seen<'r>>,
        read: &mut Read<V::Item>,
    ) -> Option<i64> {
        let (time, after) = (seen.timestamp_ms, seen.offset() + 1);
        read.times_ms = Some((read.times_ms.map_or(time, |(first, _)| first), time));
        if self.filter.as_ref().is_some_and(|filter| !filter.matches(&seen)) {
            return None;
        }
        match self.keep {
            Keep::First(most) => {
                self.keep([seen], read);
                self.made_bytes += read.matches.back().map_or(0, |made| V::size_bytes(&made.item));
                (read.matches.len() >= most || self.made_bytes >= MADE_BYTES_MAX).then_some(after)
            }
            // They are made after the batch, because most are dropped again.
            Keep::Last(most) => {
                matches.push_back(seen.slim());
                read.is_cut |= matches.len() > most && matches.pop_front().is_some();
                None
            }
        }
    }

    fn keep<'r>(&self, matches: impl IntoIterator<Item = Seen<'r>>, read: &mut Read<V::Item>) {
        for seen in matches {
            read.matches.push_back(Match {
                offset: seen.offset(),
                timestamp_ms: seen.timestamp_ms,
                item: self.view.make(&seen),
            });
            read.is_cut |= matches!(self.keep, Keep::Last(most) if read.matches.len() > most)
                && read.matches.pop_front().is_some();
        }
    }
}
