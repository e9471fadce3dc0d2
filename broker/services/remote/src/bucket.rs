//! The store as the tasks use it: its layout, time limits, rates and counters.
//!
//! A cluster writes only below its own folder, but for its holds. `docs/formats/remote.md` has the layout.

use std::cell::Cell;
use std::ops::Range;
use std::time::{Duration, Instant};

use bytes::Bytes;
use thalweg_protocol::lean::LeanSort as _;
use thalweg_raft_types::Limit;
use thalweg_raft_types::remote::{ObjectId, RemoteSegment, Span};
use thalweg_service::cluster::Cluster as _;
use thalweg_service::figures::{Counters, Operation};
use thalweg_service::tasks::unless;
use thalweg_storage::object::{Index, ObjectWriter};

use crate::{Error, Listing, Parts, Result, Site, Store as _};

/// A request gets a second more for this many bytes.
const BYTES_PER_SECOND_MIN: usize = 4 << 20;
/// The time limit of a listing, or of a whole file, is that of a request of this size.
const UNKNOWN_BYTES: usize = 256 << 20;
const DELETIONS_PER_REQUEST_MAX: usize = 1000;

/// The kinds of files in a cluster's folder.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Kind {
    Objects,
    Cuts,
    Backups,
    Seeds,
    /// Other clusters list the objects here that they need.
    Holds,
}

/// A file whose name begins with the round that has written it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct File {
    pub(crate) owner: u64,
    pub(crate) kind: Kind,
    pub(crate) round: u64,
    /// A backup's name, or the folder of a hold's cluster.
    pub(crate) label: String,
}

pub(crate) fn folder_name(owner: u64) -> String {
    format!("{owner:016x}")
}

fn folder(owner: u64, kind: Kind) -> String {
    let name = match kind {
        Kind::Objects => "objects",
        Kind::Cuts => "cuts",
        Kind::Backups => "backups",
        Kind::Seeds => "seeds",
        Kind::Holds => "holds",
    };
    format!("{}/{name}", folder_name(owner))
}

/// Holds the cluster's id. Without it, a node takes the store for the wrong one.
pub(crate) fn mark_path(owner: u64) -> String {
    format!("{}/cluster", folder_name(owner))
}

/// Exists once an operator has declared that cluster dead.
pub(crate) fn forgotten_path(owner: u64) -> String {
    format!("{}/forgotten", folder_name(owner))
}

impl File {
    pub(crate) fn new(owner: u64, kind: Kind, round: u64) -> Self {
        Self { owner, kind, round, label: String::new() }
    }
}

impl std::fmt::Display for File {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let dash = if self.label.is_empty() { "" } else { "-" };
        write!(f, "{}/{:015}{dash}{}", folder(self.owner, self.kind), self.round, self.label)
    }
}

/// The time by which the bytes so far are within a rate.
#[derive(Default)]
struct Rate(Cell<Option<Instant>>);

impl Rate {
    /// Returns the time to wait before these bytes.
    fn spend(&self, bytes: usize, per_second: usize, now: Instant) -> Duration {
        let start = self.0.get().map_or(now, |paid| paid.max(now));
        self.0.set(Some(start + Duration::from_secs_f64(bytes as f64 / per_second as f64)));
        start - now
    }
}

pub(crate) struct Bucket<S> {
    site: S,
    counters: Cell<[Counters; 4]>,
    uploads: Rate,
    reads: Rate,
}

impl<S: Site> Bucket<S> {
    pub(crate) fn new(site: S) -> Self {
        Self { site, counters: Cell::default(), uploads: Rate::default(), reads: Rate::default() }
    }

    pub(crate) fn counters(&self) -> [Counters; 4] {
        self.counters.get()
    }

    fn count(&self, operation: Operation, change: impl FnOnce(&mut Counters)) {
        let mut all = self.counters.get();
        all.get_mut(operation as usize).map(change);
        self.counters.set(all);
    }

    async fn request<T>(&self, operation: Operation, bytes: usize, work: impl Future<Output = Result<T>>) -> Result<T> {
        let limit = self.site.settings().remote.timeout + Duration::from_secs((bytes / BYTES_PER_SECOND_MIN) as u64);
        let late =
            || Err(Error::Unavailable(format!("the store has not answered a {} in {limit:?}", operation.name())));
        let began = self.site.now();
        let outcome = unless(self.site.sleep(limit), work).await.unwrap_or_else(late);
        self.count(operation, |counters| {
            counters.requests += 1;
            counters.failures += u64::from(matches!(outcome, Err(Error::Unavailable(_))));
            counters.time += self.site.now() - began;
        });
        outcome
    }

    async fn await_turn(&self, rate: &Rate, bytes: usize, per_second: usize) {
        let wait = rate.spend(bytes, per_second, self.site.now());
        if wait >= Duration::from_millis(1) {
            self.site.sleep(wait).await;
        }
    }

