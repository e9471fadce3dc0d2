//! Keeps the topics of each regular expression current.
//!
//! A heartbeat resolves only its member's expression, so its cost does not depend on the number of expressions in the
//! group. Every expression has a member, whose heartbeats refresh it with that member's rights.
//!
//! A search through all topics can take seconds. The driver asks for it before the heartbeat, and runs it on a worker.

use std::collections::BTreeSet;
use std::rc::Rc;

use thalweg_model::security::acl::{Operation, ResourceType, Rights};
use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::ConsumerGroupHeartbeatRequest;

use super::{compile, matches};
use crate::Now;
use crate::codec::own;
use crate::group::consumer::record::{ConsumerRecord, ResolvedRegex};
use crate::group::consumer::{Cluster, Draft, EPOCH_JOIN, Refusal, Terms};
use crate::group::shard::GroupShard;

/// Batches topics created in quick succession into one refresh (Kafka's `REGEX_BATCH_REFRESH_MIN_INTERVAL_MS`).
const REFRESH_INTERVAL_MS_MIN: i64 = 10_000;

/// The search for the topics that match an expression. It needs no shard, so any thread can run it.
#[derive(Debug)]
pub struct RegexSearch {
    regex: StrBytes,
    cluster: Cluster,
    rights: Rights,
}

/// The result of a [`RegexSearch`].
#[derive(Clone, Debug)]
pub struct RegexMatches {
    regex: StrBytes,
    topics_version: u64,
    topics: Result<BTreeSet<StrBytes>, Refusal>,
}

impl RegexSearch {
    fn new(regex: &str, terms: &Terms) -> Self {
        Self { regex: own(regex), cluster: terms.cluster.clone(), rights: terms.rights.clone() }
    }

    /// Finds the matching topics that the member may describe.
    #[must_use]
    pub fn run(self) -> RegexMatches {
        let topics = compile(&self.regex).map(|regex| {
            let mut topics = matches(&regex, self.cluster.names());
            topics.retain(|topic| self.rights.allow(Operation::Describe, ResourceType::Topic, topic));
            topics
        });
        RegexMatches { regex: self.regex, topics_version: self.cluster.topics_version(), topics }
    }
}

impl GroupShard {
    /// The search that this heartbeat would run, if any. Pass its result to [`Self::consumer_heartbeat_with`].
    #[must_use]
    pub fn due_search(
        &self,
        request: &ConsumerGroupHeartbeatRequest,
        rights: &Rights,
        now: Now,
    ) -> Option<RegexSearch> {
        if request.member_epoch < EPOCH_JOIN {
            return None;
        }
        let group = self.modern_group(&request.group_id);
        let member = group.and_then(|group| match &request.instance_id {
            Some(instance) => group.static_member(instance),
            None => group.member(&request.member_id),
        });
        let regex = request.subscribed_topic_regex.as_ref().or_else(|| member?.metadata.regex())?;
        if regex.is_empty() {
            return None;
        }

        let terms = Terms { now, rights: rights.clone(), ..self.terms(&request.group_id) };
        let known = group.and_then(|group| group.resolved.get(regex));
        known.is_none_or(|known| is_due(known, &terms)).then(|| RegexSearch::new(regex, &terms))
    }
}

/// Resolves a member's expression if its result is missing or due. Returns whether the matching topics changed.
pub(crate) fn refresh(draft: &mut Draft, member: &StrBytes, terms: &Terms) -> Result<bool, Refusal> {
    let Some(regex) = draft.group.member(member).and_then(|member| member.metadata.regex().cloned()) else {
        return Ok(false);
    };
    let known = draft.group.resolved.get(&regex);
    if known.is_some_and(|known| !is_due(known, terms)) {
        return Ok(false);
    }

    let matches = match &terms.matches {
        Some(matches) if matches.regex == regex => RegexMatches::clone(matches),
        _ => RegexSearch::new(&regex, terms).run(),
    };
    let topics = matches.topics?;
    let has_changed = known.is_none_or(|known| known.topics != topics);

    let version = i64::try_from(matches.topics_version).unwrap_or(i64::MAX);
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
