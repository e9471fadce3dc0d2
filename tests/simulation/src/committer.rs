//! A consumer that commits rising offsets and fetches them. No coordinator may return an offset below an acknowledged
//! one.

use thalweg_coordinator::ReplyTo;
use thalweg_coordinator::group::{Caller, OFFSETS_TOPIC, replies};
use thalweg_model::security::acl::Rights;
use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use thalweg_protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use thalweg_protocol::messages::offset_fetch_response::OffsetFetchResponseGroup;
use thalweg_protocol::messages::{OffsetCommitRequest, OffsetCommitResponse, TopicName};
use thalweg_replica::shards::Answer;
use thalweg_storage::io::sim::SimRandom;

use super::model::{Model, Verdict};
use super::process::SimCore;
use super::seen::Count;

const GROUP: &str = "committer";
const TOPIC: &str = "read";

#[derive(Default)]
pub(super) struct Committer {
    /// The highest offset that was sent, and the highest that was acknowledged.
    sent: i64,
    kept: i64,
    waits: Option<Waits>,
}

enum Waits {
    Commit(i64, Answer<replies::OffsetCommit>),
    /// With the acknowledged offset at the time of the request.
    Fetch(i64, Answer<replies::OffsetFetch>),
}

impl Committer {
    /// Checks the pending response, or sends the next request.
    pub(super) fn step(&mut self, core: Option<&SimCore>, random: &mut SimRandom, model: &mut Model) -> Verdict {
        match self.waits.take() {
            Some(Waits::Commit(offset, mut answer)) => match answer.try_recv() {
                Ok(Some(response)) if is_accepted(&response) => self.kept = self.kept.max(offset),
                // The request times out, with an unknown outcome.
                Ok(None) if !random.one_in(30) => self.waits = Some(Waits::Commit(offset, answer)),
                _ => {}
            },
            Some(Waits::Fetch(kept, mut answer)) => match answer.try_recv() {
                Ok(Some(response)) => {
                    let Some(found) = fetched_offset(&response) else { return Ok(()) };
                    model.seen.note(Count::OffsetFetches);
                    // A fork of the topic lowers the offset.
                    let image = model.image();
                    let forks = image.topic(TOPIC).into_iter().flat_map(|topic| topic.partitions[0].forks.iter());
                    let kept = forks.map(|fork| fork.offset.0).fold(kept, i64::min);
                    if found < kept || found > self.sent {
                        return Err(format!(
                            "offset {found} is committed, after {kept} was; {} was the last",
                            self.sent
                        ));
                    }
                }
                Ok(None) if !random.one_in(30) => self.waits = Some(Waits::Fetch(kept, answer)),
                _ => {}
            },
            None => self.waits = core.and_then(|core| self.ask(core, random)),
        }
        Ok(())
    }

    fn ask(&mut self, core: &SimCore, random: &mut SimRandom) -> Option<Waits> {
        if self.kept > 0 && random.one_in(2) {
            return Some(Waits::Fetch(self.kept, fetch(core, StrBytes::from_static_str(GROUP), false)?));
        }
        let offset = self.sent + 1;
        let asked = commit(core, StrBytes::from_static_str(GROUP), offset)?;
        self.sent = offset;
        Some(Waits::Commit(offset, asked))
    }
}

pub(super) fn topic_name() -> TopicName {
    StrBytes::from_static_str(TOPIC).into()
}

pub(super) fn caller<K>(token: ReplyTo<K>, version: i16) -> Caller<K> {
    Caller {
        token,
        version,
        client_id: StrBytes::default(),
        client_host: StrBytes::default(),
        rights: Rights::default(),
    }
}

pub(super) fn commit(core: &SimCore, group_id: StrBytes, offset: i64) -> Option<Answer<replies::OffsetCommit>> {
    let partition = OffsetCommitRequestPartition::default().with_committed_offset(offset);
    let topic = OffsetCommitRequestTopic::default().with_name(topic_name()).with_partitions(vec![partition]);
    let request = OffsetCommitRequest::default()
        .with_group_id(group_id.into())
        .with_generation_id_or_member_epoch(-1)
        .with_retention_time_ms(-1)
        .with_topics(vec![topic]);
    core.ask(&core.shards.groups, core.internal(OFFSETS_TOPIC)?, move |shard, token, now| {
        shard.commit(&request, &caller(token, 8), now)
    })
}

pub(super) fn is_accepted(response: &OffsetCommitResponse) -> bool {
    response.topics.iter().flat_map(|topic| &topic.partitions).all(|partition| partition.error_code == 0)
}

pub(super) fn fetch(core: &SimCore, group_id: StrBytes, require_stable: bool) -> Option<Answer<replies::OffsetFetch>> {
    let topic = OffsetFetchRequestTopics::default().with_name(topic_name()).with_partition_indexes(vec![0]);
    let request = OffsetFetchRequestGroup::default().with_group_id(group_id.into()).with_topics(Some(vec![topic]));
    core.ask(&core.shards.groups, core.internal(OFFSETS_TOPIC)?, move |shard, token, now| {
        shard.fetch(&request, require_stable, &caller(token, 8), now)
    })
}

/// The offset in a response without errors, or -1 if none is committed.
pub(super) fn fetched_offset(response: &OffsetFetchResponseGroup) -> Option<i64> {
    let partition = response.topics.iter().flat_map(|topic| &topic.partitions).next();
    let is_ok = response.error_code == 0 && partition.is_none_or(|partition| partition.error_code == 0);
    is_ok.then(|| partition.map_or(-1, |partition| partition.committed_offset))
}
