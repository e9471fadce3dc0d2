//! Requests between nodes, other than Raft messages. They are infrequent, so they use JSON.

pub mod admin;
pub mod lag;
pub mod share;
pub mod transactions;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use thalweg_messages::admin::{AdminReply, AdminRequest};
use thalweg_model::config::listeners::HostPort;
use thalweg_model::limits::PEER_ANSWER_TIME_MAX;
use thalweg_model::metadata::{Command, Generation, Outcome, Rejection, json};
use thalweg_protocol::NodeId;
use thalweg_replica::replication::forgetting::{Contradiction, Runs};
use thalweg_replica::replication::notices::LeaderNotice;
use thalweg_replica::replication::recovery::LogEnd;
use thalweg_replica::replication::slow_drives::DriveReport;
use uuid::Uuid;

use crate::PeerHost;
use crate::balance::{NodeLoad, Space};
use crate::controller::recovery::{MetadataHere, Subject};
use crate::controller::{ControllerError, QuorumState};
use crate::leadership::elections::Election;
use crate::membership::forming::Hello;
use crate::membership::identity::ClusterIdentity;
use crate::membership::voters::Placing;
use crate::peer::questions::{self, ask_address};
use crate::peer::{AskError, PeerRequest, PeerResponse};
use crate::question::lag::{Backlog, Position};
use crate::question::share::{ShareQuestion, ShareReply};
use crate::question::transactions::{Marking, Vouching};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Question {
    /// Get the node's identity and cluster.
    Hello,
    /// Add the sender to the controller's group.
    Join(Joining),
    /// Apply these commands. Sent to the controller's leader.
    Propose(#[serde(deserialize_with = "json::commands")] Vec<Command>),
    /// Announce the current leaders of these partitions.
    Leaders(Vec<LeaderNotice>),
    Vouch(Vouching),
    Mark(Marking),
    Share(ShareQuestion),
    /// Transfer the leadership of these partitions.
    Elect(Vec<Election>),
    /// Get the quorum state. Sent to the controller's leader.
    Quorum,
    /// Get the date of the host's clock.
    Date,
    /// Get the node's load. Carries the disk space of all nodes.
    Load(Vec<(i32, Space)>),
    /// A request from `thalweg` to the balancer. Sent to the controller's leader.
    Admin(AdminRequest),
    /// Change a node's role in the controller's group. Sent to its leader.
    Place(Placing),
    /// Take the sender's report on its drives, and return the receiver's.
    Drives {
        node: i32,
        report: DriveReport,
    },
    /// Get the log ends of these groups.
    Ends(Vec<u64>),
    /// Check the sender's runs against what the receiver has seen of them, and remember the current one.
    Runs {
        node: i32,
        runs: Runs,
    },
    /// Get the state of the node's copy of the metadata.
    Metadata,
    /// Agree to the recovery with this generation, and refuse others for 30 seconds.
    Promise(Generation),
    /// Force a recovery from the receiver's metadata.
    KeepMetadata,
    /// Measure the lag of groups in partitions that the receiver leads.
    Backlogs(Vec<Position>),
    /// Get the id of the first key in the node's `thalweg.secrets.key.file`.
    SecretsKey,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    Hello(Hello),
    Joined(ClusterIdentity),
    /// The outcomes, and the image version that includes them all.
    Proposed(Vec<Result<Outcome, Rejection>>, u64),
    /// The request had no effect. Retry later or on another node.
    NotController,
    /// The leader resigned or stopped with the commands in flight. A release that cannot parse this variant also treats
    /// the outcome as unknown.
    Undecided,
    Quorum(QuorumState),
    /// Milliseconds of Unix time.
    Date(i64),
    Load(NodeLoad),
    Drives(DriveReport),
    Admin(AdminReply),
    /// Groups that this node does not know yet.
    Unknown(Vec<u64>),
    /// A Kafka error code for each item, in request order.
    Codes(Vec<i16>),
    Share(ShareReply),
    /// In request order; null for a group without a local replica.
    Ends(Vec<Option<LogEnd>>),
    Contradicted(Contradiction),
    Metadata(MetadataHere),
    Backlogs(Vec<(Position, Backlog)>),
    SecretsKey(Option<String>),
    /// The request succeeded.
    Done,
    /// The reason for the refusal.
    Refused(String),
}

/// A join request.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Joining {
    pub node_id: i32,
    pub directory_id: Uuid,
    pub address: String,
    /// The lowest generation that the node will join. Lower ones are outdated.
    #[serde(default, skip_serializing_if = "Generation::is_first")]
    pub generation: Generation,
}

impl Joining {
    pub(super) fn of(hello: &Hello, generation: Generation) -> Self {
        let Hello { node_id, directory_id, address, .. } = hello.clone();
        Self { node_id, directory_id, address, generation }
    }
}

impl Question {
    pub fn subject(&self) -> Subject {
        match self {
            Self::Hello
            | Self::Join(_)
            | Self::Metadata
            | Self::Promise(_)
            | Self::KeepMetadata
            | Self::Quorum
            | Self::Runs { .. }
            | Self::Drives { .. }
            | Self::Date => Subject::Cluster,
            Self::Leaders(_)
            | Self::Vouch(_)
            | Self::Mark(_)
            | Self::Share(_)
            | Self::Elect(_)
            | Self::Load(_)
            | Self::Ends(_)
            | Self::Backlogs(_) => Subject::Partitions,
            _ => Subject::Metadata,
        }
    }

