//! One consumer's connection to one leader. The next Fetch is in flight while the previous response is processed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Result, bail};
use thalweg_client::fetch::{FetchLimits, FetchedTopic, Fetcher, Reading, Session};

use super::commits::Committer;
use super::drain::Drain;
use super::moved::Moved;
use super::peers::Peers;
use super::{Partition, TIMEOUT};
use crate::load::recorder::Meter;
use crate::load::shared::Shared;
use crate::result::Role;

/// How often a worker without partitions checks for new ones.
const IDLE: Duration = Duration::from_millis(10);

/// The settings of all consumers of one group.
#[derive(Clone)]
pub(super) struct ConsumerSettings {
    pub(super) role: Role,
    /// `None` unless the consumers commit.
    pub(super) group: Option<String>,
    pub(super) limits: FetchLimits,
    /// A partition is reread from its start when its end is reached.
    pub(super) repeat: bool,
    pub(super) topics: Arc<[FetchedTopic]>,
}

pub(super) struct FetchWorker {
    pub(super) shared: Arc<Shared>,
    pub(super) settings: ConsumerSettings,
    pub(super) peers: Arc<Peers>,
    pub(super) leader: i32,
    pub(super) meter: Arc<Meter>,
    pub(super) fetcher: Fetcher,
    pub(super) session: Session,
    pub(super) reading: Reading,
    /// By slot, the first offset to count in the current response; `None` counts nothing.
    pub(super) wanted_from: Vec<Option<i64>>,
    committer: Option<Committer>,
    pub(super) moved: Moved,
    pub(super) drain: Option<Drain>,
    /// The workers that this one started for new leaders.
    pub(super) children: Vec<JoinHandle<()>>,
}

/// A request in flight.
struct InFlight {
    correlation_id: i32,
    sent_ns: u64,
}

impl FetchWorker {
    pub(super) fn open(
        shared: Arc<Shared>,
        settings: ConsumerSettings,
        peers: Arc<Peers>,
        leader: i32,
        peer: &str,
    ) -> Result<Self> {
        let ids = settings.topics.iter().all(|topic| !topic.id.is_nil());
        let fetcher = Fetcher::new(shared.scenario.access.open(peer, TIMEOUT)?, ids, &settings.limits)?;
        let committer = settings.group.as_ref().map(|group| Committer::open(&shared.scenario, group)).transpose()?;
        peers.join(leader);
        Ok(Self {
            meter: shared.recorder.meter(settings.role),
            session: Session::new(Arc::clone(&settings.topics)),
            reading: Reading::new(settings.limits.read_committed),
            wanted_from: Vec::new(),
            committer,
            moved: Moved::default(),
            drain: None,
            children: Vec::new(),
            shared,
            settings,
            peers,
            leader,
            fetcher,
        })
    }

    pub(super) fn add(&mut self, (topic, index): Partition, offset: i64) {
        let slot = self.session.add(topic, index, offset);
        self.wanted_from.resize(self.wanted_from.len().max(slot + 1), None);
    }

    pub(super) fn spawn(self) -> JoinHandle<()> {
        std::thread::spawn(move || {
            let mut worker = self;
            if let Err(error) = worker.run() {
                worker.shared.fail(error.context(worker.description()));
            }
            if worker.settings.role == Role::Tail {
                worker.shared.arrivals.hide(worker.reading.hidden());
            }
            for child in worker.children {
                let _ = child.join(); // The child has reported its own failure.
            }
        })
    }

    fn description(&self) -> String {
        let consumer =
            if self.settings.role == Role::Tail { "a consumer at the tail" } else { "a consumer that catches up" };
        format!("{consumer}, reading from {}", self.fetcher.peer())
    }

    fn run(&mut self) -> Result<()> {
        if self.settings.role == Role::CatchUp {
            self.shared.await_beginning();
            while self.shared.is_producing() && self.shared.now_ns() < self.shared.plan.measured_ns() {
                std::thread::sleep(IDLE);
            }
        }
        let mut in_flight = None;
        while !self.is_over()? {
            self.take_over();
            self.find_leaders()?;
            let Some(request) = in_flight.take() else {
                in_flight = self.send()?;
                if in_flight.is_none() {
                    std::thread::sleep(IDLE);
                }
                continue;
            };
            if !self.receive()? {
                in_flight = Some(request);
                continue;
            }
            in_flight = self.answered(&request)?;
        }
        Ok(())
    }

