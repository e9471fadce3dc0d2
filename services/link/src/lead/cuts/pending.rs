//! An offer of the source whose records are on their way. Sans-IO.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Instant;

use thalweg_messages::link::{Cut, GroupOffsets, MetadataVersion, Offer};

use crate::ties::Part;

/// The order of the offers. The stored cut that a leader begins with comes before all.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct OfferNumber(pub(super) u64);

/// An offer that some part has not reached.
pub(super) struct Pending {
    pub(super) number: OfferNumber,
    pub(super) asked_at: Instant,
    pub(super) asked_ms: i64,
    /// The mirrors that existed before it, by their names at the source.
    pub(super) copies: BTreeMap<String, MetadataVersion>,
    pub(super) expression: String,
    /// Its offsets are in `groups`, which offers share.
    pub(super) offer: Offer,
    pub(super) groups: Rc<GroupOffsets>,
    pub(super) shares: Rc<GroupOffsets>,
}

impl Pending {
    pub(super) fn new(asked_at: Instant, asked_ms: i64, copies: BTreeMap<String, MetadataVersion>) -> Self {
        Self {
            number: OfferNumber::default(),
            asked_at,
            asked_ms,
            copies,
            expression: String::new(),
            offer: Offer::default(),
            groups: Rc::default(),
            shares: Rc::default(),
        }
    }

    pub(super) fn coordinator_of(&self, group: &str) -> Part {
        Part::coordinator_of(group, self.offer.coordinators)
    }

    /// A group's coordinator, or any other part itself.
    pub(super) fn whole_of(&self, part: &Part) -> Part {
        match part {
            Part::Group(name) => self.coordinator_of(name),
            _ => part.clone(),
        }
    }

    /// Whether the offer lacks the offsets of this group or coordinator.
    pub(super) fn is_silent(&self, part: &Part) -> bool {
        matches!(self.whole_of(part), Part::Coordinator(index) if self.offer.silent_coordinators.contains(&index))
    }

    /// Whether the group's own part or its coordinator is among these.
    pub(super) fn is_among<T>(&self, group: &str, parts: &BTreeMap<Part, T>) -> bool {
        parts.contains_key(&self.coordinator_of(group)) || parts.contains_key(&Part::Group(group.to_owned()))
    }

    /// False for a group that is deleted or not copied.
    pub(super) fn may_have_offsets(&self, group: &str, cut: Option<&Cut>) -> bool {
        self.groups.contains_key(group)
            || cut.is_some_and(|cut| cut.groups.contains_key(group))
            || self.is_silent(&self.coordinator_of(group))
    }

    pub(super) fn coordinators(&self) -> impl Iterator<Item = i32> + use<> {
        0..self.offer.coordinators.max(1).cast_signed()
    }

    pub(super) fn parts(&self) -> impl Iterator<Item = Part> {
        self.offer.topics.keys().cloned().map(Part::Topic).chain(self.coordinators().map(Part::Coordinator))
    }
}
