//! The store as the tasks use it: checked writes, decrypted reads, and listings of typed names.

use std::ops::Range;
use std::rc::Rc;

use bytes::Bytes;
use thalweg_raft_types::Limit;
use thalweg_raft_types::remote::{ObjectId, RemoteSegment, Span};
use thalweg_service::cluster::Cluster as _;
use thalweg_service::figures::{Counters, Operation};
use thalweg_service::tasks::Task;
use thalweg_storage::object::{Index, ObjectWriter};
use tokio::sync::oneshot;

pub(crate) use crate::layout::*;
use crate::limits::RETRY_MIN;
use crate::transfer::Transfers;
use crate::{Error, Listing, PageToken, Parts, Progress, Result, Site, Store as _, Stored};

const DELETIONS_PER_REQUEST_MAX: usize = 1000;
/// A folder with more names can only be listed page by page.
const NAMES_IN_MEMORY_MAX: usize = 200_000;
/// A later page is asked for again, because its failure would waste all earlier ones.
const PAGE_RETRIES_MAX: usize = 3;
/// An upload is checked by reading at most this much of its end.
const READ_BACK_BYTES_MAX: usize = 4096;

pub(crate) struct Bucket<S> {
    site: S,
    transfers: Rc<Transfers<S>>,
}

/// Some of a cluster's objects, in any order.
pub(crate) struct ObjectsPage {
    pub(crate) objects: Vec<StoredObject>,
    pub(crate) next: Option<PageToken>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct StoredObject {
    pub(crate) id: ObjectId,
    pub(crate) size_bytes: u64,
}

impl StoredObject {
    /// `None` for a name that no node would write.
    fn parse(owner: u64, stored: &Stored) -> Option<Self> {
        let is_digit = |byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
        if stored.name.len() != 32 || !stored.name.bytes().all(is_digit) {
            return None;
        }
        let serial = u128::from_str_radix(&stored.name, 16).ok()?.to_be_bytes();
        Some(Self { id: ObjectId { owner, serial }, size_bytes: stored.size_bytes })
    }
}

impl<S: Site> Bucket<S> {
    pub(crate) fn new(site: S) -> Self {
        Self { transfers: Rc::new(Transfers::new(site.clone())), site }
    }

    pub(crate) fn counters(&self) -> [Counters; 4] {
        self.transfers.counters()
    }

    /// Runs a transfer that others queue behind. It must go on while its caller is not polled, as in a buffered stream.
    async fn in_own_task<T: 'static>(&self, transfer: impl Future<Output = Result<T>> + 'static) -> Result<T> {
        let (sender, outcome) = oneshot::channel();
        let _task = Task::spawn(&*self.site, async move { drop(sender.send(transfer.await)) });
        outcome.await.unwrap_or_else(|_| Err(Error::stopping()))
    }

    /// Returns once the store gives the last bytes back. A store that drops writes must not make a replica delete.
    pub(crate) async fn put(&self, path: &impl ToString, pieces: Vec<Bytes>) -> Result<()> {
        self.put_and_check(&path.to_string(), pieces).await
    }

    async fn put_and_check(&self, path: &str, pieces: Vec<Bytes>) -> Result<()> {
        let size_bytes: u64 = pieces.iter().map(|piece| piece.len() as u64).sum();
        let last = pieces.iter().rfind(|piece| !piece.is_empty()).cloned().unwrap_or_default();
        let end = last.slice(last.len().saturating_sub(READ_BACK_BYTES_MAX)..);

        let transfers = Rc::clone(&self.transfers);
        let target = path.to_owned();
        self.in_own_task(async move { transfers.put(&target, pieces).await }).await?;

        // HTTP has no empty range.
        let range = (size_bytes > 0).then(|| size_bytes - end.len() as u64..size_bytes);
        match self.transfers.get(path, range).await {
            Ok(stored) if stored == end => Ok(()),
            Err(error) if error.is_passing() => Err(error),
            _ => Err(Error::Unavailable(format!("the store has acknowledged {path}, and does not give it back"))),
        }
    }

    pub(crate) async fn put_object(&self, writer: ObjectWriter) -> Result<()> {
        self.put(&writer.id(), writer.finish()).await
    }

    pub(crate) async fn get(&self, path: &impl ToString, range: Option<Range<u64>>) -> Result<Bytes> {
        self.transfers.get(&path.to_string(), range).await
    }

