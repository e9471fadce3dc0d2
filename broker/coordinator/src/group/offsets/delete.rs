//! OffsetDelete (KIP-496), and the removal of offsets whose topic was deleted.

use std::collections::BTreeSet;

use thalweg_model::limits::Limit;
use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::offset_delete_request::OffsetDeleteRequestTopic;
use thalweg_protocol::messages::offset_delete_response::{OffsetDeleteResponsePartition, OffsetDeleteResponseTopic};
use thalweg_protocol::messages::{OffsetDeleteRequest, OffsetDeleteResponse};
use uuid::Uuid;

use crate::Now;
use crate::batch::TOMBSTONES_PER_BATCH_MAX;
use crate::group::ErrorCode;
use crate::group::append::{Change, Completion};
use crate::group::caller::Caller;
use crate::group::classic::Group;
use crate::group::classic::state::GroupState;
use crate::group::context::Context;
use crate::group::effect::{Effect, replies};
use crate::group::record::OffsetKey;
use crate::group::shard::GroupShard;

impl GroupShard {
    /// Deletes offsets of topics that the group does not subscribe to. Responds once the deletion is durable.
    pub fn delete_offsets(
        &mut self,
        request: &OffsetDeleteRequest,
        caller: &Caller<replies::OffsetDelete>,
        now: Now,
    ) -> Vec<Effect> {
        self.begin(now);
        if let Err(error) = self.try_delete_offsets(request, caller) {
            let response = OffsetDeleteResponse::default().with_error_code(error.code());
            self.cx.reply(caller.token, response);
        }
        self.finish()
    }

    fn try_delete_offsets(
        &mut self,
        request: &OffsetDeleteRequest,
        caller: &Caller<replies::OffsetDelete>,
    ) -> Result<(), ErrorCode> {
        self.check_group_id(&request.group_id)?;
        self.check_serving()?;
        let (group, cx) = self.group_and_context(&request.group_id);
        let group = group.ok_or(ErrorCode::GroupIdNotFound)?;
        group.modern.current().map_or(Ok(()), |group| group.check_has_offsets())?;
        match group.state() {
            GroupState::Dead => return Err(ErrorCode::GroupIdNotFound),
            GroupState::Empty => {}
            // For other protocol types, the coordinator cannot tell which offsets are in use.
            _ if !group.uses_consumer_protocol() => return Err(ErrorCode::NonEmptyGroup),
            _ => {}
        }
        let mut tombstones = Vec::new();
        let topics = request.topics.iter().map(|topic| group.delete_topic(topic, &mut tombstones)).collect();
        let response = OffsetDeleteResponse::default().with_topics(topics);
        if tombstones.is_empty() {
            cx.reply(caller.token, response);
        } else {
            group.write(tombstones, Completion::Reply(caller.token.with(response)), cx);
        }
        Ok(())
    }

    /// Removes a deleted topic from all committed offsets and share groups. A new topic may already have its name.
    pub fn topic_deleted(&mut self, topic: &StrBytes, id: Uuid, now: Now) -> Vec<Effect> {
        self.begin(now);
        if self.phase.check_serving().is_ok() {
            for group in self.groups.values_mut().filter(|group| !group.is(GroupState::Dead)) {
                let mut gone = group.known_offsets_of(topic);
                gone.retain(|(_, index)| !group.has_offset_of_another(topic, *index, id));
                group.write_tombstones(gone, &mut self.cx);
            }
            self.drop_kept(id);
        }
        self.finish()
    }
}

impl Group {
    fn delete_topic(
        &self,
        topic: &OffsetDeleteRequestTopic,
        tombstones: &mut Vec<Change>,
    ) -> OffsetDeleteResponseTopic {
        let subscribed = self.is_subscribed_to(&topic.name);
        let code = if subscribed { ErrorCode::GroupSubscribedToTopic.code() } else { 0 };
        let mut response = OffsetDeleteResponseTopic::default().with_name(topic.name.clone());
        for partition in &topic.partitions {
            let index = partition.partition_index;
            if !subscribed && self.knows_offset(&topic.name, index) {
                tombstones.push(self.tombstone(topic.name.0.clone(), index));
            }
            response
                .partitions
                .push(OffsetDeleteResponsePartition::default().with_partition_index(index).with_error_code(code));
        }
        response
    }

    fn knows_offset(&self, topic: &StrBytes, partition: i32) -> bool {
        self.offsets.get(topic).is_some_and(|partitions| partitions.contains_key(&partition))
            || self.offsets_in_flight.contains_key(&(topic.clone(), partition))
            || self.pending.has(topic, partition)
    }

    /// Whether the committed offset belongs to a topic with the same name and a different id.
    fn has_offset_of_another(&self, topic: &StrBytes, partition: i32, id: Uuid) -> bool {
        let offset = self.offsets.get(topic).and_then(|partitions| partitions.get(&partition));
        offset.is_some_and(|offset| !offset.is_of(id))
    }

    /// All offsets, including in-flight and transactional ones. A tombstone written now follows them in the log.
    pub(crate) fn known_offsets(&self) -> Vec<(StrBytes, i32)> {
        let durable =
            self.offsets.iter().flat_map(|(topic, partitions)| partitions.keys().map(move |index| (topic, *index)));
        let in_flight = self.offsets_in_flight.keys().map(|(topic, index)| (topic, *index));
        let pending = self.pending.keys().map(|(topic, index)| (topic, *index));
        let mut known: Vec<(StrBytes, i32)> =
            durable.chain(in_flight).chain(pending).map(|(topic, index)| (topic.clone(), index)).collect();
        known.sort();
        known.dedup();
        known
    }

    /// Like [`Self::known_offsets`], for one topic. Deleting a topic must not scan every offset of every group.
    fn known_offsets_of(&self, topic: &StrBytes) -> Vec<(StrBytes, i32)> {
        if !self.offsets.contains_key(topic) && self.offsets_in_flight.is_empty() && self.pending.is_empty() {
            return Vec::new();
        }
        let durable = self.offsets.get(topic).into_iter().flat_map(|partitions| partitions.keys().copied());
        let on_their_way = self.offsets_in_flight.keys().chain(self.pending.keys());
        let on_their_way = on_their_way.filter(|(known, _)| known == topic).map(|(_, index)| *index);
        let known: BTreeSet<i32> = durable.chain(on_their_way).collect();
        known.into_iter().map(|index| (topic.clone(), index)).collect()
    }

    pub(crate) fn tombstone(&self, topic: StrBytes, partition: i32) -> Change {
        Change::Offset { key: OffsetKey { group: self.id.clone(), topic, partition }, value: None }
    }

    /// Writes tombstones in as many batches as needed, without a response.
    pub(crate) fn write_tombstones(&mut self, offsets: Vec<(StrBytes, i32)>, cx: &mut Context) {
        for offsets in offsets.chunks(Limit::Tombstones.for_demand(offsets.len(), TOMBSTONES_PER_BATCH_MAX)) {
            let changes = offsets.iter().map(|(topic, index)| self.tombstone(topic.clone(), *index)).collect();
            self.write(changes, Completion::Nothing, cx);
        }
    }
}
