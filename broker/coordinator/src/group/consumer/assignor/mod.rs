//! Server-side assignors, as pure functions. They start from the previous target assignment, which members may not have
//! reached yet.

mod heterogeneous;
mod homogeneous;
mod range;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use thalweg_protocol::StrBytes;
use uuid::Uuid;

use super::member::Partitions;

/// Kafka's built-in assignors.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Assignor {
    /// Balanced over all topics, with minimal movement.
    Uniform,
    /// Consecutive partitions of each topic. Topics with equal partition counts are split identically.
    Range,
}

impl Assignor {
    /// The assignor of this name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        [Self::Uniform, Self::Range].into_iter().find(|assignor| assignor.name() == name)
    }

    /// Kafka's name for the assignor.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Uniform => "uniform",
            Self::Range => "range",
        }
    }

    /// Each member's target, in the order of [`Spec::members`].
    pub(super) fn assign(self, spec: &Spec) -> Vec<Partitions> {
        if spec.members.is_empty() {
            return Vec::new();
        }
        match self {
            Self::Range => range::assign(spec),
            Self::Uniform if spec.homogeneous => homogeneous::assign(spec),
            Self::Uniform => heterogeneous::assign(spec),
        }
    }
}

/// A member, as an assignor sees it.
#[derive(Clone, Debug)]
pub(super) struct Subscriber {
    pub(super) id: StrBytes,
    pub(super) instance_id: Option<StrBytes>,
    /// The subscribed topics that exist.
    pub(super) topics: Rc<BTreeSet<Uuid>>,
    /// The member's previous target.
    pub(super) assigned: Rc<Partitions>,
}

/// The input of an assignor.
#[derive(Clone, Debug, Default)]
pub(super) struct Spec {
    /// Sorted by id.
    pub(super) members: Vec<Subscriber>,
    /// How many partitions each subscribed topic has.
    pub(super) partitions: BTreeMap<Uuid, i32>,
    /// All members subscribe to the same topics.
    pub(super) homogeneous: bool,
}