    /// Returns once the store gives the last piece back. A store that drops writes must not make a replica delete.
    pub(crate) async fn put(&self, path: &impl ToString, pieces: Vec<Bytes>) -> Result<()> {
        let (path, last) = (path.to_string(), pieces.last().cloned().unwrap_or_default());
        let bytes: usize = pieces.iter().map(Bytes::len).sum();
        self.await_turn(&self.uploads, bytes, self.site.settings().remote.upload_bytes_per_second).await;
        self.request(Operation::Put, bytes, self.site.store().put(&path, pieces)).await?;
        self.count(Operation::Put, |counters| counters.bytes += bytes as u64);
        match self.get(&path, Some((bytes - last.len()) as u64..bytes as u64)).await {
            Ok(stored) if stored == last => Ok(()),
            Err(error @ Error::Unavailable(_)) => Err(error),
            _ => Err(Error::Unavailable(format!("the store has acknowledged {path}, and does not give it back"))),
        }
    }

    pub(crate) async fn put_object(&self, writer: ObjectWriter) -> Result<()> {
        self.put(&writer.id(), writer.finish()).await
    }

    pub(crate) async fn get(&self, path: &impl ToString, range: Option<Range<u64>>) -> Result<Bytes> {
        let wanted = range.as_ref().map_or(UNKNOWN_BYTES, |range| (range.end - range.start) as usize);
        let bytes = self.request(Operation::Get, wanted, self.site.store().get(&path.to_string(), range)).await?;
        self.count(Operation::Get, |counters| counters.bytes += bytes.len() as u64);
        Ok(bytes)
    }

    /// `None` if it is missing.
    pub(crate) async fn get_text(&self, path: &str) -> Result<Option<String>> {
        match self.request(Operation::Get, 0, self.site.store().get(path, None)).await {
            Err(Error::Missing(_)) => Ok(None),
            found => Ok(Some(String::from_utf8_lossy(&found?).chars().take(200).collect())),
        }
    }

    /// Reads adjacent spans of a segment's object in one request, and checks and decrypts them.
    pub(crate) async fn open(&self, segment: &RemoteSegment, spans: &[Span]) -> Result<Vec<Bytes>> {
        let (parts, unreadable) = (Parts::new(spans), Error::unreadable(&segment.object));
        let (path, bytes) = (segment.object.to_string(), parts.range().count());
        if bytes == 0 {
            return Ok(Vec::new());
        }
        let cipher = self.site.keys().for_reading(segment.object, segment.key).map_err(&unreadable)?;
        self.await_turn(&self.reads, bytes, self.site.settings().remote.read_bytes_per_second).await;
        let parts = self.request(Operation::Get, bytes, self.site.store().get_parts(&path, parts)).await?;
        self.count(Operation::Get, |counters| counters.bytes += bytes as u64);
        parts.finish().into_iter().map(|(span, stored)| cipher.open(span, stored).map_err(&unreadable)).collect()
    }

    pub(crate) async fn index(&self, segment: &RemoteSegment) -> Result<Index> {
        Index::decode(&self.open(segment, &[segment.index]).await?.concat()).map_err(Error::unreadable(&segment.object))
    }

    pub(crate) async fn list(&self, folder: &str) -> Result<Listing> {
        self.request(Operation::List, UNKNOWN_BYTES, self.site.store().list(folder)).await
    }

    pub(crate) async fn owners(&self) -> Result<Vec<u64>> {
        let names = self.list("").await?.folders.into_iter().filter(|name| name.len() == 16);
        let mut owners: Vec<_> = names.filter_map(|name| u64::from_str_radix(&name, 16).ok()).collect();
        owners.lean_sort();
        Ok(owners)
    }

    /// Oldest first. Files with other names are not ours, and are left alone.
    pub(crate) async fn files(&self, owner: u64, kind: Kind) -> Result<Vec<File>> {
        let parse = |name: String| {
            let (round, label) = name.split_once('-').unwrap_or((&name, ""));
            let file = File { owner, kind, round: round.parse().ok()?, label: label.to_owned() };
            file.to_string().ends_with(&format!("/{name}")).then_some(file)
        };
        let mut files: Vec<_> = self.list(&folder(owner, kind)).await?.objects.into_iter().filter_map(parse).collect();
        files.lean_sort();
        Ok(files)
    }

    pub(crate) async fn objects(&self, owner: u64) -> Result<Vec<ObjectId>> {
        let names = self.list(&folder(owner, Kind::Objects)).await?.objects.into_iter().filter(|name| name.len() == 32);
        let serials = names.filter_map(|name| u128::from_str_radix(&name, 16).ok());
        Ok(serials.map(|serial| ObjectId { owner, serial: serial.to_be_bytes() }).collect())
    }

    pub(crate) async fn delete(&self, paths: impl IntoIterator<Item = impl ToString>) -> Result<()> {
        let mut paths = paths.into_iter().peekable();
        while paths.peek().is_some() {
            let some = paths
                .by_ref()
                .take(Limit::Deletions.of(DELETIONS_PER_REQUEST_MAX))
                .map(|path| path.to_string())
                .collect();
            Limit::Deletions.count_if(|| paths.peek().is_some());
            self.request(Operation::Delete, 0, self.site.store().delete(some)).await?;
        }
        Ok(())
    }

    /// Fails unless the store is the one that the cluster has been using.
    pub(crate) async fn check_mark(&self, owner: u64) -> Result<()> {
        let path = mark_path(owner);
        self.get_text(&path).await?.map(drop).ok_or_else(|| {
            let hint = "check thalweg.remote.url; if the store's content is lost, run `thalweg remote reset`";
            Error::Unavailable(format!(
                "the store lacks {path}, so it is not the one that this cluster has used: {hint}"
            ))
        })
    }
}
