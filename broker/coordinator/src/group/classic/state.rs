//! The states of a classic group and their transitions.

use std::fmt;

/// A classic group's state, named as in ListGroups and DescribeGroups.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum GroupState {
    /// No members. The group may have offsets or pending members.
    Empty,
    /// Waits for all members to (re)join.
    PreparingRebalance,
    /// All members have joined. Waits for the leader's assignment to arrive and become durable.
    CompletingRebalance,
    /// Every member can fetch its assignment.
    Stable,
    /// The group's tombstone is in flight.
    Dead,
}

impl GroupState {
    /// The inverse of Kafka's `ClassicGroupState.validPreviousStates`.
    pub(crate) const fn may_become(self, next: Self) -> bool {
        match next {
            Self::PreparingRebalance => matches!(self, Self::Stable | Self::CompletingRebalance | Self::Empty),
            Self::CompletingRebalance | Self::Empty => matches!(self, Self::PreparingRebalance),
            Self::Stable => matches!(self, Self::CompletingRebalance),
            Self::Dead => true,
        }
    }

    /// Kafka's name for the state.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::PreparingRebalance => "PreparingRebalance",
            Self::CompletingRebalance => "CompletingRebalance",
            Self::Stable => "Stable",
            Self::Dead => "Dead",
        }
    }
}

impl fmt::Display for GroupState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
