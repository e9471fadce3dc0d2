//! The parser of the nodes' metrics, which come in Prometheus' text format.

use std::borrow::Cow;

/// The start of every metric's name.
pub const PREFIX: &str = "thalweg_";

/// One line of a scrape.
#[derive(Debug, PartialEq)]
pub struct Series<'a> {
    /// Without [`PREFIX`].
    pub name: &'a str,
    pub labels: Vec<(&'a str, Cow<'a, str>)>,
    pub value: f64,
}

impl Series<'_> {
    /// Empty if the series lacks it.
    pub fn label(&self, name: &str) -> &str {
        self.labels.iter().find(|(label, _)| *label == name).map_or("", |(_, value)| value)
    }
}

/// An error is an invalid line.
pub fn parse(text: &str) -> impl Iterator<Item = Result<Series<'_>, &str>> {
    text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).map(|line| series(line).ok_or(line))
}

fn series(line: &str) -> Option<Series<'_>> {
    let (name, mut rest) = line.split_at(line.find(['{', ' '])?);
    let mut labels = Vec::new();
    if let Some(mut list) = rest.strip_prefix('{') {
        while !list.starts_with('}') {
            let (label, quoted) = list.split_once('=')?;
            let (value, after) = unquote(quoted.strip_prefix('"')?)?;
            labels.push((label, value));
            list = after.trim_start_matches(',');
        }
        rest = list.strip_prefix('}')?;
    }
    let value = rest.split_whitespace().next()?.parse().ok()?;
    Some(Series { name: name.strip_prefix(PREFIX).unwrap_or(name), labels, value })
}

/// A label's value, and the text after its closing quote.
fn unquote(text: &str) -> Option<(Cow<'_, str>, &str)> {
    let (plain, after) = text.split_once('"')?;
    if !plain.contains('\\') {
        return Some((plain.into(), after));
    }
    let (mut value, mut characters) = (String::new(), text.chars());
    loop {
        match characters.next()? {
            '"' => return Some((value.into(), characters.as_str())),
            '\\' => value.push(characters.next().map(|escaped| if escaped == 'n' { '\n' } else { escaped })?),
            plain => value.push(plain),
        }
    }
}

/// A quantile, interpolated within its bucket as in Prometheus. A bucket is an upper bound and the cumulative count.
pub fn interpolate(mut buckets: Vec<(f64, f64)>, quantile: f64) -> Option<f64> {
    buckets.sort_by(|a, b| a.0.total_cmp(&b.0));
    let rank = buckets.last().filter(|(_, all)| *all > 0.0)?.1 * quantile;
    let (mut lower, mut below) = (0.0, 0.0);
    for (upper, count) in buckets.into_iter().filter(|(upper, _)| upper.is_finite()) {
        if count >= rank {
            return Some(lower + (upper - lower) * (rank - below) / (count - below));
        }
        (lower, below) = (upper, count);
    }
    Some(lower)
}

#[cfg(test)]
mod tests {
    use super::{interpolate, parse, series};

    #[test]
    fn label_values_may_contain_the_syntax() {
        let series = series(r#"thalweg_a{id="x\"} 1,\\\né",le="+Inf"} 2.5e1"#).expect("a valid line");
        assert_eq!((series.name, series.value), ("a", 25.0));
        assert_eq!((series.label("id"), series.label("le")), ("x\"} 1,\\\né", "+Inf"));
    }

    #[test]
    fn invalid_lines_are_errors() {
        for line in ["a", "a b", "a{", "a{b=\"c", "a{b=\"c\\", "a{b=\"c\"", "a{b=\"c\"}"] {
            assert_eq!(parse(&format!("# HELP a\nb{{}} 1\n{line}\n")).find_map(Result::err), Some(line));
        }
    }

    #[test]
    fn quantiles_interpolate_and_stop_at_the_last_finite_bound() {
        let buckets = vec![(f64::INFINITY, 100.0), (10.0, 80.0), (2.0, 40.0)];
        for (quantile, expected) in [(0.25, 1.25), (0.5, 4.0), (0.99, 10.0)] {
            assert_eq!(interpolate(buckets.clone(), quantile), Some(expected));
        }
        assert_eq!(interpolate(vec![(1.0, 0.0), (f64::INFINITY, 0.0)], 0.5), None);
    }
}
