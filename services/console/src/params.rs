//! Addresses, and the parameters of a query or a form. Addresses are relative to the console's base.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::str::FromStr;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::limits::LIST_ITEMS_MAX;
use crate::problem::{Problem, Result};

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');
/// No form has this many.
const PARAMS_MAX: usize = 100;

pub(crate) fn escaped(text: &str) -> impl std::fmt::Display {
    utf8_percent_encode(text, ESCAPED)
}

/// `section/name`. Browsers drop the segments `.` and `..` however they are escaped, and groups can have those names,
/// so they get a `~` before them. So do the empty name, and names that begin with one.
pub(crate) fn path(section: &str, name: &str) -> String {
    let guard = if matches!(name, "" | "." | "..") || name.starts_with('~') { "~" } else { "" };
    format!("{section}/{guard}{}", escaped(name))
}

/// The inverse of [`path`], for one segment.
pub(crate) fn name(segment: &str) -> String {
    let name = percent_decode_str(segment).decode_utf8_lossy();
    name.strip_prefix('~').unwrap_or(&name).to_owned()
}

/// A path with a query. Empty values are left out.
pub(crate) fn address(path: &str, pairs: &[(&str, &str)]) -> String {
    Params::default().with(pairs).at(path)
}

#[derive(Clone, Default, Debug)]
pub(crate) struct Params(Vec<Param>);

#[derive(Clone, Debug)]
struct Param {
    name: String,
    value: String,
    was_read: Cell<bool>,
}

impl Param {
    fn new(name: impl Into<String>, value: impl Into<String>) -> Self {
        Self { name: name.into(), value: value.into(), was_read: Cell::new(false) }
    }
}

impl Params {
    /// Browsers send every line end of a form as CR LF.
    pub(crate) fn parse(encoded: &[u8]) -> Self {
        let pairs = form_urlencoded::parse(encoded).take(PARAMS_MAX);
        Self(pairs.map(|(name, value)| Param::new(name, value.replace("\r\n", "\n"))).collect())
    }

    /// The size of the values in a page, where an escape such as `&#34;` has five bytes.
    pub(crate) fn html_size_bytes(&self) -> usize {
        let bytes = self.0.iter().flat_map(|param| param.value.bytes());
        bytes.map(|byte| if matches!(byte, b'"' | b'\'' | b'&' | b'<' | b'>') { 5 } else { 1 }).sum()
    }

    /// As it was sent.
    pub(crate) fn raw(&self, name: &str) -> Option<&str> {
        let param = self.0.iter().find(|param| param.name == name)?;
        param.was_read.set(true);
        Some(&param.value)
    }

    pub(crate) fn was_read(&self, name: &str) -> bool {
        self.0.iter().any(|param| param.name == name && param.was_read.get())
    }