    /// `None` if it is missing.
    pub(crate) async fn get_text(&self, path: &str) -> Result<Option<String>> {
        match self.transfers.get(path, None).await {
            Err(Error::Missing(_)) => Ok(None),
            found => Ok(Some(String::from_utf8_lossy(&found?).chars().take(200).collect())),
        }
    }

    /// Reads adjacent spans of a segment's object in one request, and checks and decrypts them.
    pub(crate) async fn open(&self, segment: &RemoteSegment, spans: &[Span]) -> Result<Vec<Bytes>> {
        let parts = Parts::new(spans);
        if parts.range().is_empty() {
            return Ok(Vec::new());
        }
        let unreadable = Error::unreadable(&segment.object);
        let cipher = self.site.keys().for_reading(segment.object, segment.key).map_err(&unreadable)?;

        let transfers = Rc::clone(&self.transfers);
        let path = segment.object.to_string();
        let parts = self.in_own_task(async move { transfers.get_parts(&path, parts).await }).await?;
        parts.finish().into_iter().map(|(span, stored)| cipher.open(span, stored).map_err(&unreadable)).collect()
    }

    pub(crate) async fn index(&self, segment: &RemoteSegment) -> Result<Index> {
        Index::decode(&self.open(segment, &[segment.index]).await?.concat()).map_err(Error::unreadable(&segment.object))
    }

    pub(crate) async fn list_page(&self, folder: &str, from: Option<PageToken>) -> Result<Listing> {
        let mut retries = if from.is_some() { PAGE_RETRIES_MAX } else { 0 };
        loop {
            let work = self.site.store().list(folder, from.clone());
            match self.transfers.request(Operation::List, &Progress::default(), work).await {
                Ok(page) if page.next.is_some() && page.next == from => {
                    return Err(Error::Unavailable(format!("the store repeats a page of its listing of {folder}/")));
                }
                Err(error) if error.is_passing() && retries > 0 => retries -= 1,
                outcome => return outcome,
            }
            self.site.sleep(RETRY_MIN).await;
        }
    }

    /// All pages of a small folder.
    pub(crate) async fn list(&self, folder: &str) -> Result<Listing> {
        let mut all = self.list_page(folder, None).await?;
        while let Some(token) = all.next.take() {
            if all.objects.len() + all.folders.len() > NAMES_IN_MEMORY_MAX {
                return Err(Error::Invalid(format!(
                    "the store has more than {NAMES_IN_MEMORY_MAX} names in {folder}/: move other programs' files \
                     out of thalweg.remote.url"
                )));
            }
            let page = self.list_page(folder, Some(token)).await?;
            all.objects.extend(page.objects);
            all.folders.extend(page.folders);
            all.next = page.next;
        }
        Ok(all)
    }

    pub(crate) async fn owners(&self) -> Result<Vec<u64>> {
        let names = self.list("").await?.folders.into_iter().filter(|name| name.len() == 16);
        let mut owners: Vec<_> = names.filter_map(|name| u64::from_str_radix(&name, 16).ok()).collect();
        owners.sort();
        owners.dedup();
        Ok(owners)
    }

    /// Oldest first. Files with other names are not ours, and are left alone.
    pub(crate) async fn files(&self, owner: u64, kind: Kind) -> Result<Vec<File>> {
        let parse = |Stored { name, .. }| {
            let (round, label) = name.split_once('-').unwrap_or((&name, ""));
            let file = File { owner, kind, round: round.parse().ok()?, label: label.to_owned() };
            file.to_string().ends_with(&format!("/{name}")).then_some(file)
        };
        let mut files: Vec<_> = self.list(&folder(owner, kind)).await?.objects.into_iter().filter_map(parse).collect();
        files.sort();
        files.dedup();
        Ok(files)
    }

    /// Oldest first.
    pub(crate) async fn cuts_and_backups(&self, owner: u64) -> Result<Vec<File>> {
        let mut files = self.files(owner, Kind::Backups).await?;
        files.extend(self.files(owner, Kind::Cuts).await?);
        files.sort_by_key(|file| file.round);
        Ok(files)
    }

    pub(crate) async fn objects_page(&self, owner: u64, from: Option<PageToken>) -> Result<ObjectsPage> {
        let page = self.list_page(&folder(owner, Kind::Objects), from).await?;
        let objects = page.objects.iter().filter_map(|stored| StoredObject::parse(owner, stored)).collect();
        Ok(ObjectsPage { objects, next: page.next })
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

            let progress = Progress::default();
            self.transfers.request(Operation::Delete, &progress, self.site.store().delete(some, &progress)).await?;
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
