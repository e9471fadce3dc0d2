//! Runs a request against a state that is new enough, and stores its records.

use std::sync::Arc;
use std::time::Instant;

use thalweg_decoder::SchemaSource;
use thalweg_messages::spared::SparedItem;
use thalweg_protocol::ErrorCode;
use thalweg_service::figures::RegistryFigures;
use thalweg_service::figures::{Figure, HttpRequests};
use thalweg_service::http::SMALL_BODY_BYTES;
use thalweg_service::workers::Workers;
use thalweg_service::{Broker, Caller, Event};

use crate::api::{self, Class, Outcome, Request, Response, Setting, Visits};
use crate::error::{Code, Error, Result};
use crate::limits::{HIT_TIMEOUT, INLINE_VISITS_MAX, LEASE, READ_TIMEOUT, WORKERS, WRITE_TIMEOUT};
use crate::model::{State, Subject};
use crate::store::{Appended, Snapshot, Store};
use crate::validation::Validators;

pub(crate) struct Service {
    pub(crate) broker: Broker,
    pub(crate) store: Store,
    pub(crate) validators: Validators,
    workers: Workers,
    pub(crate) requests: HttpRequests,
    pub(crate) refused_batches: Figure,
    stale_reads: Figure,
}

/// A request of an authenticated user.
pub(crate) struct Asked {
    pub(crate) request: Request,
    pub(crate) caller: Caller,
    /// Returns the memory of the body to its budget.
    pub(crate) _memory: Option<tokio::sync::OwnedSemaphorePermit>,
}

impl Service {
    pub(crate) fn new(broker: Broker) -> Self {
        Self {
            store: Store::new(broker.clone()),
            validators: Validators::new(broker.host().config().cores, broker.host().decoders().validation.size()),
            workers: Workers::new(WORKERS),
            requests: HttpRequests::default(),
            refused_batches: Figure::default(),
            stale_reads: Figure::default(),
            broker,
        }
    }

    pub(crate) async fn answer(self: &Arc<Self>, asked: Asked) -> Result<Response> {
        let asked = Arc::new(asked);
        let answered = match asked.request.route.class {
            Class::Write(action) => {
                // A change and its audit outlast the client's connection.
                let (service, asked) = (Arc::clone(self), Arc::clone(&asked));
                let written = tokio::spawn(async move { service.write(&asked, action).await }).await;
                written.expect("a panic ends the process, and the runtime never stops")
            }
            Class::ById | Class::Light | Class::Heavy => self.read(&asked).await.map(|outcome| outcome.response),
        };
        if let Err(Error { denial: Some(denial), .. }) = &answered {
            self.broker.host().note_denial(crate::NAME, &asked.caller, denial);
        }
        answered
    }

    pub(crate) async fn versions_before(self: Arc<Self>, end_offset: i64) -> Option<Vec<SparedItem>> {
        self.store.catch_up(Instant::now(), READ_TIMEOUT).await.ok()?;

        let snapshot = self.store.snapshot();
        let mut items = Vec::new();
        for (subject, versions) in snapshot.state.subjects("") {
            for version in versions.iter().filter(|version| !version.is_deleted && version.offset < end_offset) {
                let topic = subject.topic().to_owned();
                items.push(SparedItem::Schema { subject: subject.as_str().to_owned(), version: version.number, topic });
            }
        }
        Some(items)
    }

    async fn read(self: &Arc<Self>, asked: &Arc<Asked>) -> Result<Outcome> {
        let arrived = Instant::now();
        if asked.request.route.class == Class::ById && self.store.snapshot().is_loaded {
            let caught_up = self.store.catch_up(arrived.checked_sub(LEASE).unwrap_or(arrived), HIT_TIMEOUT).await;
            if let Ok(hit) = self.decide(asked, self.store.snapshot()).await
                && (hit.is_lasting || caught_up.is_err())
            {
                if caught_up.is_err() {
                    self.stale_reads.add(1);
                }
                return Ok(hit);
            }
        }
        let failure = match self.store.catch_up(arrived, READ_TIMEOUT).await {
            Ok(()) => return self.decide(asked, self.store.snapshot()).await,
            Err(failure) => failure,
        };
        let snapshot = self.store.snapshot();
        if !snapshot.is_loaded {
            return Err(failure);
        }
        self.stale_reads.add(1);
        // A schema that this node lacks may exist, and clients remember a 404.
        self.decide(asked, snapshot).await.map_err(|error| if error.code.status() == 404 { failure } else { error })
    }

    async fn write(self: &Arc<Self>, asked: &Arc<Asked>, action: &'static str) -> Result<Response> {
        let mut details = Vec::new();
        let written = self.change(asked, &mut details).await;
        let result = match &written {
            Ok((_, false)) | Err(Error { denial: Some(_), .. }) => None,
            Ok((_, true)) => Some(ErrorCode::None),
            Err(error) => {
                details.push(("error", (error.code as u16).to_string()));
                Some(if error.code == Code::Timeout { ErrorCode::RequestTimedOut } else { ErrorCode::InvalidRequest })
            }
        };
        if let Some(result) = result {
            let (resource_type, resource) = asked.request.resource();
            let subject =
                Some(Subject::new(&resource)).filter(|it| resource_type == "subject" && it.topic() != it.name());
            details.extend(subject.map(|subject| ("topic", subject.topic().to_owned())));
            let event = Event { action, resource_type, resource, result, details };
            self.broker.host().audit(crate::NAME, &asked.caller, event);
        }
        written.map(|(response, _)| response)
    }

