//! Proposes metadata changes from any core of any node, forwarding them to the controller's leader if needed. A change
//! completes once it is committed and every local core has applied it.

use std::time::{Duration, Instant};

use futures::channel::oneshot;
use thalweg_model::CoreId;
use thalweg_model::limits::{
    CONTROLLER_SEARCH_INTERVAL, CONTROLLER_SEARCH_TIME_MAX, METADATA_SETTLE_TIME_MAX, PEER_ANSWER_TIME_MAX,
};
use thalweg_model::metadata::{ClusterImage, Command, Outcome, Rejection};
use thalweg_protocol::{NodeId, TimestampMs};
use thalweg_raft::ProposeError;
use thalweg_reactor::within;
use thalweg_replica::partition::{AppendError, Host, Partition};

use super::{Applied, Controller, GROUP, log, recovery, secrets};
use crate::controller::ClusterHost;
use crate::gate;
use crate::host::Stopping;
use crate::peer::{AskError, ask_question};
use crate::question::{Question, Reply};

/// Why a change failed or has an unknown outcome.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ControllerError {
    #[error(transparent)]
    Rejected(#[from] Rejection),
    #[error("this node is not the controller")]
    NotController,
    #[error("the controller did not respond; the change may or may not have been applied")]
    Unheard,
    #[error("the change was not applied within {0:?}")]
    TimedOut(Duration),
    #[error("the command could not be written: {0}")]
    Unwritable(String),
    #[error(transparent)]
    Stopping(#[from] Stopping),
}

/// Proposes `command` and waits until all local cores have applied it.
pub async fn change(host: &impl ClusterHost, command: Command) -> Result<Outcome, ControllerError> {
    let mut outcomes = change_all(host, vec![command]).await?;
    outcomes.pop().ok_or(ControllerError::NotController)?.map_err(ControllerError::from)
}

/// Like [`change`], for several commands that are written together. The outcomes are in command order.
pub async fn change_all(host: &impl ClusterHost, commands: Vec<Command>) -> Result<Vec<Applied>, ControllerError> {
    let (outcomes, version) = commit_commands(host, commands).await?;
    let settled = host.settle(version);
    within(METADATA_SETTLE_TIME_MAX, settled).await.ok_or(ControllerError::TimedOut(METADATA_SETTLE_TIME_MAX))??;
    Ok(outcomes)
}

/// Runs a check on this node's image, which may lack the latest changes. A refusal counts only once the image is
/// current, or if the controller cannot be reached.
pub async fn check_current<T, E>(
    host: &impl ClusterHost,
    mut check: impl FnMut(&ClusterImage) -> Result<T, E>,
) -> Result<T, E> {
    let first = check(&host.metadata());
    if first.is_err() && change(host, Command::nothing()).await.is_ok() { check(&host.metadata()) } else { first }
}

/// Applies commands on the controller's leader. Also returns the image version that includes them, which this node
/// may not have reached yet.
pub async fn commit_commands(
    host: &impl ClusterHost,
    commands: Vec<Command>,
) -> Result<(Vec<Applied>, u64), ControllerError> {
    // A leader with 0.4.0 would write these commands at any level.
    if !host.node().is_past_gate() {
        return Err(ControllerError::NotController);
    }
    host.on(CoreId::FIRST, move |host| async move { propose_or_forward(&host, commands).await }).await?
}

/// Runs on the controller's core. Retries while there is no leader or the response is lost, like Kafka's
/// `NodeToControllerChannelManager`. A command may therefore be applied twice.
async fn propose_or_forward(
    host: &impl ClusterHost,
    commands: Vec<Command>,
) -> Result<(Vec<Applied>, u64), ControllerError> {
    let until = Instant::now() + CONTROLLER_SEARCH_TIME_MAX;
    let mut may_be_applied = false;
    let generation = host.generations().own();
    loop {
        let leader = host.replicas().with(GROUP, |partition| partition.leader().node).flatten();
        let proposed = match leader {
            Some(node) if node == host.node().config.node_id => propose_commands(host, commands.clone()).await,
            Some(node) => forward_commands(host, node, commands.clone()).await,
            None => Err(ControllerError::NotController),
        };
        match proposed {
            Ok((outcomes, version)) if may_be_applied => {
                let repeated = commands.iter().zip(outcomes).map(|(command, outcome)| command.when_repeated(outcome));
                return Ok((repeated.collect(), version));
            }
            Err(ControllerError::Unheard) => may_be_applied = true,
            Err(ControllerError::NotController) => {}
            other => return other,
        }
        thalweg_reactor::sleep(CONTROLLER_SEARCH_INTERVAL).await;
        // The commands were derived from metadata that a recovery may have lost.
        let is_outdated = host.generations().own() != generation;
        if is_outdated || Instant::now() >= until || host.is_stopping() {
            return Err(if may_be_applied { ControllerError::Unheard } else { ControllerError::NotController });
        }
    }
}

/// Forwards commands to the controller's leader.
async fn forward_commands(
    host: &impl ClusterHost,
    leader: NodeId,
    commands: Vec<Command>,
) -> Result<(Vec<Applied>, u64), ControllerError> {
    match ask_question(host, leader, Question::Propose(commands), PEER_ANSWER_TIME_MAX).await {
        Ok(Reply::Proposed(outcomes, version)) => Ok((outcomes, version)),
        Ok(Reply::NotController) => Err(ControllerError::NotController),
        Ok(Reply::Refused(why)) => Err(ControllerError::Unwritable(why)),
        // The request had no effect, so a retry is safe.
        Err(AskError::Unreached(_) | AskError::Refused(_) | AskError::Busy) => Err(ControllerError::NotController),
        Ok(_) | Err(_) => Err(ControllerError::Unheard),
    }
}

/// On the controller's core: proposes and waits for the outcomes.
pub async fn propose_commands(
    host: &impl ClusterHost,
    mut commands: Vec<Command>,
) -> Result<(Vec<Applied>, u64), ControllerError> {
    secrets::prepare(host, &mut commands).await;
    let controller = host.metadata_controller().ok_or(ControllerError::NotController)?;
    if !recovery::may_propose(host, &commands) || !gate::admits(controller.level(), &commands) {
        return Err(ControllerError::NotController);
    }

    secrets::encrypt(&controller.image.borrow(), &host.node().config.secret_keys, &mut commands)?;
    let absences = controller.image.borrow().absences(&commands, |node| host.is_node_up(node));
    absences.iter().try_for_each(|absence| propose_command(host, absence).map(drop))?;
    let mut waiting = Vec::with_capacity(commands.len());
    for command in &commands {
        waiting.push(propose_command(host, command)?);
    }
    let mut outcomes = Vec::with_capacity(waiting.len());
    for outcome in waiting {
        outcomes.push(outcome.await.map_err(|_| ControllerError::Unheard)?);
    }
    let version = controller.image.borrow().version;
    Ok((outcomes, version))
}

fn propose_command(host: &impl ClusterHost, command: &Command) -> Result<oneshot::Receiver<Applied>, ControllerError> {
    let controller = host.metadata_controller().ok_or(ControllerError::NotController)?;
    let partition = host.replicas().get(GROUP).ok_or(ControllerError::NotController)?;
    controller.propose(host, &mut partition.borrow_mut(), command, host.timestamp())
}

impl Controller {
    /// Appends a command if this node leads the log. The receiver yields the command's outcome.
    pub fn propose(
        &self,
        host: &impl Host,
        log: &mut Partition,
        command: &Command,
        now: TimestampMs,
    ) -> Result<oneshot::Receiver<Applied>, ControllerError> {
        let unwritable = |error: &dyn std::fmt::Display| ControllerError::Unwritable(error.to_string());
        let batch = log::batch(command, now).map_err(|error| unwritable(&error))?;
        let (index, term) = log.lead_append(host, batch).map_err(|error| match error {
            AppendError::NotLeader
            | AppendError::Propose(ProposeError::NotLeader { .. } | ProposeError::Transferring { .. }) => {
                ControllerError::NotController
            }
            error @ AppendError::Propose(_) => unwritable(&error),
        })?;
        let (sender, receiver) = oneshot::channel();
        self.waiting.borrow_mut().insert(index, (term, sender));
        Ok(receiver)
    }
}
