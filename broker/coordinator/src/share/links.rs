//! The share coordinator's part in links: it records the writer of each position in a mirror (ADR 0082).

use thalweg_messages::link::MovedPosition;
use thalweg_model::metadata::{ClusterImage, Mirror};
use thalweg_protocol::TimestampMs;

use super::codec::Record;
use super::shard::{ShareStateShard, State, UNINITIALIZED};
use super::{Ask, Effect, ErrorCode, Response, StateKey};
use crate::{Now, Position, ReplyTo, ResetRule, Verdict, Writer};

fn mirror_of<'a>(image: &'a ClusterImage, key: &StateKey) -> Option<&'a Mirror> {
    image.topic_by_id(key.topic)?.mirror.as_deref()
}

impl ShareStateShard {
    /// Like [`Self::handle`], for a topic that may be a mirror in `image`.
    pub fn handle_in(
        &mut self,
        image: &ClusterImage,
        key: &StateKey,
        ask: &Ask,
        token: ReplyTo<Response>,
        now: Now,
    ) -> Vec<Effect> {
        if let Ask::AfterFork { fork, ask } = ask
            && self.following.knows(*fork)
        {
            return self.handle_in(image, key, ask, token, now);
        }

        let mirror = mirror_of(image, key);
        let client = Writer::of_commit(image, mirror, self.position(key));
        match *ask {
            Ask::Reset { version, .. } if image.version < version => {
                self.refuse(token.narrow(), ErrorCode::CoordinatorLoadInProgress)
            }
            Ask::Reset { rule, start_offset, leader_epoch, .. } => {
                let state = self.fresh_state(key, None, start_offset, leader_epoch, now.date);
                self.reset(key, rule, mirror, state, token, now.date)
            }
            Ask::Initialize { state_epoch: None, start_offset, leader_epoch } => {
                let state = self.fresh_state(key, None, start_offset, leader_epoch, now.date);
                self.replace(key, State { writer: client, ..state }, token.narrow(), now.date)
            }
            // A member that begins by `share.auto.offset.reset` has committed nothing, so the link may still move it.
            Ask::BeginAt { start_offset, leader_epoch }
                if client != Writer::Unknown && !self.has_begun(key) && !self.is_led_by_newer(key, leader_epoch) =>
            {
                let state = self.fresh_state(key, None, start_offset, leader_epoch, now.date);
                self.replace(key, State { writer: Writer::Link, ..state }, token.narrow(), now.date)
            }
            Ask::Write { state_epoch, leader_epoch, .. } => {
                // The writer precedes the acknowledgement in the log, so that no crash separates them.
                let is_stale = self.is_fenced(key, state_epoch) || self.is_led_by_newer(key, leader_epoch);
                if client != Writer::Unknown && !is_stale {
                    self.mark(key, client, now.date);
                }
                self.handle(key, ask, token, now)
            }
            _ => self.handle(key, ask, token, now),
        }
    }

    /// The durable positions in these topics whose writers are listed. `None` unless the shard is serving.
    pub fn moved_positions(
        &self,
        image: &ClusterImage,
        is_topic: impl Fn(&str) -> bool,
        is_listed: fn(Writer, &Mirror) -> bool,
    ) -> Option<Vec<MovedPosition>> {
        self.check_serving().ok()?;
        let may_be_listed = |state: &State| match state.writer {
            Writer::Unknown => state.kept.start_offset != UNINITIALIZED,
            Writer::Link => false,
            Writer::Client { .. } => true,
        };

        let mut moved = Vec::new();
        for (key, state) in self.durable.iter().filter(|(_, state)| may_be_listed(state)) {
            let Some(topic) = image.topic_by_id(key.topic).filter(|topic| is_topic(&topic.name)) else { continue };
            if topic.mirror.as_deref().is_some_and(|mirror| is_listed(state.writer, mirror)) {
                moved.push(MovedPosition {
                    group: key.group.to_string(),
                    is_share: true,
                    topic: topic.name.to_string(),
                    partition: key.partition,
                    offset: state.kept.start_offset,
                    moved_at: state.writer.moved_at(),
                });
            }
        }
        Some(moved)
    }

    fn position(&self, key: &StateKey) -> Option<Position> {
        let state = self.current.get(key).filter(|state| state.kept.start_offset != UNINITIALIZED)?;
        Some(Position { offset: state.kept.start_offset, writer: state.writer })
    }

    /// The reply is a read if the start offset and the acknowledgements stay.
    fn reset(
        &mut self,
        key: &StateKey,
        rule: ResetRule,
        mirror: Option<&Mirror>,
        wanted: State,
        token: ReplyTo<Response>,
        now: TimestampMs,
    ) -> Vec<Effect> {
        let present = self.position(key);
        let start_offset = wanted.kept.start_offset;
        // A position that is handed back gives up its acknowledgements, even if its start offset is the source's.
        let is_handed_back = present.zip(mirror).is_some_and(|(present, mirror)| present.writer.is_handed_back(mirror));
        let is_equal = present.is_some_and(|present| present.offset == start_offset) && !is_handed_back;
        let writer = Writer::of_reset(mirror);

        match rule.judge(mirror, present, start_offset) {
            Verdict::Keep => {}
            Verdict::Mark(writer) => self.mark(key, writer, now),
            Verdict::Replace if is_equal && rule != ResetRule::Fencing => self.mark(key, writer, now),
            Verdict::Replace => return self.replace(key, State { writer, ..wanted }, token.narrow(), now),
        }
        self.read(key, token.narrow())
    }

    /// Stores the state again, if it has another writer.
    fn mark(&mut self, key: &StateKey, writer: Writer, now: TimestampMs) {
        let Some(state) = self.current.get(key).filter(|state| state.writer != writer) else { return };
        if self.check_serving().is_err() {
            return;
        }
        let snapshot_epoch = state.snapshot_epoch.saturating_add(1);
        let state = State { snapshot_epoch, updates: 0, created_at: now, written_at: now, writer, ..state.clone() };
        self.append(vec![Record::Snapshot(key.clone(), Some(state))], None, now);
    }
}
