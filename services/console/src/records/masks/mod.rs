//! Hides the fields of a record that an operator has named, or all but those.
//!
//! **Invariant:** text that names a masked field is shown only if it was taken apart and masked.

mod disguises;

use std::borrow::Cow;
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use thalweg_messages::link::set_aside;
use thalweg_messages::table::{KEY_FIELD, TableMode};
use thalweg_model::config::Config;
use thalweg_model::metadata::ClusterImage;
use thalweg_schema::OPAQUE_MEMBER;
use thalweg_schema::json::{Json, Members};
use thalweg_schema::limits::PAYLOAD_DEPTH_MAX;

use self::disguises::{decodings, has_words, unescaped};
use crate::limits::DECODED_BYTES_MAX;
use crate::settings::ConsoleSettings;
use crate::visit::Visit;

pub(super) const MASK: &str = "••••";
/// A document in a string counts as this many levels, because its text is read once more.
const LEVELS_PER_STRING: usize = 25;
/// The layers of escapes that are searched for a name. Text with more is hidden.
const ESCAPE_LAYERS_MAX: usize = 8;
/// The layers of base64 and hexadecimal that are searched for a name.
const ENCODING_LAYERS: usize = 2;
/// Random bytes would often spell a shorter name.
const ENCODED_LETTERS_MIN: usize = 3;
/// The ends of the members that can name the field of their object, as in `{"name": "card", "value": …}`.
const NAMING_MEMBERS: [&str; 6] = ["name", "key", "field", "column", "attribute", "path"];

/// The names are as [`letters`] spells them.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Masks {
    hidden: Vec<String>,
    /// `None` if all other fields are shown.
    allowed: Option<Vec<String>>,
}

