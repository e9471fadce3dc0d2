//! Keeps the topics of each regular expression current.
//!
//! A heartbeat resolves only its member's expression, so its cost does not depend on the number of expressions in the
//! group. Every expression has a member, whose heartbeats refresh it with that member's rights.

use std::rc::Rc;

use thalweg_protocol::StrBytes;

use super::{compile, matches};
use crate::group::consumer::record::{ConsumerRecord, ResolvedRegex};
use crate::group::consumer::{Draft, Refusal, Terms};

/// Batches topics created in quick succession into one refresh (Kafka's `REGEX_BATCH_REFRESH_MIN_INTERVAL_MS`).
const REFRESH_INTERVAL_MS_MIN: i64 = 10_000;

/// Resolves a member's expression if its result is missing or due. Returns whether the matching topics changed.
pub(crate) fn refresh(draft: &mut Draft, member: &StrBytes, terms: &Terms) -> Result<bool, Refusal> {
    let Some(regex) = draft.group.member(member).and_then(|member| member.metadata.regex().cloned()) else {
        return Ok(false);
    };
    let known = draft.group.resolved.get(&regex);
    if known.is_some_and(|known| !is_due(known, terms)) {
        return Ok(false);
    }

    let mut topics = matches(&compile(&regex)?, terms.cluster.names());
    topics.retain(|topic| terms.may_describe(topic));
    let has_changed = known.is_none_or(|known| known.topics != topics);

    let version = i64::try_from(terms.cluster.topics_version()).unwrap_or(i64::MAX);
    let resolved = ResolvedRegex { topics, version, resolved_at: terms.now.date };
    draft.write(ConsumerRecord::Regex(regex, Some(Rc::new(resolved))));
    Ok(has_changed)
}

fn is_due(resolved: &ResolvedRegex, terms: &Terms) -> bool {
    let is_outdated = u64::try_from(resolved.version).unwrap_or(0) < terms.cluster.topics_version();
    // The result may come from a node whose clock was ahead.
    let age_ms = terms.now.date.0.saturating_sub(resolved.resolved_at.0).saturating_abs();
    (is_outdated && age_ms > REFRESH_INTERVAL_MS_MIN) || age_ms > terms.config.regex_refresh_interval_ms
}
