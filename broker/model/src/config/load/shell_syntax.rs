//! Syntax that a shell would interpret, and that a properties file keeps as part of the value.

use std::fmt;

/// Word processors replace straight quotes with the last four.
const QUOTES: [char; 6] = ['"', '\'', '“', '”', '‘', '’'];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ShellSyntax {
    Quotes,
    Tilde,
    Variable,
    Comment,
}

impl ShellSyntax {
    /// Examines a value, or one element of a list.
    pub fn find(text: &str) -> Option<Self> {
        let text = text.trim();
        let is_variable = text.starts_with("${") || text.starts_with('$') && text.contains('/');
        if text.starts_with(QUOTES) || text.ends_with('"') && text.matches('"').count() == 1 {
            Some(Self::Quotes)
        } else if text.starts_with('~') {
            Some(Self::Tilde)
        } else if is_variable {
            Some(Self::Variable)
        } else {
            // A JAAS entry has its passwords in quotes.
            let mut unquoted = text.split('"').step_by(2);
            unquoted.any(|part| part.contains(" #") || part.contains("\t#")).then_some(Self::Comment)
        }
    }
}

/// Continues a sentence that begins with the setting's name. It omits the value, which may be a password.
impl fmt::Display for ShellSyntax {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Quotes => "has quotes, which become part of its value: remove them",
            Self::Tilde => "has a tilde, which is not expanded: write the full path",
            Self::Variable => "has a variable, which is not expanded: write its value",
            Self::Comment => "has a comment, which becomes part of its value: put the comment on a line of its own",
        })
    }
}
