//! Compares commits with the offsets that they replace, which their coordinator reports in a tagged field.

use std::collections::BTreeMap;

use bytes::{Buf as _, Bytes};
use thalweg_messages::relay::REPLACED_OFFSET_TAG;

use super::{PARTITIONS_PER_EVENT_MAX, commits};
use crate::audit::Entry;
use crate::request::Context;

/// The sender of a commit.
#[derive(Clone, Copy)]
pub(crate) enum Committer<'a> {
    /// A member with this id.
    Member(&'a str),
    /// A producer with this transactional id.
    Transaction(&'a str),
    /// A tool, or a consumer that assigns its own partitions. The request's own event records its resets.
    Outsider,
}

/// Takes the tags out of one topic's results, and records what they show.
pub(crate) fn audit_replaced<'a>(
    context: &Context,
    committer: Committer<'_>,
    group: &str,
    topic: &str,
    results: impl Iterator<Item = (i32, i16, &'a mut BTreeMap<i32, Bytes>)>,
) {
    let mut replaced = Vec::new();
    for (partition, error_code, tags) in results {
        if let Some(mut offsets) = tags.remove(&REPLACED_OFFSET_TAG)
            && error_code == 0
            && context.core.shared.config.audit.is_enabled()
        {
            replaced.push(Replaced { partition, stored: offsets.get_i64(), committed: offsets.get_i64() });
        }
    }
    if replaced.is_empty() {
        return;
    }

    let entry = match committer {
        Committer::Member(id) => Entry::group("group.rewind", group).with("member", id),
        Committer::Transaction(id) => Entry::group("group.rewind", group).with("transactional_id", id),
        Committer::Outsider => return note_outsider(context, group, topic, &replaced),
    };
    for some in replaced.chunks(PARTITIONS_PER_EVENT_MAX) {
        let list = |offset: fn(&Replaced) -> i64| {
            some.iter().map(|one| format!("{}:{}", one.partition, offset(one))).collect::<Vec<_>>().join(",")
        };
        let entry = entry.clone().with("topic", topic);
        context.audit(entry.with("offsets", list(|one| one.committed)).with("previous", list(|one| one.stored)));
    }
}

struct Replaced {
    partition: i32,
    stored: i64,
    committed: i64,
}

fn note_outsider(context: &Context, group: &str, topic: &str, replaced: &[Replaced]) {
    let commits = commits::OfClient::new(context.core.id, context.client.address, group);
    let is_reset =
        |one: &Replaced| one.committed < one.stored || commits.is_overtaken(topic, one.partition, one.stored);
    // The console has no consumers, and keeps its connections.
    let is_console = context.client.origin.name(&context.core.shared.config) == "service:console";
    if is_console || replaced.iter().any(is_reset) {
        commits.forget(topic);
    }
}
