//! The properties of `-X`, checked against `properties.txt`.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::Duration;

use crate::failure::Failure;
use crate::near::suggestion;

const TABLE: &str = include_str!("properties.txt");

/// Valid values in one spelling, under the first name of their property.
#[derive(Default)]
pub struct Overrides(BTreeMap<&'static str, String>);

/// One name of a property.
struct Row {
    name: &'static str,
    first_name: &'static str,
    rule: &'static str,
}

impl Overrides {
    pub fn parse(pairs: &[(String, String)]) -> Result<Self, Failure> {
        let parse = |(key, value): &(String, String)| {
            // librdkafka accepts its topic properties with this prefix too.
            let row = find(key).or_else(|| find(key.strip_prefix("topic.")?)).ok_or_else(|| unknown(key))?;
            let invalid =
                || Failure::usage(format!("`{key}={value}` is no setting of the client: expected {}", row.rule));
            Ok((row.first_name, row.rule.split(" or ").find_map(|rule| normalize(rule, value)).ok_or_else(invalid)?))
        };
        pairs.iter().map(parse).collect::<Result<_, _>>().map(Self)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(key, value)| (*key, value.as_str()))
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        assert!(find(name).is_some_and(|row| row.first_name == name), "{name} is no first name in properties.txt");
        self.0.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    pub(super) fn value<T: FromStr>(&self, name: &str) -> Option<T> {
        self.get(name)?.parse().ok()
    }

    pub(super) fn millis(&self, name: &str) -> Option<Duration> {
        self.value::<i64>(name).map(|ms| Duration::from_millis(ms.try_into().unwrap_or(0)))
    }
}

fn rows() -> impl Iterator<Item = Row> {
    let lines = TABLE.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split_once(": "));
    lines.flat_map(|(names, rule)| {
        let first_name = names.split(", ").next().unwrap_or(names);
        names.split(", ").map(move |name| Row { name, first_name, rule })
    })
}

fn find(name: &str) -> Option<Row> {
    rows().find(|row| row.name == name)
}

/// The value in its usual spelling, if the rule allows it.
fn normalize(rule: &str, value: &str) -> Option<String> {
    if let Some((min, max)) = rule.split_once("..") {
        let number = match value.trim().to_ascii_lowercase().strip_prefix("0x") {
            Some(digits) => u32::from_str_radix(digits, 16).ok()?.into(),
            None => value.trim().parse::<f64>().ok()?.trunc(),
        };
        return (min.parse().ok()?..=max.parse().ok()?).contains(&number).then(|| number.to_string());
    }
    match (rule, value.trim().to_ascii_lowercase().as_str()) {
        ("text", _) => Some(value.trim_start().to_owned()),
        ("true", "t" | "1") | ("false", "f" | "0") => Some(rule.to_owned()),
        (_, word) => (word == rule).then(|| rule.to_owned()),
    }
}

/// The message leaves out the value, which may be a password.
fn unknown(key: &str) -> Failure {
    let failure = Failure::usage(format!("`{key}` is no setting of the client"));
    failure.hint(
        suggestion(key, rows().map(|row| row.name))
            .unwrap_or_else(|| "docs/cli/commands.md lists the properties of -X".to_owned()),
    )
}
