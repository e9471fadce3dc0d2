//! Validates a streams group's offset commits and fetches against the member epoch.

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
        // An admin client, or a consumer with manual assignment.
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

    /// Validates a transactional commit. Commits without a member id are accepted even if the group has members.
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

    /// An older epoch is valid for tasks that the member has owned since that epoch. A commit may be in flight while
    /// the member epoch advances.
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
