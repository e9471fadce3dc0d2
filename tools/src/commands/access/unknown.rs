//! Notes on users and topics that a rule or a quota names, and that do not exist. Both may be created later, so this is
//! no error. A list that the caller may not see yields no note.

use std::collections::BTreeSet;

use super::rules::{Pattern, Permission, ResourceType, Rules};
use super::user;
use crate::cluster::Cluster;
use crate::commands::group::find;
use crate::near::note_unknown;
use crate::progress;

const CONSEQUENCE: &str = "this applies once it exists";

pub(super) fn note_in_rules(cluster: &mut Cluster, rules: &Rules) {
    note_users(cluster, rules.iter().filter_map(|rule| rule.principal.strip_prefix("User:")));
    let names = |kind| -> BTreeSet<&str> {
        let literal =
            rules.iter().map(|rule| &rule.resource).filter(|it| it.kind == kind && it.pattern == Pattern::Literal);
        literal.map(|resource| resource.name.as_str()).filter(|name| *name != "*").collect()
    };
    let (topics, groups) = (names(ResourceType::Topic), names(ResourceType::Group));
    let stems = dotted_denials(rules);
    if let Some(Ok(known)) = (!topics.is_empty() || !stems.is_empty()).then(|| cluster.topics()) {
        let known = || known.iter().map(|topic| topic.name.as_str());
        topics.iter().for_each(|name| note_unknown("topic", name, known(), CONSEQUENCE));
        stems.iter().for_each(|stem| note_missed_topic(stem, known()));
    }
    if let Some(Ok(known)) = (!groups.is_empty()).then(|| find::all(cluster)) {
        groups.iter().for_each(|name| find::note_if_unknown(&known, name, CONSEQUENCE));
    }
}

/// The denied prefixes of topics that end with a dot, without it.
fn dotted_denials(rules: &Rules) -> BTreeSet<&str> {
    let denied = rules.iter().filter(|rule| rule.permission == Permission::Deny).map(|rule| &rule.resource);
    let prefixes = denied.filter(|it| it.kind == ResourceType::Topic && it.pattern == Pattern::Prefixed);
    prefixes.filter_map(|resource| resource.name.strip_suffix('.')).collect()
}

/// `secret.*` is the prefix `secret.`, although as a regular expression it would match `secret-a`.
fn note_missed_topic<'a>(stem: &str, mut topics: impl Iterator<Item = &'a str>) {
    let is_missed = |name: &&str| name.strip_prefix(stem).is_some_and(|rest| !rest.starts_with('.'));
    if let Some(missed) = topics.find(is_missed) {
        progress::note(format!("note: `{stem}.*` does not deny topic `{missed}`, but `{stem}*` would"));
    }
}

/// Only users with SCRAM passwords can be listed. A certificate's subject, which has an `=`, is not looked for.
pub(super) fn note_users<'a>(cluster: &mut Cluster, names: impl Iterator<Item = &'a str>) {
    let names: BTreeSet<&str> =
        names.filter(|name| !["*", "ANONYMOUS"].contains(name) && !name.contains('=')).collect();
    if names.is_empty() {
        return;
    }
    let Ok(known) = user::list(cluster) else { return };
    for name in names {
        note_unknown("SCRAM user", name, known.keys().map(String::as_str), "this applies to any login of that name");
    }
}
