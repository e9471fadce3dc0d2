//! Hides the secrets in a connector's settings, and where its errors quote them. Connect's API sends them as they are.
//!
//! **Invariant:** a value is shown only if Connect or the plugin declares its setting, and nothing hints at a secret.

use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;
use serde::Deserialize;

const HIDDEN: &str = "••••";
/// In a name without its punctuation.
const SECRET_WORDS: [&str; 16] = [
    "pass",
    "pwd",
    "secret",
    "token",
    "credential",
    "jaas",
    "auth",
    "userinfo",
    "apikey",
    "accesskey",
    "accountkey",
    "private",
    "signature",
    "bearer",
    "cookie",
    "webhook",
];
/// The beginnings of the settings that Connect itself reads.
const OF_CONNECT: [&str; 7] = [
    "connector.class",
    "tasks.max",
    "topics",
    "topic.creation.",
    "errors.",
    "config.action.reload",
    "exactly.once.support",
];
/// A shorter value would be found in every line of an error.
const QUOTED_CHARACTERS_MIN: usize = 4;

/// A setting that a plugin declares.
#[derive(Deserialize)]
pub(super) struct Declared {
    name: String,
    #[serde(rename = "type")]
    kind: String,
}

pub(super) struct Screened {
    /// A hidden setting has no value.
    pub(super) settings: Vec<(String, Option<String>)>,
    /// The longest first, so that no rest of one stays.
    secrets: Vec<String>,
}

impl Screened {
    pub(super) fn of(settings: BTreeMap<String, Option<String>>, declared: &[Declared]) -> Self {
        let mut screened = Self { settings: Vec::new(), secrets: Vec::new() };
        let mut doubtful = Vec::new();
        for (name, value) in settings {
            let value = value.unwrap_or_default();
            let secrecy = Secrecy::of(&name, &value, declared);
            match secrecy {
                Secrecy::None => {}
                Secrecy::Unknown => doubtful.extend(quotable_parts(&value)),
                Secrecy::Likely => screened.secrets.extend(quotable_parts(&value)),
            }
            screened.settings.push((name, (secrecy == Secrecy::None).then_some(value)));
        }
        // A transform's setting often repeats the name of a topic.
        let shown = screened.settings.iter().filter_map(|(_, value)| value.as_ref());
        doubtful.retain(|part| !shown.clone().any(|value| value.contains(part)));
        screened.secrets.extend(doubtful);
        screened.secrets.sort_by_key(|secret| std::cmp::Reverse(secret.len()));

        let mut settings = std::mem::take(&mut screened.settings);
        for value in settings.iter_mut().filter_map(|(_, value)| value.as_mut()) {
            *value = screened.without_secrets(value);
        }
        Self { settings, ..screened }
    }

    /// A worker has replaced placeholders such as `${file:…}`, so an error can have secrets that the settings lack.
    pub(super) fn error(&self, trace: &str) -> String {
        let cut = |line: &str| match secret_start(line) {
            Some(start) if !line.starts_with("\tat ") => format!("{}{HIDDEN}\n", line.split_at(start).0),
            _ => format!("{line}\n"),
        };
        self.without_secrets(&trace.lines().map(cut).collect::<String>())
    }

