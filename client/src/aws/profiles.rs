//! The format of AWS's files `credentials` and `config`. Sans-IO.

use std::collections::BTreeMap;

use thalweg_protocol::unicode::{self, TextError, has_undecodable};

/// Values by their keys in lower case. A nested key follows its parent and a dot, as in `s3.endpoint_url`.
pub type Profile = BTreeMap<String, String>;

/// The sections that have values. Lines above the first heading form a section without a name.
pub struct Profiles(BTreeMap<String, Profile>);

impl Profiles {
    /// The comments may hold any bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self, TextError> {
        let text = unicode::decode_commented(bytes, |text| {
            let undecodable = unicode::lines(text).find(|(_, line)| has_undecodable(without_comment(line)));
            undecodable.map(|(number, _)| number)
        })?;
        Ok(Self::parse(&text))
    }

    /// As in AWS's SDKs, repeated sections are merged, and a key's last value counts.
    fn parse(text: &str) -> Self {
        let mut sections = BTreeMap::<String, Profile>::new();
        let mut section = String::new();
        // A key without a value, such as `s3 =`, owns the lines that are indented further.
        let mut parent: Option<(String, usize)> = None;

        for line in text.split(['\n', '\r']) {
            let indent = line.len() - line.trim_start().len();
            let line = without_comment(line).trim();
            if let Some(heading) = line.strip_prefix('[') {
                let words = heading.split(']').next().unwrap_or_default().split_whitespace();
                section = words.collect::<Vec<_>>().join(" ").replace('"', "");
                parent = None;
                continue;
            }

            let Some((key, value)) = line.split_once(['=', ':']) else { continue };
            let mut key = key.trim().to_lowercase();
            let value = value.trim().trim_matches(['"', '\'']);
            match &parent {
                Some((name, parent_indent)) if indent > *parent_indent => key = format!("{name}.{key}"),
                _ => parent = value.is_empty().then(|| (key.clone(), indent)),
            }
            if !value.is_empty() {
                sections.entry(section.clone()).or_default().insert(key, value.to_owned());
            }
        }
        Self(sections)
    }

    /// `credentials` has the heading `[NAME]`, and `config` has `[profile NAME]`.
    pub fn named(&self, name: &str) -> Option<&Profile> {
        self.0.get(name).or_else(|| self.0.get(&format!("profile {name}")))
    }

    /// The profile of a file that leaves no choice.
    pub fn only(&self) -> Option<&Profile> {
        if self.0.len() == 1 { self.0.values().next() } else { None }
    }
}

/// A comment begins a line, or follows a space. Elsewhere its sign may be part of a secret.
fn without_comment(line: &str) -> &str {
    for (position, _) in line.match_indices(['#', ';']) {
        let (before, _) = line.split_at(position);
        let begins_value = before.split_once(['=', ':']).is_some_and(|(_, value)| value.trim().is_empty());
        if before.chars().next_back().is_none_or(char::is_whitespace) && !begins_value {
            return before;
        }
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_comments_may_hold_undecodable_bytes() {
        assert!(Profiles::decode(b"# \xfc\n[a] ; \xfc\nkey = b").is_ok_and(|file| file.named("a").is_some()));
        assert_eq!(Profiles::decode(b"# \xfc\n[m\xfcller]\nkey = b").err(), Some(TextError::NotUtf8(2)));
    }

    #[test]
    fn the_default_profile_is_found_as_people_write_it() {
        for text in [
            "[admin]\nkey = other\n[default]\nkey = #a;b=\n[last]\nkey = other",
            "# owner=platform\n[default] ; ours\nkey = #a;b= # rotated in May\n;key = old",
            "[ default ]\r\n\tKEY: #a;b=\r\n",
            "[default]\rkey = \"#a;b=\"\r",
            "[default]\nkey = old\n[default]\nkey=#a;b=",
            "[profile  default]\nkey = #a;b=\ns3 =\n  key = nested",
            "[default]\ns3 =\n  size = 1\nkey = #a;b=",
        ] {
            let mut profile = Profiles::parse(text).named("default").cloned().unwrap_or_default();
            profile.retain(|key, _| !key.starts_with("s3."));
            assert_eq!(profile, Profile::from([("key".to_owned(), "#a;b=".to_owned())]), "{text}");
        }
    }
}