    /// Without spaces around it. An empty one counts as absent.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.raw(name).map(str::trim).filter(|value| !value.is_empty())
    }

    pub(crate) fn required(&self, name: &str) -> Result<&str> {
        self.get(name).ok_or_else(|| Problem::invalid(format!("The {} is missing.", name.replace('-', " "))))
    }

    pub(crate) fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>> {
        let invalid = |text| Problem::invalid(format!("`{text}` is no valid number for {}.", name.replace('-', " ")));
        self.get(name).map(|text| text.parse().map_err(|_| invalid(text))).transpose()
    }

    /// For a position in a log, which ends at the present.
    pub(crate) fn past_time_ms(&self, name: &str, now_ms: i64) -> Result<i64> {
        let unix_ms = self.time_ms(name, now_ms)?;
        if unix_ms > now_ms {
            return Err(Problem::invalid(format!("{} UTC lies in the future.", crate::ui::format::time(unix_ms))));
        }
        Ok(unix_ms)
    }

    /// A time such as `-15m` counts from `now_ms`.
    pub(crate) fn time_ms(&self, name: &str, now_ms: i64) -> Result<i64> {
        let text = self.get(name).unwrap_or_default();
        thalweg_text::time::parse(text, now_ms).ok_or_else(|| {
            Problem::invalid(if text.is_empty() {
                "The time is missing.".to_owned()
            } else {
                format!("`{text}` is no time.")
            })
            .hint("Write `2026-11-20 07:00` for UTC, `2026-11-20T07:00+01:00`, Unix time, or `15m` for 15 minutes ago.")
        })
    }

    /// The lines `KEY=VALUE` of a text area.
    pub(crate) fn pairs(&self, name: &str) -> Result<Vec<(&str, &str)>> {
        let lines = self.raw(name).unwrap_or_default().lines().filter(|line| !line.trim().is_empty());
        let pairs = limited(name, lines)?.into_iter().map(|line| {
            let pair = line.split_once('=').map(|(key, value)| (key.trim(), value.trim()));
            pair.filter(|(key, _)| !key.is_empty())
                .ok_or_else(|| Problem::invalid(format!("`{line}` is not KEY=VALUE.")))
        });
        pairs.collect()
    }

    /// The items between commas and spaces.
    pub(crate) fn list(&self, name: &str) -> Result<Vec<&str>> {
        let items = self.raw(name).unwrap_or_default().split(|it: char| it == ',' || it.is_whitespace());
        limited(name, items.filter(|item| !item.is_empty()))
    }

    pub(crate) fn partitions(&self, name: &str) -> Result<BTreeSet<i32>> {
        let index = |text: &str| text.parse().ok().filter(|index| *index >= 0);
        let invalid =
            |text| Problem::invalid(format!("`{text}` is no partition.")).hint("Write a list such as `0, 2`.");
        self.list(name)?.into_iter().map(|text| index(text).ok_or_else(|| invalid(text))).collect()
    }

    /// Topics as commands take them: `TOPIC` or `TOPIC:0,2`. A number continues the list of partitions before it.
    pub(crate) fn scopes(&self, name: &str) -> Result<Vec<String>> {
        let mut scopes = Vec::<String>::new();
        for item in self.list(name)? {
            match scopes.last_mut() {
                Some(last) if last.contains(':') && item.parse::<u32>().is_ok() => *last += &format!(",{item}"),
                _ => scopes.push(item.to_owned()),
            }
        }
        Ok(scopes)
    }

    /// With these values replaced.
    #[must_use]
    pub(crate) fn with(&self, changes: &[(&str, &str)]) -> Self {
        let kept = self.0.iter().filter(|param| changes.iter().all(|(changed, _)| *changed != param.name)).cloned();
        Self(kept.chain(changes.iter().map(|(name, value)| Param::new(*name, *value))).collect())
    }

    /// Those that are not empty.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().filter(|param| !param.value.is_empty()).map(|param| (param.name.as_str(), param.value.as_str()))
    }

    pub(crate) fn at(&self, path: &str) -> String {
        let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(self.iter()).finish();
        let path = if path.is_empty() { "./" } else { path };
        if query.is_empty() { path.to_owned() } else { format!("{path}?{query}") }
    }
}

/// The items of the field `name`. Each takes many times its two bytes on its way to a page.
fn limited<'a>(name: &str, items: impl Iterator<Item = &'a str>) -> Result<Vec<&'a str>> {
    let items: Vec<_> = items.take(LIST_ITEMS_MAX + 1).collect();
    if items.len() > LIST_ITEMS_MAX {
        return Err(Problem::invalid(format!("The form has more than {LIST_ITEMS_MAX} {name}.")));
    }
    Ok(items)
}

#[cfg(test)]
mod tests {
    use super::{Params, name, path};

    #[test]
    fn commas_and_spaces_both_divide_a_list() {
        let form = |text| Params::default().with(&[("list", text)]);
        for text in ["1 2", "1,2", " 2 ,, 1 "] {
            assert_eq!(form(text).partitions("list").ok(), Some([1, 2].into()), "{text}");
        }
        assert!(["1;2", "-1", "1-3"].iter().all(|text| form(text).partitions("list").is_err()));
        assert_eq!(form("a:0, 2 b,c:1").scopes("list").unwrap_or_default(), ["a:0,2", "b", "c:1"]);
    }

    #[test]
    fn every_name_is_one_segment_that_a_browser_keeps() {
        for original in ["", ".", "..", "~", "~.", "a/b?c#d", "%2e", " ä\n", "a.b"] {
            let path = path("groups", original);
            let segment = path.strip_prefix("groups/").expect("the section");
            assert!(!matches!(segment, "" | "." | "..") && !segment.contains(['/', '?', '#', ' ']), "{path}");
            assert_eq!(name(segment), original);
        }
    }
}