    fn without_secrets(&self, text: &str) -> String {
        self.secrets.iter().fold(text.to_owned(), |text, secret| text.replace(secret, HIDDEN))
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Secrecy {
    None,
    /// Nothing declares the setting, or its value may have a secret in it.
    Unknown,
    Likely,
}

impl Secrecy {
    fn of(name: &str, value: &str, declared: &[Declared]) -> Self {
        let kind = declared.iter().find(|setting| setting.name == name).map(|setting| setting.kind.as_str());
        let has_query = value.split_once("://").is_some_and(|(_, place)| place.contains('?'));
        match kind {
            _ if matches!(value, "" | "true" | "false") => Self::None,
            Some("PASSWORD") => Self::Likely,
            _ if hints_at_secret(name) || secret_start(value).is_some() => Self::Likely,
            _ if is_of_connect(name) => Self::None,
            _ if has_query || hints_at_secret(value) => Self::Unknown,
            Some(_) => Self::None,
            None => Self::Unknown,
        }
    }
}

fn is_of_connect(name: &str) -> bool {
    OF_CONNECT.iter().any(|start| name.starts_with(start))
        || matches!(
            name,
            "name" | "transforms" | "predicates" | "key.converter" | "value.converter" | "header.converter"
        )
        || (name.starts_with("transforms.") && name.ends_with(".type"))
}

/// An error may quote only the password of a URL, or one line of a key.
fn quotable_parts(value: &str) -> impl Iterator<Item = String> {
    let parts = value.split(|character: char| character.is_whitespace() || "\"'=;&:@,?<>".contains(character));
    // Oracle's addresses have `USER/PASSWORD@`.
    let password = value.rsplit_once('@').and_then(|(login, _)| login.rsplit('/').next());
    parts
        .chain(password)
        .chain([value])
        .flat_map(|part| [part.to_owned(), percent_decode_str(part).decode_utf8_lossy().into_owned()])
        .filter(|part| part.len() >= QUOTED_CHARACTERS_MIN && !matches!(part.as_str(), "http" | "https" | "jdbc"))
}

fn hints_at_secret(name: &str) -> bool {
    let letters: String =
        name.chars().filter(char::is_ascii_alphabetic).map(|letter| letter.to_ascii_lowercase()).collect();
    let is_class = letters.ends_with("exception") || letters.ends_with("error");
    !is_class
        && (["key", "keyfile", "sig"].iter().any(|end| letters.ends_with(end))
            || SECRET_WORDS.iter().any(|word| letters.contains(word)))
}

/// The place after `password=` and its kin, or before the login in an address.
fn secret_start(text: &str) -> Option<usize> {
    if text.split_once(" for configuration ").is_some_and(|(_, rest)| rest.split(':').take(1).any(hints_at_secret)) {
        return Some(text.find("Invalid value ").unwrap_or(0));
    }

    let mut word_start = 0;
    let mut end = 0;
    let mut last_name = "";
    for piece in text.split_inclusive(|character: char| character.is_whitespace() || "=:@;&?,".contains(character)) {
        end += piece.len();
        if piece.contains(char::is_alphanumeric) {
            last_name = piece;
        }
        match piece.chars().next_back() {
            Some('=' | ':') if hints_at_secret(last_name) => return Some(end),
            Some('@') if text.get(word_start..end).is_some_and(|word| word.contains([':', '/'])) => {
                return Some(word_start);
            }
            Some(last) if last.is_whitespace() => word_start = end,
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn screened(name: &str, kind: Option<&str>, value: &str) -> Screened {
        let declared = kind.map(|kind| Declared { name: name.to_owned(), kind: kind.to_owned() });
        Screened::of([(name.to_owned(), Some(value.to_owned()))].into(), declared.as_slice())
    }

    #[test]
    fn a_secret_is_neither_in_the_settings_nor_in_an_error() {
        for (name, kind, value) in [
            ("pin", Some("PASSWORD"), "hunter2"),
            ("undeclared", None, "hunter2"),
            ("aws.secret.access.key", Some("STRING"), "hunter2"),
            ("connection.url", Some("STRING"), "jdbc:mysql://db/shop?user=ann&password=hunter2"),
            ("connection.url", Some("STRING"), "jdbc:oracle:thin:ann/hunter2@db"),
            ("connection.uri", Some("STRING"), "mongodb://ann:hunter2@db"),
            ("connection.uri", Some("STRING"), "mongodb://ann:hunter%32@db"),
            ("url", Some("STRING"), "https://api/run?code=hunter2"),
            ("body", Some("STRING"), "<password>hunter2</password>"),
            ("arguments", Some("STRING"), "--password hunter2"),
            ("headers", Some("LIST"), "Authorization: Bearer hunter2"),
        ] {
            let screened = screened(name, kind, value);
            assert_eq!(screened.settings, [(name.to_owned(), None)], "{value}");
            assert_eq!(screened.error("cannot use hunter2"), format!("cannot use {HIDDEN}\n"), "{value}");
        }
    }

    #[test]
    fn other_values_and_errors_stay() {
        let screened = screened("connection.url", Some("STRING"), "jdbc:mysql://db:3306/shop");
        assert!(screened.settings.iter().all(|(_, value)| value.is_some()));
        let trace = "SaslAuthenticationException: no route\n\tat a.Token.read(Token.java:7)\n";
        assert_eq!(screened.error(trace), trace);
        assert_eq!(
            screened.error("no driver for db?password = resolved"),
            format!("no driver for db?password ={HIDDEN}\n")
        );
    }
}
