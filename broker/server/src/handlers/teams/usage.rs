//! Adds up the nodes' accounts, as far as the client may see them.
//!
//! DESCRIBE_CONFIGS on a topic shows all its accounts, and DESCRIBE only the client's own.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_cluster::requests::usage::{Activity, UsageQuery, Writers};
use thalweg_messages::usage::{
    Account, DAY_MS, TOPICS_PER_REQUEST_MAX, TopicAccount, Total, UnusedTopic, UsageReply, UsageRequest, Volume,
};
use thalweg_model::metadata::Topic;
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::error::ErrorCode;
use uuid::Uuid;

use super::{check_level, may_see};
use crate::accounting::{self, Answers};
use crate::refused::Refused;
use crate::request::{Context, View};
use crate::usage::{key_of, space_key};

pub(crate) async fn answer(context: &Context, request: UsageRequest) -> Result<UsageReply, Refused> {
    check_level(&context.core.image())?;
    let _turn = context.core.shared.usage.asking.lock().await;
    match request {
        UsageRequest::Accounts { topics } => accounts(context, topics).await,
        UsageRequest::Totals { since_ms, until_ms } => {
            let answers = accounting::ask_all(&context.core, &UsageQuery::Totals { since_ms, until_ms }).await;
            Ok(context.apart(move |view| totals(view, answers)).await)
        }
        UsageRequest::Unused { for_ms } => {
            let idle_before_ms = context.core.wall_clock().0.saturating_sub(for_ms);
            let answers = accounting::ask_all(&context.core, &UsageQuery::Activity { since_ms: idle_before_ms }).await;
            Ok(context.apart(move |view| unused(view, &answers, idle_before_ms)).await)
        }
    }
}

async fn accounts(context: &Context, names: Vec<String>) -> Result<UsageReply, Refused> {
    if names.len() > TOPICS_PER_REQUEST_MAX {
        let message = format!("a request for accounts names at most {TOPICS_PER_REQUEST_MAX} topics");
        return Err(Refused::new(ErrorCode::InvalidRequest, message));
    }

    let mut answers = Answers::default();
    let since_ms = context.core.wall_clock().0 - DAY_MS;
    for query in context.compute(names.len(), move |view| queries(view, &names, since_ms)).await {
        let more = accounting::ask_all(&context.core, &query).await;
        answers.of_nodes.extend(more.of_nodes);
        answers.silent_nodes.extend(more.silent_nodes);
    }
    Ok(context.apart(move |view| sum_accounts(view, answers)).await)
}

/// Unknown and hidden topics have no accounts.
fn queries(view: &View, names: &[String], since_ms: i64) -> Vec<UsageQuery> {
    let mut open = BTreeSet::new();
    let mut only_own = BTreeSet::new();
    for topic in names.iter().filter_map(|name| view.image.topic(name)) {
        if view.is_allowed(Operation::DescribeConfigs, ResourceType::Topic, &topic.name) {
            open.insert(topic.id);
        } else if view.is_allowed(Operation::Describe, ResourceType::Topic, &topic.name) {
            only_own.insert(topic.id);
        }
    }

    let parts = [(open, None), (only_own, Some(view.principal.name.clone()))];
    let parts = parts.into_iter().filter(|(topics, _)| !topics.is_empty());
    parts.map(|(topics, user)| UsageQuery::Accounts { topics: topics.into_iter().collect(), user, since_ms }).collect()
}

fn sum_accounts(view: &View, answers: Answers) -> UsageReply {
    let reply = without_figures(&answers);
    let mut sums: BTreeMap<(&str, String), Account> = BTreeMap::new();
    for (topic, user, account) in answers.of_nodes.into_iter().flat_map(|usage| usage.accounts) {
        if let Some(name) = view.image.names.get(&topic) {
            sums.entry((name, user)).or_default().add(account);
        }
    }
    let accounts =
        sums.into_iter().map(|((topic, user), account)| TopicAccount { topic: topic.to_owned(), user, account });
    UsageReply { accounts: accounts.collect(), ..reply }
}

