//! The cores' side of the link service: its jobs, and the admin API's requests for it.

use std::rc::Rc;

use thalweg_coordinator::group::GroupShard;
use thalweg_coordinator::transaction::TransactionShard;
use thalweg_link::service::Job;
use thalweg_link::{Error, Members, Placing};
use thalweg_model::metadata::{ClusterLevel, Command};
use thalweg_model::security::acl::Operation;
use thalweg_protocol::NodeId;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::link::{CutStep, LinkReply, LinkRequest, RemoteRequest, Survey};
use thalweg_raft_types::GroupId;
use thalweg_reactor::{join_all, spawn};

use crate::cluster::balance::Placer;
use crate::cluster::creation;
use crate::controller::GROUP;
use crate::cores::Core;
use crate::dispatch::Context;
use crate::handlers::changes::await_level;
use crate::refused::Refused;
use crate::replication::cut::{self, CutHost};
use crate::replication::mirror;
use crate::shards::Hosted;

/// The right on the cluster that a request needs.
pub(crate) const fn operation(request: &LinkRequest) -> Operation {
    match request {
        LinkRequest::Status { .. } => Operation::Describe,
        LinkRequest::Remote(RemoteRequest::Cut { .. }) | LinkRequest::Node(_) => Operation::ClusterAction,
        _ => Operation::Alter,
    }
}

pub(crate) async fn answer(context: &Context, request: LinkRequest) -> Result<LinkReply, Refused> {
    let core = &context.core;
    match request {
        LinkRequest::Node(_) if !context.client.is_service_itself() => {
            return Err(Refused::new(
                ErrorCode::ClusterAuthorizationFailed,
                "only the cluster's nodes send this request",
            ));
        }
        LinkRequest::Status { .. } => {}
        _ => await_level(core, ClusterLevel::INCARNATIONS).await?,
    }
    let starting = || Refused::new(ErrorCode::BrokerNotAvailable, "this node is starting");
    let links = core.shared.services.links.get().ok_or_else(starting)?;
    links.ask(request).await.map_err(|error| Refused::new(error.code(), error.to_string()))
}

/// Runs on the first core.
pub(crate) async fn run_jobs(core: Rc<Core>) {
    let Some(mut jobs) = core.shared.services.take_link_jobs() else { return };
    while let Some(job) = jobs.recv().await {
        // The task that has asked may have ended, and then takes no reply.
        match job {
            Job::Order { group, epoch, order, reply } => core.tell(core.owner(group), move |core| {
                spawn(async move { drop(reply.send(mirror::execute(&core, group, epoch, order).await)) }).detach();
            }),
            Job::Submit { commands, reply } => {
                let core = Rc::clone(&core);
                spawn(async move { drop(reply.send(submit(&core, commands).await)) }).detach();
            }
            Job::Survey { step, reply } => {
                let core = Rc::clone(&core);
                spawn(async move { drop(reply.send(survey(&core, step).await)) }).detach();
            }
            Job::Place { wanted, reply } => drop(reply.send(place(&core, &wanted))),
            Job::Members { reply } => {
                let controller = core.with_partition(GROUP, |partition| partition.leader().node).flatten();
                let up = core.image().brokers.keys().copied().filter(|node| core.is_up(NodeId(*node))).collect();
                drop(reply.send(Members { controller: controller.map(|node| node.0), up }));
            }
        }
    }
}

async fn submit(core: &Rc<Core>, commands: Vec<Command>) -> Result<(), Error> {
    let outcomes = core.change_all(commands).await.map_err(|error| Error::Unavailable(error.to_string()))?;
    outcomes.into_iter().try_for_each(|outcome| outcome.map(drop).map_err(|why| Error::Invalid(why.to_string())))
}

async fn survey(core: &Rc<Core>, step: CutStep) -> Survey {
    let step = std::sync::Arc::new(step);
    let asked = core.cores().map(|owner| {
        let step = std::sync::Arc::clone(&step);
        core.on(owner, move |core| async move { cut::survey(&core, &step).await })
    });
    let mut all = Survey::default();
    join_all(asked).await.into_iter().flatten().for_each(|part| all.add(part));
    all
}

fn place(core: &Core, wanted: &[Placing]) -> Vec<Result<Vec<Vec<i32>>, String>> {
    let image = core.image();
    let mut placer = Placer::new(core, &image);
    let mut place = |it: &Placing| {
        if it.is_new {
            creation::check_free(&image, &it.topic)?;
        }
        creation::assign(
            &mut placer,
            image.topic(&it.topic).map(|topic| &**topic),
            it.partitions,
            it.replication_factor,
        )
    };
    wanted.iter().map(|placing| place(placing).map_err(|refused| refused.message)).collect()
}

impl CutHost for Rc<Core> {
    fn transactions(&self, group: GroupId) -> Option<Rc<Hosted<TransactionShard>>> {
        self.coordination.transactions.get(group)
    }

    async fn groups(&self, group: GroupId) -> Option<Rc<Hosted<GroupShard>>> {
        self.shard(group).await.ok()
    }
}
