//! Runs the part of a handler that only reads the metadata on a worker, so that administration never holds a core.
//!
//! The work gets a [`View`] in place of the request's [`Context`]. It takes the request along, because freeing a large
//! one takes long too. A change is planned that way, and then committed in steps (`handlers/changes.rs`).

use std::cell::{Cell, OnceCell};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use thalweg_messages::audit::Actor;
use thalweg_model::CoreId;
use thalweg_model::config::Config;
use thalweg_model::metadata::ClusterImage;
use thalweg_model::security::Principal;
use thalweg_model::security::acl::{Operation, ResourceType, Subject};
use thalweg_protocol::{ErrorCode, StrBytes, shorten};
use thalweg_reactor::unblock;
use tokio::sync::Semaphore;

use super::acl::{count_denial, operation_bits};
use super::{Allowance, Context};
use crate::audit::Entry;
use crate::clients::Origin;
use crate::cores::{Requester, Shared};
use crate::refused::{LONG_MESSAGES_BYTES, Refused, SHORT_MESSAGE_BYTES};

/// A core does so much work itself. An item takes some microseconds, like an ACL in a response or a denial.
const ITEMS_ON_CORE_MAX: usize = 128;

/// The metadata, the settings and the client of a request at one moment. Any thread can use it.
pub struct View {
    pub shared: Arc<Shared>,
    pub image: Arc<ClusterImage>,
    /// Includes the dynamic settings.
    pub config: Arc<Config>,
    pub allowance: Allowance,
    /// The version of the request.
    pub version: i16,
    /// The core of the connection.
    pub core: CoreId,
    pub principal: Arc<Principal>,
    pub address: SocketAddr,
    origin: Origin,
    client_id: Option<StrBytes>,
    /// A service that acts for itself needs no rights.
    is_service_itself: bool,
    actor: OnceCell<Actor>,
    long_messages_bytes: Cell<usize>,
}

impl Context {
    pub fn view(&self) -> View {
        View {
            shared: Arc::clone(&self.core.shared),
            image: self.core.image(),
            config: self.core.config(),
            allowance: self.allowance(),
            version: self.version,
            core: self.core.id,
            principal: self.client.principal(),
            address: self.client.address,
            origin: self.client.origin.clone(),
            client_id: self.client_id.clone(),
            is_service_itself: self.client.is_service_itself(),
            actor: OnceCell::new(),
            long_messages_bytes: Cell::new(0),
        }
    }

    /// Runs work that grows with the request, and visits at most so many `items`. It stays on the core if both are
    /// small.
    pub async fn compute<T: Send + 'static>(&self, items: usize, work: impl FnOnce(&View) -> T + Send + 'static) -> T {
        let is_small = items <= ITEMS_ON_CORE_MAX && !self.memory.is_paid() && !self.memory.is_large();
        if is_small { work(&self.view()) } else { self.apart(work).await }
    }

    /// Runs work on a worker, in turn with the core's other administrative requests.
    pub async fn apart<T: Send + 'static>(&self, work: impl FnOnce(&View) -> T + Send + 'static) -> T {
        self.on_worker(&self.core.budgets.administrations, Box::new(work)).await
    }

    /// Like [`Self::apart`], for an authorized report on the cluster's health. No flood of other requests delays it.
    pub async fn report<T: Send + 'static>(&self, work: impl FnOnce(&View) -> T + Send + 'static) -> T {
        self.on_worker(&self.core.budgets.reports, Box::new(work)).await
    }

    /// Like [`Self::apart`], for a client's telemetry. Its records wait behind it, so no administration may delay it.
    pub async fn for_telemetry<T: Send + 'static>(&self, work: impl FnOnce(&View) -> T + Send + 'static) -> T {
        self.on_worker(&self.core.budgets.telemetry, Box::new(work)).await
    }

    /// Frees a list that grows with the request.
    pub async fn discard(&self, list: impl Send + 'static) {
        if self.memory.is_large() {
            unblock(move || drop(list)).boxed_local().await;
        }
    }

    /// The boxes keep this code out of each API's future.
    fn on_worker<T: Send + 'static>(
        &self,
        turns: &Arc<Semaphore>,
        work: Box<dyn FnOnce(&View) -> T + Send>,
    ) -> LocalBoxFuture<'_, T> {
        let turns = Arc::clone(turns);
        let running = async move {
            let turn = turns.acquire_owned().await.expect("the semaphore is never closed");
            let view = self.view();

            let timed = move || {
                let began = Instant::now();
                let output = work(&view);
                drop(turn);
                (output, began.elapsed())
            };
            let (output, time) = unblock(timed).await;
            if let Some(meter) = &self.meter {
                meter.add_time(time);
            }
            output
        };
        running.boxed_local()
    }
}

