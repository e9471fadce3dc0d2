//! One attempt at a table's next version, and the budgets that a node's writers share.

use std::cell::Cell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use thalweg_decoder::Job;
use thalweg_model::metadata::Table;
use thalweg_service::cluster::Cluster as _;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::folder::{Folder, path_for};
use crate::{Error, Result, Site, TablesSettings};

/// An attempt that has more to do commits after this time or an interval, whichever is longer.
const WORK_TIME_MIN: Duration = Duration::from_secs(30);
/// One is with a decoder, while another reads or stores.
const TURNS_PER_DECODER: usize = 2;

pub(crate) struct Budgets {
    /// Each may hold a file's bytes.
    turns: Semaphore,
    /// The memory of all keys.
    pub(super) key_bytes: Cell<usize>,
    pub(super) key_bytes_max: usize,
}

impl Budgets {
    pub(crate) fn new(site: &impl Site) -> Self {
        Self {
            turns: Semaphore::new(site.decoders().0 * TURNS_PER_DECODER),
            key_bytes: Cell::new(0),
            key_bytes_max: site.settings().service::<TablesSettings>().memory_bytes,
        }
    }
}

pub(crate) struct Attempt<S> {
    pub(crate) site: S,
    pub(crate) folder: Folder,
    pub(super) budgets: Rc<Budgets>,
    /// The one that it will commit.
    pub(super) version: u64,
    pub(crate) began_ms: i64,
    work_time: Duration,
}

impl<S: Site> Attempt<S> {
    pub(super) fn new(site: S, budgets: Rc<Budgets>, table: &Table) -> Result<Self> {
        Ok(Self {
            folder: Folder::open(&site, &table.location)?,
            budgets,
            version: table.progress.version + 1,
            began_ms: site.date_ms(),
            work_time: WORK_TIME_MIN.max(site.settings().service::<TablesSettings>().interval),
            site,
        })
    }

    pub(crate) fn now_ms(&self) -> i64 {
        self.site.date_ms()
    }

    /// The end of a piece of work that begins now, and can be continued later.
    pub(super) fn deadline(&self) -> Instant {
        self.site.now() + self.work_time
    }

    pub(crate) fn new_path(&self, subfolder: &str, ending: &str) -> String {
        path_for(subfolder, self.version, self.site.unique_id(), ending)
    }

    /// No holder of a turn may wait for another.
    pub(crate) async fn turn(&self) -> SemaphorePermit<'_> {
        self.budgets.turns.acquire().await.expect("the semaphore stays open")
    }

    /// Runs a job on one of the table's files.
    pub(crate) async fn read<T: Send, J>(&self, path: &str, job: J) -> Result<T>
    where
        J: Job<Output = Result<T, String>> + Send + 'static,
    {
        let _turn = self.turn().await;
        let file = self.folder.get(path).await?;
        self.site.run(job, file, Vec::new()).await?.map_err(Error::unreadable(path))
    }
}
