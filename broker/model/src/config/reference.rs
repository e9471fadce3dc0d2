//! Generates `docs/reference/configuration.md` from the tables, which keeps the page in sync with the code.

use std::fmt::Write;

use super::schema::{ConfigKey, DefaultValue, Use};
use super::tables::{self, Area, BrokerTable, GROUP_AREAS, TOPIC_AREAS};

const INTRODUCTION: &str = "\
# Configuration

`thalwegd [server.properties] [--override key=value]...` reads a Kafka `server.properties` file, in Java's properties
syntax and in [UTF-8](text-files.md). Overrides take precedence over the file. Kafka's keys keep their meaning; Thalweg's own begin with `thalweg.`.

Without a file, a single node listens on 127.0.0.1:9092, stores its data in `./thalweg-data` and serves admin HTTP on
127.0.0.1:9644. `group.initial.rebalance.delay.ms` is then 0, as in the file that Kafka ships.

- An unknown key or an invalid value prevents startup. The error gives its location and the expected value.
- Quotes, `~`, `$NAME` and a trailing `# comment` are part of a value, and cause a warning. A directory with such a name
  is used if it exists, and is never created.
- *No effect* marks a Kafka key that is accepted but ignored. If it is set, the node logs the reason once.
- *Refused* marks a key that would be unsafe to ignore. Only its default, an empty value or `false` is accepted.
- A setting about membership or identity that cannot be honoured is
  [refused](../setup/cluster.md#kafkas-settings-for-membership-and-identity) on a node without data. Any other node starts, and health shows it.
- *Update* shows how a value can be changed: `cluster-wide` at run time for one broker or all, `per-broker` at run time
  for one broker, `read-only` only with a restart.
- The prefix `listener.name.<listener>.` sets an `ssl.` key, a `sasl.` key or `connections.max.reauth.ms` for one
  listener.

This page is generated from the tables in `broker/model/src/config/tables/` and in each service's module `settings`.
A test fails if it is out of date. To regenerate it, run `THALWEG_WRITE_DOCS=1 cargo test --lib reference_page`.
";

/// The whole page.
pub fn page(table: BrokerTable) -> String {
    let mut page = INTRODUCTION.to_owned();
    page.push_str("\n## Topics\n");
    page.push_str(
        "\nA setting that a topic does not override comes from the broker: from the first key under *default from* \
         that is set.\n",
    );
    for section in sections(TOPIC_AREAS) {
        write_section(&mut page, &section, "default from", synonyms);
    }
    page.push_str("\n## Groups\n");
    page.push_str(
        "\nThese settings belong to resources of type GROUP. A setting that a group does not override comes from the \
         broker.\n",
    );
    for section in sections(GROUP_AREAS) {
        write_section(&mut page, &section, "default from", group_synonym);
    }
    page.push_str("\n## Broker\n");
    for section in sections(table.areas()) {
        write_section(&mut page, &section, "update", |key| key.mode.name().to_owned());
    }
    write_foreign(&mut page);
    page
}

/// The documented keys under one title, sorted by name.
pub(super) struct Section {
    pub(super) title: &'static str,
    pub(super) keys: Vec<&'static ConfigKey>,
}

/// Areas with the same title form one section, in the place of the first.
pub(super) fn sections(areas: impl IntoIterator<Item = &'static Area>) -> Vec<Section> {
    let mut sections = Vec::<Section>::new();
    for area in areas {
        let documented = area.keys.iter().filter(|key| !key.internal);
        match sections.iter_mut().find(|section| section.title == area.title) {
            Some(section) => section.keys.extend(documented),
            None => sections.push(Section { title: area.title, keys: documented.collect() }),
        }
    }

    for section in &mut sections {
        section.keys.sort_by_key(|key| key.name);
    }
    sections
}

/// `place` gives a key's cell in `column`.
fn write_section(page: &mut String, section: &Section, column: &str, place: impl Fn(&ConfigKey) -> String) {
    if section.keys.is_empty() {
        return;
    }
    push(page, format_args!("\n### {}\n\n", section.title));
    push(page, format_args!("| key | type | default | values | {column} | |\n|---|---|---|---|---|---|\n"));
    for key in &section.keys {
        let place = place(key);
        push(
            page,
            format_args!(
                "| `{}` | {} | {} | {} | {} | {} |\n",
                key.name,
                key.kind.name(),
                default(key),
                key.check.describe(),
                place,
                sentence(key)
            ),
        );
    }
}

/// Formatting into a `String` cannot fail.
fn push(page: &mut String, text: std::fmt::Arguments<'_>) {
    let _ = page.write_fmt(text);
}

fn synonyms(key: &ConfigKey) -> String {
    let names = tables::topic_synonyms(key.name).iter().map(|synonym| format!("`{}`", synonym.name));
    names.collect::<Vec<_>>().join(", ")
}

fn group_synonym(key: &ConfigKey) -> String {
    tables::group_synonyms(key.name).default.map(|name| format!("`{name}`")).unwrap_or_default()
}

pub(super) fn default(key: &ConfigKey) -> String {
    match key.default {
        DefaultValue::Is("") => "(empty)".to_owned(),
        DefaultValue::Is(text) => format!("`{text}`"),
        DefaultValue::Unset => "(none)".to_owned(),
        DefaultValue::Differs { ours, kafka, .. } => {
            let show = |text: Option<&str>| {
                text.filter(|text| !text.is_empty()).map_or("none".to_owned(), |text| format!("`{text}`"))
            };
            format!("{} (Kafka: {})", show(ours), show(kafka))
        }
    }
}

pub(super) fn sentence(key: &ConfigKey) -> String {
    let mut sentence = key.doc.to_owned();
    if let DefaultValue::Differs { why, .. } = key.default {
        push(&mut sentence, format_args!(" The default differs from Kafka's: {why}."));
    }
    match key.usage {
        Use::Used => {}
        Use::NoEffect(reason) => push(&mut sentence, format_args!(" *No effect:* {reason}.")),
        Use::Refused(reason) => push(&mut sentence, format_args!(" *Refused:* {reason}.")),
    }
    sentence
}

fn write_foreign(page: &mut String) {
    page.push_str(
        "\n### Keys of older versions and of plug-ins\n\nThese keys are not Kafka 4 broker settings. They are \
         accepted because existing files contain them.\n\n",
    );
    page.push_str("| key | |\n|---|---|\n");
    for (name, usage) in tables::FOREIGN {
        let star = if name.ends_with('.') { "*" } else { "" };
        let (word, reason) = match usage {
            Use::Used => continue,
            Use::NoEffect(reason) => ("No effect", reason),
            Use::Refused(reason) => ("Refused", reason),
        };
        push(page, format_args!("| `{name}{star}` | *{word}:* {reason}. |\n"));
    }
}
