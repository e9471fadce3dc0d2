//! The source's entries as a link last saw them, and the edits that their changes call for. Sans-IO.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{Edit, Entries, Subject};

/// The record `entries`. A key begins with its subject. `None` is a value that is unknown, or that is being written.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Baseline(BTreeMap<String, Option<String>>);

/// The source's entries of one subject.
pub(super) struct Sighted {
    pub(super) entries: Entries,
    /// The groups whose settings could be read. Nothing is known of the others.
    pub(super) groups: Option<BTreeSet<String>>,
}

const fn prefix(subject: Subject) -> &'static str {
    match subject {
        Subject::Rules => "rule:",
        Subject::Quotas => "quota:",
        Subject::GroupSettings => "group:",
    }
}

pub(super) fn group_key(group: &str, setting: &str) -> String {
    serde_json::json!([group, setting]).to_string()
}

fn group_of(key: &str) -> Option<String> {
    serde_json::from_str::<(String, String)>(key).ok().map(|(group, _)| group)
}

impl Baseline {
    /// The old site of a failback begins with these. It loses each that the promoted site has removed meanwhile.
    pub(crate) fn of_shared(keys: BTreeSet<String>) -> Self {
        Self(keys.into_iter().map(|key| (key, None)).collect())
    }

    pub(crate) fn add_shared(&mut self, keys: BTreeSet<String>) {
        for key in keys {
            self.0.entry(key).or_default();
        }
    }

    pub(crate) fn keys(&self) -> BTreeSet<String> {
        self.0.keys().cloned().collect()
    }

    /// Release 0.3.0 has the keys of rules and quotas in one set. That of a quota begins with its entity.
    pub(super) fn add_earlier(&mut self, added: BTreeSet<String>) {
        for key in added {
            let subject = if key.starts_with("[{") { Subject::Quotas } else { Subject::Rules };
            self.0.entry(format!("{}{key}", prefix(subject))).or_default();
        }
    }

    fn of(&self, subject: Subject) -> impl Iterator<Item = (&str, Option<&String>)> {
        self.0.iter().filter_map(move |(key, value)| Some((key.strip_prefix(prefix(subject))?, value.as_ref())))
    }

    pub(super) fn groups(&self) -> impl Iterator<Item = String> {
        self.of(Subject::GroupSettings).filter_map(|(key, _)| group_of(key))
    }

    /// The keys that the source has added, changed or removed.
    pub(super) fn changed(&self, subject: Subject, sighted: &Sighted) -> Vec<String> {
        let known: BTreeMap<&str, Option<&String>> = self.of(subject).collect();
        let was_read = |key: &str| {
            sighted.groups.as_ref().is_none_or(|groups| group_of(key).is_some_and(|group| groups.contains(&group)))
        };

        let set = sighted.entries.iter().filter(|(key, value)| known.get(key.as_str()) != Some(&Some(value)));
        let removed = known.keys().filter(|key| !sighted.entries.contains_key(**key) && was_read(key));
        set.map(|(key, _)| key.clone()).chain(removed.map(ToString::to_string)).collect()
    }

    /// These keys count as changed until they are noted.
    pub(super) fn mark(&mut self, subject: Subject, keys: &[String]) {
        self.0.extend(keys.iter().map(|key| (format!("{}{key}", prefix(subject)), None)));
    }

    pub(super) fn note<'a>(&mut self, subject: Subject, keys: impl Iterator<Item = &'a String>, source: &Entries) {
        for key in keys {
            let own_key = format!("{}{key}", prefix(subject));
            match source.get(key) {
                Some(value) => self.0.insert(own_key, Some(value.clone())),
                None => self.0.remove(&own_key),
            };
        }
    }
}

pub(super) fn edits(changed: &[String], source: &Entries, own: &Entries) -> Vec<Edit> {
    let edit = |key: &String| {
        let (value, is_removal) = match (source.get(key), own.get(key)) {
            (Some(wanted), present) if present != Some(wanted) => (wanted, false),
            (None, Some(present)) => (present, true),
            _ => return None,
        };
        Some(Edit { key: key.clone(), value: value.clone(), is_removal })
    };
    changed.iter().filter_map(edit).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `a=1 b=2`
    fn entries(text: &str) -> Entries {
        text.split_whitespace()
            .filter_map(|pair| pair.split_once('='))
            .map(|(key, value)| (key.into(), value.into()))
            .collect()
    }

    fn follow(baseline: &mut Baseline, source: &str, own: &str) -> String {
        let sighted = Sighted { entries: entries(source), groups: None };
        let changed = baseline.changed(Subject::Quotas, &sighted);
        baseline.note(Subject::Quotas, changed.iter(), &sighted.entries);

        let text = |edit: Edit| {
            if edit.is_removal { format!("-{}", edit.key) } else { format!("{}={}", edit.key, edit.value) }
        };
        edits(&changed, &sighted.entries, &entries(own)).into_iter().map(text).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn only_the_sources_changes_are_written() {
        let mut baseline = Baseline::default();
        assert_eq!(follow(&mut baseline, "a=1 b=1 c=1", "c=1 own=1"), "a=1 b=1");
        assert_eq!(follow(&mut baseline, "a=1 b=1 c=1", "a=9 c=1 own=1"), "", "local changes last");
        assert_eq!(follow(&mut baseline, "a=2", "a=9 c=1 own=1"), "a=2 -c");
    }

    #[test]
    fn a_failback_brings_the_removals_since_the_failover() {
        let mut standby = Baseline::default();
        follow(&mut standby, "kept=1 revoked=1", "");

        let mut old_site = Baseline::of_shared(standby.keys());
        assert_eq!(follow(&mut old_site, "kept=1 later=1", "kept=1 revoked=1 own=1"), "later=1 -revoked");
    }

    #[test]
    fn a_group_that_cannot_be_read_keeps_its_settings() {
        let entries: Entries = ["read", "unread"].map(|group| (group_key(group, "k"), "v".to_owned())).into();
        let mut baseline = Baseline::default();
        baseline.note(Subject::GroupSettings, entries.keys(), &entries);

        let sighted = Sighted { entries: Entries::new(), groups: Some(["read".to_owned()].into()) };
        assert_eq!(baseline.changed(Subject::GroupSettings, &sighted), [group_key("read", "k")]);
    }
}
