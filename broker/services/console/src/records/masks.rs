//! Hides the fields of a record that an operator has named, or all but those.
//!
//! **Invariant:** text that names a masked field is shown only if it was taken apart and masked.

use std::borrow::Cow;

use base64::prelude::{BASE64_STANDARD_NO_PAD, Engine as _};
use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};
use thalweg_model::config::ConsoleSettings;
use thalweg_schema::OPAQUE_MEMBER;
use thalweg_schema::json::{Json, Members};
use thalweg_schema::limits::PAYLOAD_DEPTH_MAX;

use crate::limits::DECODED_BYTES_MAX;

pub(super) const MASK: &str = "••••";
/// A document in a string counts as this many levels, because its text is read once more.
const LEVELS_PER_STRING: usize = 25;
/// The layers of escapes that are searched for a name. Text with more is hidden.
const ESCAPE_LAYERS_MAX: usize = 8;
const BASE64_CHARACTERS_MIN: usize = 12;
/// The members that can name the field of their object, as in `{"name": "card", "value": …}`.
const NAMING_MEMBERS: [&str; 6] = ["name", "key", "field", "column", "attribute", "path"];

/// The names are as [`letters`] spells them.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Masks {
    hidden: Vec<String>,
    /// Empty if all other fields are shown.
    allowed: Vec<String>,
}

