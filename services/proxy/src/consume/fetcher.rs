//! A reader's fetches from one leader. They run in a task, so a request can end while one waits.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use thalweg_client::driver::{Connection, Fetched};
use thalweg_protocol::messages::FetchRequest;
use thalweg_service::tasks::Task;
use tokio::sync::Notify;

use super::access::Access;
use super::routing::PAUSE;
use super::unpack::Unpacker;
use crate::budget::BudgetPermit;
use crate::error::{Error, Result};
use crate::limits::RETRYING_TIME_MAX;

/// The first with topic ids, so no offset is used in a topic that was created again.
const FETCH_VERSION: i16 = 13;
const WAIT_MS: i32 = 5000;
/// Many consumers wait at once. A response still has one whole batch.
const WAITING_BYTES_MAX: usize = 16 << 10;
/// After this, undelivered records are dropped from memory, and fetched again later.
const SHELF_LIFE: Duration = Duration::from_secs(3);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Pace {
    /// Records may be there already. The leader responds at once.
    Prompt,
    /// The leader has sent all that it can, and responds when it has more.
    Waiting,
}

#[derive(Clone, Default)]
pub(super) enum Fetch {
    #[default]
    Idle,
    Running(Pace),
    /// It waits for room in the memory's budget, which has refused it with this error.
    Crowded(Error),
    Done(Result<Rc<Response>>),
}

pub(super) struct Response {
    pub(super) fetched: Arc<Fetched>,
    _memory: BudgetPermit,
}

/// The budget's refusal.
struct NoRoom(Error);

/// The parts of a reader that it shares with its fetchers, or with other readers.
pub(super) struct Means {
    pub(super) access: Rc<Access>,
    pub(super) unpacker: Rc<Unpacker>,
    /// Rings when a fetch ends.
    pub(super) bell: Rc<Notify>,
}

#[derive(Default)]
pub(super) struct LeaderFetcher {
    shared: Rc<Shared>,
    task: Option<Task>,
}

#[derive(Default)]
struct Shared {
    fetch: RefCell<Fetch>,
    connection: RefCell<Option<Connection>>,
}

impl LeaderFetcher {
    pub(super) fn fetch(&self) -> Fetch {
        self.shared.fetch.borrow().clone()
    }

    pub(super) fn start(
        &mut self,
        means: &Rc<Means>,
        leader: i32,
        request: FetchRequest,
        pace: Pace,
        page_bytes: usize,
    ) {
        let shared = Rc::clone(&self.shared);
        let means = Rc::clone(means);
        shared.fetch.replace(Fetch::Running(pace));
        self.task = Some(Task::local(async move {
            let outcome = shared.ask(&means, leader, request, pace, page_bytes).await;
            shared.fetch.replace(Fetch::Done(outcome.map(Rc::new)));
            means.bell.notify_waiters();
            tokio::time::sleep(SHELF_LIFE).await;
            shared.fetch.take();
        }));
    }
}

impl Shared {
    async fn ask(
        &self,
        means: &Means,
        leader: i32,
        request: FetchRequest,
        mut pace: Pace,
        page_bytes: usize,
    ) -> Result<Response> {
        let began = Instant::now();
        let mut request = request.with_min_bytes(1);
        loop {
            let refusal = match self.ask_once(means, leader, &mut request, pace, page_bytes).await? {
                Ok(response) => return Ok(response),
                Err(NoRoom(refusal)) if began.elapsed() > RETRYING_TIME_MAX => return Err(refusal),
                Err(NoRoom(refusal)) => refusal,
            };
            self.fetch.replace(Fetch::Crowded(refusal));
            tokio::time::sleep(PAUSE).await;
            pace = Pace::Prompt;
        }
    }

    async fn ask_once(
        &self,
        means: &Means,
        leader: i32,
        request: &mut FetchRequest,
        pace: Pace,
        page_bytes: usize,
    ) -> Result<Result<Response, NoRoom>> {
        let (wait_ms, bytes_max) = match pace {
            Pace::Prompt => (0, page_bytes.max(WAITING_BYTES_MAX)),
            Pace::Waiting => (WAIT_MS, WAITING_BYTES_MAX),
        };
        request.max_wait_ms = wait_ms;
        request.max_bytes = i32::try_from(bytes_max).unwrap_or(i32::MAX);
        let connection = match self.connection.take().filter(|open| !open.is_closed()) {
            Some(open) => open,
            None => means.access.client().open(leader).await?,
        };
        if !connection.throttled_for().is_zero() {
            tokio::time::sleep(connection.throttled_for()).await;
        }

        let fetched = match means.access.memory.take(if pace == Pace::Prompt { bytes_max } else { 0 }) {
            Ok(reserved) => {
                let reserved = Cell::new(Some(reserved));
                let pay = |size_bytes| {
                    drop(reserved.take());
                    means.access.memory.take(size_bytes)
                };
                connection.fetch_paid(request, FETCH_VERSION, pay).await?
            }
            Err(refusal) => Err(refusal),
        };
        self.connection.replace(Some(connection));
        Ok(fetched.map(|(fetched, memory)| Response { fetched: Arc::new(fetched), _memory: memory }).map_err(NoRoom))
    }
}
