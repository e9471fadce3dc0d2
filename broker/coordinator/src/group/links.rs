//! The group coordinator's part in links: their cuts (ADR 0061), and the positions that they copy (ADR 0082).

use thalweg_messages::link::MovedPosition;
use thalweg_model::metadata::Mirror;
use thalweg_protocol::records::BatchView;
use thalweg_protocol::{LeaderEpoch, StrBytes};

use super::append::Change;
use super::caller::own;
use super::classic::{CommittedOffset, Group};
use super::context::Context;
use super::load::LOG;
use super::offsets::reset::{GroupReset, TopicReset};
use super::record::{OffsetKey, Record};
use super::shard::GroupShard;
use super::{ErrorCode, record_codec};
use crate::{LoadError, Position, ResetRule, Verdict, Writer};

/// An unchanged copy is stored again this often, because it must not expire soon after a switch has ended the copying.
const RENEWALS_PER_RETENTION: i64 = 100;

/// Calls `each` with the group of every offset in a transactional batch of `__consumer_offsets`.
pub fn each_staged(batch: &BatchView<'_>, each: &mut dyn FnMut(&str)) -> Result<(), LoadError> {
    if !batch.header.attributes.is_transactional() {
        return Ok(());
    }
    LOG.each_record(batch.bytes, record_codec::decode, |record| {
        if let Record::Offset(key, _) = record {
            each(&key.group);
        }
    })
}

impl GroupShard {
    /// The durable offsets in these topics whose writers are listed. `None` unless the shard is serving.
    pub fn moved_positions(
        &self,
        is_topic: impl Fn(&str) -> bool,
        is_listed: fn(Writer, &Mirror) -> bool,
    ) -> Option<Vec<MovedPosition>> {
        self.check_serving().ok()?;
        let mut moved = Vec::new();
        for (id, group) in &self.groups {
            for (topic, offsets) in group.offsets.iter().filter(|(topic, _)| is_topic(topic)) {
                let Some(mirror) = self.cx.cluster.mirror(topic) else { continue };
                for (partition, at) in offsets.iter().filter(|(_, at)| is_listed(at.writer, mirror)) {
                    moved.push(MovedPosition {
                        group: id.to_string(),
                        is_share: false,
                        topic: topic.to_string(),
                        partition: *partition,
                        offset: at.offset,
                        moved_at: at.writer.moved_at(),
                    });
                }
            }
        }
        Some(moved)
    }

    /// Whether the group has members.
    pub fn is_group_active(&self, id: &StrBytes) -> bool {
        self.groups.get(id).is_some_and(|group| !group.has_no_members())
    }

    /// Stores those of a link's positions that its rule lets through. The share coordinator judges a share group's.
    pub(super) fn copy_positions(&mut self, reset: &GroupReset, topics: &[&TopicReset]) -> Result<(), ErrorCode> {
        let id = own(&reset.group);
        if reset.is_share {
            self.check_no_readers(reset, &|name| topics.iter().any(|topic| topic.name == name))?;
            if matches!(reset.rule, ResetRule::Renewing | ResetRule::Removing) {
                return Ok(());
            }
            return self.note_share_reset(&id, topics).map_err(|refusal| refusal.code);
        }

        let mut changes = Vec::new();
        let mut outcome = Ok(());
        for topic in topics {
            outcome = outcome.and(self.add_copies(reset, topic, &mut changes));
        }

        if !changes.is_empty() {
            self.create_group(&id);
            if let Some(group) = self.groups.get_mut(&id) {
                group.write_apart(changes, &mut self.cx);
            }
        }
        outcome
    }