/// `card_number`, `cardNumber` and `Card-Number` are one name.
fn letters(name: &str) -> String {
    name.chars().filter(|character| character.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

impl Masks {
    pub(super) fn of(settings: &ConsoleSettings, topic: &str) -> Self {
        Self::new(&settings.masked_fields(topic), &settings.allowed_fields(topic))
    }

    pub(super) fn new<S: AsRef<str>>(hidden: &[S], allowed: &[S]) -> Self {
        // A path hides its last name everywhere.
        let hidden = hidden.iter().map(S::as_ref).flat_map(|path| [path, path.rsplit('.').next().unwrap_or(path)]);
        let mut hidden: Vec<_> = hidden.map(letters).collect();
        hidden.dedup();
        Self { hidden, allowed: allowed.iter().map(|name| letters(name.as_ref())).collect() }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.hidden.is_empty() && self.allowed.is_empty()
    }

    /// `name` stands for a value that is in no field.
    pub(super) fn apply(&self, name: &str, json: &mut Json) {
        self.value(json, self.is_allowed(name), 0);
    }

    /// Whether bytes without fields, such as a plain key, may be shown under this name.
    pub(super) fn show_whole(&self, name: &str, bytes: &[u8]) -> bool {
        self.is_allowed(name)
            && bytes.len() <= DECODED_BYTES_MAX
            && !self.may_hold_field(&String::from_utf8_lossy(bytes))
    }

    pub(super) fn header<'a>(&self, name: &'a [u8], value: Option<&'a [u8]>) -> (&'a [u8], Option<Cow<'a, [u8]>>) {
        let masked = Some(MASK.as_bytes().into());
        let readable = String::from_utf8_lossy(name);
        if self.is_named_in(&readable) {
            return (if has_content(&readable) { MASK.as_bytes() } else { name }, masked);
        }
        let Some(value) = value else { return (name, None) };

        match str::from_utf8(value) {
            Ok(text) if text.len() <= DECODED_BYTES_MAX => {
                let mut text = text.to_owned();
                self.string(&mut text, self.is_allowed(&readable), 0);
                (name, Some(text.into_bytes().into()))
            }
            _ if self.show_whole(&readable, value) => (name, Some(value.into())),
            _ => (name, masked),
        }
    }

    fn is_allowed(&self, name: &str) -> bool {
        self.allowed.is_empty() || self.allowed.contains(&letters(name))
    }

    /// `is_allowed` is that of the nearest field around it.
    fn value(&self, json: &mut Json, is_allowed: bool, depth: usize) {
        match json {
            _ if depth > PAYLOAD_DEPTH_MAX => *json = MASK.into(),
            Json::Object(members) => self.object(members, depth),
            Json::Array(items) => {
                // A map can be written as pairs.
                if let [Json::String(name), value] = items.as_mut_slice()
                    && self.is_just_a_name(name)
                {
                    *value = MASK.into();
                }
                items.iter_mut().for_each(|item| self.value(item, is_allowed, depth + 1));
            }
            Json::String(text) => self.string(text, is_allowed, depth),
            _ if is_allowed => {}
            _ => *json = MASK.into(),
        }
    }

    fn object(&self, members: &mut Members, depth: usize) {
        let is_naming = |name: &str| NAMING_MEMBERS.iter().any(|naming| naming.eq_ignore_ascii_case(name));
        let is_masked_field = members
            .iter()
            .any(|(name, member)| is_naming(name) && member.as_str().is_some_and(|field| self.is_named_in(field)));

        let count = members.len();
        members.retain(|name, _| !(has_content(name) && self.is_named_in(name)));
        if members.len() < count {
            members.insert(MASK.to_owned(), MASK.into());
        }
        for (name, member) in members {
            if (is_masked_field && !is_naming(name)) || name == OPAQUE_MEMBER || self.is_named_in(name) {
                *member = MASK.into();
            } else {
                self.value(member, self.is_allowed(name), depth + 1);
            }
        }
    }

    /// Change streams and envelopes carry documents in strings.
    fn string(&self, text: &mut String, is_allowed: bool, depth: usize) {
        if text.trim_start().starts_with(['{', '[', '"'])
            && let Ok(mut inner) = text.parse::<Json>()
        {
            self.value(&mut inner, is_allowed, depth + LEVELS_PER_STRING);
            *text = inner.to_string();
        } else if !is_allowed || self.may_hold_field(text) {
            MASK.clone_into(text);
        }
    }

    fn is_just_a_name(&self, text: &str) -> bool {
        self.hidden.contains(&letters(text))
    }

    fn may_hold_field(&self, text: &str) -> bool {
        let is_in_base64 = |word: &str| {
            word.len() >= BASE64_CHARACTERS_MIN && from_base64(word).is_some_and(|inner| self.is_named_in(&inner))
        };
        let mut words = text.split(|character: char| !character.is_ascii_alphanumeric() && !"+/-_".contains(character));
        (self.is_named_in(text) && !self.is_just_a_name(text)) || words.any(is_in_base64)
    }

    /// Also under the escapes of JSON and of URLs.
    fn is_named_in(&self, text: &str) -> bool {
        if self.hidden.is_empty() {
            return false;
        }
        let mut text = Cow::from(text);
        for _ in 0..ESCAPE_LAYERS_MAX {
            if self.has_words(&text) {
                return true;
            }
            match unescaped(&text) {
                Some(inner) => text = inner.into(),
                None => return false,
            }
        }
        true
    }

    /// Whether a run of whole words spells a name: `card` is in `payment.card`, and not in `discard`.
    fn has_words(&self, text: &str) -> bool {
        let is_binary = |character: char| {
            character == char::REPLACEMENT_CHARACTER || (character.is_control() && !character.is_whitespace())
        };
        let spelt = letters(text);
        let mut present = self.hidden.iter().filter(|name| spelt.contains(name.as_str()));
        // In a binary format, a length beside a name can look like a letter.
        present.any(|name| text.contains(is_binary) || word_starts(text).any(|rest| begins_with_words(rest, name)))
    }
}

/// The text from each character that can begin a word.
fn word_starts(text: &str) -> impl Iterator<Item = &str> {
    let before = std::iter::once(' ').chain(text.chars());
    let starts = text
        .char_indices()
        .zip(before)
        .filter(|((_, first), before)| first.is_alphanumeric() && !before.is_ascii_alphabetic());
    starts.map(|((start, _), _)| text.split_at(start).1)
}

fn begins_with_words(text: &str, name: &str) -> bool {
    let mut rest = text.chars().flat_map(char::to_lowercase);
    name.chars().all(|letter| rest.find(|character| character.is_alphanumeric()) == Some(letter))
        && !rest.next().is_some_and(|after| after.is_ascii_alphabetic())
}

/// Whether the name of a member or header can have a field's value in it, as the key of a map does.
fn has_content(name: &str) -> bool {
    name.contains(['=', ':', '"', '{', '%', '\\']) || name.bytes().filter(u8::is_ascii_digit).count() > 2
}

/// Takes one layer of escapes off. `None` if it has none.
fn unescaped(text: &str) -> Option<String> {
    if !text.contains(['\\', '%']) {
        return None;
    }
    let decoded = percent_decode_str(text).decode_utf8_lossy();
    let mut pieces = decoded.split('\\');
    let mut plain = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let digits = piece.strip_prefix('u').and_then(|rest| rest.split_at_checked(4));
        let digits = digits.or_else(|| piece.strip_prefix('x')?.split_at_checked(2));
        match digits.and_then(|(digits, rest)| Some((char::from_u32(u32::from_str_radix(digits, 16).ok()?)?, rest))) {
            Some((character, rest)) => plain.extend(std::iter::once(character).chain(rest.chars())),
            None => plain.extend([" ", piece.strip_prefix(['n', 'r', 't', 'b', 'f']).unwrap_or(piece)]),
        }
    }
    (plain != text).then_some(plain)
}

