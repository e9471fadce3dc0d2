//! Share group requests between nodes. The partition's leader, the share state coordinator and the group coordinator
//! can be on three different nodes.

use std::sync::Arc;
use std::time::Duration;

use thalweg_cluster::leadership::leaders;
use thalweg_cluster::peer::ask_peer;
use thalweg_cluster::requests::share::{Kept, ShareName, ShareQuery, ShareReply};
use thalweg_cluster::requests::{PeerRequest, PeerResponse};
use thalweg_coordinator::share::partition::KeptState;
use thalweg_coordinator::share::{Ask, STATE_TOPIC, StateKey};
use thalweg_model::limits::PEER_ANSWER_TIME_MAX;
use thalweg_model::metadata::ClusterImage;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::{NodeId, StrBytes};
use thalweg_reactor::{join_all, sleep};
use uuid::Uuid;

use super::{locate, share_queries};
use crate::clients::share_sessions::TopicIndex;
use crate::cores::Core;

/// Retries for a coordinator that is moving or loading, as in Kafka's `PersisterStateManager`.
const ATTEMPTS_MAX: usize = 25;
const ATTEMPT_PAUSE: Duration = Duration::from_millis(200);

impl Core {
    /// Runs an operation on a share-partition's state coordinator. A read returns the state. All operations are
    /// idempotent, so they are retried while the coordinator moves or loads.
    pub(crate) async fn share_state(&self, key: &StateKey, ask: Ask) -> Result<Option<KeptState>, ErrorCode> {
        let ask = ask.after_forks(key, &self.image());
        let mut result = self.try_share_state(key, ask.clone()).await;
        for _ in 1..ATTEMPTS_MAX {
            let moves = matches!(
                result,
                Err(ErrorCode::NotCoordinator
                    | ErrorCode::CoordinatorNotAvailable
                    | ErrorCode::CoordinatorLoadInProgress)
            );
            if !moves || self.shared.is_stopping() {
                break;
            }
            sleep(ATTEMPT_PAUSE).await;
            result = self.try_share_state(key, ask.clone()).await;
        }
        result
    }

    async fn try_share_state(&self, key: &StateKey, ask: Ask) -> Result<Option<KeptState>, ErrorCode> {
        match locate::leader_for(self, STATE_TOPIC, &key.coordinator_key()) {
            Some(node) if node != self.shared.config.node_id => {
                match self.ask_of_shares(node, ShareQuery::State(ShareName::of(key), ask)).await? {
                    ShareReply::Kept(kept) => Ok(kept),
                    ShareReply::Done => Ok(None),
                    _ => Err(ErrorCode::UnknownServerError),
                }
            }
            _ => self.share_state_here(key, ask).await,
        }
    }

    /// Whether the group has members. Fails if it does not exist or is not a share group.
    pub(crate) async fn share_group_has_members(&self, group: &StrBytes) -> Result<bool, ErrorCode> {
        match locate::leader_for(self, thalweg_coordinator::group::OFFSETS_TOPIC, group) {
            Some(node) if node != self.shared.config.node_id => {
                match self.ask_of_shares(node, ShareQuery::HasMembers(group.to_string())).await? {
                    ShareReply::HasMembers(has) => Ok(has),
                    _ => Err(ErrorCode::UnknownServerError),
                }
            }
            _ => share_queries::has_members_here(self, group).await,
        }
    }

    /// Collects a group's stored state from all nodes, without the batches.
    pub(crate) async fn share_states(&self, group: &StrBytes) -> Result<Vec<Kept>, ErrorCode> {
        let mut all = share_queries::states_here(self, group).await?;
        for reply in self.ask_all_of_shares(&ShareQuery::States(group.to_string())).await {
            match reply? {
                ShareReply::States(states) => all.extend(states),
                _ => return Err(ErrorCode::UnknownServerError),
            }
        }
        Ok(all)
    }

    /// Runs `request`, which asks all nodes that are up. Fails if it may have missed a share state coordinator.
    /// That coordinator's state would look missing, and would outlive a deletion.
    pub(crate) async fn with_share_coordinators<T>(
        &self,
        request: impl Future<Output = Result<T, ErrorCode>>,
    ) -> Result<T, ErrorCode> {
        self.with_leaders(self.state_partitions(), request).await
    }

    /// One of the two proofs of [`Self::with_share_coordinators`].
    pub(crate) async fn reach_share_coordinators(&self) -> Result<(), ErrorCode> {
        self.reach_leaders(&self.state_partitions()).await
    }

    fn state_partitions(&self) -> Vec<TopicIndex> {
        let image = self.image();
        let state_topic = image.topic(STATE_TOPIC).into_iter();
        state_topic.flat_map(|topic| (0..).take(topic.partitions.len()).map(|index| (topic.id, index))).collect()
    }

