//! Loads a shard from its partition's log, and unloads it.

use indexmap::IndexMap;
use thalweg_protocol::records::{self, ControlRecord, Marker};
use thalweg_protocol::{ProducerId, TimestampMs};

use super::append::Transaction;
use super::caller::own;
use super::classic::member::{Member, Protocol};
use super::classic::state::GroupState;
use super::classic::{CommittedOffset, Group};
use super::effect::Effect;
use super::limits::LOAD_BATCH_SIZE_MAX_BYTES;
use super::offsets::pending::LogOrder;
use super::record::{GroupRecord, MemberRecord, Record};
use super::shard::GroupShard;
use super::{ErrorCode, record_codec};
use crate::load::{LoadError, LogOf};
use crate::{Now, Phase};

pub(super) const LOG: LogOf = LogOf { topic: super::OFFSETS_TOPIC, batch_size_max_bytes: LOAD_BATCH_SIZE_MAX_BYTES };

impl GroupShard {
    /// Replays one or more whole record batches. The caller passes them in order from the start of the log, with
    /// checksums verified. Transactional offsets stay pending until their marker.
    pub fn load(&mut self, batch: &[u8]) -> Result<(), LoadError> {
        LOG.each_batch(batch, |view| {
            let (attributes, producer) = (view.header.attributes, view.header.producer_id);
            for record in LOG.records(view)? {
                let record = record?;
                if attributes.is_control() {
                    self.replay_control(producer, &record)?;
                    continue;
                }
                let Some(key) = record.key.as_deref() else { continue };
                let order = LogOrder(record.offset.0);
                self.note_order(order);
                let decoded = LOG.decoded(&record, record_codec::decode(key, record.value.as_deref()))?;
                let transaction = attributes.is_transactional().then_some(Transaction {
                    producer,
                    epoch: view.header.producer_epoch,
                    guard: None,
                });
                self.replay(decoded, record.timestamp, transaction, order);
            }
            Ok(())
        })
    }

    fn replay_control(&mut self, producer: ProducerId, record: &records::Record) -> Result<(), LoadError> {
        let control = ControlRecord::parse(record).map_err(|error| LOG.damaged(error))?;
        if let ControlRecord::TransactionEnd { marker, .. } = control {
            self.release_offsets(producer, marker == Marker::Commit);
        }
        Ok(())
    }

    fn replay(&mut self, record: Record, at: TimestampMs, transaction: Option<Transaction>, order: LogOrder) {
        match record {
            Record::Offset(key, Some(value)) => match transaction {
                Some(transaction) => self.hold_offset(transaction, &key, value, order),
                None => {
                    let group = self.create_group(&key.group);
                    group.set_offset(&key, Some(CommittedOffset { order, ..value }));
                }
            },
            Record::Offset(key, None) => {
                if let Some(group) = self.groups.get_mut(&key.group) {
                    group.set_offset(&key, None);
                }
            }
            Record::Group(id, Some(record)) => {
                let group = self.create_group(&id);
                group.restore(record);
            }
            Record::Group(id, None) => self.group_gone(&id),
            Record::Modern(id, kind, record) => {
                let group = self.create_group(&id);
                group.note_epoch(record.begins_epoch(), at);
                group.modern.replay(kind, &record);
            }
            Record::Streams(id, record) => {
                let group = self.create_group(&id);
                group.note_epoch(record.begins_epoch(), at);
                group.streams.replay(&record);
            }
            Record::Fenced(id, true) => drop(self.cx.fenced.insert(id)),
            Record::Fenced(id, false) => drop(self.cx.fenced.remove(&id)),
            Record::Followed(number) => self.following.followed = number,
            Record::Other(_) => {}
        }
    }

    /// Starts serving after the replay. Each member gets a full session timeout to send a heartbeat.
    pub fn loaded(&mut self, now: Now) -> Vec<Effect> {
        self.begin(now);
        self.phase = Phase::Serving;
        self.groups.retain(|_, group| !group.is_vacant());
        let members_max = self.cx.config.members_max();
        for group in self.groups.values_mut() {
            group.modern.loaded();
            group.streams.loaded();
            for member in group.members.values() {
                group.schedule_session(member.id.clone(), member.session_timeout_ms, &mut self.cx);
            }
            if group.members.len() > members_max {
                // `group.max.size` was lowered. The rebalance drops the members that rejoin last.
                group.prepare_rebalance(&mut self.cx);
            }
        }
        for group in self.groups.values_mut() {
            group.weigh(0, &self.cx.memory);
        }
        self.find_orphans();
        self.watch_consumers();
        for id in self.cx.fenced.clone() {
            self.schedule_end_of_fence(&id);
        }
        self.schedule_expiry();
        self.follow_forks();
        self.finish()
    }

    /// Fails all waiting requests with NOT_COORDINATOR and drops all state, after a loss of leadership. To lead again,
    /// create and load a new shard.
    pub fn unload(&mut self) -> Vec<Effect> {
        self.phase = Phase::Unloaded;
        self.fail_appends(ErrorCode::NotCoordinator);
        for (_, mut group) in std::mem::replace(&mut self.groups, IndexMap::new()) {
            let members: Vec<_> = group.members.keys().cloned().collect();
            for member in members {
                group.fail_join(&member, member.clone(), ErrorCode::NotCoordinator, &mut self.cx);
                group.fail_sync(&member, ErrorCode::NotCoordinator, &mut self.cx);
            }
        }
        self.transactions.clear();
        self.cx.fenced.clear();
        self.cx.timers.clear();
        self.expiry_at = None;
        let mut effects = self.finish();
        // A former leader cannot append.
        effects.retain(|effect| matches!(effect, Effect::Reply { .. }));
        effects
    }
}

impl Group {
    /// Restores the group from its metadata record. Offsets are kept.
    fn restore(&mut self, record: GroupRecord) {
        self.recorded = true;
        self.generation = record.generation;
        self.protocol_type = Some(record.protocol_type).filter(|kind| !kind.is_empty());
        self.protocol_name = record.protocol;
        self.leader = record.leader;
        self.members.clear();
        self.static_members.clear();
        let protocol = self.protocol_name.clone().unwrap_or_default();
        for member in record.members {
            if let Some(instance) = &member.instance_id {
                self.static_members.insert(instance.clone(), member.id.clone());
            }
            self.members.insert(member.id.clone(), member.restored(own(&protocol)));
        }
        let state = if self.members.is_empty() { GroupState::Empty } else { GroupState::Stable };
        self.restore_state(state, record.state_since);
        self.subscribed = self.compute_subscribed();
    }
}

impl MemberRecord {
    fn restored(self, protocol: thalweg_protocol::StrBytes) -> Member {
        Member {
            id: self.id,
            instance_id: self.instance_id,
            client_id: self.client_id,
            client_host: self.client_host,
            session_timeout_ms: self.session_timeout_ms,
            rebalance_timeout_ms: self.rebalance_timeout_ms,
            protocols: vec![Protocol { name: protocol, metadata: self.subscription }],
            assignment: self.assignment,
            join: None,
            sync: None,
            is_new: false,
        }
    }
}
