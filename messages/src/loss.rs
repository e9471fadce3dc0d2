//! The losses of a command besides its purpose, and the operator's consent to them.
//!
//! Every plan lists its [`Losses`], and is checked against the request's [`Consent`] before anything changes.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The option of the command line that accepts a kind of loss.
pub const ACCEPT_OPTION: &str = "--accept";
/// A refusal lists this many losses of each kind, and counts the others.
const LISTED_MAX: usize = 10;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LossKind {
    /// Stored records would expire under other settings.
    ExpiredRecords,
    /// Records would be removed, or left behind.
    RemovedRecords,
    /// A group would not get its offsets.
    MissingOffsets,
    /// A partition would be older than the others, or empty.
    StalePartitions,
    /// Only a part of a transaction would be kept.
    SplitTransactions,
    /// A setting or a rule cannot be read, or would not hold in this cluster.
    UnknownSettings,
    /// A failover or a failback would stop a source that still serves, or take writes beside it.
    LiveSource,
    /// An open transaction would be aborted, although its producer may count on its commit.
    OpenTransactions,
    /// Restored records would stay in a store where another cluster can delete them.
    UnprotectedRecords,
}

impl LossKind {
    pub const ALL: [Self; 9] = [
        Self::ExpiredRecords,
        Self::RemovedRecords,
        Self::MissingOffsets,
        Self::StalePartitions,
        Self::SplitTransactions,
        Self::UnknownSettings,
        Self::LiveSource,
        Self::OpenTransactions,
        Self::UnprotectedRecords,
    ];

    /// The word by which an operator accepts it.
    pub const fn name(self) -> &'static str {
        match self {
            Self::ExpiredRecords => "expired-records",
            Self::RemovedRecords => "removed-records",
            Self::MissingOffsets => "missing-offsets",
            Self::StalePartitions => "stale-partitions",
            Self::SplitTransactions => "split-transactions",
            Self::UnknownSettings => "unknown-settings",
            Self::OpenTransactions => "open-transactions",
            Self::LiveSource => "live-source",
            Self::UnprotectedRecords => "unprotected-records",
        }
    }
}

impl fmt::Display for LossKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the kinds of loss are {}", LossKind::ALL.map(LossKind::name).join(", "))]
pub struct UnknownLossKind;

impl FromStr for LossKind {
    type Err = UnknownLossKind;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        Self::ALL.into_iter().find(|kind| kind.name() == name).ok_or(UnknownLossKind)
    }
}

/// Something that a command would lose besides its purpose. A plan must list it here to need the operator's consent,
/// because a remark refuses nothing.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Loss {
    pub kind: LossKind,
    /// The affected item, such as `topic orders` or `group billing`.
    pub subject: String,
    /// The effect and its cause, without a final stop.
    pub detail: String,
    /// How many records it concerns, if they can be counted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub records: Option<u64>,
}

impl Loss {
    pub fn new(kind: LossKind, subject: impl Into<String>, detail: impl Into<String>) -> Self {
        Self { kind, subject: subject.into(), detail: detail.into(), records: None }
    }

    #[must_use]
    pub fn of_records(self, records: u64) -> Self {
        Self { records: Some(records), ..self }
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.subject, self.detail)?;
        match self.records {
            None => Ok(()),
            Some(1) => f.write_str(" (1 record)"),
            Some(records) => write!(f, " ({records} records)"),
        }
    }
}

/// The losses of a plan.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Losses(Vec<Loss>);

impl Losses {
    pub fn push(&mut self, loss: Loss) {
        self.0.push(loss);
    }

    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = &Loss> {
        self.0.iter()
    }

    pub fn kinds(&self) -> BTreeSet<LossKind> {
        self.iter().map(|loss| loss.kind).collect()
    }

