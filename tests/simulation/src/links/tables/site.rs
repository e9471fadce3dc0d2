//! A store with faults, and a simulated process as the site of the tables' tasks.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::Deref;
use std::rc::{Rc, Weak};
use std::time::Duration;

use bytes::Bytes;
use thalweg_decoder::{Failure, Job, Pool, SchemaSource};
use thalweg_model::metadata::Table;
use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::batches;
use thalweg_raft_types::GroupId;
use thalweg_schema::wire::SchemaKey;
use thalweg_service::cluster::{self, Cluster as _};
use thalweg_service::files::{Answer, FileError, Files};
use thalweg_storage::io::sim::SimRandom;
use thalweg_storage::log::{AbortedTransaction, ReadStart, read};
use thalweg_tables::{Fetch, Page, Result, Site, TablesSettings};

use crate::links::site::SimSite;
use crate::links::wire::unanswered;
use crate::process::SimCore;

pub(super) const URL: &str = "sim://lake";
/// Small, so that a few records fill a job.
const DECODER_BYTES: usize = 256 << 10;
const FETCH_BYTES_MAX: usize = 1500;

pub(crate) fn settings() -> TablesSettings {
    TablesSettings { url: Some(URL.to_owned()), interval: Duration::from_millis(300), memory_bytes: 1 << 20 }
}

/// The place of both sites' tables.
pub(crate) struct Lake {
    pub(super) files: RefCell<BTreeMap<String, Bytes>>,
    is_calm: Cell<bool>,
    random: RefCell<SimRandom>,
    /// By site and node. Each task holds its own while it runs.
    running: RefCell<BTreeMap<(usize, i32), Weak<()>>>,
}

#[derive(Clone)]
struct TableSite(SimSite, Rc<Lake>);

impl Lake {
    pub(super) fn new(seed: u64) -> Rc<Self> {
        let (files, is_calm, running) = Default::default();
        Rc::new(Self { files, is_calm, random: RefCell::new(SimRandom::new(seed)), running })
    }

    /// Starts the tasks of a process that lacks them.
    pub(in crate::links) fn connect(self: &Rc<Self>, site: SimSite, is_calm: bool) {
        self.is_calm.set(is_calm);
        let mut running = self.running.borrow_mut();
        let known = running.entry((site.site, site.node())).or_default();
        if known.strong_count() == 0 {
            let alive = Rc::new(());
            *known = Rc::downgrade(&alive);
            let run = thalweg_tables::run(TableSite(site.clone(), Rc::clone(self)));
            site.spawn(async move {
                run.await;
                drop(alive);
            });
        }
    }

    fn happens(&self, one_in: u64) -> bool {
        !self.is_calm.get() && self.random.borrow_mut().one_in(one_in)
    }
}

impl TableSite {
    /// A request may be slow enough for another node to take the table over. It may fail before or after its effect.
    fn request<'a, T>(
        &'a self,
        effect: impl FnOnce(&mut BTreeMap<String, Bytes>) -> Result<T, FileError> + 'a,
    ) -> Answer<'a, T> {
        Box::pin(async move {
            let lake = &self.1;
            let failed = || Err(FileError::Failed("the store fails".to_owned()));
            if lake.happens(20) {
                self.sleep(Duration::from_millis(if lake.happens(5) { 3000 } else { 100 })).await;
            }
            if lake.happens(80) {
                return failed();
            }
            let outcome = effect(&mut lake.files.borrow_mut());
            if lake.happens(80) { failed() } else { outcome }
        })
    }
}

impl Files for TableSite {
    fn put<'a>(&'a self, path: &'a str, content: Bytes) -> Answer<'a, ()> {
        self.request(move |files| {
            let earlier = files.insert(path.to_owned(), content);
            assert!(earlier.is_none() || path.starts_with("nodes/"), "{path} is written twice");
            Ok(())
        })
    }

    fn get<'a>(&'a self, path: &'a str) -> Answer<'a, Bytes> {
        self.request(move |files| files.get(path).cloned().ok_or_else(|| FileError::Missing(path.to_owned())))
    }

    fn list<'a>(&'a self, folder: &'a str) -> Answer<'a, Vec<String>> {
        let name_of = move |path: &String| Some(path.strip_prefix(folder)?.strip_prefix('/')?.to_owned());
        self.request(move |files| Ok(files.keys().rev().filter_map(name_of).collect()))
    }

    fn delete(&self, paths: Vec<String>) -> Answer<'_, ()> {
        self.request(move |files| {
            files.retain(|path, _| !paths.contains(path));
            Ok(())
        })
    }
}

impl Deref for TableSite {
    type Target = SimSite;

    fn deref(&self) -> &SimSite {
        &self.0
    }
}

impl Site for TableSite {
    fn files(&self, _: &str) -> Result<Rc<dyn Files>> {
        Ok(Rc::new(self.clone()))
    }

    async fn fetch(&self, fetch: Fetch) -> Result<Page> {
        let group =
            self.image().topic_by_id(fetch.topic_id).ok_or_else(unanswered)?.partitions[fetch.partition as usize].group;
        Ok(self.call(self.site, move |run| run.leader(group), move |core, _| serve(core, group, fetch)).await?)
    }

    fn decoders(&self) -> (usize, usize) {
        (1, DECODER_BYTES)
    }

    async fn run<J: Job<Output: Send> + Send + 'static>(
        &self,
        job: J,
        bytes: Bytes,
        schemas: Vec<SchemaSource>,
    ) -> Result<J::Output, Failure> {
        if self.1.happens(40) {
            return Err(Failure::Interruption("a storm".to_owned()));
        }
        Pool::in_this_process().run(&job, &bytes, &schemas)
    }

    async fn has_subject(&self, _: &str) -> Result<bool> {
        Ok(false)
    }

    async fn schema(&self, _: &str, _: SchemaKey) -> Result<Option<SchemaSource>> {
        unreachable!("no site has schemas");
    }

    fn has_masked_fields(&self, _: &Table) -> bool {
        false
    }
}

/// Stands for the handler of Fetch.
async fn serve(core: SimCore, group: GroupId, fetch: Fetch) -> cluster::Result<Page> {
    let log = core.store.log(group).filter(|_| core.serves(group)).ok_or_else(unanswered)?;
    let (from, log_start) = (KafkaOffset(fetch.offset), log.borrow().log_start_offset().0);
    let end = if fetch.is_committed { log.borrow().last_stable_offset() } else { log.borrow().high_watermark() };
    if from.0 < log_start {
        return Ok(Page { log_start, ..Page::default() });
    }
    if from >= end {
        return Err(unanswered());
    }

    let start = ReadStart::new(&log.borrow(), from);
    let found = read(&log, from, end, fetch.bytes_max.min(FETCH_BYTES_MAX)).await.map_err(|_| unanswered())?;
    let mut page = Page { records: found.batches.concat().into(), ..Page::default() };
    let headers: Vec<_> = batches(&page.records).map(|batch| batch.unwrap().header).collect();
    if let Some(last) = headers.last().filter(|_| fetch.is_committed) {
        let aborted = start.aborted(&log, last.next_offset().min(end)).await.ok().flatten().ok_or_else(unanswered)?;
        page.first_aborted = aborted.iter().map(|transaction| transaction.first_offset.0).min();
        for header in headers.iter().filter(|header| header.attributes.is_transactional()) {
            let has_it = |it: &AbortedTransaction| {
                it.producer == header.producer_id && (it.first_offset..it.last_offset).contains(&header.base_offset)
            };
            page.aborted.extend(aborted.iter().any(has_it).then_some(header.base_offset.0));
        }
    }
    Ok(page)
}
