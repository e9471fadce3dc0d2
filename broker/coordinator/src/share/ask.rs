//! What is asked of a shard for one share-partition, by whichever node owns the partition.

use serde::{Deserialize, Serialize};
use thalweg_protocol::TimestampMs;

use super::shard::{ShareStateShard, UNINITIALIZED, UNINITIALIZED_EPOCH};
use super::{Effect, ErrorCode, ReplyToken, StateKey};
use crate::share::partition::StateChange;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ask {
    /// What is kept. From then on leaders of older epochs write nothing more.
    Read {
        leader_epoch: i32,
    },
    /// Without an epoch of the state it becomes the next one.
    Initialize {
        state_epoch: Option<i32>,
        start_offset: i64,
        leader_epoch: i32,
    },
    /// The same for what is not known yet, without saying where: the first who reads does.
    Begin,
    /// Where nobody has said yet where it begins: here.
    BeginAt {
        start_offset: i64,
        leader_epoch: i32,
    },
    Write {
        state_epoch: i32,
        leader_epoch: i32,
        change: StateChange,
    },
    Delete,
}

impl ShareStateShard {
    pub fn handle(&mut self, key: &StateKey, ask: &Ask, token: ReplyToken, now: TimestampMs) -> Vec<Effect> {
        match ask {
            Ask::Initialize { state_epoch: Some(epoch), .. } if self.is_fenced(key, *epoch) => {
                self.refuse(token, ErrorCode::FencedStateEpoch)
            }
            Ask::Initialize { state_epoch, start_offset, leader_epoch } => {
                self.initialize(key, *state_epoch, *start_offset, *leader_epoch, token, now)
            }
            Ask::Read { leader_epoch } if self.is_led_by_newer(key, *leader_epoch) => {
                self.refuse_read(token, ErrorCode::FencedLeaderEpoch)
            }
            Ask::Read { leader_epoch } => self.read_for(key, *leader_epoch, token, now),
            Ask::Begin if self.current.contains_key(key) => self.read(key, token),
            Ask::Begin => self.initialize(key, None, UNINITIALIZED, UNINITIALIZED_EPOCH, token, now),
            Ask::BeginAt { leader_epoch, .. } if self.is_led_by_newer(key, *leader_epoch) => {
                self.refuse(token, ErrorCode::FencedLeaderEpoch)
            }
            Ask::BeginAt { .. } if self.has_begun(key) => self.read(key, token),
            Ask::BeginAt { start_offset, leader_epoch } => {
                self.initialize(key, None, *start_offset, *leader_epoch, token, now)
            }
            Ask::Delete => self.delete(|other| other == key, Some(token), now),
            Ask::Write { state_epoch, leader_epoch, change } => {
                self.write(key, *state_epoch, *leader_epoch, change, token, now)
            }
        }
    }
}
