//! Offsets of a streams group: who may commit and fetch them, by the member's epoch.

use thalweg_protocol::messages::{OffsetCommitRequest, TxnOffsetCommitRequest};

use super::group::StreamsGroup;
use super::member::Member;
use crate::group::ErrorCode;

/// Members must use this version of OffsetCommit, or a newer one.
const COMMIT_VERSION_MIN: i16 = 9;

impl StreamsGroup {
    /// Kafka's `StreamsGroup.validateOffsetCommit`.
    pub(crate) fn check_commit(&self, request: &OffsetCommitRequest, version: i16) -> Result<(), ErrorCode> {
        let epoch = request.generation_id_or_member_epoch;
        // An administrator, or somebody who assigns partitions to itself.
        if epoch < 0 && self.is_empty() {
            return Ok(());
        }
        let member = self.member(&request.member_id).ok_or(ErrorCode::UnknownMemberId)?;
        if version < COMMIT_VERSION_MIN {
            return Err(ErrorCode::UnsupportedVersion);
        }
        let partitions = request.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|partition| (topic.name.as_str(), partition.partition_index))
        });
        self.check_epoch(member, epoch, partitions)
    }

    /// The same within a transaction. Who names no member may commit whoever is in the group; an epoch of the past is told as
    /// clients of transactions know it.
    pub(crate) fn check_commit_in_transaction(&self, request: &TxnOffsetCommitRequest) -> Result<(), ErrorCode> {
        let epoch = request.generation_id_or_member_epoch;
        let names_member = !request.member_id.is_empty() || request.group_instance_id.is_some();
        if epoch < 0 && (self.is_empty() || (epoch == -1 && !names_member)) {
            return Ok(());
        }
        let member = self.member(&request.member_id).ok_or(ErrorCode::UnknownMemberId)?;
        let partitions = request.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|partition| (topic.name.as_str(), partition.partition_index))
        });
        self.check_epoch(member, epoch, partitions)
    }

    /// Kafka's `StreamsGroup.validateOffsetFetch`.
    pub(crate) fn check_fetch(&self, member: Option<&str>, epoch: i32) -> Result<(), ErrorCode> {
        if member.is_none() && epoch < 0 {
            return Ok(());
        }
        let member = member.and_then(|id| self.member(id)).ok_or(ErrorCode::UnknownMemberId)?;
        if epoch == member.current.epoch { Ok(()) } else { Err(ErrorCode::StaleMemberEpoch) }
    }

    /// An epoch of the past is good for tasks that the member has had since then: a commit may be on its way while the
    /// member goes on to its next epoch.
    fn check_epoch<'a>(
        &self,
        member: &Member,
        epoch: i32,
        mut partitions: impl Iterator<Item = (&'a str, i32)>,
    ) -> Result<(), ErrorCode> {
        let since = |(topic, index): (&str, i32)| {
            let reader = self.topology.as_ref().and_then(|topology| topology.reader_of(topic));
            reader.and_then(|part| member.epoch_of(&part.id, index)).is_some_and(|since| since <= epoch)
        };
        let current = member.current.epoch;
        let good = epoch == current || (epoch < current && partitions.all(since));
        if good { Ok(()) } else { Err(ErrorCode::StaleMemberEpoch) }
    }
}
