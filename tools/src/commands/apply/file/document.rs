//! Reads the file as YAML or as JSON.

use std::borrow::Cow;
use std::path::Path;

use serde::de::IgnoredAny;
use thalweg_protocol::unicode::{self, TextError};

use super::node::Node;
use super::{Result, json, yaml};
use crate::commands::schema::file::name_of;
use crate::files;

pub(super) const DEPTH_MAX: usize = 32;
/// With each alias written out.
pub(super) const NODES_MAX: usize = 5_000_000;

pub(super) fn read(path: &Path) -> Result<String> {
    files::read_as(path, decode)
}

fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, TextError> {
    unicode::decode_commented(bytes, |text| if is_json(text) { Some(1) } else { yaml::undecodable_line(text) })
}

/// YAML's parser refuses or misreads some JSON, such as a character that is written as two `\u` escapes.
pub(super) fn parse(path: &Path, text: &str) -> Result<Node> {
    let file = name_of(path);
    let is_named_json = path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("json"));
    if is_named_json && is_braced(text) || is_json(text) { json::parse(&file, text) } else { yaml::parse(&file, text) }
}

fn is_braced(text: &str) -> bool {
    text.trim_start().starts_with('{')
}

/// YAML can begin with a brace too, and stdin has no name.
fn is_json(text: &str) -> bool {
    is_braced(text) && serde_json::from_str::<IgnoredAny>(text).is_ok()
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    fn value_of(bytes: &[u8]) -> Result<String, String> {
        let text = decode(bytes).map_err(|error| error.to_string())?;
        let document = parse(Path::new("f"), &text).map_err(|failure| failure.to_string())?;
        let value = document.fields(&["a"]).and_then(|fields| fields.required("a")?.name());
        value.map_err(|failure| failure.to_string())
    }

    #[test]
    fn a_comment_in_another_encoding_changes_no_name() {
        assert_eq!(value_of(b"# gepr\xfcft\na: Jos\xc3\xa9 # \xe9\n").unwrap(), "Jos\u{e9}");
        assert_eq!(value_of("a: \u{fffd}".as_bytes()).unwrap(), "\u{fffd}");
    }

    #[test]
    fn an_undecodable_key_or_value_is_told_with_its_line() {
        for bytes in [
            &b"# \xfc\n\na: Jos\xe9"[..],
            b"# \xfc\n\n\xe9: b",
            b"a: |\n  b\n  # \xe9\n",
            b"{\n\"x-\": \"\\ud83d\\ude00\",\n\"a\": \"\xe9\"}",
        ] {
            assert_eq!(decode(bytes), Err(TextError::NotUtf8(3)), "{}", bytes.escape_ascii());
        }
    }

    #[test]
    fn json_means_what_it_means_to_other_programs() {
        for (text, expected) in [
            (r#"{"a":"\ud83d\ude00\/"}"#, "\u{1f600}/"),
            ("{\n\t\"a\"\n:\t\"b\u{85} \u{2028} c\"\n}", "b\u{85} \u{2028} c"),
            (r#"{"a":9007199254740993.10}"#, "9007199254740993.10"),
            (r#"{"a":"null"}"#, "null"),
        ] {
            assert_eq!(value_of(text.as_bytes()).unwrap(), expected);
        }
    }

    #[test]
    fn a_mistake_in_json_is_told_with_its_line() {
        for (text, expected) in [
            ("\n{\"a\": [1,\n2],\n\"a\": 3}", "f:4: `a` stands twice"),
            ("{\n\"a\":\n\n[]}", "f:4: expected a single value"),
            ("{\n\"a\": \"\\ud83d\"}", "f:2: "),
            (&format!("{{\"a\":{}{}}}", "[".repeat(9999), "]".repeat(9999)), "f:1: the file has more than"),
        ] {
            let message = value_of(text.as_bytes()).unwrap_err();
            assert!(message.starts_with(expected), "{text:.50}: {message}");
        }
    }

    #[test]
    fn broken_json_is_not_read_as_yaml() {
        let failure = parse(Path::new("f.json"), "{\n\"a\": [1 2]}").err().unwrap();
        assert!(failure.to_string().starts_with("f.json:2: the file is not JSON"), "{failure}");
    }

    #[test]
    fn a_quoted_key_is_no_merge_key() {
        assert_eq!(value_of(b"<<: {a: b}").unwrap(), "b");
        assert!(value_of(b"\"<<\": {a: b}").unwrap_err().contains("unknown key `<<`"));
    }
}
