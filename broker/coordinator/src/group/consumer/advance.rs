//! Applies a member's request: updates its subscription, the group epoch and the target assignment, then reconciles the
//! member. Both protocols use it (Kafka's `GroupMetadataManager.consumerGroupHeartbeat` and
//! `classicGroupJoinToConsumerGroup`).

use std::collections::BTreeSet;
use std::rc::Rc;

use thalweg_protocol::{StrBytes, TimestampMs};

use super::config::Terms;
use super::draft::Draft;
use super::member::{Member, MemberMetadata, Partitions};
use super::reconcile::{Situation, reconcile};
use super::refusal::Refusal;
use super::{regex, target};

/// Applies the metadata and owned partitions reported by `member`, which may be new.
pub(crate) fn advance(
    draft: &mut Draft,
    member: &Member,
    metadata: MemberMetadata,
    owned: Option<&Partitions>,
    terms: &Terms,
) -> Result<(), Refusal> {
    // Epoch 0 means that the group does not exist yet.
    let is_new = draft.group.epoch.epoch == 0;
    let subscription_changed = update_subscription(draft, member, metadata);
    let rematched = regex::resolve::refresh(draft, &member.id, terms)?;
    update_epoch(draft, is_new || subscription_changed || rematched, terms);
    update_target(draft, terms);
    step(draft, &member.id, subscription_changed, owned, terms)
}

/// Returns whether the member's subscription changed.
fn update_subscription(draft: &mut Draft, member: &Member, metadata: MemberMetadata) -> bool {
    let topics_changed = member.metadata.topics != metadata.topics;
    let regex_changed = member.metadata.regex != metadata.regex;
    let known = draft.group.member(&member.id).is_some();
    if !known || *member.metadata != metadata {
        draft.write_metadata(&member.id, Rc::new(metadata));
    }
    if regex_changed && let Some(old) = member.metadata.regex() {
        draft.drop_unused(old.clone());
    }
    topics_changed || regex_changed
}

/// Bumps the group epoch if `changed` is set or the subscribed topics' metadata changed.
pub(crate) fn update_epoch(draft: &mut Draft, changed: bool, terms: &Terms) {
    let group = &draft.group;
    if changed || terms.cluster.may_topics_differ(group.checked_version, |topic| group.is_subscribed_to(topic)) {
        let hash = terms.cluster.hash(&group.subscribed());
        if changed || hash != group.epoch.metadata_hash {
            draft.bump(hash);
        }
    }
    draft.group.checked_version = terms.cluster.topics_version();
}

fn update_target(draft: &mut Draft, terms: &Terms) {
    let group = &draft.group;
    if group.epoch.epoch <= group.target_epoch.epoch || !may_assign(group.target_epoch.computed_at, terms) {
        return;
    }
    let assignor = target::preferred_assignor(group, &terms.config.assignors);
    target::retarget(draft, assignor, &terms.cluster, terms.now.date);
}

/// Rate-limits assignments, so members that join in quick succession share one target.
pub(crate) fn may_assign(last: TimestampMs, terms: &Terms) -> bool {
    is_over(terms.config.assignment_interval_ms, last, terms.now.date)
}

/// Whether the assignment interval has elapsed. `last` may come from a node whose clock was ahead.
pub(crate) fn is_over(interval_ms: i32, last: TimestampMs, now: TimestampMs) -> bool {
    let since_ms = now.0.saturating_sub(last.0);
    last.0 == 0 || interval_ms == 0 || !(0..i64::from(interval_ms)).contains(&since_ms)
}

fn step(
    draft: &mut Draft,
    id: &StrBytes,
    subscription_changed: bool,
    owned: Option<&Partitions>,
    terms: &Terms,
) -> Result<(), Refusal> {
    let Some(member) = draft.group.member(id).cloned() else { return Ok(()) };
    let group = &draft.group;
    let nothing_to_do = !subscription_changed && member.is_reconciled_to(group.target_epoch.epoch);
    let topics = if nothing_to_do { BTreeSet::new() } else { terms.cluster.ids(&group.topics_of(&member.metadata)) };
    let target = group.target_of(id);
    let situation = Situation {
        target_epoch: group.target_epoch.epoch,
        target: &target,
        topics: &topics,
        subscription_changed,
        owned,
        is_free: &|topic, partition| group.is_free(topic, partition),
    };
    let next = reconcile(&member, &situation)?;
    if next != member.current {
        draft.write_current(id, next);
    }
    Ok(())
}
