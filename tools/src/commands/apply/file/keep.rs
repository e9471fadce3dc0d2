//! The section `keep`: the names that are never pruned.

use thalweg_messages::pattern::{Alphabet, NamePattern};

use super::node::Node;
use super::{Placed, Result, placed};
use crate::commands::apply::site::selection;

#[derive(Default)]
pub(crate) struct Keep {
    pub(crate) topics: Patterns,
    pub(crate) groups: Patterns,
    pub(crate) users: Patterns,
    pub(crate) schemas: Patterns,
}

#[derive(Default)]
pub(crate) struct Patterns(Vec<Placed<NamePattern>>);

pub(super) fn read(node: &Node) -> Result<Keep> {
    let fields = node.fields(&["topics", "groups", "users", "schemas"])?;
    let patterns = |key: &str, ignored_prefix: &str, alphabet: Alphabet| {
        let read =
            |node: &Node| node.parse(|text| NamePattern::parse(text.trim_start_matches(ignored_prefix), alphabet));
        fields.each(key, |node| placed(node, read)).map(Patterns)
    };
    Ok(Keep {
        topics: patterns("topics", "", Alphabet::Topics)?,
        groups: patterns("groups", "", Alphabet::Any)?,
        users: patterns("users", "User:", Alphabet::Any)?,
        schemas: patterns("schemas", "", Alphabet::Any)?,
    })
}

impl Patterns {
    pub(crate) fn have(&self, name: &str) -> bool {
        self.0.iter().any(|pattern| pattern.value.matches(name))
    }

    /// Refuses an entry that keeps none of the `existing` names, but as a regular expression would keep a `pruned` one.
    ///
    /// The text alone cannot tell: `connect.*` is a proper pattern for `connect.offsets`, but not for `connect-offsets`.
    pub(crate) fn check_meaning(&self, existing: &[&str], pruned: &[&str]) -> Result<()> {
        for Placed { value: pattern, location } in &self.0 {
            let is_name =
                pattern.as_str().chars().all(|character| character.is_alphanumeric() || "._-".contains(character));
            if is_name || existing.iter().any(|name| pattern.matches(name)) {
                continue;
            }
            let Some(expression) = selection(pattern.as_str()) else { continue };
            if let Some(name) = pruned.iter().find(|name| expression.is_match(name)) {
                let problem =
                    format!("`{pattern}` is no regular expression, so it keeps nothing, and `{name}` would go");
                return Err(location
                    .fail(problem)
                    .hint("only `*` is special, and stands for any text: correct or remove the entry"));
            }
        }
        Ok(())
    }
}
