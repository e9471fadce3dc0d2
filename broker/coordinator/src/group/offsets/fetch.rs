//! OffsetFetch, one group at a time. It returns only durable offsets.

use std::collections::BTreeMap;
use std::ops::Bound;

use thalweg_protocol::messages::TopicName;
use thalweg_protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use thalweg_protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartitions, OffsetFetchResponseTopics,
};
use thalweg_protocol::{LeaderEpoch, StrBytes};

use super::Offsets;
use crate::group::ErrorCode;
use crate::group::caller::Caller;
use crate::group::classic::{CommittedOffset, Group};
use crate::group::effect::{Effect, replies};
use crate::group::shard::GroupShard;
use crate::{Now, ReplyTo};

/// Returned for a partition without a committed offset.
const OFFSET_NONE: i64 = -1;

/// The offsets in one response to a fetch of all topics.
const PAGE_SIZE: usize = 2000;

/// The last offset of a full page.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OffsetCursor {
    topic: StrBytes,
    partition: i32,
}

impl OffsetCursor {
    /// The position from which a fetch of all topics continues after this page. `None` after the last page.
    #[must_use]
    pub fn after(page: &OffsetFetchResponseGroup) -> Option<Self> {
        if page.topics.iter().map(|topic| topic.partitions.len()).sum::<usize>() < PAGE_SIZE {
            return None;
        }
        let topic = page.topics.last()?;
        Some(Self { topic: topic.name.0.clone(), partition: topic.partitions.last()?.partition_index })
    }
}

/// A fetch that waits for in-flight writes.
#[derive(Debug)]
pub(crate) struct ParkedFetch {
    token: ReplyTo<replies::OffsetFetch>,
    request: OffsetFetchRequestGroup,
    require_stable: bool,
    after: Option<OffsetCursor>,
}

impl GroupShard {
    /// Responds with one group's committed offsets. With `require_stable` (KIP-447), the response waits for in-flight
    /// commits and includes them. Partitions with offsets in an open transaction get UNSTABLE_OFFSET_COMMIT instead.
    ///
    /// A fetch of all topics gets the first page.
    pub fn fetch(
        &mut self,
        request: &OffsetFetchRequestGroup,
        require_stable: bool,
        caller: &Caller<replies::OffsetFetch>,
        now: Now,
    ) -> Vec<Effect> {
        self.fetch_after(None, request, require_stable, caller, now)
    }

    /// Like [`Self::fetch`]. A fetch of all topics gets the page after the cursor.
    pub fn fetch_after(
        &mut self,
        after: Option<OffsetCursor>,
        request: &OffsetFetchRequestGroup,
        require_stable: bool,
        caller: &Caller<replies::OffsetFetch>,
        now: Now,
    ) -> Vec<Effect> {
        self.begin(now);
        let fetch = ParkedFetch { token: caller.token, request: request.clone(), require_stable, after };
        match self.check_serving() {
            Err(error) => self.answer_fetch(fetch, Some(error)),
            Ok(()) if require_stable && self.has_offsets_in_flight(&request.group_id) => {
                if let Some(fetch) = self.cx.appends.park_fetch(fetch) {
                    self.answer_fetch(fetch, None);
                }
            }
            Ok(()) => self.answer_fetch(fetch, None),
        }
        self.finish()
    }

    fn has_offsets_in_flight(&self, group: &str) -> bool {
        self.group(group).is_some_and(|group| !group.offsets_in_flight.is_empty())
    }

    pub(crate) fn answer_fetch(&mut self, fetch: ParkedFetch, error: Option<ErrorCode>) {
        let failed = |error: ErrorCode| {
            let id = fetch.request.group_id.clone();
            OffsetFetchResponseGroup::default().with_group_id(id).with_error_code(error.code())
        };
        // A fork may have become known while the fetch was parked.
        let response = match error.or(self.check_serving().err()) {
            Some(error) => failed(error),
            None => match self.check_fetch(&fetch.request) {
                Ok(()) => self.fetch_group(&fetch),
                Err(error) => failed(error),
            },
        };
        self.cx.reply(fetch.token, response);
    }