/// `card_number`, `cardNumber` and `Card-Number` are one name.
fn letters(name: &str) -> String {
    name.chars().filter(|character| character.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

/// Whether the console hides one of these fields in the topic's records. `None` stands for all fields.
pub fn masks_any(config: &Config, image: &ClusterImage, topic: &str, fields: Option<&BTreeSet<String>>) -> bool {
    let masks = Masks::of_topic(config, image, topic);

    // Such a table's row is the member `after` of a change event, which no list names.
    let is_upsert = image.tables.named.get(topic).is_some_and(|table| table.mode == TableMode::Upsert);
    if is_upsert && masks.is_named_in("after") {
        return true;
    }
    fields.map_or(!masks.is_empty(), |fields| {
        !masks.is_empty() && fields.iter().any(|field| masks.hides(if field == KEY_FIELD { "key" } else { field }))
    })
}

/// The name counts besides the setting, because a mirror or a former queue has letters but lacks the setting.
pub(crate) fn may_hold_dead_letters(config: &Config, image: &ClusterImage, topic: &str) -> bool {
    let prefix = config.share.dead_letter_queue_prefix.as_str();
    if !prefix.is_empty() && topic.contains(prefix) {
        return true;
    }
    let names = set_aside::originals(topic).map(|original| original.stem).chain([topic]);
    names.filter_map(|name| image.topic(name)).any(|known| config.topic_config(&known.configs).takes_dead_letters)
}

impl Masks {
    pub(super) fn of(visit: &Visit, topic: &str) -> Self {
        Self::of_topic(&visit.console.broker.host().config(), &visit.image(), topic)
    }

    /// A dead letter can be a copy of any topic's record, so its queue has the masks of all topics.
    fn of_topic(config: &Config, image: &ClusterImage, topic: &str) -> Self {
        let settings = config.service::<ConsoleSettings>();
        if may_hold_dead_letters(config, image, topic) {
            return Self::new(&settings.fields_masked_anywhere(), settings.fields_allowed_everywhere().as_deref());
        }
        Self::new(&settings.masked_fields(topic), settings.allowed_fields(topic).as_deref())
    }

    pub(super) fn new<S: AsRef<str>>(hidden: &[S], allowed: Option<&[S]>) -> Self {
        // A path hides its last name everywhere.
        let hidden = hidden.iter().map(S::as_ref).flat_map(|path| [path, path.rsplit('.').next().unwrap_or(path)]);
        let mut hidden: Vec<_> = hidden.map(letters).collect();
        hidden.dedup();
        let allowed = allowed.map(|paths| {
            let names = paths.iter().map(S::as_ref).flat_map(|path| path.split('.').chain([path]));
            names.map(letters).collect()
        });
        Self { hidden, allowed }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.hidden.is_empty() && self.allowed.is_none()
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
        self.allowed.as_ref().is_none_or(|allowed| allowed.contains(&letters(name)))
    }

    fn hides(&self, member: &str) -> bool {
        member == OPAQUE_MEMBER || !self.is_allowed(member) || self.is_named_in(member)
    }

    /// A name can stand in a list of names, or in the wrapper of an Avro union.
    fn is_named_by(&self, json: &Json) -> bool {
        let candidates = json.as_array().into_iter().flatten().chain(json.get("string")).chain([json]);
        candidates.filter_map(Json::as_str).any(|text| self.is_named_in(text))
    }

    /// `is_allowed` is for scalars that are in no field.
    fn value(&self, json: &mut Json, is_allowed: bool, depth: usize) {
        match json {
            _ if depth > PAYLOAD_DEPTH_MAX => *json = MASK.into(),
            Json::Object(members) => self.object(members, depth),
            Json::Array(items) => {
                // A map or a condition can be written as a list.
                let is_name =
                    |item: &Json| item.as_str().is_some_and(|text| !has_content(text) && self.is_named_in(text));
                let first_name = items.iter().position(is_name).unwrap_or(items.len());
                items.iter_mut().skip(first_name + 1).for_each(|item| *item = MASK.into());
                items.iter_mut().for_each(|item| self.value(item, is_allowed, depth + 1));
            }
            Json::String(text) => self.string(text, is_allowed, depth),
            _ if is_allowed => {}
            _ => *json = MASK.into(),
        }
    }

    fn object(&self, members: &mut Members, depth: usize) {
        let names_field = |name: &str, member: &Json| can_name_field(name) && self.is_named_by(member);
        let is_masked_field = members.iter().any(|(name, member)| names_field(name, member));

        let count = members.len();
        members.retain(|name, _| !(has_content(name) && self.hides(name)));
        if members.len() < count {
            members.insert(MASK.to_owned(), MASK.into());
        }
        for (name, member) in members {
            if (is_masked_field && !names_field(name, member)) || self.hides(name) {
                *member = MASK.into();
            } else {
                self.value(member, true, depth + 1);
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
        let has_unknown_fields = self.allowed.is_some() && text.contains("\":");
        has_unknown_fields
            || (self.is_named_in(text) && !self.is_just_a_name(text))
            || self.is_encoded_in(text, ENCODING_LAYERS)
    }

    fn is_encoded_in(&self, text: &str, layers: usize) -> bool {
        let names_field = |inner: String| {
            let spelt = inner.to_lowercase().replace(['_', '-', '.', ' '], "");
            let is_spelt = |name: &String| {
                spelt.contains(name.as_str())
                    && (name.len() >= ENCODED_LETTERS_MIN || spelt.contains(&format!("\"{name}\"")))
            };
            self.hidden.iter().any(is_spelt) || self.is_encoded_in(&inner, layers - 1)
        };
        layers > 0 && !self.hidden.is_empty() && decodings(&text.replace(['\r', '\n'], "")).any(names_field)
    }

    /// Also under the escapes of JSON and of URLs.
    fn is_named_in(&self, text: &str) -> bool {
        if self.hidden.is_empty() {
            return false;
        }
        let mut text = Cow::from(text);
        for _ in 0..ESCAPE_LAYERS_MAX {
            if self.is_spelt_in(&text) {
                return true;
            }
            match unescaped(&text) {
                Some(inner) => text = inner.into(),
                None => return false,
            }
        }
        true
    }

    fn is_spelt_in(&self, text: &str) -> bool {
        let is_binary = |character: char| {
            character == char::REPLACEMENT_CHARACTER || (character.is_control() && !character.is_whitespace())
        };
        let spelt = letters(text);
        let mut present = self.hidden.iter().filter(|name| spelt.contains(name.as_str()));
        // In a binary format, a length beside a name can look like a letter.
        present.any(|name| text.contains(is_binary) || has_words(text, name))
    }
}

fn can_name_field(member: &str) -> bool {
    let member = letters(member);
    member == "k" || NAMING_MEMBERS.iter().any(|end| member.trim_end_matches('s').ends_with(end))
}

/// Whether the name of a member or header can have a field's value in it, as the key of a map does.
fn has_content(name: &str) -> bool {
    name.contains(['=', ':', '"', '{', '%', '\\']) || name.bytes().filter(u8::is_ascii_digit).count() > 2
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
        let masks = Masks::new(&["card", "user.e_mail"], None);
        for text in [
            r#"{"card": 4111, "amou"#,
            r#"{"card": 4111, "amount": NaN}"#,
            r#"cannot process {"CARD": 4111}"#,
            r#""{\"card\": 4111}""#,
            r#"cut: {"c\u0061rd": 4111"#,
            r"line\ncard: 4111",
            "{'eMail': '4111'}",
            "Struct{card=4111}",
            r#"{"paymentCard": 4111, "cardNumber": 4111}"#,
            r#"[["payment.card", 4111], ["id", 1, "card", "=", 4111], {"k": "card", "v": 4111}]"#,
            r#"[{"columnnames": ["card"], "columnvalues": [4111]}, {"fieldName": {"string": "card"}, "value": 4111}]"#,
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
        for encoded in [
            "eyJjYXJkIjo0MTExfQ==",
            r"/pay/eyJj\nYXJkIjo0MTExfQ",
            "gaRjYXJkzRAP",
            "Z2FSallYSmt6UkFQ",
            "636172643d34313131",
        ] {
            assert_eq!(shown(&masks, &format!(r#"["{encoded}"]"#)), r##"["#"]"##, "{encoded}");
        }
    }

    #[test]
    fn other_text_stays() {
        let text = r#"{"discard":1,"cardinality":"Ricardo, 100%","method":"card","in":"{\"a\":1}","path":"C:\\new"}"#;
        assert_eq!(shown(&Masks::new(&["card"], None), text), text);
    }

    #[test]
    fn a_list_of_allowed_fields_hides_all_others() {
        let masks = Masks::new(&["card"], Some(&["user.id", "in", "card"]));
        assert_eq!(
            shown(&masks, r#"{"id":[1],"sum":2,"user":{"ID":3,"name":"Ann"},"in":"{\"id\":4,\"a\":5}","card":6}"#),
            r##"{"id":[1],"sum":"#","user":{"ID":3,"name":"#"},"in":"{\"id\":4,\"a\":\"#\"}","card":"#"}"##
        );
        assert_eq!(
            shown(&masks, r#"{"passport":{"id":1},"user":{"4111":2},"in":"{\"a\":3"}"#),
            r##"{"passport":"#","user":{"#":"#"},"in":"#"}"##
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
        assert!(!shown(&Masks::new(&["card"], None), &text).contains("4111"));
    }
}