    /// Returns whether anything was written. A request that another node overtakes is decided again.
    async fn change(
        self: &Arc<Self>,
        asked: &Arc<Asked>,
        details: &mut Vec<(&'static str, String)>,
    ) -> Result<(Response, bool)> {
        let deadline = Instant::now() + WRITE_TIMEOUT;
        // Most registrations repeat a stored schema. They wait for no writer.
        let caught_up = self.store.catch_up(Instant::now(), READ_TIMEOUT).await;
        let mut snapshot = self.store.snapshot();
        let mut outcome = match (self.decide(asked, Arc::clone(&snapshot)).await, caught_up) {
            (Ok(outcome), Ok(())) if outcome.change.records.is_empty() => return Ok((outcome.response, false)),
            (outcome, Ok(())) => Some(outcome?),
            (Err(denied), _) if denied.code == Code::Denied => return Err(denied),
            (_, Err(_)) => None,
        };
        // A small request can inherit a large schema. No budget covers that, so it is decided again in its turn.
        let covered_bytes = SMALL_BODY_BYTES + 2 * asked.request.body.len();
        outcome.take_if(|outcome| outcome.change.size_bytes.max(outcome.response.body.len()) > covered_bytes);

        let mut writer = self.store.writer(deadline).await?;
        loop {
            writer.prepare(deadline).await?;
            let latest = self.store.snapshot();
            let Outcome { response, change, .. } = match outcome.take().filter(|_| latest.is_at(&snapshot)) {
                Some(outcome) => outcome,
                None => self.decide(asked, Arc::clone(&latest)).await?,
            };
            if change.records.is_empty() {
                return Ok((response, false));
            }
            (snapshot, *details) = (latest, change.details);
            let batch = writer.batch(change.records);
            let now_ms = self.broker.host().date_ms();
            let batch = self.workers.run(move || batch.build(now_ms)).await?;
            if writer.append(&snapshot, batch, deadline).await? == Appended::Stored {
                drop(writer);
                if change.deletes {
                    tokio::time::sleep(LEASE).await;
                }
                return Ok((response, true));
            }
        }
    }

    async fn decide(self: &Arc<Self>, asked: &Arc<Asked>, snapshot: Arc<Snapshot>) -> Result<Outcome> {
        self.run(asked, snapshot, api::answer).await
    }

    /// The schema that a request by id or GUID responds with.
    pub(crate) async fn source(self: &Arc<Self>, asked: Asked) -> Result<SchemaSource> {
        let asked = Arc::new(asked);
        self.read(&asked).await?;
        self.run(&asked, self.store.snapshot(), api::source).await
    }

    /// Runs a short request on this thread, and any other on a worker.
    async fn run<T: Send + 'static>(
        self: &Arc<Self>,
        asked: &Arc<Asked>,
        snapshot: Arc<Snapshot>,
        handler: fn(&Request, &State, &Setting<'_>) -> Result<T>,
    ) -> Result<T> {
        if !asked.request.needs_worker() {
            let inline = self.with_setting(&asked.caller, &snapshot, INLINE_VISITS_MAX, |setting| {
                let result = handler(&asked.request, &snapshot.state, setting);
                (!setting.visits.are_used_up()).then_some(result)
            });
            if let Some(result) = inline {
                return result;
            }
        }

        let (service, asked) = (Arc::clone(self), Arc::clone(asked));
        let on_worker = move || {
            let handle = |setting: &Setting<'_>| handler(&asked.request, &snapshot.state, setting);
            service.with_setting(&asked.caller, &snapshot, usize::MAX, handle)
        };
        self.workers.run(on_worker).await
    }

    fn with_setting<T>(
        &self,
        caller: &Caller,
        snapshot: &Snapshot,
        visits_max: usize,
        run: impl FnOnce(&Setting<'_>) -> T,
    ) -> T {
        let host = self.broker.host();
        run(&Setting {
            decoders: &host.decoders().registry,
            rights: &self.broker.rights(caller),
            spaces: &host.image().spaces,
            cluster_id: host.cluster_id(),
            commit: host.commit(),
            now_ms: host.date_ms(),
            state_bytes_max: self.store.state_bytes_max,
            id_gap: self.store.id_gap(snapshot),
            visits: Visits::at_most(visits_max),
        })
    }

    pub(crate) fn stats(&self) -> RegistryFigures {
        let snapshot = self.store.snapshot();
        let (subjects, versions, schemas) = snapshot.state.counts();
        RegistryFigures {
            requests: self.requests.by_class(),
            stale_reads: self.stale_reads.get(),
            subjects,
            versions,
            schemas,
            memory_bytes: snapshot.state.size_bytes(),
            memory_bytes_max: self.store.state_bytes_max,
            skipped_records: self.store.skipped_records.get(),
            has_rival: self.store.rival().is_some(),
            refused_batches: self.refused_batches.get(),
        }
    }
}
