//! OffsetCommit, from group members and from standalone consumers and tools.

use bytes::Bytes;
use thalweg_messages::relay::{EXPECTED_OFFSET_TAG, NO_OFFSET, REPLACED_OFFSET_TAG};
use thalweg_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use thalweg_protocol::messages::offset_commit_response::{OffsetCommitResponsePartition, OffsetCommitResponseTopic};
use thalweg_protocol::messages::{OffsetCommitRequest, OffsetCommitResponse};
use thalweg_protocol::{LeaderEpoch, StrBytes, TimestampMs};
use uuid::Uuid;

use super::pending::LogOrder;
use crate::group::append::{Change, Completion};
use crate::group::caller::{Caller, own};
use crate::group::classic::state::GroupState;
use crate::group::classic::{CommittedOffset, Group};
use crate::group::context::Context;
use crate::group::effect::{Effect, replies};
use crate::group::limits::{GROUPS_MAX, STRING_LENGTH_MAX, TOPIC_NAME_LENGTH_MAX};
use crate::group::record::OffsetKey;
use crate::group::shard::GroupShard;
use crate::group::{ErrorCode, batch, wire};
use crate::{Now, Writer};

/// From this version on an unknown group gets GROUP_ID_NOT_FOUND.
const GROUP_ID_NOT_FOUND_VERSION: i16 = 9;

/// Versions 2 to 4 carry a retention time. This value selects the broker's default.
const RETENTION_DEFAULT: i64 = -1;

impl GroupShard {
    /// Stores offsets and responds once they are durable. The handler has removed unknown topics. It has also filled in
    /// topic ids for older request versions, because Kafka stores them with the offset.
    pub fn commit(
        &mut self,
        request: &OffsetCommitRequest,
        caller: &Caller<replies::OffsetCommit>,
        now: Now,
    ) -> Vec<Effect> {
        self.begin(now);
        if let Err(error) = self.try_commit(request, caller) {
            self.cx.reply(caller.token, wire::commit_error(request, error));
        }
        self.take_stock(&request.group_id);
        self.finish()
    }

    fn try_commit(
        &mut self,
        request: &OffsetCommitRequest,
        caller: &Caller<replies::OffsetCommit>,
    ) -> Result<(), ErrorCode> {
        // Old clients commit with an empty group id.
        if request.group_id.len() > STRING_LENGTH_MAX {
            return Err(ErrorCode::InvalidGroupId);
        }
        self.check_serving()?;
        self.check_not_fenced(&request.group_id, &request.member_id, request.generation_id_or_member_epoch)?;
        self.group_for_commit(request, caller.version)?;
        let (group, cx) = self.group_and_context(&request.group_id);
        let group = group.ok_or(ErrorCode::UnknownMemberId)?;
        group.check_commit(request, caller.version)?;
        if matches!(group.state(), GroupState::Stable | GroupState::PreparingRebalance) {
            group.keep_session(&request.member_id, cx);
        }
        group.commit(request, caller, cx);
        Ok(())
    }

    /// The first commit of a consumer with manual assignment creates an empty group.
    fn group_for_commit(&mut self, request: &OffsetCommitRequest, version: i16) -> Result<(), ErrorCode> {
        if self.groups.contains_key(&*request.group_id) {
            return Ok(());
        }
        if request.generation_id_or_member_epoch >= 0 {
            let knows = version >= GROUP_ID_NOT_FOUND_VERSION;
            return Err(if knows { ErrorCode::GroupIdNotFound } else { ErrorCode::IllegalGeneration });
        }
        if self.groups.len() >= GROUPS_MAX {
            return Err(ErrorCode::CoordinatorNotAvailable);
        }
        self.create_group(&request.group_id);
        Ok(())
    }
}

