//! TxnOffsetCommit and transaction markers.

use thalweg_messages::relay::REPLACED_OFFSET_TAG;
use thalweg_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use thalweg_protocol::messages::txn_offset_commit_response::{
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use thalweg_protocol::messages::{TxnOffsetCommitRequest, TxnOffsetCommitResponse};
use thalweg_protocol::transaction::EndRequest;
use thalweg_protocol::{LeaderEpoch, ProducerEpoch, ProducerId, StrBytes, TimestampMs};
use uuid::Uuid;

use super::commit::replaced;
use super::pending::LogOrder;
use crate::group::append::{Change, Completion, Transaction};
use crate::group::caller::{Caller, own};
use crate::group::classic::state::GroupState;
use crate::group::classic::{CommittedOffset, Group};
use crate::group::context::Context;
use crate::group::effect::{Effect, replies};
use crate::group::limits::{GROUPS_MAX, STRING_LENGTH_MAX};
use crate::group::record::OffsetKey;
use crate::group::shard::GroupShard;
use crate::group::{ErrorCode, wire};
use crate::{Guard, Now, ReplyTo, Writer};

/// From this version on TxnOffsetCommit returns exact error codes (KIP-1319).
const EXACT_ERRORS_VERSION: i16 = 6;

impl GroupShard {
    /// Stores offsets in a transaction and responds once they are durable. They become visible when the transaction
    /// commits. The handler has removed unknown topics. `guard` is set if the transaction coordinator had to verify the
    /// transaction.
    pub fn commit_in_transaction(
        &mut self,
        request: &TxnOffsetCommitRequest,
        guard: Option<Guard>,
        caller: &Caller<replies::TxnOffsetCommit>,
        now: Now,
    ) -> Vec<Effect> {
        self.begin(now);
        if let Err(error) = self.try_commit_in_transaction(request, guard, caller) {
            self.cx.reply(caller.token, wire::txn_commit_error(request, error));
        }
        self.take_stock(&request.group_id);
        self.finish()
    }

    fn try_commit_in_transaction(
        &mut self,
        request: &TxnOffsetCommitRequest,
        guard: Option<Guard>,
        caller: &Caller<replies::TxnOffsetCommit>,
    ) -> Result<(), ErrorCode> {
        if request.group_id.is_empty() || request.group_id.len() > STRING_LENGTH_MAX {
            return Err(ErrorCode::InvalidGroupId);
        }
        self.check_serving()?;
        self.check_not_fenced(&request.group_id, &request.member_id, request.generation_id_or_member_epoch)?;
        if !self.groups.contains_key(&*request.group_id) {
            if request.generation_id_or_member_epoch >= 0 {
                let knows = caller.version >= EXACT_ERRORS_VERSION;
                return Err(if knows { ErrorCode::GroupIdNotFound } else { ErrorCode::IllegalGeneration });
            }
            if self.groups.len() >= GROUPS_MAX {
                return Err(ErrorCode::CoordinatorNotAvailable);
            }
            self.create_group(&request.group_id);
        }
        let (group, cx) = self.group_and_context(&request.group_id);
        let group = group.ok_or(ErrorCode::UnknownMemberId)?;
        group.check_commit_in_transaction(request, cx).map_err(|error| match error {
            ErrorCode::StaleMemberEpoch if caller.version < EXACT_ERRORS_VERSION => ErrorCode::IllegalGeneration,
            other => other,
        })?;
        group.commit_in_transaction(request, guard, caller, cx);
        Ok(())
    }

    /// Ends a transaction that may have offsets in this shard. Responds once the marker is durable.
    pub fn end_transaction(
        &mut self,
        end: EndRequest,
        commit: bool,
        token: ReplyTo<replies::TransactionEnd>,
        now: Now,
    ) -> Vec<Effect> {
        self.begin(now);
        match self.check_serving() {
            Ok(()) => self.cx.append_end(end, commit, Completion::Reply(token.with(ErrorCode::None.code()))),
            Err(error) => self.cx.reply(token, error.code()),
        }
        self.finish()
    }
}

impl Group {
    /// `ClassicGroup.validateOffsetCommit` for transactions. Commits without a member id are accepted even if the group
    /// has members. Commits during a rebalance are accepted too.
    fn check_commit_in_transaction(&self, request: &TxnOffsetCommitRequest, cx: &Context) -> Result<(), ErrorCode> {
        if let Some(consumer) = self.modern.current() {
            return consumer.check_commit_in_transaction(request, &cx.cluster);
        }
        if let Some(streams) = self.streams.current() {
            return streams.check_commit_in_transaction(request);
        }
        if self.is(GroupState::Dead) {
            return Err(ErrorCode::CoordinatorNotAvailable);
        }
        let generation = request.generation_id_or_member_epoch;
        let names_member = !request.member_id.is_empty() || request.group_instance_id.is_some();
        if generation < 0 && (self.is(GroupState::Empty) || !names_member) {
            return Ok(());
        }
        self.check_member(&request.member_id, request.group_instance_id.as_deref())?;
        self.check_generation(generation)
    }

    fn commit_in_transaction(
        &mut self,
        request: &TxnOffsetCommitRequest,
        guard: Option<Guard>,
        caller: &Caller<replies::TxnOffsetCommit>,
        cx: &mut Context,
    ) {
        let transaction = Transaction {
            producer: ProducerId(request.producer_id.0),
            epoch: ProducerEpoch(request.producer_epoch),
            guard,
        };
        let mut changes = Vec::new();
        let topics = request.topics.iter().map(|topic| self.commit_topic_in_transaction(topic, &mut changes, cx));
        let mut topics: Vec<_> = topics.collect();
        request.topics.iter().zip(&mut topics).for_each(|(topic, results)| self.report_rewinds(topic, results));
        let response = TxnOffsetCommitResponse::default().with_topics(topics);
        if changes.is_empty() {
            cx.reply(caller.token, response);
            return;
        }
        for (key, value) in &mut changes {
            cx.lower_if_stale(request.generation_id_or_member_epoch, key, value);
        }
        let changes = changes.into_iter().map(|(key, value)| Change::HeldOffset { transaction, key, value }).collect();
        self.write_in_transaction(changes, transaction, Completion::Reply(caller.token.with(response)), cx);
    }

    /// Tags the offsets that move back, for the audit log.
    fn report_rewinds(&self, topic: &TxnOffsetCommitRequestTopic, results: &mut TxnOffsetCommitResponseTopic) {
        for (partition, result) in topic.partitions.iter().zip(&mut results.partitions) {
            if let Some(stored) = self.offsets.of(&topic.name, partition.partition_index)
                && partition.committed_offset < stored.offset
                && result.error_code == 0
            {
                result
                    .unknown_tagged_fields
                    .insert(REPLACED_OFFSET_TAG, replaced(stored.offset, partition.committed_offset));
            }
        }
    }

    /// Like [`Self::write`], within a transaction.
    pub(crate) fn write_in_transaction(
        &mut self,
        changes: Vec<Change>,
        transaction: Transaction,
        completion: Completion,
        cx: &mut Context,
    ) {
        for change in &changes {
            if let Change::HeldOffset { key, .. } = change {
                *self.offsets_in_flight.entry((key.topic.clone(), key.partition)).or_default() += 1;
            }
        }
        cx.append_in_transaction(changes, transaction, completion);
    }

    fn commit_topic_in_transaction(
        &self,
        topic: &TxnOffsetCommitRequestTopic,
        changes: &mut Vec<(OffsetKey, CommittedOffset)>,
        cx: &Context,
    ) -> TxnOffsetCommitResponseTopic {
        let name = own(&topic.name);
        let mut response = TxnOffsetCommitResponseTopic::default().with_name(topic.name.clone());
        for partition in &topic.partitions {
            let code = match self.check_offset(
                &name,
                partition.partition_index,
                partition.committed_metadata.as_deref(),
                cx,
            ) {
                Ok(()) => {
                    let key =
                        OffsetKey { group: self.id.clone(), topic: name.clone(), partition: partition.partition_index };
                    let writer = self.writer_of_commit(&key, cx);
                    changes.push((key, committed(topic.topic_id, partition, cx.date()).written_by(writer)));
                    0
                }
                Err(error) => error.code(),
            };
            response.partitions.push(
                TxnOffsetCommitResponsePartition::default()
                    .with_partition_index(partition.partition_index)
                    .with_error_code(code),
            );
        }
        response
    }
}

fn committed(topic_id: Uuid, partition: &TxnOffsetCommitRequestPartition, now: TimestampMs) -> CommittedOffset {
    CommittedOffset {
        offset: partition.committed_offset,
        leader_epoch: LeaderEpoch(partition.committed_leader_epoch),
        metadata: partition.committed_metadata.as_deref().map_or_else(StrBytes::default, own),
        topic_id,
        committed_at: now,
        expires_at: None,
        order: LogOrder::default(),
        writer: Writer::Unknown,
    }
}
