//! Answers other nodes' questions.

use thalweg_cluster::balance::measure::measure_load;
use thalweg_cluster::balance::report::answer_as_balancer;
use thalweg_cluster::controller::{ControllerError, deletions, propose, publish, recovery};
use thalweg_cluster::leadership::{elections, last_resort, leaders};
use thalweg_cluster::membership::{join, lost_majority, voters};
use thalweg_cluster::peer::{RequestEnvelope, ResponseEnvelope};
use thalweg_cluster::question::{Question, Reply};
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
        let Some(question) = Question::from_envelope(envelope) else {
            return ResponseEnvelope::Refused("unknown or malformed request".to_owned());
        };
        // `recovery::hear` must first pardon the kept node.
        let is_early = matches!(question, Question::Runs { .. }) && sender > self.shared.generations.heard();
        if is_early || !self.shared.generations.accepts(question.subject(), sender) {
            return ResponseEnvelope::Busy;
        }
        self.clone().answer_question(question).await.into_envelope()
    }

    /// Handles a peer's request on the core that received it.
    pub(crate) async fn answer_question(self, question: Question) -> Reply {
        match question {
            Question::Hello => Reply::Hello(self.shared.hello()),
            Question::Settled(settling) => {
                deletions::find_lagging(&self, &settling).await.map_or(Reply::Done, |node| Reply::Lagging(node.0))
            }
            Question::Leaders(notices) => Reply::Unknown(leaders::learn_leaders(&self, &notices)),
            Question::Vouch(vouching) => Reply::Codes(self.vouch(vouching).await),
            Question::Transactions { group, open } => match self.transaction_statuses(GroupId(group), open).await {
                Ok(statuses) => Reply::Transactions(statuses),
                Err(code) => Reply::Refused(code.to_string()),
            },
            Question::Mark(marking) => Reply::Codes(self.mark(marking).await),
            Question::CommitLimits(commits) => Reply::CommitLimits(stale_commits::limits_here(&self, &commits).await),
            Question::Share(question) => Reply::Share(self.answer_of_shares(question).await),
            Question::ResetGroup { reset, version } => {
                let outcome = resets::reset_here(&self, reset, version).await;
                Reply::Codes(vec![outcome.err().map_or(0, |code| code.code())])
            }
            Question::Elect(elections) => {
                Reply::Codes(elections::elect(&self, elections).await.iter().map(|code| code.code()).collect())
            }
            Question::Quorum => {
                let looked = self.on(CoreId::FIRST, |core| std::future::ready(publish::look_at_quorum(&core))).await;
                looked.ok().flatten().map_or(Reply::NotController, Reply::Quorum)
            }
            Question::Date => Reply::Date(thalweg_cluster::clocks::host_date().0),
            Question::Load(spaces) => {
                self.shared.note_spaces(&spaces);
                Reply::Load(measure_load(&self).await)
            }
            Question::Admin(envelope) => {
                let asked =
                    self.on(CoreId::FIRST, move |core| async move { answer_as_balancer(&core, &envelope).await });
                asked.await.ok().flatten().map_or(Reply::NotController, Reply::Admin)
            }
            Question::Place(placing) => {
                let placed =
                    self.on(CoreId::FIRST, move |core| async move { voters::place(&core, placing).await }).await;
                Reply::Codes(vec![placed.unwrap_or(ErrorCode::NotController).code()])
            }
            Question::Runs { node, runs } => crate::replicas::forgetting::hear_runs(&self.shared, NodeId(node), &runs),
            Question::Drives { node, report } => Reply::Drives(self.shared.drives.answer(NodeId(node), report)),
            Question::Ends(groups) => last_resort::log_ends(&self, groups).await,
            Question::Backlogs(positions) => Reply::Backlogs(crate::scrape::backlogs_here(&self, positions).await),
            Question::SecretsKey => Reply::SecretsKey(self.shared.config.secret_keys.first().map(|key| key.id.clone())),
            Question::Usage(question) => {
                let answer = accounting::answer(&self, question).await;
                answer.map_or_else(|| Reply::Refused("the accounts are not available".to_owned()), Reply::Usage)
            }
            Question::Stored(prefixes) => Reply::Stored(accounting::spaces::measure_here(&self, &prefixes).await),
            Question::Metadata => {
                let asked = self.on(CoreId::FIRST, |core| async move { recovery::describe(&core).await }).await;
                asked.map_or_else(|stopping| Reply::Refused(stopping.to_string()), Reply::Metadata)
            }
            Question::Promise(generation) => done_or_refused(recovery::promise(&self, generation)),
            Question::KeepMetadata => {
                let kept =
                    self.on(CoreId::FIRST, |core| async move { lost_majority::keep_metadata_here(&core).await }).await;
                done_or_refused(kept.unwrap_or_else(|stopping| Err(stopping.to_string())))
            }
            Question::Join(joining) => {
                let joined =
                    self.on(CoreId::FIRST, move |core| async move { join::take_in(&core, joining).await }).await;
                joined.unwrap_or_else(|stopping| Reply::Refused(stopping.to_string()))
            }
            Question::Propose(commands) => {
                let proposed = self
                    .on(CoreId::FIRST, move |core| async move { propose::propose_commands(&core, commands).await })
                    .await;
                match proposed.map_err(ControllerError::from).and_then(std::convert::identity) {
                    Ok((outcomes, version)) => Reply::Proposed(outcomes, version),
                    Err(ControllerError::NotController) => Reply::NotController,
                    Err(ControllerError::Unheard | ControllerError::Stopping(_)) => Reply::Undecided,
                    Err(ControllerError::Lagging(node)) => Reply::Lagging(node.0),
                    Err(ControllerError::Exceeded(excess)) if self.image().level >= ClusterLevel::SAFEGUARDS => {
                        Reply::Exceeded(excess)
                    }
                    Err(error) => Reply::Refused(error.to_string()),
                }
            }
        }
    }
}

fn done_or_refused(result: Result<(), String>) -> Reply {
    result.map_or_else(Reply::Refused, |()| Reply::Done)
}