    pub fn check(&self, consent: &Consent) -> Result<(), Unaccepted> {
        let unaccepted: Self = self.iter().filter(|loss| !consent.accepts(loss.kind)).cloned().collect();
        if unaccepted.is_empty() { Ok(()) } else { Err(Unaccepted(unaccepted)) }
    }
}

impl FromIterator<Loss> for Losses {
    fn from_iter<I: IntoIterator<Item = Loss>>(losses: I) -> Self {
        Self(losses.into_iter().collect())
    }
}

impl Extend<Loss> for Losses {
    fn extend<I: IntoIterator<Item = Loss>>(&mut self, losses: I) {
        self.0.extend(losses);
    }
}

impl IntoIterator for Losses {
    type Item = Loss;
    type IntoIter = std::vec::IntoIter<Loss>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

/// The kinds of loss that an operator has named. No word stands for all of them.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Consent(BTreeSet<LossKind>);

impl Consent {
    pub fn accepts(&self, kind: LossKind) -> bool {
        self.0.contains(&kind)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    #[must_use]
    pub fn with(mut self, kind: LossKind) -> Self {
        self.0.insert(kind);
        self
    }
}

impl FromIterator<LossKind> for Consent {
    fn from_iter<I: IntoIterator<Item = LossKind>>(kinds: I) -> Self {
        Self(kinds.into_iter().collect())
    }
}

/// The losses that refuse a command.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Unaccepted(Losses);

impl Unaccepted {
    pub const fn losses(&self) -> &Losses {
        &self.0
    }

    /// The option that accepts exactly these, such as `--accept missing-offsets,stale-partitions`.
    pub fn option(&self) -> String {
        let names: Vec<_> = self.0.kinds().into_iter().map(LossKind::name).collect();
        format!("{ACCEPT_OPTION} {}", names.join(","))
    }
}

impl fmt::Display for Unaccepted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("nothing was changed, because of losses that nobody has accepted: ")?;
        for kind in self.0.kinds() {
            let mut of_kind = self.0.iter().filter(|loss| loss.kind == kind);
            for loss in of_kind.by_ref().take(LISTED_MAX) {
                write!(f, "{loss}; ")?;
            }
            match of_kind.count() {
                0 => {}
                others => write!(f, "{others} more of that kind; ")?,
            }
        }
        write!(f, "`{}` accepts them", self.option())
    }
}

impl std::error::Error for Unaccepted {}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn two_kinds() -> Losses {
        let expiry = Loss::new(LossKind::ExpiredRecords, "topic orders", "retention.ms falls").of_records(3);
        let offsets = Loss::new(LossKind::MissingOffsets, "group billing", "it has members");
        [offsets, expiry].into_iter().collect()
    }

    #[test]
    fn consent_to_one_kind_accepts_no_other() {
        let consent = Consent::default().with(LossKind::MissingOffsets);
        assert_eq!(
            two_kinds().check(&consent).unwrap_err().to_string(),
            "nothing was changed, because of losses that nobody has accepted: \
             topic orders: retention.ms falls (3 records); `--accept expired-records` accepts them"
        );
        assert_eq!(two_kinds().check(&consent.with(LossKind::ExpiredRecords)), Ok(()));
    }

    #[test]
    fn a_long_list_hides_no_kind() {
        let mut losses = two_kinds();
        losses.extend((0..50).map(|n| Loss::new(LossKind::ExpiredRecords, format!("topic t{n}"), "it falls")));
        let message = losses.check(&Consent::default()).unwrap_err().to_string();
        assert!(message.contains("41 more of that kind; group billing"), "{message}");
        assert!(message.contains("--accept expired-records,missing-offsets"), "{message}");
    }

    #[test]
    fn no_word_accepts_everything() {
        assert_eq!(LossKind::ALL.map(|kind| kind.name().parse()), LossKind::ALL.map(Ok));
        for word in ["all", "*", ""] {
            assert_eq!(word.parse::<LossKind>(), Err(UnknownLossKind));
        }
    }
}
