//! Keeps masked fields out of a connector's errors. A message can quote a record in any form, even a bare value, so no
//! mask could find the fields in it.

use std::collections::BTreeMap;

use crate::settings::ConsoleSettings;

/// Whether a connector with these settings may handle records of a topic that has masks.
pub(super) fn may_quote_masked_fields(
    console: &ConsoleSettings,
    is_sink: bool,
    settings: &BTreeMap<String, Option<String>>,
    may_hold_dead_letters: impl Fn(&str) -> bool,
) -> bool {
    if console.masks.is_empty() && console.allowed.is_empty() {
        return false;
    }
    let is_masked = |topic: &str| {
        may_hold_dead_letters(topic)
            || !console.masked_fields(topic).is_empty()
            || console.allowed_fields(topic).is_some()
    };
    match listed_topics(settings) {
        Some(topics) if is_sink => topics.into_iter().any(is_masked),
        // A source chooses its topics as it runs.
        _ => true,
    }
}

/// A sink's topics. `None` if a regular expression or a placeholder decides them.
fn listed_topics(settings: &BTreeMap<String, Option<String>>) -> Option<Vec<&str>> {
    let list = settings.get("topics")?.as_deref()?.trim();
    if list.is_empty() || list.contains("${") {
        return None;
    }
    Some(list.split(',').map(str::trim).collect())
}

/// The classes of a stack trace's exceptions, one on each line, without their messages.
pub(super) fn exception_classes(trace: &str) -> String {
    let mut classes = String::new();
    for (index, line) in trace.lines().enumerate() {
        let prefix = if index == 0 { "" } else { "Caused by: " };
        let class = line.strip_prefix(prefix).and_then(|rest| rest.split(':').next());
        if let Some(class) = class.filter(|class| is_exception_class(class)) {
            classes.extend([prefix, class, "\n"]);
        }
    }
    classes
}

/// A quoted record can have several lines, and one can begin like a cause.
fn is_exception_class(text: &str) -> bool {
    let is_name = text.chars().all(|character| character.is_ascii_alphanumeric() || "._$".contains(character));
    is_name && (text.ends_with("Exception") || text.ends_with("Error"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::tests::load;

    #[test]
    fn only_a_sink_of_listed_topics_without_masks_shows_its_messages() {
        let (hidden, allowed) = ("thalweg.console.masks=pay*:card", "thalweg.console.allowed.fields=payments:id");
        for (masks, is_sink, (key, value), expected) in [
            ("", false, ("name", "source"), false),
            (hidden, true, ("topics", "orders, users"), false),
            (hidden, true, ("topics", "orders, payments"), true),
            (hidden, true, ("topics", "dlq.billing"), true),
            ("", true, ("topics", "dlq.billing"), false),
            (allowed, true, ("topics", "payments"), true),
            (hidden, true, ("topics", "${file:topics}"), true),
            (hidden, true, ("topics.regex", "p.*"), true),
            (hidden, false, ("topics", "orders"), true),
        ] {
            let console = load("localhost:1", masks).expect("valid masks");
            let settings = [(key.to_owned(), Some(value.to_owned()))].into();
            let may_quote = may_quote_masked_fields(&console, is_sink, &settings, |topic| topic == "dlq.billing");
            assert_eq!(may_quote, expected, "{masks} {key}={value}");
        }
    }

    #[test]
    fn only_the_classes_of_a_trace_remain() {
        let trace = "a.ConnectException: cannot convert Struct{card=4111}\n\tat a.Task.put(Task.java:7)\n\
                     Caused by: java.sql.SQLException: Key (card)=(4111\nCaused by: 4111\n4111) exists\n\
                     Caused by: java.lang.StackOverflowError\n";
        assert_eq!(
            exception_classes(trace),
            "a.ConnectException\nCaused by: java.sql.SQLException\nCaused by: java.lang.StackOverflowError\n"
        );
    }
}
