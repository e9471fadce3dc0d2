//! A violated guarantee, with the evidence.

use std::collections::BTreeMap;

use serde::Serialize;

/// The kinds of violations, in the report's order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Kind {
    /// An acknowledged record is not in the partition.
    Lost,
    /// A record is not at its acknowledged offset.
    Moved,
    /// A record appears more often than allowed.
    Duplicate,
    /// A record follows a later record of the same producer.
    Reordered,
    /// A record's bytes differ from those written.
    Damaged,
    /// An earlier read found another record at the offset.
    Changed,
    /// An earlier read found a record at the offset, and now there is none.
    Gone,
    /// An offset without a record.
    Gap,
    /// A record comes from no producer of this run.
    Foreign,
    /// A high watermark is below an earlier one, or below an acknowledged offset.
    WatermarkBack,
    /// One offset was acknowledged for two records.
    PromisedTwice,
    /// An idempotent producer's next batch was refused, although all earlier ones were acknowledged.
    SequenceRefused,
    /// An offset below the high watermark cannot be fetched.
    Unreadable,
}

impl Kind {
    /// The kind's name in the verdict's text.
    pub(crate) const fn description(self) -> &'static str {
        match self {
            Self::Lost => "lost",
            Self::Moved => "moved",
            Self::Duplicate => "duplicate",
            Self::Reordered => "reordered",
            Self::Damaged => "damaged",
            Self::Changed => "changed",
            Self::Gone => "gone",
            Self::Gap => "gap",
            Self::Foreign => "foreign",
            Self::WatermarkBack => "watermark back",
            Self::PromisedTwice => "promised twice",
            Self::SequenceRefused => "sequence refused",
            Self::Unreadable => "unreadable",
        }
    }
}

/// One violation, or several adjacent ones of the same kind.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Violation {
    pub(crate) kind: Kind,
    pub(crate) partition: i32,
    /// Its first offset.
    pub(crate) offset: Option<i64>,
    /// The number of records, offsets or occurrences.
    pub(crate) count: u64,
    pub(crate) expected: String,
    pub(crate) found: String,
}

/// Only the first violations are listed. The counts cover all of them.
const LISTED_MAX: usize = 100;
/// The limit per kind, so that an early kind does not hide the others.
const LISTED_OF_A_KIND_MAX: usize = 20;

#[derive(Default, Debug)]
pub(crate) struct Violations {
    pub(crate) counts: BTreeMap<Kind, u64>,
    pub(crate) list: Vec<Violation>,
}

impl Violations {
    pub(crate) fn add(&mut self, violation: Violation) {
        *self.counts.entry(violation.kind).or_default() += violation.count;
        if let Some(last) = self.list.last_mut().filter(|last| continues(last, &violation)) {
            last.count += violation.count;
        } else if self.has_room_for(violation.kind) {
            self.list.push(violation);
        }
    }

    pub(crate) fn total(&self) -> u64 {
        self.counts.values().sum()
    }

    /// Whether a violation would be listed. The first of its kind always is.
    fn has_room_for(&self, kind: Kind) -> bool {
        let listed = self.list.iter().filter(|violation| violation.kind == kind).count();
        listed == 0 || (listed < LISTED_OF_A_KIND_MAX && self.list.len() < LISTED_MAX)
    }
}

/// Whether `next` directly continues `last`.
fn continues(last: &Violation, next: &Violation) -> bool {
    let end = last.offset.and_then(|offset| offset.checked_add_unsigned(last.count));
    last.kind == next.kind && last.partition == next.partition && next.offset.is_some() && next.offset == end
}
