//! The parser of Prometheus' text format.

use std::collections::BTreeMap;

use super::PREFIX;

/// The identity of a series on one node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    pub(super) name: String,
    pub(super) labels: Vec<(String, String)>,
}

impl Key {
    pub(super) fn label(&self, name: &str) -> Option<&str> {
        self.labels.iter().find(|(label, _)| label == name).map(|(_, value)| value.as_str())
    }

    /// Prometheus' conventions reserve these suffixes for counters and histograms.
    pub(super) fn is_cumulative(&self) -> bool {
        ["_total", "_bucket", "_sum", "_count"].iter().any(|suffix| self.name.ends_with(suffix))
    }
}

/// The values of one scrape.
pub(super) type Page = BTreeMap<Key, f64>;

/// The error is the first invalid line.
pub(super) fn parse(text: &str) -> Result<Page, &str> {
    let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| series(line).ok_or(line)).collect()
}

fn series(line: &str) -> Option<(Key, f64)> {
    let (name, mut rest) = line.split_at(line.find(['{', ' '])?);
    let mut labels = Vec::new();
    if let Some(mut list) = rest.strip_prefix('{') {
        while !list.starts_with('}') {
            let (label, quoted) = list.split_once("=\"")?;
            let (value, after) = unquote(quoted)?;
            labels.push((label.to_owned(), value));
            list = after.trim_start_matches(',');
        }
        rest = list.strip_prefix('}')?;
    }
    let name = name.strip_prefix(PREFIX).unwrap_or(name).to_owned();
    Some((Key { name, labels }, rest.split_whitespace().next()?.parse().ok()?))
}

/// A label's value, and the text after its closing quote.
fn unquote(text: &str) -> Option<(String, &str)> {
    let (mut value, mut characters) = (String::new(), text.chars());
    loop {
        match characters.next()? {
            '"' => return Some((value, characters.as_str())),
            '\\' => value.push(characters.next().map(|escaped| if escaped == 'n' { '\n' } else { escaped })?),
            plain => value.push(plain),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{parse, series};

    #[test]
    fn label_values_may_contain_the_syntax() {
        let (key, value) = series(r#"thalweg_a{id="x\"} 1,\\\né",le="+Inf"} 2.5e1"#).expect("a valid line");
        assert_eq!((key.name.as_str(), value), ("a", 25.0));
        assert_eq!((key.label("id"), key.label("le")), (Some("x\"} 1,\\\né"), Some("+Inf")));
    }

    #[test]
    fn invalid_lines_are_errors() {
        for line in ["a", "a b", "a{", "a{b=\"c", "a{b=\"c\\", "a{b=\"c\"", "a{b=\"c\"}"] {
            assert_eq!(parse(&format!("# HELP a\nb{{}} 1\n{line}\n")), Err(line));
        }
    }
}
