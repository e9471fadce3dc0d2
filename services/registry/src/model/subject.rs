//! The name of a subject, or of a context.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize};

use crate::error::{Result, refuse};
use crate::limits::SUBJECT_BYTES_MAX;

const GLOBAL: &str = ":.__GLOBAL:";

/// `name` or `:.context:name`. Without a name it stands for its context, so the empty one is the default context.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize)]
pub(crate) struct Subject(Arc<str>);

impl Subject {
    pub(crate) fn new(text: &str) -> Self {
        let Some(rest) = text.strip_prefix(":.") else { return Self(text.into()) };
        match rest.split_once(':').unwrap_or((rest, "")) {
            ("", name) => Self::new_in_default(name),
            (context, name) => Self(format!(":.{context}:{name}").into()),
        }
    }

    /// `:.::.a:b` is `:.a:b`, without a recursion.
    fn new_in_default(mut name: &str) -> Self {
        while let Some(rest) = name.strip_prefix(":.:") {
            name = rest;
        }
        Self::new(name)
    }

    /// The context above all others, which holds only settings.
    pub(crate) fn global() -> Self {
        Self(GLOBAL.into())
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    fn split(&self) -> (&str, &str) {
        let end = self.0.strip_prefix(":.").and_then(|rest| rest.find(':')).map_or(0, |colon| colon + 3);
        self.0.split_at(end)
    }

    pub(crate) fn name(&self) -> &str {
        self.split().1
    }

    pub(crate) fn context(&self) -> Self {
        match self.split() {
            (_, "") => self.clone(),
            ("", _) => Self::default(),
            (context, _) => Self(context.into()),
        }
    }

    /// As `/contexts` lists it: `.` or `.context`.
    pub(crate) fn context_name(&self) -> &str {
        Some(self.split().0.trim_matches(':')).filter(|name| !name.is_empty()).unwrap_or(".")
    }

    pub(crate) fn is_context(&self) -> bool {
        self.name().is_empty()
    }

    pub(crate) fn is_in_default_context(&self) -> bool {
        self.split().0.is_empty()
    }

    pub(crate) fn is_global(&self) -> bool {
        self.split().0 == GLOBAL
    }

    /// Whether this is `other`, or a context that holds it.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        self == other || self.is_context() && (self.is_global() || self.split().0 == other.split().0)
    }

    /// The subject that `text` names when it is seen from this one's context.
    pub(crate) fn sibling(&self, text: &str) -> Self {
        if text.starts_with(":.") { Self::new(text) } else { Self(format!("{}{text}", self.split().0).into()) }
    }

    /// The topic whose access rules apply.
    pub(crate) fn topic(&self) -> &str {
        let name = self.name();
        name.strip_suffix("-value").or_else(|| name.strip_suffix("-key")).unwrap_or(name)
    }

    /// Checks a name under which something is about to be stored.
    pub(crate) fn check(&self) -> Result<()> {
        if self.0.len() > SUBJECT_BYTES_MAX {
            refuse!(InvalidSubject, "The subject has {} bytes; the limit is {SUBJECT_BYTES_MAX}.", self.0.len());
        }
        let is_reserved = ["__GLOBAL", "__EMPTY"].contains(&self.name()) || self.0.starts_with(":*:");
        if is_reserved || self.0.contains(char::is_control) {
            refuse!(InvalidSubject, "The specified subject '{}' is not valid.", self.0.escape_debug());
        }
        Ok(())
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for Subject {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).map(|text| Self::new(&text))
    }
}
