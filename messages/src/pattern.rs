//! The patterns by which an operator selects names.
//!
//! A pattern that matches nothing protects nothing, and nobody notices. So a [`NamePattern`] is refused if it looks
//! like a regular expression, and [`check_expression`] refuses a regular expression that looks like a `NamePattern`.
//! Where only a single name has a meaning, [`check_name`] refuses both.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Parts of regular expressions that hardly occur in a name, even where every character is legal.
const SIGNS_OF_EXPRESSIONS: [&str; 12] =
    [".+", "]+", "]*", ")+", ")*", r"\.", r"\d+", r"\d*", r"\w+", r"\w*", "a-z]", "0-9]"];

/// The characters that the selected names can have.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Alphabet {
    Topics,
    /// A rule for topics also governs the subjects of that name, such as `google/type/money.proto`.
    TopicsAndSubjects,
    /// The names of groups, users, subjects and transactions.
    Any,
}

/// A name in which `*` stands for any text. No other character is special.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct NamePattern(String);

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum InvalidPattern {
    #[error("a name is not empty, and has no spaces around it")]
    Blank,
    #[error("this is no regular expression, and `*` alone stands for any text: write `{meant}`")]
    Expression { meant: String },
    #[error("this is no regular expression and no list: name each by itself, with `*` for any text")]
    ExpressionOrList,
    #[error("no topic has `{}` in its name: name each by itself, with `*` for any text", .0.escape_debug())]
    Character(char),
    #[error("a name has `*` only at its end")]
    InnerStar,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("`{0}` would be one name, and no pattern: name each by itself")]
pub struct MisleadingName(String);

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("this is a regular expression, in which {reason}: write `{meant}`")]
pub struct MisleadingExpression {
    reason: &'static str,
    meant: String,
}

impl Alphabet {
    fn has(self, character: char) -> bool {
        let is_of_topics = character.is_ascii_alphanumeric() || "._-".contains(character);
        match self {
            Self::Topics => is_of_topics,
            Self::TopicsAndSubjects => is_of_topics || "/:".contains(character),
            Self::Any => true,
        }
    }
}

impl NamePattern {
    pub fn parse(text: &str, alphabet: Alphabet) -> Result<Self, InvalidPattern> {
        let Err(flaw) = check(text, alphabet) else { return Ok(Self(text.to_owned())) };
        let meant = respell(text);
        if check(&meant, alphabet).is_ok() { Err(InvalidPattern::Expression { meant }) } else { Err(flaw) }
    }