fn totals(view: &View, answers: Answers) -> UsageReply {
    let mut reply = without_figures(&answers);
    let sees_all = view.is_allowed_to_cluster(Operation::Describe);
    let open =
        view.image.spaces.iter().filter(|info| !sees_all && may_see(view, &info.space, Operation::DescribeConfigs));
    let open: BTreeSet<String> = open.map(|info| key_of(&info.space)).collect();

    let mut sums: BTreeMap<(String, String), Total> = BTreeMap::new();
    let mut has_own_part = false;
    let stored = stored_totals(view, &answers);
    for mut total in answers.of_nodes.into_iter().flat_map(|usage| usage.totals).chain(stored) {
        if !sees_all && !open.contains(&total.space) {
            if total.user != view.principal.name {
                continue;
            }
            has_own_part = true;
        }
        total.space.truncate(total.space.find('/').unwrap_or_default());
        let add = |sum: &mut Total| {
            sum.volume += total.volume;
            sum.stored_bytes += total.stored_bytes;
        };
        sums.entry((total.space.clone(), total.user.clone())).and_modify(add).or_insert(total);
    }
    if has_own_part {
        reply
            .gaps
            .push("Where your rights do not cover a whole space, the figures have only your own usage.".to_owned());
    }
    UsageReply { totals: sums.into_values().collect(), ..reply }
}

/// The present size of each topic, divided among its writers.
fn stored_totals(view: &View, answers: &Answers) -> Vec<Total> {
    let writers = Writers::sum(answers.of_nodes.iter());
    let mut totals = Vec::new();
    for topic in view.image.topics.values() {
        let known = answers.of_nodes.iter().filter_map(|usage| usage.activity.get(&topic.id));
        let size_bytes @ 1.. = known.map(|activity| activity.stored_bytes).sum() else { continue };
        for (user, stored_bytes) in writers.shares(topic.id, size_bytes) {
            totals.push(Total {
                space: space_key(&view.image, topic),
                user: user.to_owned(),
                volume: Volume::default(),
                stored_bytes,
            });
        }
    }
    totals
}

fn space_name(view: &View, topic: &Topic) -> String {
    view.image.spaces.of(&topic.name).map(|info| info.space.name.clone()).unwrap_or_default()
}

/// A topic counts only if every node has answered, and none has lost its accounts since `idle_before_ms`.
fn unused(view: &View, answers: &Answers, idle_before_ms: i64) -> UsageReply {
    let mut reply = without_figures(answers);
    if !reply.silent_nodes.is_empty() {
        return reply;
    }
    let last_loss_ms = answers.of_nodes.iter().filter_map(|usage| usage.last_loss_ms).max();
    if last_loss_ms.is_some_and(|loss_ms| loss_ms > idle_before_ms) {
        reply.gaps.push("A node's accounts were lost within that time, so no topic counts as unused.".to_owned());
        return reply;
    }

    // A link writes its mirrors without a client.
    let candidates = view.image.topics.values().filter(|topic| !topic.is_own() && topic.active_mirror().is_none());
    for topic in candidates {
        let Some(activity) = activity_of(answers, topic.id) else { continue };
        let idle_since_ms = activity.last_use_ms.max(last_loss_ms).unwrap_or(0).max(activity.first_seen_ms);
        if idle_since_ms <= idle_before_ms
            && view.is_allowed(Operation::DescribeConfigs, ResourceType::Topic, &topic.name)
        {
            reply.unused.push(UnusedTopic {
                topic: topic.name.to_string(),
                space: space_name(view, topic),
                last_use_ms: activity.last_use_ms,
                idle_since_ms,
                stored_bytes: activity.stored_bytes,
            });
        }
    }
    reply
}

/// It begins when the last node began to watch the topic, because that node may have forgotten an earlier use.
fn activity_of(answers: &Answers, topic: Uuid) -> Option<Activity> {
    answers.of_nodes.iter().try_fold(Activity::default(), |sum, usage| {
        let activity = usage.activity.get(&topic)?;
        Some(Activity {
            first_seen_ms: sum.first_seen_ms.max(activity.first_seen_ms),
            last_use_ms: sum.last_use_ms.max(activity.last_use_ms),
            stored_bytes: sum.stored_bytes + activity.stored_bytes,
        })
    })
}

/// The silent nodes and the gaps, each once.
fn without_figures(answers: &Answers) -> UsageReply {
    let silent_nodes: BTreeSet<i32> = answers.silent_nodes.iter().copied().collect();
    let gaps: BTreeSet<&String> = answers.of_nodes.iter().flat_map(|usage| &usage.gaps).collect();
    UsageReply {
        silent_nodes: silent_nodes.into_iter().collect(),
        gaps: gaps.into_iter().cloned().collect(),
        ..UsageReply::default()
    }
}
