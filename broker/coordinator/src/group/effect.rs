//! The responses and other effects of a group shard.

use bytes::Bytes;
use thalweg_protocol::messages::delete_groups_response::DeletableGroupResult;
use thalweg_protocol::messages::offset_fetch_response::OffsetFetchResponseGroup;
use thalweg_protocol::messages::{
    ConsumerGroupHeartbeatResponse, HeartbeatResponse, JoinGroupResponse, LeaveGroupResponse, OffsetCommitResponse,
    OffsetDeleteResponse, ShareGroupHeartbeatResponse, StreamsGroupHeartbeatResponse,
    StreamsGroupTopologyDescriptionUpdateResponse, SyncGroupResponse, TxnOffsetCommitResponse,
};
use thalweg_protocol::transaction::EndRequest;
use uuid::Uuid;

pub(crate) use super::AppendToken;
use super::ErrorCode;
use super::streams::MissingTopic;
use crate::Guard;
use crate::reply::declare_replies;

/// An action for the driver.
pub type Effect = crate::Effect<Response, Errand>;

/// A response with the address of its request.
pub(crate) type Reply = crate::reply::Reply<Response>;

/// Effects other than responses and plain appends. Both are writes, and the driver reports them like appends.
#[derive(Clone, PartialEq, Debug)]
pub enum Errand {
    /// Append a transactional batch, if the transaction may write to this partition.
    Offsets {
        /// Passed back with the result.
        token: AppendToken,
        /// One record batch of format 2.
        batch: Bytes,
        /// The guard under which the transaction coordinator verified the transaction.
        guard: Option<Guard>,
    },
    /// Append the marker of a transaction.
    End {
        /// Passed back with the result.
        token: AppendToken,
        /// The transaction's producer and the coordinator that ends it.
        end: EndRequest,
        /// `true` for a commit, `false` for an abort.
        commit: bool,
    },
}

declare_replies! {
    /// A response body. For a request that spans shards, it holds only this shard's part.
    #[derive(Clone, PartialEq, Debug)]
    #[allow(missing_docs, reason = "each is the response of the API of that name")]
    pub enum Response {
        JoinGroup(JoinGroupResponse),
        SyncGroup(SyncGroupResponse),
        Heartbeat(HeartbeatResponse),
        LeaveGroup(LeaveGroupResponse),
        OffsetCommit(OffsetCommitResponse),
        /// One group of an OffsetFetch.
        OffsetFetch(OffsetFetchResponseGroup),
        OffsetDelete(OffsetDeleteResponse),
        /// This shard's groups of a DeleteGroups.
        DeleteGroups(Vec<DeletableGroupResult>),
        TxnOffsetCommit(TxnOffsetCommitResponse),
        /// The error code of a marker.
        TransactionEnd(i16),
        ConsumerHeartbeat(ConsumerGroupHeartbeatResponse),
        ShareHeartbeat(Box<ShareBeat>),
        /// The error code of an update to a share group's state partition metadata.
        ShareKept(i16),
        Reset(Result<(), ErrorCode>),
        StreamsHeartbeat(Box<StreamsBeat>),
        StreamsDescription(StreamsGroupTopologyDescriptionUpdateResponse),
    }
}

/// A share group's heartbeat response, with follow-up work for the handler.
#[derive(Clone, PartialEq, Debug)]
pub struct ShareBeat {
    /// The response to the member.
    pub response: ShareGroupHeartbeatResponse,
    /// Partitions that the share coordinator must initialize without a start offset.
    pub begins: Vec<(Uuid, i32)>,
    /// Partitions that were created after the group subscribed. The share coordinator must start them at offset 0
    /// before the member learns of them, because a first fetch would apply `share.auto.offset.reset`.
    pub added: Vec<(Uuid, i32)>,
}

impl ShareBeat {
    /// A response without follow-up work.
    pub(crate) fn answer(response: ShareGroupHeartbeatResponse) -> Box<Self> {
        Box::new(Self { response, begins: Vec::new(), added: Vec::new() })
    }
}

/// A streams group's heartbeat response, with follow-up work for the handler.
#[derive(Clone, PartialEq, Debug)]
pub struct StreamsBeat {
    /// The response to the member.
    pub response: StreamsGroupHeartbeatResponse,
    /// Internal topics to create.
    pub missing: Vec<MissingTopic>,
}

impl Response {
    /// Whether this is a heartbeat's response that leaves the member in its group.
    pub(super) fn is_routine_heartbeat(&self) -> bool {
        let code = match self {
            Self::Heartbeat(response) => response.error_code,
            Self::ConsumerHeartbeat(response) => response.error_code,
            Self::ShareHeartbeat(beat) => beat.response.error_code,
            Self::StreamsHeartbeat(beat) => beat.response.error_code,
            _ => return false,
        };
        code == ErrorCode::None.code() || code == ErrorCode::RebalanceInProgress.code()
    }

    /// Replaces the successes in the response with `error`, after a failed write.
    pub(crate) fn failed(mut self, error: ErrorCode) -> Self {
        let code = error.code();
        match &mut self {
            Self::JoinGroup(response) => response.error_code = code,
            Self::SyncGroup(response) => response.error_code = code,
            Self::Heartbeat(response) => response.error_code = code,
            Self::LeaveGroup(response) => response.error_code = code,
            Self::OffsetFetch(response) => response.error_code = code,
            Self::OffsetDelete(response) => {
                response.error_code = code;
                response.topics.clear();
            }
            Self::OffsetCommit(response) => {
                let partitions = response.topics.iter_mut().flat_map(|topic| topic.partitions.iter_mut());
                partitions.for_each(|partition| partition.error_code = code);
            }
            Self::TxnOffsetCommit(response) => {
                let partitions = response.topics.iter_mut().flat_map(|topic| topic.partitions.iter_mut());
                partitions
                    .filter(|partition| partition.error_code == 0)
                    .for_each(|partition| partition.error_code = code);
            }
            Self::TransactionEnd(ended) => *ended = code,
            Self::DeleteGroups(results) => {
                results.iter_mut().filter(|result| result.error_code == 0).for_each(|result| result.error_code = code);
            }
            Self::ConsumerHeartbeat(response) => {
                *response = ConsumerGroupHeartbeatResponse::default().with_error_code(code);
            }
            Self::ShareHeartbeat(beat) => {
                let response = ShareGroupHeartbeatResponse::default().with_error_code(code);
                **beat = ShareBeat { response, begins: Vec::new(), added: Vec::new() };
            }
            Self::Reset(result) => *result = Err(error),
            Self::ShareKept(kept) => *kept = code,
            Self::StreamsHeartbeat(beat) => {
                let response = StreamsGroupHeartbeatResponse::default().with_error_code(code);
                **beat = StreamsBeat { response, missing: Vec::new() };
            }
            Self::StreamsDescription(response) => response.error_code = code,
        }
        self
    }
}
