//! The reasons against a change of a schema.

use std::fmt;

use crate::limits::REASONS_MAX;

/// The words for the two schemas of a comparison, such as "new" and "old".
#[derive(Clone, Copy, Debug)]
pub struct Roles {
    pub reader: &'static str,
    pub writer: &'static str,
}

impl Roles {
    pub const BACKWARD: Self = Self { reader: "new", writer: "old" };
    pub const FORWARD: Self = Self { reader: "old", writer: "new" };
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Reason {
    /// Confluent's `errorType`, which tools look for.
    pub kind: &'static str,
    pub description: String,
}

impl fmt::Display for Reason {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{{errorType:'{}', description:'{}'}}", self.kind, self.description)
    }
}

/// Collects reasons, and knows where in the schemas the comparison stands.
pub(crate) struct Reasons {
    roles: Roles,
    path: Vec<String>,
    list: Vec<Reason>,
    /// Counts on beyond the list's limit, and while muted.
    count: usize,
    muted: usize,
}

impl Reasons {
    pub(crate) const fn new(roles: Roles) -> Self {
        Self { roles, path: Vec::new(), list: Vec::new(), count: 0, muted: 0 }
    }

    /// Adds "The READER schema PROBLEM the WRITER schema".
    pub(crate) fn add(&mut self, kind: &'static str, problem: impl fmt::Display) {
        self.count += 1;
        if self.muted == 0 && self.list.len() < REASONS_MAX {
            let Roles { reader, writer } = self.roles;
            let at = if self.path.is_empty() { "T".to_owned() } else { format!("At /{}, t", self.path.join("/")) };
            let problem = problem.to_string();
            let description = format!("{at:.1000}he {reader} schema {problem:.1000} the {writer} schema");
            self.list.push(Reason { kind, description });
        }
    }

    /// Adds a reason one step below the current place.
    pub(crate) fn add_at(&mut self, step: impl fmt::Display, kind: &'static str, problem: impl fmt::Display) {
        self.descend(step);
        self.add(kind, problem);
        self.ascend();
    }

    /// Counts a reason that was given before, at another place.
    pub(crate) const fn repeat(&mut self) {
        self.count += 1;
    }

    pub(crate) fn descend(&mut self, step: impl fmt::Display) {
        self.path.push(if self.muted == 0 { format!("{step:.200}") } else { String::new() });
    }

    pub(crate) fn ascend(&mut self) {
        self.path.pop();
    }

    pub(crate) const fn count(&self) -> usize {
        self.count
    }

    pub(crate) const fn is_muted(&self) -> bool {
        self.muted > 0
    }

    /// Begins a trial, whose reasons are not kept. Returns the mark for [`Self::unmute`].
    pub(crate) const fn mute(&mut self) -> usize {
        self.muted += 1;
        self.count
    }

    /// Ends a trial. Returns whether it found no reason.
    pub(crate) const fn unmute(&mut self, mark: usize) -> bool {
        self.muted -= 1;
        std::mem::replace(&mut self.count, mark) == mark
    }

    pub(crate) fn into_list(self) -> Vec<Reason> {
        self.list
    }
}

/// The outcome for a pair of types, kept so that shared types are compared once.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Also stands for a pair whose comparison is under way, which ends a recursion.
    Fits,
    /// Only a trial has seen the reasons.
    FailsUntold,
    FailsTold,
}

impl Verdict {
    pub(crate) const fn since(mark: usize, reasons: &Reasons) -> Self {
        match (reasons.count() == mark, reasons.is_muted()) {
            (true, _) => Self::Fits,
            (false, true) => Self::FailsUntold,
            (false, false) => Self::FailsTold,
        }
    }

    /// Applies a kept verdict. Returns false if the pair must be compared again, to tell its reasons.
    pub(crate) const fn settles(self, reasons: &mut Reasons) -> bool {
        match self {
            Self::Fits => true,
            Self::FailsUntold if !reasons.is_muted() => false,
            Self::FailsUntold | Self::FailsTold => {
                reasons.repeat();
                true
            }
        }
    }
}
