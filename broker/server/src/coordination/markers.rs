//! Writes transaction markers, which carry the coordinator's decision to the partitions of a transaction.

use bytes::Bytes;
use futures::channel::oneshot;
use thalweg_cluster::requests::transactions::TxnMarker;
use thalweg_coordinator::Guard;
use thalweg_coordinator::group::{GroupShard, OFFSETS_TOPIC};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::records::Marker;
use thalweg_protocol::transaction::EndRequest;
use thalweg_protocol::{ProducerEpoch, ProducerId};
use thalweg_raft_types::GroupId;

use crate::cores::Core;

/// Resolves when the append commits or fails.
type Appending = oneshot::Receiver<Result<(), ErrorCode>>;

impl Core {
    /// Writes a marker to a partition of this core, and waits for the commit. In `__consumer_offsets`, the
    /// transaction's offsets then become visible or are dropped. From transaction version 2 on, each transaction has
    /// its own epoch.
    ///
    /// # Errors
    /// The errors of Kafka's WriteTxnMarkers. `NOT_LEADER_OR_FOLLOWER` is retriable; a fenced epoch is not.
    pub async fn end_transaction(
        &self,
        group: GroupId,
        marker: TxnMarker,
        transaction_version: i8,
    ) -> Result<(), ErrorCode> {
        let end = EndRequest {
            producer: ProducerId(marker.producer_id),
            epoch: ProducerEpoch(marker.producer_epoch),
            coordinator_epoch: marker.coordinator_epoch,
            transaction_version,
        };
        if self.is_of_groups(group) {
            return self.end_transaction_of_groups(group, end, marker.commit).await;
        }
        self.append_end(group, &end, marker.commit)?.await.unwrap_or(Err(ErrorCode::NotLeaderOrFollower))
    }

    /// The marker goes through the group shard, so that it takes effect after the shard's earlier appends.
    async fn end_transaction_of_groups(&self, group: GroupId, end: EndRequest, commit: bool) -> Result<(), ErrorCode> {
        let asked = self
            .clone()
            .ask_shard::<GroupShard, _>(group, move |shard, token, now| shard.end_transaction(end, commit, token, now));
        let code = match asked.await {
            Ok(code) => ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError),
            Err(code) => code,
        };
        match code {
            ErrorCode::None => Ok(()),
            // Transaction coordinators expect the errors of an ordinary partition.
            ErrorCode::CoordinatorNotAvailable | ErrorCode::CoordinatorLoadInProgress | ErrorCode::NotCoordinator => {
                Err(ErrorCode::NotLeaderOrFollower)
            }
            other => Err(other),
        }
    }

    fn is_of_groups(&self, group: GroupId) -> bool {
        let image = self.image();
        image.groups.get(&group).is_some_and(|(topic, _)| &**topic == OFFSETS_TOPIC)
    }

    /// Appends a marker directly to a partition of any topic.
    pub(super) fn append_end(&self, group: GroupId, end: &EndRequest, commit: bool) -> Result<Appending, ErrorCode> {
        let kind = if commit { Marker::Commit } else { Marker::Abort };
        let appended =
            self.with_partition(group, |partition| partition.end_transaction(self, end, kind, self.wall_clock()));
        appended.unwrap_or(Err(ErrorCode::UnknownTopicOrPartition))
    }

    /// Appends a group shard's transactional offset commit.
    pub(super) fn append_offsets(
        &self,
        group: GroupId,
        batch: &Bytes,
        guard: Option<Guard>,
    ) -> Result<Appending, ErrorCode> {
        let appended = self.with_partition(group, |partition| partition.append_offsets(self, batch, guard));
        appended.unwrap_or(Err(ErrorCode::NotLeaderOrFollower))
    }
}