/// `None` unless it decodes to text. It may be cut off, and have either alphabet.
fn from_base64(word: &str) -> Option<String> {
    let whole_groups = word.get(..word.len() / 4 * 4)?.replace('-', "+").replace('_', "/");
    let bytes = BASE64_STANDARD_NO_PAD.decode(whole_groups).ok()?;
    let text = bytes.utf8_chunks().next()?.valid();
    (bytes.len() - text.len() < char::MAX.len_utf8()).then(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn shown(masks: &Masks, text: &str) -> String {
        let mut json = text.parse().unwrap();
        masks.apply("value", &mut json);
        json.to_string().replace(MASK, "#")
    }

    #[test]
    fn text_that_names_a_masked_field_is_hidden() {
        let masks = Masks::new(&["card", "user.e_mail"], &[]);
        for text in [
            r#"{"card": 4111, "amou"#,
            r#"{"card": 4111, "amount": NaN}"#,
            r#"cannot process {"CARD": 4111}"#,
            r#""{\"card\": 4111}""#,
            r#"cut: {"c\u0061rd": 4111"#,
            r"line\ncard: 4111",
            "{'eMail': '4111'}",
            "Struct{card=4111}",
            "<card>4111</card>",
            "q=%7B%22card%22%3A4111",
            "\u{1}dcardd4111",
            r#"{"payment_card": 4111, "card.number": 4111, "card=4111": 1}"#,
            r#"[{"name": "card", "value": 4111}, ["card", 4111], {"@bytes": "4111"}]"#,
        ] {
            assert!(!shown(&masks, &Json::object([("body", text.into())]).to_string()).contains("4111"), "{text}");
            let (_, header) = masks.header(b"origin", Some(text.as_bytes()));
            assert!(!String::from_utf8_lossy(&header.unwrap()).contains("4111"), "{text}");
            assert!(!masks.show_whole("key", text.as_bytes()), "{text}");
        }
        assert_eq!(shown(&masks, r#"{"raw":"eyJjYXJkIjo0MTExfQ=="}"#), r##"{"raw":"#"}"##);
    }

    #[test]
    fn other_text_stays() {
        let text = r#"{"discard":1,"cardinality":"Ricardo, 100%","method":"card","in":"{\"a\":1}","path":"C:\\new"}"#;
        assert_eq!(shown(&Masks::new(&["card"], &[]), text), text);
    }

    #[test]
    fn a_list_of_allowed_fields_hides_all_others() {
        let masks = Masks::new(&["card"], &["id", "user", "card"]);
        assert_eq!(
            shown(&masks, r#"{"id":[1],"sum":2,"user":{"ID":3,"name":"Ann"},"in":"{\"id\":4,\"a\":5}","card":6}"#),
            r##"{"id":[1],"sum":"#","user":{"ID":3,"name":"#"},"in":"{\"id\":4,\"a\":\"#\"}","card":"#"}"##
        );
        assert_eq!(masks.header(b"trace", Some(b"1")).1.as_deref(), Some(MASK.as_bytes()));
        assert!(!masks.show_whole("key", b"order-1"));
    }

    #[test]
    fn the_depth_counts_across_strings() {
        let mut text = r#"{"deep":4111}"#.to_owned();
        for _ in 0..50 {
            let escaped = text.replace('\\', "\\u005c").replace('"', "\\u0022");
            text = format!("{}\"{escaped}\"{}", "[".repeat(150), "]".repeat(150));
        }
        assert!(!shown(&Masks::new(&["card"], &[]), &text).contains("4111"));
    }
}