    /// A whole name, or a prefix followed by `*`. Kafka's ACLs can express no more.
    pub fn parse_prefix(text: &str, alphabet: Alphabet) -> Result<Self, InvalidPattern> {
        let has_inner_star = |text: &str| text.strip_suffix('*').unwrap_or(text).contains('*');
        match Self::parse(text, alphabet) {
            Ok(Self(meant)) | Err(InvalidPattern::Expression { meant }) if has_inner_star(&meant) => {
                Err(InvalidPattern::InnerStar)
            }
            parsed => parsed,
        }
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub fn matches(&self, name: &str) -> bool {
        let Some((first, rest)) = self.0.split_once('*') else { return self.0 == name };
        let (inner, last) = rest.rsplit_once('*').unwrap_or(("", rest));
        let Some(between) = name.strip_prefix(first).and_then(|rest| rest.strip_suffix(last)) else { return false };
        inner.split('*').try_fold(between, |rest, part| Some(rest.split_once(part)?.1)).is_some()
    }
}

impl fmt::Display for NamePattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

fn check(text: &str, alphabet: Alphabet) -> Result<(), InvalidPattern> {
    if text.is_empty() || text != text.trim() {
        return Err(InvalidPattern::Blank);
    }
    if let Some(foreign) = text.chars().find(|character| *character != '*' && !alphabet.has(*character)) {
        return Err(InvalidPattern::Character(foreign));
    }
    // A certificate's subject escapes its own commas: `O=Acme\, Inc.`
    let is_list = text.replace(r"\, ", "").contains(", ");
    if is_list || has_sign_of_expression(text) || has_stray_dot(text) {
        return Err(InvalidPattern::ExpressionOrList);
    }
    Ok(())
}

/// Refuses a single name that looks like a pattern. A certificate's subject, with its `=`, may have any character.
pub fn check_name(text: &str) -> Result<(), MisleadingName> {
    let is_pattern = text.contains('*') || has_sign_of_expression(text);
    if is_pattern && !text.contains('=') { Err(MisleadingName(text.to_owned())) } else { Ok(()) }
}

/// Of a regular expression, or of a shell's pattern.
fn has_sign_of_expression(text: &str) -> bool {
    let has_choice = |open: char, separator: char, close: char| {
        let enclosed = text.split_once(open).and_then(|(_, rest)| rest.split_once(close));
        enclosed.is_some_and(|(choices, _)| choices.contains(separator))
    };
    text.starts_with('^')
        || text.ends_with('?')
        || has_choice('(', '|', ')')
        || has_choice('{', ',', '}')
        || SIGNS_OF_EXPRESSIONS.iter().any(|sign| text.contains(sign))
}

/// The dot of `sales.*` ends a part of a name, and that of `:.*` begins a context. That of `sales-.*` does neither.
fn has_stray_dot(text: &str) -> bool {
    let ends_a_part = |before: &str| before.ends_with(|last: char| last.is_alphanumeric() || "*:".contains(last));
    text.match_indices(".*").any(|(at, _)| !ends_a_part(text.split_at(at).0))
}

/// The pattern for a regular expression that has only anchors, escaped dots and "any text".
fn respell(expression: &str) -> String {
    let unanchored = expression.trim_start_matches('^').trim_end_matches('$');
    let parts: Vec<_> = unanchored.split(r"\.").map(|part| part.replace(".*", "*").replace(".+", "*")).collect();
    parts.join(".")
}

/// Refuses a list of regular expressions that would select less than it seems to, such as `orders-*` or `a, b`.
pub fn check_expression(text: &str) -> Result<(), MisleadingExpression> {
    if text.contains(", ") {
        return Err(MisleadingExpression { reason: "a space is part of the name", meant: text.replace(", ", ",") });
    }

    let mut meant = String::new();
    let mut repeatable = None;
    let mut is_in_class = false;
    let mut characters = text.chars().peekable();
    while let Some(character) = characters.next() {
        let ends_alternative = characters.peek().is_none_or(|next| ",|)$".contains(*next));
        let is_wildcard = match repeatable {
            Some('-' | '_') => true,
            Some(letter) => char::is_alphanumeric(letter) && ends_alternative,
            None => false,
        };
        if character == '*' && is_wildcard {
            meant.push('.');
        }
        meant.push(character);

        match character {
            '\\' => meant.extend(characters.next()),
            '[' => is_in_class = true,
            ']' => is_in_class = false,
            _ => {}
        }
        repeatable = (!is_in_class).then_some(character);
    }
    if meant == text { Ok(()) } else { Err(MisleadingExpression { reason: "`*` repeats one character", meant }) }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn a_star_stands_for_any_text() {
        let names = ["x-changelog", "abb", "a-b-b", "ab", "sales.eu", "salesforce"];
        for (text, expected) in [
            ("*-changelog", "x-changelog"),
            ("a*b*b", "abb a-b-b"),
            ("ab", "ab"),
            ("ab*b", "abb"),
            ("sales.*", "sales.eu"),
            ("*.*", "sales.eu"),
        ] {
            let pattern = NamePattern::parse(text, Alphabet::Topics).unwrap();
            let matched: Vec<_> = names.into_iter().filter(|name| pattern.matches(name)).collect();
            assert_eq!(matched.join(" "), expected, "{text}");
        }
    }

    #[test]
    fn a_regular_expression_is_refused_with_its_right_spelling() {
        for alphabet in [Alphabet::Topics, Alphabet::TopicsAndSubjects, Alphabet::Any] {
            for (text, meant) in [
                ("connect-.*", "connect-*"),
                (".*-changelog", "*-changelog"),
                (".*", "*"),
                ("^audit_.+$", "audit_*"),
                (r"sales\..*", "sales.*"),
            ] {
                let expected = InvalidPattern::Expression { meant: meant.to_owned() };
                assert_eq!(NamePattern::parse(text, alphabet), Err(expected));
            }
            for text in ["^audit-[a-z]+$", "ledger-a, ledger-b", r"app-\d+", "(a|b)", "{a,b}", "app-?", " a", ""] {
                assert!(NamePattern::parse(text, alphabet).is_err(), "{text}");
            }
        }
    }

    #[test]
    fn the_alphabet_decides_over_other_characters() {
        for text in ["a,b", "auth0|17", "HOST$", "CN=*.example.com", r"O=Acme\, Inc.", ":.test:*", "größe"] {
            assert!(NamePattern::parse(text, Alphabet::Any).is_ok(), "{text}");
            assert!(NamePattern::parse(text, Alphabet::Topics).is_err(), "{text}");
        }
        assert!(NamePattern::parse("google/*", Alphabet::TopicsAndSubjects).is_ok());
    }

    #[test]
    fn a_single_name_is_no_pattern() {
        for text in ["*", "svc-*", "svc-.+", "^svc", "(a|b)"] {
            assert!(check_name(text).is_err(), "{text}");
        }
        for text in ["auth0|17", "HOST$", "CN=*.example.com", "Sales, EMEA", "ann+test@example.com"] {
            assert_eq!(check_name(text), Ok(()));
        }
    }

    #[test]
    fn a_prefix_has_its_star_at_the_end() {
        for text in ["*-pii", ".*-pii", "a**"] {
            assert_eq!(NamePattern::parse_prefix(text, Alphabet::Topics), Err(InvalidPattern::InnerStar));
        }
        assert!(NamePattern::parse_prefix("*", Alphabet::Topics).is_ok());
    }

    #[test]
    fn an_expression_with_a_wildcard_is_refused_with_its_right_spelling() {
        for (text, meant) in
            [("orders-*", "orders-.*"), ("pay*,orders", "pay.*,orders"), ("a_*_eu", "a_.*_eu"), ("a, b", "a,b")]
        {
            assert_eq!(check_expression(text).unwrap_err().meant, meant);
        }
        for text in [".*", "orders.*,pay", r"app-\d*", "app-[a-z_*]*", "v0*1", "(ab)*", "a{1,2}"] {
            assert_eq!(check_expression(text), Ok(()), "{text}");
        }
    }
}
