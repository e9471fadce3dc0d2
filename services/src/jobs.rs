//! The work that services ask of their node's cores.

use thalweg_coordinator::group::GroupReset;
use thalweg_messages::link::{CutStep, Survey};
use thalweg_model::metadata::Command;
use thalweg_protocol::{ErrorCode, LeaderEpoch};
use thalweg_raft_types::{GroupId, Term};
use thalweg_replica::orders::{OrderError, mirror, remote};
use tokio::sync::oneshot;

use crate::cluster::{Members, Placing, Result};

pub type Reply<T> = oneshot::Sender<T>;

/// Each task has one job in flight at most.
pub enum Job {
    Mirror { group: GroupId, epoch: LeaderEpoch, order: mirror::Order, reply: Reply<Result<mirror::Done, OrderError>> },
    Upload { group: GroupId, term: Term, order: remote::Order, reply: Reply<Result<remote::Done, OrderError>> },
    Scan { topic: Option<String>, reply: Reply<Result<Vec<remote::Standing>>> },
    Inventory { reply: Reply<Result<remote::Inventory>> },
    Submit { commands: Vec<Command>, reply: Reply<Result<()>> },
    Place { wanted: Vec<Placing>, reply: Reply<Vec<Result<Vec<Vec<i32>>, String>>> },
    Members { reply: Reply<Members> },
    ResetGroup { reset: GroupReset, reply: Reply<Result<(), ErrorCode>> },
    Survey { step: CutStep, reply: Reply<Survey> },
}
