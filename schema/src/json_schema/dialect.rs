//! Patterns that only Java takes. Confluent's serializers validate with Java's engine, so stored schemas have them.

use thalweg_protocol::java_regex;

use crate::Result;
use crate::error::invalid;

#[derive(Clone, Copy)]
pub(super) enum Dialect {
    EcmaScript,
    Java,
}

impl Dialect {
    /// The pattern as the validator must get it.
    pub(super) fn spell(self, pattern: &str) -> Result<String> {
        match self {
            Self::EcmaScript if would_be_misread(pattern) => {
                Err(invalid!("the pattern {pattern:.200} is not ECMAScript's"))
            }
            Self::EcmaScript => Ok(pattern.to_owned()),
            Self::Java => Ok(java_regex::translate(pattern)),
        }
    }
}

/// As ECMAScript these compile, with another meaning.
fn would_be_misread(pattern: &str) -> bool {
    ["[[:", "&&[", r"\<", r"\>", r"\p{Punct}"].iter().any(|part| pattern.contains(part))
}
