//! A request's events for the audit log.

use std::sync::atomic::Ordering;

use futures::FutureExt as _;
use futures::channel::oneshot;
use thalweg_model::security::acl::{Operation, ResourceType};

use super::Context;
use crate::audit::Entry;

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
        let (core, work) = (self.core.clone(), work(self.clone()));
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
