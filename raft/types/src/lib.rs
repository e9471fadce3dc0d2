//! The types of a Raft log. `thalweg-raft` and `thalweg-storage` share them, so that neither depends on the other.

mod group_hasher;
mod limit;
pub mod remote;
mod rewind;

use std::collections::HashMap;
use std::hash::BuildHasherDefault;

use thalweg_protocol::{KafkaOffset, LeaderEpoch};

pub use self::group_hasher::GroupHasher;
pub use self::limit::Limit;
pub use self::rewind::Rewind;

/// Declares a newtype over a `u64` counter.
#[macro_export]
macro_rules! number {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
        pub struct $name(pub u64);

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                self.0.fmt(f)
            }
        }

        impl From<u64> for $name {
            fn from(value: u64) -> Self {
                Self(value)
            }
        }

        impl $name {
            /// Zero, which precedes the first value.
            pub const ZERO: Self = Self(0);

            /// The next value.
            #[must_use]
            pub const fn next(self) -> Self {
                Self(self.0 + 1)
            }

            /// The previous value, saturating at zero.
            #[must_use]
            pub const fn previous(self) -> Self {
                Self(self.0.saturating_sub(1))
            }
        }
    };
}

number! {
    /// A Raft group. Group 0 is the controller, which assigns an id to each partition's group.
    GroupId
}

impl GroupId {
    /// The group that holds the cluster's metadata.
    pub const CONTROLLER: Self = Self(0);
}

/// A map by group with a fast hash. The controller assigns the keys, so clients cannot cause collisions.
pub type GroupMap<T> = HashMap<GroupId, T, BuildHasherDefault<GroupHasher>>;

number! {
    /// Index of an entry in one group's Raft log; the first entry has index 1.
    RaftIndex
}
number! {
    /// Raft term. Kafka's leader epoch is one less.
    Term
}

number! {
    /// One history of a group. A recovery that may lose committed entries starts a higher incarnation, and replicas of
    /// different incarnations ignore each other. Zero until the first recovery.
    Incarnation
}

impl Term {
    /// The Kafka leader epoch of this term. Epochs start at 0, and Raft's first elected term is 1. Term 0 has no leader
    /// and maps to -1, Kafka's "no epoch".
    ///
    /// # Panics
    /// If the term exceeds 31 bits, which takes two billion elections in one group.
    pub fn leader_epoch(self) -> LeaderEpoch {
        match i32::try_from(self.0) {
            Ok(term) => LeaderEpoch(term - 1),
            Err(_) => panic!("term {self} is beyond Kafka's leader epochs"),
        }
    }
}

impl From<LeaderEpoch> for Term {
    fn from(epoch: LeaderEpoch) -> Self {
        Self(u64::try_from(i64::from(epoch.0) + 1).unwrap_or(0))
    }
}

/// The content of a Raft entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
#[repr(u8)]
pub enum EntryKind {
    /// One Kafka record batch, stamped with its base offset and leader epoch. The only kind that takes Kafka offsets.
    Batch = 0,
    /// The empty entry a new leader appends.
    Noop = 1,
    /// A membership change (`ConfChangeV2`, encoded by the `raft/` crate).
    Membership = 2,
    /// An advance of the partition's log start offset. A checkpoint uses the number 3 for another purpose.
    LogStart = 4,
    /// A [`Rewind`].
    Rewind = 5,
    /// A [`remote::RemoteChange`].
    Remote = 8,
}

impl EntryKind {
    /// The kind with this number on the wire and on the drive.
    pub const fn from_byte(byte: u8) -> Option<Self> {
        match byte {
            0 => Some(Self::Batch),
            1 => Some(Self::Noop),
            2 => Some(Self::Membership),
            4 => Some(Self::LogStart),
            5 => Some(Self::Rewind),
            8 => Some(Self::Remote),
            _ => None,
        }
    }
}

/// An entry counts for this much more than its data in an append, and in the read for one. Raft would otherwise drop the
/// end of a read for which a throttle has already been charged.
pub const ENTRY_OVERHEAD_BYTES: usize = 24;

/// One entry of one group's Raft log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LogEntry {
    pub index: RaftIndex,
    pub term: Term,
    pub kind: EntryKind,
    /// The batch or the membership change; empty for a no-op.
    pub data: bytes::Bytes,
}

impl LogEntry {
    /// The data of an entry that moves the log start to `offset`.
    pub fn log_start_data(offset: KafkaOffset) -> bytes::Bytes {
        bytes::Bytes::copy_from_slice(&offset.0.to_le_bytes())
    }

    /// The offset in a well-formed entry of kind [`EntryKind::LogStart`].
    pub fn log_start(&self) -> Option<KafkaOffset> {
        if self.kind != EntryKind::LogStart {
            return None;
        }
        let offset = i64::from_le_bytes(self.data.as_ref().try_into().ok()?);
        (offset >= 0).then_some(KafkaOffset(offset))
    }
}

/// Raft's durable state besides its entries. The commit index is a hint: nothing waits for it to be durable.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct HardState {
    pub term: Term,
    /// Raft id of the candidate that got this node's vote in `term`; 0 for none.
    pub vote: u64,
    pub commit: RaftIndex,
}
