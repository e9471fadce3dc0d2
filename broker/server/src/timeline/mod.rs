//! The timeline of one request, from its first byte until its response is sent. It feeds the histograms, the
//! slow-request log and traces.

mod parent;
pub(crate) mod slow_log;

use std::cell::{Cell, OnceCell};
use std::time::Instant;

use thalweg_protocol::messages::ApiKey;
use thalweg_protocol::{ErrorCode, StrBytes};
use thalweg_raft_types::GroupId;

pub(crate) use self::parent::{Parent, find_parents};
use crate::clients::Client;
use crate::metrics::{Recorder, Spent, Stages};

/// Shared by the connection and the handler, on the connection's core.
pub struct Timeline {
    began: Instant,
    /// When the whole request was in memory.
    started: Instant,
    request_bytes: usize,
    /// Unset for frames that are no request of a Kafka API.
    head: OnceCell<Head>,
    spent: Cell<Spent>,
    /// When the result was known.
    ready: Cell<Option<Instant>>,
    /// The first error code of the response.
    error: Cell<ErrorCode>,
    /// One of the request's partitions: for Produce, one on the slowest core.
    partition: Cell<Option<GroupId>>,
    parents: OnceCell<Vec<Parent>>,
}

/// The fields of a request's header.
#[derive(Clone)]
pub(crate) struct Head {
    pub(crate) api: ApiKey,
    pub(crate) version: i16,
    pub(crate) correlation_id: i32,
    pub(crate) client_id: Option<StrBytes>,
}

/// A request whose response was sent.
pub(crate) struct Finished<'a> {
    pub(crate) head: &'a Head,
    pub(crate) client: &'a Client,
    pub(crate) stages: Stages,
    pub(crate) request_bytes: usize,
    pub(crate) response_bytes: usize,
    pub(crate) error: ErrorCode,
    pub(crate) partition: Option<GroupId>,
    pub(crate) parents: &'a [Parent],
}

impl Timeline {
    pub(crate) fn new(began: Instant, started: Instant, request_bytes: usize) -> Self {
        Self {
            began,
            started,
            request_bytes,
            head: OnceCell::new(),
            spent: Cell::default(),
            ready: Cell::default(),
            error: Cell::default(),
            partition: Cell::default(),
            parents: OnceCell::new(),
        }
    }

    pub(crate) fn set_head(&self, head: Head) {
        self.head.get_or_init(|| head);
    }

    /// Makes the request part of its records' traces.
    pub(crate) fn set_parents(&self, parents: Vec<Parent>) {
        self.parents.get_or_init(|| parents);
    }

    pub(crate) fn set_partition(&self, group: GroupId) {
        self.partition.set(Some(group));
    }

    pub(crate) fn add(&self, spent: Spent) {
        self.spent.update(|before| before + spent);
    }

    /// Counts the time of `future` as `Stage::Waited`.
    pub(crate) async fn waiting<T>(&self, future: impl Future<Output = T>) -> T {
        let began = Instant::now();
        let output = future.await;
        self.add(Spent { waited: began.elapsed(), ..Spent::default() });
        output
    }

    /// Starts `Stage::Answered`, unless it has started.
    pub(crate) fn set_ready(&self, at: impl FnOnce() -> Instant) {
        self.ready.update(|ready| ready.or_else(|| Some(at())));
    }

    /// Counts the occurrences of an error code in the response.
    pub(crate) fn note_errors(&self, recorder: &Recorder, error: ErrorCode, count: u64) {
        let Some(head) = self.head.get().filter(|_| error.is_error()) else { return };
        recorder.requests.borrow_mut().of(head.api).note_errors(error, count);
        self.error.update(|first| if first.is_error() { first } else { error });
    }

    /// Ends the timeline, and counts it in the client's usage. `None` for a frame that is no request of a Kafka API.
    #[inline]
    pub(crate) fn finish<'a>(
        &'a self,
        client: &'a Client,
        response_bytes: usize,
        now: Instant,
    ) -> Option<Finished<'a>> {
        let error = self.error.get();
        if let Some(usage) = client.usage() {
            usage.note_request(self.request_bytes, response_bytes, error);
        }

        let ready = self.ready.get().unwrap_or(now);
        Some(Finished {
            head: self.head.get()?,
            client,
            stages: Stages::between([self.began, self.started, ready, now], self.spent.get()),
            request_bytes: self.request_bytes,
            response_bytes,
            error,
            partition: self.partition.get(),
            parents: self.parents.get().map_or(&[], Vec::as_slice),
        })
    }
}
