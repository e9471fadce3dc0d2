//! A member's committed offsets.

use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::ApiKey;

use super::commits::{self, FETCH_VERSION_STABLE};
use super::membership::Membership;
use super::{Assignment, Commit};
use crate::{Error, Result};

impl Membership {
    pub(super) fn fetch_committed(&mut self) -> Result<Assignment> {
        let mut assignment: Assignment = self.assigned.iter().map(|key| (*key, None)).collect();
        if assignment.is_empty() {
            return Ok(assignment);
        }
        let partitions = self.by_topic(self.assigned.iter().map(|key| (*key, key.1)));
        let partitions = partitions.map(|(topic, indexes)| (topic.name.to_string(), indexes)).collect();
        let version = self.coordinator()?.versions()?.pick(ApiKey::OffsetFetch, 2..=FETCH_VERSION_STABLE)?;
        let request = commits::fetch_request(&partitions, version).with_group_id(self.group_id());
        let response = self.coordinator()?.call_in(&request, version)?;
        self.check(commits::fetch_error(&response), None)?;

        for commit in commits::fetched(&response) {
            if let Some(number) = self.number_of(&commit.topic) {
                assignment.insert((number, commit.partition), Some(commit.position));
            }
        }
        Ok(assignment)
    }

    pub(super) fn commit_with_retries(&mut self) -> Result<()> {
        self.retry(|member| match member.commit() {
            // The response with the new epoch was lost.
            Err(error) if error.code() == Some(ErrorCode::StaleMemberEpoch) => {
                member.heartbeat_incremental().and_then(|()| member.commit())
            }
            committed => committed,
        })
    }

    pub(super) fn commit(&mut self) -> Result<()> {
        if self.uncommitted.is_empty() {
            return Ok(());
        }
        let epoch = self.epoch.ok_or_else(|| Error::refused("committing", ErrorCode::FencedMemberEpoch))?;
        let positions = self.uncommitted.iter().filter_map(|((topic, partition), position)| {
            Some(Commit::new(&self.topics.get(*topic)?.name, *partition, *position))
        });
        let request = commits::commit_request(&positions.collect::<Vec<_>>())
            .with_group_id(self.group_id())
            .with_generation_id_or_member_epoch(epoch)
            .with_member_id(self.member_id.clone())
            .with_group_instance_id(self.instance_id());
        let response = self.coordinator()?.call(&request)?;
        self.check(commits::commit_error(&response), None)?;
        self.uncommitted.clear();
        Ok(())
    }
}
