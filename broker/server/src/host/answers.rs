//! Answers other nodes' requests.

use thalweg_cluster::balance::measure::measure_load;
use thalweg_cluster::balance::report::answer_as_balancer;
use thalweg_cluster::controller::{ControllerError, deletions, propose, publish, recovery};
use thalweg_cluster::leadership::{elections, last_resort, leaders};
use thalweg_cluster::membership::{join, lost_majority, voters};
use thalweg_cluster::peer::{RequestEnvelope, ResponseEnvelope};
use thalweg_cluster::requests::{PeerRequest, PeerResponse};
use thalweg_model::CoreId;
use thalweg_model::metadata::{ClusterLevel, Generation};
use thalweg_protocol::NodeId;
use thalweg_protocol::error::ErrorCode;
use thalweg_raft_types::GroupId;

use crate::accounting;
use crate::coordination::{resets, stale_commits};
use crate::cores::Core;

impl Core {
    /// Decodes a peer's JSON request, handles it and encodes the response.
    pub(crate) async fn answer_request(&self, envelope: &RequestEnvelope, sender: Generation) -> ResponseEnvelope {
        let Some(request) = PeerRequest::from_envelope(envelope) else {
            return ResponseEnvelope::Refused("unknown or malformed request".to_owned());
        };
        // `recovery::hear` must first pardon the kept node.
        let is_early = matches!(request, PeerRequest::Runs { .. }) && sender > self.shared.generations.heard();
        if is_early || !self.shared.generations.accepts(request.subject(), sender) {
            return ResponseEnvelope::Busy;
        }
        self.clone().answer_peer_request(request).await.into_envelope()
    }

    /// Handles a peer's request on the core that received it.
    pub(crate) async fn answer_peer_request(self, request: PeerRequest) -> PeerResponse {
        match request {
            PeerRequest::Hello => PeerResponse::Hello(self.shared.hello()),
            PeerRequest::Settled(settling) => deletions::find_lagging(&self, &settling)
                .await
                .map_or(PeerResponse::Done, |node| PeerResponse::Lagging(node.0)),
            PeerRequest::Leaders(notices) => PeerResponse::Unknown(leaders::learn_leaders(&self, &notices)),
            PeerRequest::Vouch(vouching) => PeerResponse::Codes(self.vouch(vouching).await),
            PeerRequest::Transactions { group, open } => match self.transaction_statuses(GroupId(group), open).await {
                Ok(statuses) => PeerResponse::Transactions(statuses),
                Err(code) => PeerResponse::Refused(code.to_string()),
            },
            PeerRequest::Mark(marking) => PeerResponse::Codes(self.mark(marking).await),
            PeerRequest::CommitLimits(commits) => {
                PeerResponse::CommitLimits(stale_commits::limits_here(&self, &commits).await)
            }
            PeerRequest::Share(request) => PeerResponse::Share(self.answer_of_shares(request).await),
            PeerRequest::ResetGroup { reset, version } => {
                let outcome = resets::reset_here(&self, reset, version).await;
                PeerResponse::Codes(vec![outcome.err().map_or(0, |code| code.code())])
            }
            PeerRequest::Elect(elections) => {
                PeerResponse::Codes(elections::elect(&self, elections).await.iter().map(|code| code.code()).collect())
            }
            PeerRequest::Quorum => {
                let looked = self.on(CoreId::FIRST, |core| std::future::ready(publish::look_at_quorum(&core))).await;
                looked.ok().flatten().map_or(PeerResponse::NotController, PeerResponse::Quorum)
            }
            PeerRequest::Date => PeerResponse::Date(thalweg_cluster::clocks::host_date().0),
            PeerRequest::Load(spaces) => {
                self.shared.note_spaces(&spaces);
                PeerResponse::Load(measure_load(&self).await)
            }
            PeerRequest::Admin(admin) => {
                let asked = self.on(CoreId::FIRST, move |core| async move { answer_as_balancer(&core, &admin).await });
                asked.await.ok().flatten().map_or(PeerResponse::NotController, PeerResponse::Admin)
            }
            PeerRequest::Place(placing) => {
                let placed =
                    self.on(CoreId::FIRST, move |core| async move { voters::place(&core, placing).await }).await;
                PeerResponse::Codes(vec![placed.unwrap_or(ErrorCode::NotController).code()])
            }
            PeerRequest::Runs { node, runs } => {
                crate::replicas::forgetting::hear_runs(&self.shared, NodeId(node), &runs)
            }
            PeerRequest::Drives { node, report } => {
                PeerResponse::Drives(self.shared.drives.answer(NodeId(node), report))
            }
            PeerRequest::Ends(groups) => last_resort::log_ends(&self, groups).await,
            PeerRequest::Backlogs(positions) => {
                PeerResponse::Backlogs(crate::scrape::backlogs_here(&self, positions).await)
            }
            PeerRequest::SecretsKey => {
                PeerResponse::SecretsKey(self.shared.config.secret_keys.first().map(|key| key.id.clone()))
            }
            PeerRequest::Usage(request) => {
                let answer = accounting::answer(&self, request).await;
                answer.map_or_else(
                    || PeerResponse::Refused("the accounts are not available".to_owned()),
                    PeerResponse::Usage,
                )
            }
            PeerRequest::Stored(prefixes) => {
                PeerResponse::Stored(accounting::spaces::measure_here(&self, &prefixes).await)
            }
            PeerRequest::Metadata => {
                let asked = self.on(CoreId::FIRST, |core| async move { recovery::describe(&core).await }).await;
                asked.map_or_else(|stopping| PeerResponse::Refused(stopping.to_string()), PeerResponse::Metadata)
            }
            PeerRequest::Promise(generation) => done_or_refused(recovery::promise(&self, generation)),
            PeerRequest::KeepMetadata => {
                let kept =
                    self.on(CoreId::FIRST, |core| async move { lost_majority::keep_metadata_here(&core).await }).await;
                done_or_refused(kept.unwrap_or_else(|stopping| Err(stopping.to_string())))
            }
            PeerRequest::Join(joining) => {
                let joined =
                    self.on(CoreId::FIRST, move |core| async move { join::take_in(&core, joining).await }).await;
                joined.unwrap_or_else(|stopping| PeerResponse::Refused(stopping.to_string()))
            }
            PeerRequest::Propose(commands) => {
                let proposed = self
                    .on(CoreId::FIRST, move |core| async move { propose::propose_commands(&core, commands).await })
                    .await;
                match proposed.map_err(ControllerError::from).and_then(std::convert::identity) {
                    Ok((outcomes, version)) => PeerResponse::Proposed(outcomes, version),
                    Err(ControllerError::NotController) => PeerResponse::NotController,
                    Err(ControllerError::Unheard | ControllerError::Stopping(_)) => PeerResponse::Undecided,
                    Err(ControllerError::Lagging(node)) => PeerResponse::Lagging(node.0),
                    Err(ControllerError::Exceeded(excess)) if self.image().level >= ClusterLevel::SAFEGUARDS => {
                        PeerResponse::Exceeded(excess)
                    }
                    Err(error) => PeerResponse::Refused(error.to_string()),
                }
            }
        }
    }
}

fn done_or_refused(result: Result<(), String>) -> PeerResponse {
    result.map_or_else(PeerResponse::Refused, |()| PeerResponse::Done)
}