impl Group {
    /// Whether the commit has a condition, and would undo another commit that its sender has not seen.
    fn has_changed(&self, topic: &StrBytes, partition: &OffsetCommitRequestPartition) -> bool {
        let Some(expected) = expected_offset(partition) else { return false };
        let index = partition.partition_index;
        self.is_changing(topic, index)
            || self.offsets.of(topic, index).map_or(NO_OFFSET, |stored| stored.offset) != expected
    }

    /// Kafka's `ClassicGroup.validateOffsetCommit`.
    fn check_commit(&self, request: &OffsetCommitRequest, version: i16) -> Result<(), ErrorCode> {
        if let Some(consumer) = self.modern.current() {
            consumer.check_has_offsets()?;
            return consumer.check_commit(request, version);
        }
        if let Some(streams) = self.streams.current() {
            return streams.check_commit(request, version);
        }
        if self.is(GroupState::Dead) {
            return Err(ErrorCode::CoordinatorNotAvailable);
        }
        let generation = request.generation_id_or_member_epoch;
        if generation < 0 && self.is(GroupState::Empty) {
            return Ok(());
        }
        if generation < 0 && request.member_id.is_empty() && request.group_instance_id.is_none() {
            // Only members may commit to a non-empty group.
            return Err(ErrorCode::UnknownMemberId);
        }
        self.check_member(&request.member_id, request.group_instance_id.as_deref())?;
        self.check_generation(generation)?;
        // The member knows the new generation, but must fetch its assignment first.
        if self.is(GroupState::CompletingRebalance) { Err(ErrorCode::RebalanceInProgress) } else { Ok(()) }
    }

    fn commit(&mut self, request: &OffsetCommitRequest, caller: &Caller<replies::OffsetCommit>, cx: &mut Context) {
        let expires_at = match request.retention_time_ms {
            RETENTION_DEFAULT => None,
            retention_ms => Some(TimestampMs(cx.date().0.saturating_add(retention_ms.max(0)))),
        };
        let mut changes = Vec::new();
        let mut response = OffsetCommitResponse::default();
        for topic in &request.topics {
            let mut results = self.commit_topic(topic, expires_at, &mut changes, cx);
            self.report_replaced(topic, request.generation_id_or_member_epoch >= 0, &mut results);
            response.topics.push(results);
        }
        for change in &mut changes {
            if let Change::Offset { key, value: Some(value) } = change {
                cx.lower_if_stale(request.generation_id_or_member_epoch, key, value);
            }
        }
        if changes.is_empty() {
            cx.reply(caller.token, response);
        } else {
            self.write(changes, Completion::Reply(caller.token.with(response)), cx);
        }
    }

    fn commit_topic(
        &self,
        topic: &OffsetCommitRequestTopic,
        expires_at: Option<TimestampMs>,
        changes: &mut Vec<Change>,
        cx: &Context,
    ) -> OffsetCommitResponseTopic {
        let name = own(&topic.name);
        let mut response = OffsetCommitResponseTopic::default().with_name(topic.name.clone());
        for partition in &topic.partitions {
            let code = match self.check_offset(
                &name,
                partition.partition_index,
                partition.committed_metadata.as_deref(),
                cx,
            ) {
                Ok(()) if self.has_changed(&name, partition) => 0,
                Ok(()) => {
                    let key =
                        OffsetKey { group: self.id.clone(), topic: name.clone(), partition: partition.partition_index };
                    let writer = self.writer_of_commit(&key, cx);
                    let value = Some(committed(topic.topic_id, partition, expires_at, cx.date()).written_by(writer));
                    changes.push(Change::Offset { key, value });
                    0
                }
                Err(error) => error.code(),
            };
            response.partitions.push(
                OffsetCommitResponsePartition::default()
                    .with_partition_index(partition.partition_index)
                    .with_error_code(code),
            );
        }
        response
    }

