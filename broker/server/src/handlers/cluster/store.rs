//! The cores' side of the remote store: its jobs, the admin API's requests for it, and reads that wait for it.

use std::rc::Rc;

use futures::future::ready;
use thalweg_model::metadata::ClusterLevel;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::KafkaOffset;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::remote::{StoreReply, StoreRequest};
use thalweg_reactor::{join_all, spawn, yield_now};
use thalweg_remote::service::Job;
use thalweg_remote::{Error, Inventory};
use thalweg_storage::log::{LogRef, Warmth, warm_up};

use crate::cores::Core;
use crate::dispatch::Context;
use crate::handlers::changes::await_level;
use crate::refused::Refused;
use crate::replication::remote;

/// The right on the cluster that a request needs.
pub(crate) const fn operation(request: &StoreRequest) -> Operation {
    match request {
        StoreRequest::Status { .. } | StoreRequest::Clusters | StoreRequest::Backups { .. } => Operation::Describe,
        StoreRequest::Node(_) => Operation::ClusterAction,
        StoreRequest::Check | StoreRequest::Start(_) | StoreRequest::Poll { .. } => Operation::Alter,
    }
}

pub(crate) async fn answer(context: &Context, request: StoreRequest) -> Result<StoreReply, Refused> {
    let core = &context.core;
    if matches!(request, StoreRequest::Node(_)) && !context.client.is_service_itself() {
        return Err(Refused::new(ErrorCode::ClusterAuthorizationFailed, "only the cluster's nodes send this request"));
    }
    let Some(store) = core.shared.services.remote.get() else {
        if matches!(request, StoreRequest::Status { .. }) {
            return Ok(StoreReply::Status(Default::default()));
        }
        let hint = "set remote.log.storage.system.enable=true and thalweg.remote.url on all nodes";
        let message = format!("node {} has no remote store: {hint}", core.shared.config.node_id);
        return Err(Refused::new(ErrorCode::InvalidRequest, message));
    };
    if matches!(request, StoreRequest::Start(_) | StoreRequest::Check) {
        await_level(core, ClusterLevel::INCARNATIONS).await?;
    }
    store.ask(request).await.map_err(|error| Refused::new(error.code(), error.to_string()))
}

/// Runs on the first core.
pub(crate) async fn run_jobs(core: Rc<Core>) {
    let Some(mut jobs) = core.shared.services.take_remote_jobs() else { return };
    while let Some(job) = jobs.recv().await {
        let core = Rc::clone(&core);
        // The task that has asked may have ended, and then takes no reply.
        match job {
            Job::Order { group, term, order, reply } => core.tell(core.owner(group), move |core| {
                spawn(async move { drop(reply.send(remote::execute(&core, group, term, order).await)) }).detach();
            }),
            Job::Scan { reply } => {
                let scan = async move { on_all(&core, remote::scan).await.map(|parts| parts.concat()) };
                spawn(async move { drop(reply.send(scan.await)) }).detach();
            }
            Job::Inventory { reply } => {
                let add = |mut all: Inventory, part| (all.add(part), all).1;
                let parts = async move { on_all(&core, remote::inventory).await };
                let all = async move { parts.await.map(|parts| parts.into_iter().fold(Inventory::default(), add)) };
                spawn(async move { drop(reply.send(all.await)) }).detach();
            }
        }
    }
}

async fn on_all<T: Send + 'static>(core: &Rc<Core>, look: fn(&Rc<Core>) -> T) -> Result<Vec<T>, Error> {
    let asked = core.cores().map(|owner| core.on(owner, move |core| ready(look(&core))));
    join_all(asked).await.into_iter().collect::<Result<_, _>>().map_err(|error| Error::Unavailable(error.to_string()))
}

/// Whether the records at `from` are on their way from the store. The partition's watches fire when they are there.
pub(crate) fn awaits_store(core: &Rc<Core>, log: &LogRef, from: KafkaOffset) -> bool {
    match warm_up(log, from) {
        Warmth::Warm => false,
        Warmth::Loading => true,
        Warmth::Cold(load) => {
            let (core, group) = (Rc::clone(core), log.borrow().group());
            let task = async move {
                // The caller has borrowed the partition, and the store may respond before the load first waits.
                yield_now().await;
                load.await;
                core.with_partition(group, |partition| partition.watchers.wake());
            };
            spawn(task).detach();
            true
        }
    }
}
