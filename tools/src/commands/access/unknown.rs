//! Notes on users and topics that a rule or a quota names, and that do not exist. Both may be created later, so this is
//! no error. A list that the caller may not see yields no note.

use std::collections::BTreeSet;

use super::rules::{Pattern, ResourceType, Rules};
use super::user;
use crate::cluster::Cluster;
use crate::commands::group::find;
use crate::near::note_unknown;

const CONSEQUENCE: &str = "this applies once it exists";

pub(super) fn note_in_rules(cluster: &mut Cluster, rules: &Rules) {
    note_users(cluster, rules.iter().filter_map(|rule| rule.principal.strip_prefix("User:")));
    let names = |kind| -> BTreeSet<&str> {
        let literal =
            rules.iter().map(|rule| &rule.resource).filter(|it| it.kind == kind && it.pattern == Pattern::Literal);
        literal.map(|resource| resource.name.as_str()).filter(|name| *name != "*").collect()
    };
    let (topics, groups) = (names(ResourceType::Topic), names(ResourceType::Group));
    if let Some(Ok(known)) = (!topics.is_empty()).then(|| cluster.topics()) {
        topics
            .iter()
            .for_each(|name| note_unknown("topic", name, known.iter().map(|it| it.name.as_str()), CONSEQUENCE));
    }
    if let Some(Ok(known)) = (!groups.is_empty()).then(|| find::all(cluster)) {
        groups.iter().for_each(|name| find::note_if_unknown(&known, name, CONSEQUENCE));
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