    /// Tags the offsets that the audit log may need: those that move back, and all that a client without a member sets.
    fn report_replaced(
        &self,
        topic: &OffsetCommitRequestTopic,
        is_member: bool,
        results: &mut OffsetCommitResponseTopic,
    ) {
        for (partition, result) in topic.partitions.iter().zip(&mut results.partitions) {
            let Some(stored) = self.offsets.of(&topic.name, partition.partition_index) else { continue };
            let is_rewind = partition.committed_offset < stored.offset;
            if result.error_code == 0 && (is_rewind || !is_member) && !self.has_changed(&topic.name, partition) {
                result
                    .unknown_tagged_fields
                    .insert(REPLACED_OFFSET_TAG, replaced(stored.offset, partition.committed_offset));
            }
        }
    }

    /// Whether an offset can be stored for a topic, with this metadata.
    pub(crate) fn check_offset(
        &self,
        topic: &str,
        partition: i32,
        metadata: Option<&str>,
        cx: &Context,
    ) -> Result<(), ErrorCode> {
        let metadata = metadata.unwrap_or_default();
        if topic.len() > TOPIC_NAME_LENGTH_MAX {
            return Err(ErrorCode::UnknownTopicOrPartition);
        }
        if cx.config.metadata_too_large(metadata) {
            return Err(ErrorCode::OffsetMetadataTooLarge);
        }
        cx.check_memory_for_offset(self, topic, partition, metadata)
    }

    /// Writes offset changes of this group. Commits go into one batch.
    pub(crate) fn write(&mut self, changes: Vec<Change>, completion: Completion, cx: &mut Context) {
        for change in &changes {
            if let Change::Offset { key, .. } = change {
                *self.offsets_in_flight.entry((key.topic.clone(), key.partition)).or_default() += 1;
            }
        }
        if changes.iter().any(Change::is_from_client) {
            cx.append(changes, completion);
        } else {
            cx.append_removals(changes, completion);
        }
    }

    /// Writes offsets that the coordinator has chosen, in as many batches as they need.
    pub(crate) fn write_apart(&mut self, changes: Vec<Change>, cx: &mut Context) {
        // A part can exceed its size by one offset.
        let parts = batch::split(changes, cx.config.batch_size_max_bytes / 2);
        for part in parts.into_iter().filter(|part| !part.is_empty()) {
            self.write(part, Completion::Nothing, cx);
        }
    }

    /// The counterpart of [`Self::write`], for each offset.
    pub(crate) fn land_offset(&mut self, key: &OffsetKey) {
        let in_flight = (key.topic.clone(), key.partition);
        if let Some(count) = self.offsets_in_flight.get_mut(&in_flight) {
            *count -= 1;
            if *count == 0 {
                self.offsets_in_flight.remove(&in_flight);
            }
        }
    }

    pub(crate) fn set_offset(&mut self, key: &OffsetKey, value: Option<CommittedOffset>) {
        match value {
            Some(value) => {
                self.offsets.insert(&key.topic, key.partition, value);
            }
            None => {
                self.pending.remove(key);
                self.offsets.remove(&key.topic, key.partition);
            }
        }
    }
}

/// The value of [`REPLACED_OFFSET_TAG`].
pub(super) fn replaced(stored: i64, committed: i64) -> Bytes {
    [stored.to_be_bytes(), committed.to_be_bytes()].concat().into()
}

fn expected_offset(partition: &OffsetCommitRequestPartition) -> Option<i64> {
    let field = partition.unknown_tagged_fields.get(&EXPECTED_OFFSET_TAG)?;
    <[u8; 8]>::try_from(&**field).ok().map(i64::from_be_bytes)
}

fn committed(
    topic_id: Uuid,
    partition: &OffsetCommitRequestPartition,
    expires_at: Option<TimestampMs>,
    now: TimestampMs,
) -> CommittedOffset {
    CommittedOffset {
        offset: partition.committed_offset,
        leader_epoch: LeaderEpoch(partition.committed_leader_epoch),
        metadata: partition.committed_metadata.as_deref().map_or_else(StrBytes::default, own),
        topic_id,
        committed_at: now,
        expires_at,
        order: LogOrder::default(),
        writer: Writer::Unknown,
    }
}
