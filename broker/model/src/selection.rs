//! The expressions that select topics and groups.

use regex::Regex;

const EXPRESSION_BYTES_MAX: usize = 64 << 10;

#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct InvalidSelection(String);

/// A regular expression for whole names. Commas separate alternatives, except in braces and brackets.
#[derive(Clone, Debug)]
pub struct Selection(Regex);

impl Selection {
    /// # Errors
    /// When the expression is malformed or too large.
    pub fn parse(text: &str) -> Result<Self, InvalidSelection> {
        if text.len() > EXPRESSION_BYTES_MAX {
            return Err(InvalidSelection(format!("an expression has at most {EXPRESSION_BYTES_MAX} bytes")));
        }
        let alternatives = thalweg_messages::link::alternatives(text);
        // Parsed alone first, so that a stray parenthesis cannot close the group around it.
        let whole = Regex::new(&alternatives).and_then(|_| Regex::new(&format!("^(?:{alternatives})$")));
        whole.map(Self).map_err(|error| {
            let reason = error.to_string();
            let reason = reason.lines().last().unwrap_or_default().trim_start_matches("error: ");
            InvalidSelection(format!("`{text:.200}` is no regular expression: {reason}; `.*` matches every name"))
        })
    }

    pub fn has(&self, name: &str) -> bool {
        self.0.is_match(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_expression_matches_whole_names_and_takes_lists() {
        let matches = |text| {
            let names = ["orders", "orders-eu", "pay", "aa", "a,b"].into_iter();
            Selection::parse(text).map(|it| names.filter(|name| it.has(name)).collect::<Vec<_>>().join(" ")).ok()
        };
        for (text, names) in
            [("orders", "orders"), ("orders.*,pay", "orders orders-eu pay"), ("a{1,2}", "aa"), (r"a\,b", "a,b")]
        {
            assert_eq!(matches(text).as_deref(), Some(names));
        }
        assert_eq!([matches("*"), matches("a)|(b")], [None, None]);
    }
}