    /// Runs `request` between two proofs that this node reaches the leaders of `partitions`.
    /// Its own view is not enough, because it may not hear of a leader that it cannot reach.
    async fn with_leaders<T>(
        &self,
        partitions: Vec<TopicIndex>,
        request: impl Future<Output = Result<T, ErrorCode>>,
    ) -> Result<T, ErrorCode> {
        self.reach_leaders(&partitions).await?;
        let result = request.await?;
        self.reach_leaders(&partitions).await?;
        Ok(result)
    }

    /// An image that has each of these partitions of stored state, unless it is deleted.
    pub(crate) async fn image_with(
        &self,
        mut partitions: impl Iterator<Item = TopicIndex>,
    ) -> Result<Arc<ClusterImage>, ErrorCode> {
        let image = self.image();
        if partitions.any(|partition| share_queries::locate(&image, partition).is_err()) {
            self.make_image_current().await?;
        }
        Ok(self.image())
    }

    async fn reach_leaders(&self, partitions: &[TopicIndex]) -> Result<(), ErrorCode> {
        let image = self.image_with(partitions.iter().copied()).await?;
        let proven = share_queries::ends(self, partitions.to_vec()).await;
        let later = self.image();
        let is_deleted =
            |partition: &TopicIndex| [&image, &later].iter().any(|it| share_queries::locate(it, *partition).is_err());
        let are_reached = partitions.iter().all(|partition| proven.contains_key(partition) || is_deleted(partition));
        are_reached.then_some(()).ok_or(ErrorCode::CoordinatorNotAvailable)
    }

    /// Deletes a group's stored state on all nodes, for all topics or for one. See [`Self::with_share_coordinators`].
    pub(crate) async fn forget_share_states(&self, group: &StrBytes, topic: Option<Uuid>) -> Result<(), ErrorCode> {
        share_queries::forget_here(self, group, topic).await?;
        for reply in self.ask_all_of_shares(&ShareQuery::Forget(group.to_string(), topic)).await {
            reply?;
        }
        Ok(())
    }

    /// Makes all nodes drop their copies of a group's state. Fails if one that leads any of `partitions` may keep its copy.
    ///
    /// A change of the stored state needs this before and after. A leader with an old copy would skip records.
    pub(crate) async fn reload_share_group(
        &self,
        group: &StrBytes,
        topic: Option<Uuid>,
        partitions: &[TopicIndex],
    ) -> Result<(), ErrorCode> {
        let reload = async {
            share_queries::reload_here(self, group, topic).await?;
            let replies = self.ask_all_of_shares(&ShareQuery::Reload(group.to_string(), topic)).await;
            replies.into_iter().try_for_each(|reply| reply.map(drop))
        };
        self.with_leaders(partitions.to_vec(), reload).await
    }

    /// Requests the end offsets of partitions that a peer leads.
    pub(crate) async fn ask_for_ends(&self, node: NodeId, of: Vec<(Uuid, i32)>) -> Result<Vec<i64>, ErrorCode> {
        let count = of.len();
        match self.ask_of_shares(node, ShareQuery::Ends(of)).await? {
            ShareReply::Ends(ends) if ends.len() == count => Ok(ends),
            _ => Err(ErrorCode::UnknownServerError),
        }
    }

    async fn ask_all_of_shares(&self, query: &ShareQuery) -> Vec<Result<ShareReply, ErrorCode>> {
        let nodes = leaders::other_nodes(self).into_iter().filter(|node| !self.peers.is_down(*node));
        join_all(nodes.map(|node| self.ask_of_shares(node, query.clone()))).await
    }

    async fn ask_of_shares(&self, node: NodeId, query: ShareQuery) -> Result<ShareReply, ErrorCode> {
        match ask_peer(self, node, PeerRequest::Share(query), PEER_ANSWER_TIME_MAX).await {
            Ok(PeerResponse::Share(ShareReply::Failed(code))) => {
                Err(ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError))
            }
            Ok(PeerResponse::Share(reply)) => Ok(reply),
            Ok(_) => Err(ErrorCode::UnknownServerError),
            Err(_) => Err(ErrorCode::CoordinatorNotAvailable),
        }
    }

    pub(crate) async fn answer_of_shares(&self, query: ShareQuery) -> ShareReply {
        let text = StrBytes::from_string;
        let answer = match query {
            ShareQuery::State(name, ask) => self.share_state_here(&name.key(), ask).await.map(ShareReply::Kept),
            ShareQuery::States(group) => share_queries::states_here(self, &text(group)).await.map(ShareReply::States),
            ShareQuery::Forget(group, topic) => {
                share_queries::forget_here(self, &text(group), topic).await.map(|()| ShareReply::Done)
            }
            ShareQuery::Reload(group, topic) => {
                share_queries::reload_here(self, &text(group), topic).await.map(|()| ShareReply::Done)
            }
            ShareQuery::HasMembers(group) => {
                share_queries::has_members_here(self, &text(group)).await.map(ShareReply::HasMembers)
            }
            ShareQuery::Ends(of) => Ok(ShareReply::Ends(share_queries::ends_here(self, &of).await)),
        };
        answer.unwrap_or_else(ShareReply::failed)
    }
}