    fn receive(&mut self) -> Result<bool> {
        let (shared, role, drain) = (&self.shared, self.settings.role, &self.drain);
        Ok(self.fetcher.receive(|| must_stop_waiting(shared, role, drain.as_ref()))?)
    }

    /// Handles a response. The next fetch is sent first, so that the broker works on it while the records are counted.
    fn answered(&mut self, request: &InFlight) -> Result<Option<InFlight>> {
        let now_ns = self.shared.now_ns();
        self.advance(request.correlation_id)?;
        let next =
            if must_stop_waiting(&self.shared, self.settings.role, self.drain.as_ref()) { None } else { self.send()? };
        let uncommitted = self.uncommitted();
        self.count(request.correlation_id, request.sent_ns, now_ns)?;
        self.fetcher.clear();
        if let Some(committer) = self.committer.as_mut().filter(|_| !uncommitted.is_empty()) {
            committer.commit(&self.settings.topics, &uncommitted)?;
        }
        Ok(next)
    }

    /// The positions that the current response has advanced, if this worker commits.
    fn uncommitted(&self) -> Vec<(Partition, i64)> {
        if self.committer.is_none() {
            return Vec::new();
        }
        let advanced = self.session.live().filter(|(slot, _)| matches!(self.wanted_from.get(*slot), Some(Some(_))));
        advanced.map(|(slot, partition)| (partition, self.session.position(slot))).collect()
    }

    fn send(&mut self) -> Result<Option<InFlight>> {
        if self.session.is_empty() {
            return Ok(None);
        }
        let request = self.session.request(self.fetcher.version(), &self.settings.limits);
        let sent_ns = self.shared.now_ns();
        Ok(Some(InFlight { correlation_id: self.fetcher.send(&request)?, sent_ns }))
    }

    /// Takes over the partitions that have moved to this worker's leader.
    fn take_over(&mut self) {
        for (partition, offset) in self.peers.take(self.leader) {
            self.add(partition, offset);
        }
    }

    fn is_over(&mut self) -> Result<bool> {
        if self.shared.is_producing() || self.shared.has_failed() {
            return Ok(self.shared.has_failed());
        }
        if self.settings.role != Role::Tail {
            return Ok(true);
        }
        if self.drain.is_none() {
            self.drain = Some(self.begin_draining()?);
        }
        Ok(self.drain.as_ref().is_none_or(|drain| drain.is_done(&self.session)))
    }

    /// Counts a retriable error, and fails on any other.
    pub(super) fn refused(&self, code: i16, what: &str) -> Result<()> {
        let error = thalweg_protocol::ErrorCode::from_code(code);
        let out_of_range = thalweg_protocol::ErrorCode::OffsetOutOfRange;
        let name = thalweg_client::error_name(code).unwrap_or_default();
        if !error.is_some_and(|error| error.is_retriable() || error == out_of_range) {
            bail!("{what}: the broker returned {name}");
        }
        let now_ns = self.shared.now_ns();
        self.meter.note(|tally| {
            tally.at(now_ns, now_ns)?;
            tally.refused(&name, 1);
            Ok(())
        })
    }

    /// A partition's name in messages.
    pub(super) fn name(&self, (topic, index): Partition) -> String {
        let topic = self.settings.topics.get(topic).map_or("?", |topic| topic.name.as_str());
        format!("{topic}-{index}")
    }

    /// The slots of the partitions being fetched.
    pub(super) fn fetched(&self) -> BTreeMap<Partition, usize> {
        self.session.live().map(|(slot, partition)| (partition, slot)).collect()
    }
}

/// Whether the worker must stop waiting for the response in flight.
fn must_stop_waiting(shared: &Shared, role: Role, drain: Option<&Drain>) -> bool {
    match (role, drain) {
        (Role::Tail, Some(drain)) => shared.has_failed() || drain.is_late(),
        _ => !shared.is_producing(),
    }
}
