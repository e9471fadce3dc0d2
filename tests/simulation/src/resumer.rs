//! A group that reads each partition to its end, commits, and resumes from its offset. After a fork it must be at the
//! fork's offset if it had read beyond it, and otherwise where it was.

use std::collections::BTreeMap;

use thalweg_coordinator::group::{OFFSETS_TOPIC, replies};
use thalweg_model::metadata::{ClusterImage, ForkNumber};
use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::OffsetCommitRequest;
use thalweg_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use thalweg_protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use thalweg_raft_types::GroupId;
use thalweg_replica::replication::ReplicaHost as _;
use thalweg_replica::shards::Answer;

use super::committer::{caller, fetched_offset, is_accepted};
use super::model::Verdict;
use super::process::SimCore;
use super::run::{Run, unlinked_groups};
use super::seen::Count;

const GROUP: &str = "resumer";
/// A request times out after this many steps, with an unknown outcome.
const WAIT_STEPS_MAX: usize = 30;

#[derive(Default)]
pub(super) struct Resumer {
    /// The last acknowledged commit of each partition, and the later ones whose outcomes are unknown.
    commits: BTreeMap<GroupId, Vec<Position>>,
    waits: Option<(GroupId, Request)>,
    waited_steps: usize,
    turn: usize,
}

/// An offset in the history that has followed a fork.
#[derive(Clone, Copy, Debug)]
struct Position {
    offset: i64,
    history: ForkNumber,
}

enum Request {
    /// With the highest offset that skips nothing, by the forks that the coordinator's core knew.
    Fetch(i64, Answer<replies::OffsetFetch>),
    Commit(Position, Answer<replies::OffsetCommit>),
}

impl Position {
    /// The offset of the first record that the group has not read, in the image's history.
    fn first_unread(self, image: &ClusterImage, group: GroupId) -> i64 {
        let fork = image.partition_of_group(group).and_then(|info| info.forks.offset_after(self.history));
        fork.map_or(self.offset, |fork| self.offset.min(fork.0))
    }
}

impl Resumer {
    fn first_unread(&self, image: &ClusterImage, group: GroupId) -> impl Iterator<Item = i64> {
        self.commits.get(&group).into_iter().flatten().map(move |position| position.first_unread(image, group))
    }
}

impl Run {
    /// Checks the pending response, or sends the next request.
    pub(super) fn step_resumer(&mut self) -> Verdict {
        // A recovery of the metadata can lose a fork.
        if !self.hazards.loses_majorities || self.hazards.loses_controller {
            return Ok(());
        }
        let Some((group, mut request)) = self.resumer.waits.take() else {
            self.resumer.waited_steps = 0;
            self.resumer.turn += 1;
            let groups = unlinked_groups(&self.model.image());
            let group = groups.get(self.resumer.turn % groups.len().max(1));
            self.resumer.waits = group.and_then(|group| Some((*group, self.fetch_position(*group)?)));
            return Ok(());
        };

        let is_pending = match &mut request {
            Request::Fetch(highest, answer) => match answer.try_recv() {
                Ok(Some(response)) => {
                    let Some(found) = fetched_offset(&response) else { return Ok(()) };
                    self.check_position(group, found, *highest)?;
                    self.resumer.waits = self.commit_end(group).map(|commit| (group, commit));
                    false
                }
                other => other.is_ok(),
            },
            Request::Commit(position, answer) => match answer.try_recv() {
                Ok(Some(response)) => {
                    if is_accepted(&response) {
                        self.resumer.commits.insert(group, vec![*position]);
                    }
                    false
                }
                other => other.is_ok(),
            },
        };

        self.resumer.waited_steps += 1;
        if is_pending && self.resumer.waited_steps < WAIT_STEPS_MAX {
            self.resumer.waits = Some((group, request));
        }
        Ok(())
    }

