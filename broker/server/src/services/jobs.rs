//! Carries out the jobs of services.

use std::future::ready;
use std::rc::Rc;

use thalweg_cluster::balance::Placer;
use thalweg_cluster::controller::{ControllerError, GROUP, propose};
use thalweg_coordinator::group::GroupShard;
use thalweg_coordinator::share::ShareStateShard;
use thalweg_coordinator::transaction::TransactionShard;
use thalweg_messages::link::{CutStep, Survey};
use thalweg_model::metadata::Command;
use thalweg_protocol::NodeId;
use thalweg_raft_types::GroupId;
use thalweg_reactor::{join_all, spawn, yield_if_due};
use thalweg_replica::orders::remote::{Inventory, Standing};
use thalweg_replica::replication::cut::{self, CutHost};
use thalweg_replica::replication::{mirror, remote};
use thalweg_replica::shards::Hosted;
use thalweg_service::Job;
use thalweg_service::cluster::{Error, Members, Placing};
use tokio::sync::mpsc::UnboundedReceiver;

use crate::coordination::resets;
use crate::cores::Core;
use crate::creation;

/// Lets each core take the jobs of its own queue.
pub(crate) fn start(first: &Core) {
    for (target, jobs) in first.cores().zip(first.shared.services.take_jobs()) {
        first.tell(target, move |core| core.in_background(run_jobs(core.clone(), jobs)));
    }
}

async fn run_jobs(core: Core, mut jobs: UnboundedReceiver<Job>) {
    while let Some(job) = jobs.recv().await {
        yield_if_due().await;
        // The task that has asked may have ended, and then takes no reply.
        match job {
            Job::Mirror { group, epoch, order, reply } => core.tell(core.owner(group), move |core| {
                spawn(async move { drop(reply.send(mirror::execute(&core, group, epoch, order).await)) }).detach();
            }),
            Job::Upload { group, term, order, reply } => core.tell(core.owner(group), move |core| {
                spawn(async move { drop(reply.send(remote::execute(&core, group, term, order).await)) }).detach();
            }),
            Job::Scan { topic, reply } => {
                let core = core.clone();
                spawn(async move { drop(reply.send(scan(&core, topic).await)) }).detach();
            }
            Job::Inventory { reply } => {
                let core = core.clone();
                spawn(async move { drop(reply.send(inventory(&core).await)) }).detach();
            }
            Job::Submit { commands, reply } => {
                let core = core.clone();
                spawn(async move { drop(reply.send(submit(&core, commands).await)) }).detach();
            }
            Job::Survey { step, reply } => {
                let core = core.clone();
                spawn(async move { drop(reply.send(survey(&core, step).await)) }).detach();
            }
            Job::ResetGroup { reset, reply } => {
                let core = core.clone();
                spawn(async move {
                    let _ended = reply.send(resets::reset_group(&core, reset).await);
                })
                .detach();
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

async fn submit(core: &Core, commands: Vec<Command>) -> Result<(), Error> {
    let outcomes = propose::change_all(core, commands).await.map_err(|error| match error {
        ControllerError::Exceeded(excess) => Error::Invalid(excess.to_string()),
        error => Error::Unavailable(error.to_string()),
    })?;
    outcomes.into_iter().try_for_each(|outcome| outcome.map(drop).map_err(|why| Error::Invalid(why.to_string())))
}

async fn survey(core: &Core, step: CutStep) -> Survey {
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

impl CutHost for Core {
    fn transactions(&self, group: GroupId) -> Option<Rc<Hosted<TransactionShard>>> {
        self.coordination.transactions.get(group)
    }

    async fn groups(&self, group: GroupId) -> Option<Rc<Hosted<GroupShard>>> {
        // A cut judges its leaders by the terms that all replicas report.
        self.loaded_shard(group).await.ok()
    }

    async fn shares(&self, group: GroupId) -> Option<Rc<Hosted<ShareStateShard>>> {
        self.loaded_shard(group).await.ok()
    }
}

async fn scan(core: &Core, topic: Option<String>) -> Result<Vec<Standing>, Error> {
    Ok(on_all(core, move |core| remote::scan(core, topic.as_deref())).await?.concat())
}

async fn inventory(core: &Core) -> Result<Inventory, Error> {
    let mut all = Inventory::default();
    for part in on_all(core, remote::inventory).await? {
        all.add(part);
    }
    Ok(all)
}

async fn on_all<T: Send + 'static>(
    core: &Core,
    look: impl Fn(&Core) -> T + Clone + Send + 'static,
) -> Result<Vec<T>, Error> {
    let asked = core.cores().map(|owner| {
        let look = look.clone();
        core.on(owner, move |core| ready(look(&core)))
    });
    join_all(asked).await.into_iter().collect::<Result<_, _>>().map_err(|error| Error::Unavailable(error.to_string()))
}
