//! The calls with which the rest of the broker records events.

use std::rc::Rc;
use std::sync::atomic::Ordering;

use futures::FutureExt as _;
use futures::channel::oneshot;
use thalweg_model::security::Principal;
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::audit::Actor;
use thalweg_protocol::error::ErrorCode;

use super::Entry;
use super::entry::clip;
use crate::cores::Core;
use crate::dispatch::Context;
use crate::net::Client;

impl Core {
    /// Records an action of the node itself.
    pub(crate) fn audit(&self, entry: Entry) {
        self.record_event(None, entry);
    }

    pub(crate) fn audit_client(&self, client: &Client, client_id: Option<&str>, entry: Entry) {
        let actor = Actor {
            principal: clip(&client.principal().to_string()),
            address: client.address.ip().to_canonical().to_string(),
            port: client.address.port(),
            id: clip(client_id.unwrap_or_default()),
            listener: client.origin.name(&self.shared.config).into_owned(),
        };
        self.record_event(Some(actor), entry);
    }

    /// Records a TLS handshake that failed, or that authenticated the client by its certificate.
    pub(crate) fn audit_tls(&self, client: &Client, failure: Option<&str>) {
        let principal = client.principal();
        let entry = match failure {
            // Kafka has no error code for TLS.
            Some(why) => Entry::new("login.tls", "user", "").result(ErrorCode::NetworkException).with("reason", why),
            None if *principal == Principal::anonymous() => return,
            None => Entry::new("login.tls", "user", &principal.name),
        };
        self.audit_client(client, None, entry);
    }

    fn record_event(&self, actor: Option<Actor>, entry: Entry) {
        self.shared.audit.record(&self.config().audit, actor, entry);
    }
}

impl Context {
    pub(crate) fn audit(&self, entry: Entry) {
        self.core.audit_client(&self.client, self.client_id.as_deref(), entry);
    }

    pub(crate) fn audit_denial(&self, operation: Operation, resource: ResourceType, name: &str) {
        self.audit(Entry::denial(operation, resource, name));
    }

    /// Runs a change and its audit in a task of their own.
    ///
    /// A connection drops its request when the client disconnects, but a proposed change still takes effect. The task
    /// keeps the request's memory permit, which bounds the number of such tasks.
    pub(crate) async fn run_to_end<T: 'static, F>(&self, work: impl FnOnce(Self) -> F) -> T
    where
        F: Future<Output = T> + 'static,
    {
        let (sender, receiver) = oneshot::channel();
        let (core, work) = (Rc::clone(&self.core), work(self.clone()));
        core.shared.audit.in_flight.fetch_add(1, Ordering::AcqRel);
        let task = work.map(move |output| {
            core.shared.audit.in_flight.fetch_sub(1, Ordering::AcqRel);
            drop(sender.send(output));
        });
        thalweg_reactor::spawn(task.boxed_local()).detach();
        match receiver.await {
            Ok(output) => output,
            // Only a reactor that ends drops a detached task, and it drops the caller too.
            Err(oneshot::Canceled) => std::future::pending().await,
        }
    }
}