    /// Also validates the member id and epoch for consumer and streams groups.
    fn check_fetch(&self, request: &OffsetFetchRequestGroup) -> Result<(), ErrorCode> {
        let Some(group) = self.group(&request.group_id) else { return Ok(()) };
        if self.has_displaced_offsets(group) {
            return Err(ErrorCode::CoordinatorLoadInProgress);
        }
        let (member, epoch) = (request.member_id.as_deref(), request.member_epoch);
        if let Some(streams) = group.streams.durable() {
            return streams.check_fetch(member, epoch);
        }
        group.modern.durable().map_or(Ok(()), |group| {
            group.check_has_offsets()?;
            group.check_fetch(member, epoch)
        })
    }

    fn fetch_group(&self, fetch: &ParkedFetch) -> OffsetFetchResponseGroup {
        let request = &fetch.request;
        let none = Offsets::default();
        let group = self.group(&request.group_id);
        let offsets = group.map_or(&none, |group| &group.offsets);
        let mut topics: Vec<_> = match &request.topics {
            None => page(offsets, fetch.after.as_ref()),
            Some(topics) => topics.iter().map(|topic| some_of(topic, offsets.get(&*topic.name))).collect(),
        };
        if let Some(group) = group.filter(|group| fetch.require_stable && !group.pending.is_empty()) {
            topics.iter_mut().for_each(|topic| group.hide_unstable(topic));
        }
        OffsetFetchResponseGroup::default().with_group_id(request.group_id.clone()).with_topics(topics)
    }
}

impl Group {
    /// For `require_stable`, hides offsets that an open transaction may still change.
    fn hide_unstable(&self, topic: &mut OffsetFetchResponseTopics) {
        let name = topic.name.0.clone();
        for shown in topic.partitions.iter_mut().filter(|shown| self.pending.has(&name, shown.partition_index)) {
            *shown = partition(shown.partition_index, None).with_error_code(ErrorCode::UnstableOffsetCommit.code());
        }
    }
}

fn page(offsets: &Offsets, after: Option<&OffsetCursor>) -> Vec<OffsetFetchResponseTopics> {
    let first_topic = after.map_or(Bound::Unbounded, |after| Bound::Included(&after.topic));
    let mut topics = Vec::new();
    let mut room = PAGE_SIZE;
    for (topic, partitions) in offsets.range::<StrBytes, _>((first_topic, Bound::Unbounded)) {
        let first = match after {
            Some(after) if after.topic == *topic => Bound::Excluded(after.partition),
            _ => Bound::Unbounded,
        };
        let partitions = partitions.range((first, Bound::Unbounded)).take(room);
        let partitions: Vec<_> = partitions.map(|(index, offset)| partition(*index, Some(offset))).collect();
        room -= partitions.len();
        if !partitions.is_empty() {
            let name = TopicName(topic.clone());
            topics.push(OffsetFetchResponseTopics::default().with_name(name).with_partitions(partitions));
        }
        if room == 0 {
            break;
        }
    }
    topics
}

/// A fetch by topic id omits offsets of an earlier topic with the same name.
fn some_of(
    topic: &OffsetFetchRequestTopics,
    partitions: Option<&BTreeMap<i32, CommittedOffset>>,
) -> OffsetFetchResponseTopics {
    let offset = |index: &i32| partitions?.get(index).filter(|offset| offset.is_of(topic.topic_id));
    let partitions = topic.partition_indexes.iter().map(|index| partition(*index, offset(index))).collect();
    OffsetFetchResponseTopics::default().with_name(topic.name.clone()).with_partitions(partitions)
}

fn partition(index: i32, offset: Option<&CommittedOffset>) -> OffsetFetchResponsePartitions {
    OffsetFetchResponsePartitions::default()
        .with_partition_index(index)
        .with_committed_offset(offset.map_or(OFFSET_NONE, |offset| offset.offset))
        .with_committed_leader_epoch(offset.map_or(LeaderEpoch::NONE, |offset| offset.leader_epoch).0)
        .with_metadata(Some(offset.map_or_else(StrBytes::default, |offset| offset.metadata.clone())))
}
