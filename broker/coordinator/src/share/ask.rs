//! Requests to a shard about one share-partition. They can come from any node.

use serde::{Deserialize, Serialize};
use thalweg_model::metadata::{ClusterImage, ForkNumber};

use super::shard::{ShareStateShard, UNINITIALIZED, UNINITIALIZED_EPOCH};
use super::{Effect, ErrorCode, Response, StateKey};
use crate::share::partition::StateChange;
use crate::{Now, ReplyTo, ResetRule};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ask {
    /// Reads the stored state, and fences leaders of older epochs.
    Read {
        leader_epoch: i32,
    },
    /// Creates or resets the state. `state_epoch` defaults to the next epoch.
    Initialize {
        state_epoch: Option<i32>,
        start_offset: i64,
        leader_epoch: i32,
    },
    /// Like `Initialize`, from a service. The reply is a read if the rule keeps the state. Requires cluster level 7.
    Reset {
        rule: ResetRule,
        /// The version of the sender's image. With an earlier one, the shard could misjudge the position's writer.
        version: u64,
        start_offset: i64,
        leader_epoch: i32,
    },
    /// Creates the state if it is missing, without a start offset. The first leader to read it sets one.
    Begin,
    /// Sets the start offset, unless the state already has one.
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
    /// Another request, whose sender knows this fork of the partition. The shard must have followed it. Requires cluster
    /// level 7, as forks do.
    AfterFork {
        fork: ForkNumber,
        ask: Box<Self>,
    },
}

impl Ask {
    /// Names the last fork of the key's partition in the request, if there is one.
    #[must_use]
    pub fn after_forks(self, key: &StateKey, image: &ClusterImage) -> Self {
        match key.forks(image).and_then(|forks| forks.last()) {
            Some(fork) => Self::AfterFork { fork: fork.number, ask: Box::new(self) },
            None => self,
        }
    }
}

impl ShareStateShard {
    /// The kind of reply depends on the state: a request to begin is a read if the state exists.
    /// A service's reset needs [`Self::handle_in`].
    pub fn handle(&mut self, key: &StateKey, ask: &Ask, token: ReplyTo<Response>, now: Now) -> Vec<Effect> {
        match ask {
            Ask::AfterFork { fork, ask } if self.following.knows(*fork) => self.handle(key, ask, token, now),
            Ask::AfterFork { .. } => self.refuse(token.narrow(), ErrorCode::CoordinatorLoadInProgress),
            Ask::Initialize { state_epoch: Some(epoch), .. } if self.is_fenced(key, *epoch) => {
                self.refuse(token.narrow(), ErrorCode::FencedStateEpoch)
            }
            Ask::Initialize { state_epoch, start_offset, leader_epoch } => {
                self.initialize(key, *state_epoch, *start_offset, *leader_epoch, token.narrow(), now.date)
            }
            Ask::Reset { .. } => self.refuse(token.narrow(), ErrorCode::InvalidRequest),
            Ask::Read { leader_epoch } if self.is_led_by_newer(key, *leader_epoch) => {
                self.refuse_read(token.narrow(), ErrorCode::FencedLeaderEpoch)
            }
            Ask::Read { leader_epoch } => self.read_for(key, *leader_epoch, token.narrow(), now.date),
            Ask::Begin if self.current.contains_key(key) => self.read(key, token.narrow()),
            Ask::Begin => self.initialize(key, None, UNINITIALIZED, UNINITIALIZED_EPOCH, token.narrow(), now.date),
            Ask::BeginAt { leader_epoch, .. } if self.is_led_by_newer(key, *leader_epoch) => {
                self.refuse(token.narrow(), ErrorCode::FencedLeaderEpoch)
            }
            Ask::BeginAt { .. } if self.has_begun(key) => self.read(key, token.narrow()),
            Ask::BeginAt { start_offset, leader_epoch } => {
                self.initialize(key, None, *start_offset, *leader_epoch, token.narrow(), now.date)
            }
            Ask::Delete => self.delete(|other| other == key, Some(token.narrow()), now.date),
            Ask::Write { state_epoch, leader_epoch, change } => {
                self.write(key, *state_epoch, *leader_epoch, change, token.narrow(), now.date)
            }
        }
    }
}