impl View {
    /// See [`Context::is_allowed`].
    pub fn is_allowed(&self, operation: Operation, resource: ResourceType, name: &str) -> bool {
        let Some(authorizer) = &self.shared.config.authorizer else { return true };
        let rules = &self.image.security.acl_index;
        self.is_service_itself || authorizer.allows(rules, self.subject(), operation, resource, name)
    }

    /// Whether the operation is allowed on every name that begins with the prefix.
    pub fn is_allowed_within(&self, operation: Operation, resource: ResourceType, prefix: &str) -> bool {
        let Some(authorizer) = &self.shared.config.authorizer else { return true };
        let rules = &self.image.security.acl_index;
        self.is_service_itself || authorizer.allows_within(rules, self.subject(), operation, resource, prefix)
    }

    pub fn is_allowed_to_cluster(&self, operation: Operation) -> bool {
        self.is_allowed(operation, ResourceType::Cluster, ResourceType::CLUSTER_NAME)
    }

    /// Counts and audits a denial, like [`Context::check`].
    pub fn check(&self, operation: Operation, resource: ResourceType, name: &str) -> Result<(), ErrorCode> {
        if self.is_allowed(operation, resource, name) {
            return Ok(());
        }
        count_denial(&self.shared, &self.principal, self.address, operation, resource, name);
        self.audit(Entry::denial(&self.image.security.acl_index, self.subject(), operation, resource, name));
        Err(resource.refusal())
    }

    pub fn check_topic(&self, operation: Operation, name: &str) -> Result<(), ErrorCode> {
        self.check(operation, ResourceType::Topic, name)
    }

    pub fn check_cluster(&self, operation: Operation) -> Result<(), ErrorCode> {
        self.check(operation, ResourceType::Cluster, ResourceType::CLUSTER_NAME)
    }

    /// See [`Context::authorized_operations`].
    pub fn authorized_operations(&self, resource: ResourceType, name: &str) -> i32 {
        operation_bits(resource, |operation| self.is_allowed(operation, resource, name))
    }

    pub(crate) fn audit(&self, entry: Entry) {
        if !self.config.audit.is_enabled() {
            return;
        }
        let actor = self.actor.get_or_init(|| {
            let client_id = self.client_id.as_deref();
            let requester =
                Requester { principal: &self.principal, address: self.address, origin: &self.origin, client_id };
            requester.actor(&self.image.security.acl_index, &self.shared.config)
        });
        self.shared.audit.record(&self.config.audit, Some(actor.clone()), entry);
    }

    /// The refusal of one item of a list. Only the first of many keep their long messages.
    pub fn brief(&self, refused: Refused) -> Refused {
        if refused.message.len() <= SHORT_MESSAGE_BYTES {
            return refused;
        }
        self.long_messages_bytes.update(|bytes| bytes + refused.message.len());
        if self.long_messages_bytes.get() <= LONG_MESSAGES_BYTES {
            return refused;
        }
        Refused::new(refused.code, shorten(&refused.message, SHORT_MESSAGE_BYTES))
    }

    fn subject(&self) -> Subject<'_> {
        Subject { principal: &self.principal, address: self.address.ip().to_canonical() }
    }
}
