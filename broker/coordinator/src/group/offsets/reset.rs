//! Sets a group's offsets and fences the members that read those topics (ADR 0078). Only the cluster's own services
//! ask for it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use thalweg_messages::link::GroupOffset;
use thalweg_model::metadata::ClusterImage;
use thalweg_protocol::{LeaderEpoch, StrBytes};
use uuid::Uuid;

use super::pending::LogOrder;
use crate::group::ErrorCode;
use crate::group::append::{Change, ParkedReset};
use crate::group::caller::own;
use crate::group::classic::CommittedOffset;
use crate::group::classic::state::GroupState;
use crate::group::effect::{Effect, replies};
use crate::group::limits::{GROUPS_MAX, STRING_LENGTH_MAX};
use crate::group::record::OffsetKey;
use crate::group::shard::GroupShard;
use crate::{NO_OFFSET, Now, ReplyTo, ResetRule, Writer};

/// The new positions of one group.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct GroupReset {
    pub group: String,
    /// The positions of a share group are its start offsets, which the share coordinator stores.
    pub is_share: bool,
    pub topics: Vec<TopicReset>,
    pub rule: ResetRule,
}

/// A group's new positions in one topic, which need not exist yet.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TopicReset {
    pub name: String,
    pub id: Uuid,
    /// By partition. The topic's readers are fenced even if this is empty.
    pub offsets: BTreeMap<i32, GroupOffset>,
}

impl GroupReset {
    /// Leaves out the topics that the image lacks.
    pub fn new(
        image: &ClusterImage,
        group: &str,
        is_share: bool,
        offsets: &BTreeMap<String, BTreeMap<i32, GroupOffset>>,
    ) -> Self {
        let mut topics = Vec::new();
        for (name, offsets) in offsets {
            let Some(topic) = image.topic(name) else { continue };
            topics.push(TopicReset { name: name.clone(), id: topic.id, offsets: offsets.clone() });
        }
        Self { group: group.to_owned(), is_share, topics, rule: ResetRule::Fencing }
    }
}

impl TopicReset {
    /// Whether another topic has this one's name.
    pub fn is_displaced(&self, image: &ClusterImage) -> bool {
        image.topic(&self.name).is_some_and(|topic| topic.id != self.id)
    }
}

impl GroupShard {
    /// Responds once the members' removal and the offsets are durable. After an error the caller must repeat it.
    ///
    /// A link's [`ResetRule`] fences no member, and keeps some positions.
    ///
    /// If another topic has taken a topic's name, the offsets of an earlier attempt are removed instead. A group of the
    /// other kind gives GROUP_ID_NOT_FOUND. For a share group, the caller stores the start offsets afterwards.
    pub fn reset(&mut self, reset: &GroupReset, token: ReplyTo<replies::Reset>, now: Now) -> Vec<Effect> {
        self.begin(now);
        let failures_before = self.cx.appends.failures();
        match self.try_reset(reset) {
            Ok(()) => self.answer_behind_writes(ParkedReset { token, failures_before }),
            Err(error) => self.cx.reply(token, Err(error)),
        }
        self.take_stock(&reset.group);
        self.finish()
    }

    fn try_reset(&mut self, reset: &GroupReset) -> Result<(), ErrorCode> {
        self.check_reset(reset)?;
        let id = own(&reset.group);
        let image = self.cx.cluster.image();
        let (displaced, topics): (Vec<_>, Vec<_>) = reset.topics.iter().partition(|topic| topic.is_displaced(&image));

        let names: BTreeSet<&str> = topics.iter().map(|topic| topic.name.as_str()).collect();
        if reset.rule != ResetRule::Fencing {
            return self.copy_positions(reset, &topics);
        }
        if !names.is_empty() {
            self.fence_readers(&id, &|name| names.contains(name));
        }
        if reset.is_share {
            return self.note_share_reset(&id, &topics).map_err(|refusal| refusal.code);
        }

        let mut changes = Vec::new();
        for topic in topics {
            self.add_offsets(&id, topic, &mut changes);
        }
        self.create_group(&id);
        let Some(group) = self.groups.get_mut(&id) else { return Ok(()) };
        group.write_apart(changes, &mut self.cx);

        for topic in displaced.iter().filter_map(|topic| image.topic(&topic.name)) {
            let name = own(&topic.name);
            let stored = group.offsets.get(&name).into_iter().flatten();
            let foreign = stored.filter(|(_, offset)| !offset.is_of(topic.id));
            let mut gone: Vec<_> = foreign.map(|(index, _)| (name.clone(), *index)).collect();
            gone.retain(|key| !group.offsets_in_flight.contains_key(key));
            group.write_tombstones(gone, &mut self.cx);
        }
        Ok(())
    }

    fn check_reset(&self, reset: &GroupReset) -> Result<(), ErrorCode> {
        if reset.group.len() > STRING_LENGTH_MAX {
            return Err(ErrorCode::InvalidGroupId);
        }
        self.check_serving()?;

        let offsets = reset.topics.iter().flat_map(|topic| topic.offsets.values().map(move |at| (topic, at)));
        match self.group(&reset.group) {
            None if self.groups.len() >= GROUPS_MAX => return Err(ErrorCode::CoordinatorNotAvailable),
            None => {}
            Some(group) if group.is(GroupState::Dead) => return Err(ErrorCode::CoordinatorNotAvailable),
            Some(group) => {
                let is_share = group.modern.current().is_some_and(|group| group.check_has_offsets().is_err());
                if is_share != reset.is_share {
                    return Err(ErrorCode::GroupIdNotFound);
                }
            }
        }

        // Partitions that have an offset already take no further memory.
        let known = self.group(&reset.group).map_or(0, |group| group.offsets.count());
        let sizes = offsets.skip(known).map(|(_, at)| super::OFFSET_BYTES + at.metadata.len() + reset.group.len());
        self.check_memory(&reset.group, if reset.is_share { 0 } else { sizes.sum() })
    }

    fn add_offsets(&self, group: &StrBytes, topic: &TopicReset, changes: &mut Vec<Change>) {
        let name = own(&topic.name);
        for (partition, at) in &topic.offsets {
            let key = OffsetKey { group: group.clone(), topic: name.clone(), partition: *partition };
            let value = (at.offset != NO_OFFSET).then(|| self.offset_of_reset(topic, at));
            changes.push(Change::Offset { key, value });
        }
    }

    pub(crate) fn offset_of_reset(&self, topic: &TopicReset, at: &GroupOffset) -> CommittedOffset {
        let metadata = if self.cx.config.metadata_too_large(&at.metadata) { "" } else { &at.metadata };
        CommittedOffset {
            offset: at.offset,
            // With another cluster's epoch, a consumer could stall until the leader's has passed it.
            leader_epoch: LeaderEpoch::NONE,
            metadata: own(metadata),
            topic_id: topic.id,
            committed_at: self.cx.date(),
            expires_at: None,
            order: LogOrder::default(),
            writer: Writer::of_reset(self.cx.cluster.mirror(&topic.name)),
        }
    }
}