    /// Fails if a position must wait: for the topic's readers, or for a write or transaction that may replace it.
    fn add_copies(&self, reset: &GroupReset, topic: &TopicReset, changes: &mut Vec<Change>) -> Result<(), ErrorCode> {
        let group = self.group(&reset.group);
        let mirror = self.cx.cluster.mirror(&topic.name);
        let name = own(&topic.name);
        let no_readers = self.check_no_readers(reset, &|name| name == topic.name);

        let has_readers = || {
            let is_topic = |name: &str| name == topic.name;
            group.is_some_and(|group| !group.readers_of(&is_topic, &self.cx.cluster).is_empty())
        };
        let mut partitions = self.cx.cluster.topic(&topic.name).into_iter().flat_map(|found| &found.partitions);
        // A rewind at level 7 has recorded a fork, and has handed the unmarked positions back.
        let is_handed_back =
            mirror.is_some_and(|mirror| mirror.has_returned) && partitions.any(|info| info.forks.last().is_some());

        let mut outcome = Ok(());
        for (partition, at) in &topic.offsets {
            let present = group.and_then(|group| group.offsets.of(&name, *partition));
            let present = present.filter(|present| present.is_of(topic.id));
            let wanted = self.offset_of_reset(topic, at);

            let verdict = match present.zip(mirror) {
                Some((present, mirror)) if reset.rule == ResetRule::Following && present.writer == Writer::Unknown => {
                    present.judge_unmarked(mirror, at.offset, !is_handed_back && has_readers())
                }
                _ => reset.rule.judge(mirror, present.map(CommittedOffset::position), at.offset),
            };

            let is_changing = group.is_some_and(|group| group.is_changing(&name, *partition));
            let is_renewed = |present: &CommittedOffset| {
                let age_ms = wanted.committed_at.0.saturating_sub(present.committed_at.0);
                let is_due = age_ms > self.cx.config.offsets_retention_ms / RENEWALS_PER_RETENTION;
                reset.rule == ResetRule::Renewing || is_due && no_readers.is_ok() && !is_changing
            };

            let value = match (verdict, present) {
                (Verdict::Keep, _) => continue,
                (Verdict::Mark(writer), Some(present)) => {
                    CommittedOffset { committed_at: wanted.committed_at, ..present.clone() }.written_by(writer)
                }
                (_, Some(present)) if present.is_like(&wanted) && !is_renewed(present) => continue,
                _ => wanted,
            };

            if no_readers.is_err() {
                outcome = no_readers;
            } else if is_changing {
                outcome = outcome.and(Err(ErrorCode::UnstableOffsetCommit));
            } else {
                let key = OffsetKey { group: own(&reset.group), topic: name.clone(), partition: *partition };
                changes.push(Change::Offset { key, value: (reset.rule != ResetRule::Removing).then_some(value) });
            }
        }
        outcome
    }

    fn check_no_readers(&self, reset: &GroupReset, is_topic: &dyn Fn(&str) -> bool) -> Result<(), ErrorCode> {
        let has_readers = |group: &Group| !group.readers_of(is_topic, &self.cx.cluster).is_empty();
        if reset.rule.waits_for_readers() && self.group(&reset.group).is_some_and(has_readers) {
            return Err(ErrorCode::NonEmptyGroup);
        }
        Ok(())
    }
}

impl Group {
    /// The writer of a client's commit.
    pub(super) fn writer_of_commit(&self, key: &OffsetKey, cx: &Context) -> Writer {
        let Some(mirror) = cx.cluster.mirror(&key.topic) else { return Writer::Unknown };
        let before = self.offsets.of(&key.topic, key.partition).map(CommittedOffset::position);
        Writer::of_commit(&cx.cluster.image(), Some(mirror), before)
    }

    /// Whether a write in flight or an open transaction may replace this offset.
    pub(super) fn is_changing(&self, topic: &StrBytes, partition: i32) -> bool {
        self.offsets_in_flight.contains_key(&(topic.clone(), partition)) || self.pending.has(topic, partition)
    }
}

impl CommittedOffset {
    const fn position(&self) -> Position {
        Position { offset: self.offset, writer: self.writer }
    }

    /// Release 0.4.0 has recorded no writers. A position that is ahead of the source's stays if that release would have
    /// kept it. Otherwise the source's may have been reset during the upgrade.
    fn judge_unmarked(&self, mirror: &Mirror, at_source: i64, has_readers: bool) -> Verdict {
        let has_epoch = self.leader_epoch != LeaderEpoch::NONE;
        let is_in_use = has_readers || has_epoch && !mirror.has_returned;
        if is_in_use && self.offset > at_source {
            return Verdict::Mark(Writer::Client { copy: mirror.began, moved_at: at_source });
        }
        Verdict::Replace
    }

    fn is_like(&self, other: &Self) -> bool {
        self.offset == other.offset && self.metadata == other.metadata && self.writer == other.writer
    }

    /// The format that has a request's own retention has no writer, so such an offset gets the broker's retention.
    pub(super) fn written_by(self, writer: Writer) -> Self {
        let expires_at = if writer == Writer::Unknown { self.expires_at } else { None };
        Self { expires_at, writer, ..self }
    }
}
