//! Proposes metadata changes from any core of any node, forwarding them to the controller's leader if needed. A change
//! completes once it is committed and every local core has applied it.

use std::time::{Duration, Instant};

use futures::channel::oneshot;
use thalweg_model::CoreId;
use thalweg_model::limits::{
    CONTROLLER_SEARCH_INTERVAL, CONTROLLER_SEARCH_TIME_MAX, METADATA_SETTLE_TIME_MAX, PEER_ANSWER_TIME_MAX,
    PROPOSAL_COMMANDS_MAX, PROPOSAL_MAX_BYTES,
};
use thalweg_model::metadata::{ClusterImage, Command, Generation, Outcome, Rejection};
use thalweg_protocol::{NodeId, TimestampMs};
use thalweg_raft::ProposeError;
use thalweg_reactor::{within, yield_if_due};
use thalweg_replica::partition::{AppendError, Host, Partition};

use super::{Applied, Controller, GROUP, log, recovery, secrets};
use crate::controller::ClusterHost;
use crate::gate;
use crate::host::Stopping;
use crate::peer::{AskError, ask_peer};
use crate::requests::metadata::Excess;
use crate::requests::{PeerRequest, PeerResponse};

/// Why a change failed or has an unknown outcome.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ControllerError {
    #[error(transparent)]
    Rejected(#[from] Rejection),
    #[error(transparent)]
    Exceeded(#[from] Excess),
    #[error("only the first {applied} commands are known to be applied: {cause}")]
    Interrupted { applied: usize, cause: Box<ControllerError> },
    #[error(
        "node {0} lags behind the metadata, and may take the name for a deleted topic: try again, or stop that node"
    )]
    Lagging(NodeId),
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

/// Like [`change`], for several commands. They share writes, but are not atomic. The outcomes are in command order.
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
    let proposals = split(commands).await?;
    host.on(CoreId::FIRST, move |host| async move { commit_in_turn(&host, proposals).await }).await?
}

/// Divides commands into proposals that a peer's frame holds, and that a core handles in one short step. There is at
/// least one.
async fn split(commands: Vec<Command>) -> Result<Vec<Vec<Command>>, ControllerError> {
    let mut proposals = Vec::new();
    let mut proposal = Vec::new();
    let mut proposal_bytes = 0;
    for command in commands {
        let size_bytes = log::encode(&command)?.len();
        let is_full = proposal.len() == PROPOSAL_COMMANDS_MAX || proposal_bytes + size_bytes > PROPOSAL_MAX_BYTES;
        if is_full && !proposal.is_empty() {
            proposals.push(std::mem::take(&mut proposal));
            proposal_bytes = 0;
            yield_if_due().await;
        }
        proposal.push(command);
        proposal_bytes += size_bytes;
    }
    proposals.push(proposal);
    Ok(proposals)
}

/// Runs on the controller's core. Each proposal is applied before the next one is made.
async fn commit_in_turn(
    host: &impl ClusterHost,
    proposals: Vec<Vec<Command>>,
) -> Result<(Vec<Applied>, u64), ControllerError> {
    let generation = host.generations().own();
    if proposals.len() > 1
        && let Some(controller) = host.metadata_controller()
    {
        // The leader sees one proposal at a time, and would refuse only the last ones.
        controller.reserve(host, proposals.iter().flatten()).await?;
    }

    let mut outcomes = Vec::new();
    let mut version = 0;
    for commands in proposals {
        match propose_or_forward(host, commands, generation).await {
            Ok((applied, reached)) => {
                outcomes.extend(applied);
                version = reached;
            }
            Err(error) if outcomes.is_empty() => return Err(error),
            Err(cause) => return Err(ControllerError::Interrupted { applied: outcomes.len(), cause: cause.into() }),
        }
    }
    Ok((outcomes, version))
}

/// Runs on the controller's core. Retries while there is no leader or the response is lost, like Kafka's
/// `NodeToControllerChannelManager`. A command may therefore be applied twice.
async fn propose_or_forward(
    host: &impl ClusterHost,
    commands: Vec<Command>,
    generation: Generation,
) -> Result<(Vec<Applied>, u64), ControllerError> {
    let until = Instant::now() + CONTROLLER_SEARCH_TIME_MAX;
    let mut may_be_applied = false;
    let mut refusal = ControllerError::NotController;
    // The commands were derived from metadata that a recovery may have lost.
    while host.generations().own() == generation {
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
            Err(passing @ (ControllerError::NotController | ControllerError::Lagging(_))) => refusal = passing,
            // The earlier attempt may have taken the last room itself.
            Err(ControllerError::Exceeded(_)) if may_be_applied => break,
            other => return other,
        }
        thalweg_reactor::sleep(CONTROLLER_SEARCH_INTERVAL).await;
        if Instant::now() >= until || host.is_stopping() {
            break;
        }
    }
    Err(if may_be_applied { ControllerError::Unheard } else { refusal })
}

/// Forwards commands to the controller's leader.
async fn forward_commands(
    host: &impl ClusterHost,
    leader: NodeId,
    commands: Vec<Command>,
) -> Result<(Vec<Applied>, u64), ControllerError> {
    match ask_peer(host, leader, PeerRequest::Propose(commands), PEER_ANSWER_TIME_MAX).await {
        Ok(PeerResponse::Proposed(outcomes, version)) => Ok((outcomes, version)),
        Ok(PeerResponse::NotController) => Err(ControllerError::NotController),
        Ok(PeerResponse::Exceeded(excess)) => Err(excess.into()),
        Ok(PeerResponse::Lagging(node)) => Err(ControllerError::Lagging(NodeId(node))),
        Ok(PeerResponse::Refused(why)) => Err(ControllerError::Unwritable(why)),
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
    let _reservation = controller.reserve(host, &commands).await?;
    controller.await_deletions(host, &commands).await?;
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
        let json = log::encode(command)?;
        let batch = log::batch(&json, now).map_err(|error| unwritable(&error))?;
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

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use futures::executor::block_on;
    use thalweg_model::limits::COMMAND_MAX_BYTES;

    use super::*;

    fn command(size_bytes: usize) -> Command {
        Command::SetSecretsKey { id: "k".repeat(size_bytes) }
    }

    fn lengths(commands: Vec<Command>) -> Vec<usize> {
        let proposals = block_on(split(commands.clone())).unwrap();
        assert!(proposals.concat() == commands);
        proposals.iter().map(Vec::len).collect()
    }

    #[test]
    fn proposals_are_bounded_and_keep_the_order() {
        assert_eq!(lengths(Vec::new()), [0]);
        assert_eq!(lengths(vec![command(1); PROPOSAL_COMMANDS_MAX + 1]), [PROPOSAL_COMMANDS_MAX, 1]);
        assert_eq!(lengths(vec![command(PROPOSAL_MAX_BYTES / 3); 5]), [2, 2, 1]);
        assert_eq!(lengths([PROPOSAL_MAX_BYTES, 1, 2, PROPOSAL_MAX_BYTES].map(command).into()), [1, 2, 1]);
    }

    #[test]
    fn a_command_is_measured_as_json_before_any_is_proposed() {
        let escaped = Command::SetSecretsKey { id: "k".repeat(COMMAND_MAX_BYTES - 200) + &"\"".repeat(100) };
        let refusal = block_on(split(vec![command(1), escaped])).unwrap_err();
        assert!(matches!(refusal, ControllerError::Exceeded(Excess::Command { .. })), "{refusal}");
    }
}