    fn check_position(&mut self, group: GroupId, found: i64, highest: i64) -> Verdict {
        if found > highest {
            return Err(format!("a group skips the records from {highest} to {found} of {group} after a fork"));
        }

        // The first commit may still be unanswered.
        let image = self.model.image();
        let lowest = self.resumer.first_unread(&image, group).min().unwrap_or(-1);
        if found >= 0 && found < lowest && image.partition_of_group(group).is_some() {
            return Err(format!("a group is set back to {found} in {group}, whose history it has read up to {lowest}"));
        }

        let was_lowered =
            self.resumer.commits.get(&group).is_some_and(|all| all.iter().all(|sent| sent.offset > found));
        self.model.seen.add(Count::LoweredGroups, found >= 0 && was_lowered);
        Ok(())
    }

    /// The server shows a shard its core's forks before each request.
    fn group_coordinator(&self) -> Option<SimCore> {
        let core = self.leader(self.model.image().topic(OFFSETS_TOPIC)?.partitions[0].group)?;
        core.show_forks();
        Some(core)
    }

    fn fetch_position(&self, group: GroupId) -> Option<Request> {
        let core = self.group_coordinator()?;
        let image = core.metadata();
        let (name, index) = image.groups.get(&group)?;
        let topic = OffsetFetchRequestTopics::default()
            .with_name(StrBytes::from_string(name.to_string()).into())
            .with_topic_id(image.topic(name)?.id)
            .with_partition_indexes(vec![index.0]);
        let request = OffsetFetchRequestGroup::default()
            .with_group_id(StrBytes::from_static_str(GROUP).into())
            .with_topics(Some(vec![topic]));

        let answer = core.ask(&core.shards.groups, core.internal(OFFSETS_TOPIC)?, move |shard, token, now| {
            shard.fetch(&request, false, &caller(token, 8), now)
        })?;
        Some(Request::Fetch(self.resumer.first_unread(&image, group).max().unwrap_or(-1), answer))
    }

    fn commit_end(&mut self, group: GroupId) -> Option<Request> {
        let leader = self.leader(group)?;
        let partition = leader.partition(group)?;
        let image = leader.metadata();
        let info = image.partition_of_group(group)?;
        if info.recovery.is_closed() || info.recovery.incarnation != partition.borrow().incarnation() {
            return None;
        }
        let position = Position { offset: partition.borrow().high_watermark().0, history: info.forks.last_number() };

        // A coordinator that lags would lower the offset later, which is safe. One that is ahead needs the epoch.
        let core = self.group_coordinator()?;
        let known = core.metadata().partition_of_group(group)?.forks.last_number();
        if known < position.history {
            return None;
        }
        let has_epoch = known > position.history || self.resumer.turn.is_multiple_of(3);

        let (name, index) = image.groups.get(&group)?;
        let committed = OffsetCommitRequestPartition::default()
            .with_partition_index(index.0)
            .with_committed_offset(position.offset)
            .with_committed_leader_epoch(if has_epoch { partition.borrow().leader_epoch().0 } else { -1 });
        let topic = OffsetCommitRequestTopic::default()
            .with_name(StrBytes::from_string(name.to_string()).into())
            .with_topic_id(image.topic(name)?.id)
            .with_partitions(vec![committed]);
        let request = OffsetCommitRequest::default()
            .with_group_id(StrBytes::from_static_str(GROUP).into())
            .with_generation_id_or_member_epoch(-1)
            .with_retention_time_ms(-1)
            .with_topics(vec![topic]);

        // A request that waits for the shard's load could meet a later fork.
        let offsets = core.internal(OFFSETS_TOPIC)?;
        if !core.shards.groups.get(offsets)?.loaded.get() {
            return None;
        }
        let answer = core.ask(&core.shards.groups, offsets, move |shard, token, now| {
            shard.commit(&request, &caller(token, 8), now)
        })?;
        self.resumer.commits.entry(group).or_default().push(position);
        Some(Request::Commit(position, answer))
    }
}