    /// Non-members may send only `Hello` and `Join`, so the envelope marks these two outside the JSON.
    fn into_request(self) -> Result<PeerRequest, AskError> {
        let text = serde_json::to_vec(&self).map_err(|error| AskError::Malformed(error.to_string()))?.into();
        Ok(match self {
            Self::Hello => PeerRequest::Hello(text),
            Self::Join(_) => PeerRequest::Join(text),
            _ => PeerRequest::Question(text),
        })
    }

    /// Rejects JSON that does not match the envelope's kind.
    pub fn from_request(request: &PeerRequest) -> Option<Self> {
        let (PeerRequest::Hello(text) | PeerRequest::Join(text) | PeerRequest::Question(text)) = request else {
            return None;
        };
        let question = serde_json::from_slice(text).ok()?;
        let fits = match &question {
            Self::Hello => matches!(request, PeerRequest::Hello(_)),
            Self::Join(_) => matches!(request, PeerRequest::Join(_)),
            _ => matches!(request, PeerRequest::Question(_)),
        };
        fits.then_some(question)
    }
}

impl Reply {
    pub fn into_response(self) -> PeerResponse {
        match serde_json::to_vec(&self) {
            Ok(text) => PeerResponse::Answer(text.into()),
            Err(error) => PeerResponse::Refused(error.to_string()),
        }
    }

    fn from_response(response: PeerResponse) -> Result<Self, AskError> {
        match response {
            PeerResponse::Answer(text) => {
                serde_json::from_slice(&text).map_err(|error| AskError::Malformed(error.to_string()))
            }
            PeerResponse::Refused(why) => Ok(Self::Refused(why)),
            PeerResponse::Busy => Err(AskError::Busy),
        }
    }
}

/// Sends a request to a peer's first core.
pub async fn ask_question(
    host: &impl PeerHost,
    node: NodeId,
    question: Question,
    time_max: Duration,
) -> Result<Reply, AskError> {
    if !host.generations().may_send(question.subject()) {
        return Err(AskError::Busy);
    }
    // These come with each transaction, so one core of the peer must not get them all.
    let core = match question {
        Question::Vouch(_) | Question::Mark(_) => host.peers().counterpart(node),
        _ => thalweg_model::CoreId::FIRST,
    };
    Reply::from_response(questions::ask_core(host, node, core, question.into_request()?, time_max).await?)
}

/// Sends a request to a node whose id is not known yet.
pub(crate) async fn ask_question_at(
    host: &impl PeerHost,
    address: HostPort,
    question: Question,
    time_max: Duration,
) -> Result<Reply, AskError> {
    Reply::from_response(ask_address(host, address.to_string(), question.into_request()?, time_max).await?)
}

/// Forwards commands to the controller's leader.
pub(crate) async fn forward_commands(
    host: &impl PeerHost,
    leader: NodeId,
    commands: Vec<Command>,
) -> Result<(Vec<Result<Outcome, Rejection>>, u64), ControllerError> {
    match ask_question(host, leader, Question::Propose(commands), PEER_ANSWER_TIME_MAX).await {
        Ok(Reply::Proposed(outcomes, version)) => Ok((outcomes, version)),
        Ok(Reply::NotController) => Err(ControllerError::NotController),
        Ok(Reply::Refused(why)) => Err(ControllerError::Unwritable(why)),
        // The request had no effect, so a retry is safe.
        Err(AskError::Unreached(_) | AskError::Refused(_) | AskError::Busy) => Err(ControllerError::NotController),
        Ok(_) | Err(_) => Err(ControllerError::Unheard),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_date_has_its_documented_bytes() {
        assert_eq!(Question::Date.into_request(), Ok(PeerRequest::Question(r#""date""#.into())));

        let response = PeerResponse::Answer(r#"{"date":1800000000000}"#.into());
        assert_eq!(Reply::from_response(response), Ok(Reply::Date(1_800_000_000_000)));
    }

    #[test]
    fn a_question_is_of_the_kind_that_it_is_said_to_be() {
        let generation = Generation::default();
        let joining = Joining { node_id: 1, directory_id: Uuid::nil(), address: "a:1".into(), generation };
        for question in [Question::Hello, Question::Join(joining), Question::Propose(Vec::new())] {
            let request = question.clone().into_request();
            assert_eq!(request.as_ref().ok().and_then(Question::from_request), Some(question.clone()));
            let Ok(PeerRequest::Hello(text) | PeerRequest::Join(text) | PeerRequest::Question(text)) = request else {
                panic!("{question:?}");
            };
            // A stranger may say hello; what is more must not come under that name.
            let disguised = Question::from_request(&PeerRequest::Hello(text.clone()));
            assert_eq!(disguised.is_some(), question == Question::Hello);
            assert_eq!(Question::from_request(&PeerRequest::Kafka(text)), None);
        }
        assert_eq!(Question::from_request(&PeerRequest::Question(bytes::Bytes::from_static(b"{"))), None);
    }
}
