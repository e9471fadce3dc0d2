//! Transaction requests between a coordinator and partition leaders on other nodes.

use thalweg_cluster::peer::ask_peer;
use thalweg_cluster::requests::transactions::{Marking, Vouching};
use thalweg_cluster::requests::{PeerRequest, PeerResponse};
use thalweg_coordinator::transaction::{
    OpenTransaction, Producer, STATE_TOPIC, TransactionShard, TransactionStatus, TransactionVersion,
};
use thalweg_model::CoreId;
use thalweg_model::limits::PEER_ANSWER_TIME_MAX;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::TopicName;
use thalweg_protocol::{NodeId, StrBytes};
use thalweg_raft_types::GroupId;
use thalweg_reactor::join_all;
use thalweg_replica::collections::Grouped;

use super::transaction_routes;
use crate::cores::Core;

impl Core {
    /// Returns one code per partition: COORDINATOR_NOT_AVAILABLE if the coordinator is unreachable.
    pub(crate) async fn ask_to_vouch(&self, node: NodeId, vouching: Vouching, count: usize) -> Vec<ErrorCode> {
        match ask_peer(self, node, PeerRequest::Vouch(vouching), PEER_ANSWER_TIME_MAX).await {
            Ok(PeerResponse::Codes(codes)) if codes.len() == count => from_wire(&codes),
            _ => vec![ErrorCode::CoordinatorNotAvailable; count],
        }
    }

    pub(crate) async fn vouch(&self, vouching: Vouching) -> Vec<i16> {
        let Vouching { id, producer_id, producer_epoch, partitions, add, metadata_version } = vouching;
        let producer = Producer {
            id: thalweg_protocol::ProducerId(producer_id),
            epoch: thalweg_protocol::ProducerEpoch(producer_epoch),
        };
        let count = partitions.len();
        if !self.catch_up(metadata_version).await {
            return vec![ErrorCode::CoordinatorNotAvailable.code(); count];
        }
        let named: Vec<_> = partitions.into_iter().map(|(topic, index)| (name(topic), index)).collect();
        let partitions: Vec<_> =
            named.iter().map(|(topic, index)| transaction_routes::partition(topic, *index)).collect();
        let codes = if add {
            let code =
                transaction_routes::add_partitions(self, &id, producer, partitions, TransactionVersion::V2, None).await;
            vec![code; count]
        } else {
            transaction_routes::verify_partitions(self, &id, producer, partitions).await
        };
        codes.iter().map(|code| code.code()).collect()
    }

    /// Runs on any core.
    pub(crate) async fn transaction_statuses(
        &self,
        group: GroupId,
        open: Vec<OpenTransaction>,
    ) -> Result<Vec<Option<TransactionStatus>>, ErrorCode> {
        if self.image().groups.get(&group).is_none_or(|(topic, _)| &**topic != STATE_TOPIC) {
            return Err(ErrorCode::NotCoordinator);
        }

        let asked = self.on(self.owner(group), move |core| async move {
            let hosted = core.shard::<TransactionShard>(group).await?;
            hosted.shard.borrow().statuses(&open)
        });
        asked.await.unwrap_or(Err(ErrorCode::NotCoordinator))
    }

    /// Requests markers in partitions that a peer leads. The results are in request order.
    pub(crate) async fn ask_to_mark(&self, node: NodeId, marking: Marking) -> Vec<Result<(), ErrorCode>> {
        let count = marking.groups.len();
        match ask_peer(self, node, PeerRequest::Mark(marking), PEER_ANSWER_TIME_MAX).await {
            Ok(PeerResponse::Codes(codes)) if codes.len() == count => {
                from_wire(&codes).into_iter().map(result).collect()
            }
            _ => vec![Err(ErrorCode::NotLeaderOrFollower); count],
        }
    }

    pub(crate) async fn mark(&self, marking: Marking) -> Vec<i16> {
        let Marking { marker, version, groups } = marking;
        let mut codes = vec![ErrorCode::NotLeaderOrFollower; groups.len()];
        let mut by_owner = Grouped::<CoreId, (usize, GroupId)>::default();
        for (slot, group) in groups.into_iter().map(GroupId).enumerate() {
            by_owner.push(self.owner(group), (slot, group));
        }
        let written = by_owner.into_iter().map(|(owner, groups)| {
            self.on(owner, move |core| async move {
                let ends = groups.into_iter().map(|(slot, group)| {
                    let core = core.clone();
                    async move { (slot, core.end_transaction(group, marker, version).await) }
                });
                join_all(ends).await
            })
        });
        for (slot, ended) in join_all(written).await.into_iter().flatten().flatten() {
            if let Some(code) = codes.get_mut(slot) {
                *code = ended.err().unwrap_or(ErrorCode::None);
            }
        }
        codes.iter().map(|code| code.code()).collect()
    }
}

fn name(topic: String) -> TopicName {
    TopicName(StrBytes::from_string(topic))
}

fn from_wire(codes: &[i16]) -> Vec<ErrorCode> {
    codes.iter().map(|code| ErrorCode::from_code(*code).unwrap_or(ErrorCode::UnknownServerError)).collect()
}

fn result(code: ErrorCode) -> Result<(), ErrorCode> {
    if code == ErrorCode::None { Ok(()) } else { Err(code) }
}
