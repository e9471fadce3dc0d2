//! Forecasts the stored records that a change of settings would expire.
//!
//! A forecast never fails. Whatever cannot be read or counted is a loss without a number.

mod count;
mod retention;

use std::collections::HashMap;

use serde::Serialize;
use thalweg_client::metadata::Topic;
use thalweg_client::{Brokers, To, check_with_message, text};
use thalweg_messages::loss::{Loss, LossKind, Losses};
use thalweg_messages::topics::SCHEMAS_TOPIC;
use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::DescribeConfigsRequest;
use thalweg_protocol::messages::describe_configs_request::DescribeConfigsResource;

use self::count::Expiring;
use self::retention::Setting;
pub use self::retention::{Retention, RetentionReduction};
use crate::Result;
use crate::lists::{Limits, Pieces};

/// Kafka's `ConfigResource.Type`.
const TOPIC: i8 = 2;
/// Of DescribeConfigs. The resources that do not fit a response get POLICY_VIOLATION.
pub const DESCRIPTION_LIMITS: Limits = Limits { excess_codes: &[ErrorCode::PolicyViolation], ..Limits::of_items(500) };
/// Counting reads from the logs of each topic, and a default can reach thousands of them.
const TOPICS_COUNTED_MAX: usize = 100;

/// A change of one setting. Without a value, it returns to its default.
#[derive(Debug, Clone, Serialize)]
pub struct Change {
    pub key: String,
    pub value: Option<String>,
}

/// The nodes whose default for topics changes.
#[derive(Clone, Copy)]
pub enum Nodes {
    One(i32),
    All,
}

impl Change {
    pub fn set(key: &str, value: &str) -> Self {
        Self { key: key.to_owned(), value: Some(value.to_owned()) }
    }

    pub fn unset(key: &str) -> Self {
        Self { key: key.to_owned(), value: None }
    }
}

/// A topic that keeps less after the changes.
struct Shrinking<'a> {
    name: &'a str,
    /// `None` if its lookup has failed.
    topic: Option<&'a Topic>,
    reductions: Vec<RetentionReduction>,
}

/// The losses by changes of topics' own settings.
pub async fn of_topics(brokers: &mut impl Brokers, changes: &[(&str, &[Change])], now_ms: i64) -> Losses {
    let mut changes = changes.to_vec();
    changes.retain(|(_, own)| own.iter().any(|change| retention::is_topic_key(&change.key)));
    let names: Vec<&str> = changes.iter().map(|(name, _)| *name).collect();
    let topics = brokers.topics_named(&names).await;
    let described = describe(brokers, To::Any, &names).await;

    let mut shrinking = Vec::new();
    for ((name, own), settings) in changes.into_iter().zip(described) {
        let (topic, reductions) = match (topics.get(name), settings) {
            (Ok(topic), Ok(settings)) => (Some(topic), Retention::reductions(&settings, retention::SET_ON_TOPIC, own)),
            (Ok(topic), Err(error)) if error.code().is_some() => {
                (Some(topic), vec![RetentionReduction::Unknown(error.to_string())])
            }
            (Ok(_), Err(error)) | (Err(error), _) => (None, vec![RetentionReduction::Unknown(error.to_string())]),
        };
        shrinking.push(Shrinking { name, topic, reductions });
    }
    losses_of(brokers, &shrinking, now_ms).await
}

/// The losses by changes of the nodes' settings, in the topics that the user may see.
pub async fn of_defaults(brokers: &mut impl Brokers, nodes: Nodes, changes: &[Change], now_ms: i64) -> Losses {
    if !changes.iter().any(|change| retention::is_node_key(&change.key)) {
        return Losses::default();
    }
    let (to, source) = match nodes {
        Nodes::One(node) => (To::Node(node), retention::SET_ON_NODE),
        Nodes::All => (To::Any, retention::SET_ON_ALL_NODES),
    };
    let forecast = of_all_topics(brokers, to, source, changes, now_ms).await;
    forecast.unwrap_or_else(|error| {
        let reduction = RetentionReduction::Unknown(error.to_string());
        [Loss::new(LossKind::ExpiredRecords, "all topics", reduction.to_string())].into_iter().collect()
    })
}

/// `source` is the layer of settings that gets the changes.
async fn of_all_topics(
    brokers: &mut impl Brokers,
    to: To,
    source: i8,
    changes: &[Change],
    now_ms: i64,
) -> Result<Losses> {
    let mut topics = brokers.topics().await?;
    // The nodes' defaults expire nothing in the cluster's own topics.
    topics.retain(|topic| !topic.internal && topic.name != SCHEMAS_TOPIC);

    let mut shrinking = Vec::new();
    // Only one response's settings are in memory at a time.
    for some in topics.chunks(DESCRIPTION_LIMITS.items_max) {
        let names: Vec<&str> = some.iter().map(|topic| topic.name.as_str()).collect();
        let described = describe(brokers, to, &names).await;
        for (topic, settings) in some.iter().zip(described) {
            let reductions = match settings {
                Ok(settings) => Retention::reductions(&settings, source, changes),
                Err(error) if error.code().is_some() => vec![RetentionReduction::Unknown(error.to_string())],
                Err(error) => return Err(error.into()),
            };
            if !reductions.is_empty() {
                shrinking.push(Shrinking { name: &topic.name, topic: Some(topic), reductions });
            }
        }
    }

    let uncounted = shrinking.len().saturating_sub(TOPICS_COUNTED_MAX);
    shrinking.truncate(TOPICS_COUNTED_MAX);
    let mut losses = losses_of(brokers, &shrinking, now_ms).await;
    if uncounted > 0 {
        let subject = format!("{uncounted} more topics");
        losses.push(Loss::new(LossKind::ExpiredRecords, subject, "they keep less too, and were not counted"));
    }
    Ok(losses)
}

async fn losses_of(brokers: &mut impl Brokers, all: &[Shrinking<'_>], now_ms: i64) -> Losses {
    let mut countable = Vec::new();
    for shrinking in all {
        countable.extend(shrinking.reductions.iter().filter_map(|reduction| Some((shrinking.topic?, reduction))));
    }
    let mut counts = count::expiring(brokers, &countable, now_ms).await.into_iter();

    let mut losses = Losses::default();
    for Shrinking { name, topic, reductions } in all {
        for reduction in reductions {
            let loss = |detail: String| Loss::new(LossKind::ExpiredRecords, format!("topic {name}"), detail);
            let counted = if topic.is_some() { counts.next() } else { None };
            match counted {
                Some(Ok(Expiring::Records(0))) => {}
                Some(Ok(Expiring::Records(records))) => losses.push(loss(reduction.to_string()).of_records(records)),
                Some(Ok(Expiring::Uncountable)) | None => losses.push(loss(reduction.to_string())),
                Some(Err(error)) => {
                    losses.push(loss(format!("{reduction}, and the records cannot be counted: {error}")))
                }
            }
        }
    }
    losses
}

/// A topic that the response omits has no settings.
async fn describe(brokers: &mut impl Brokers, to: To, topics: &[&str]) -> Vec<thalweg_client::Result<Vec<Setting>>> {
    let mut pieces = Pieces::new(topics, DESCRIPTION_LIMITS);
    while let Some(piece) = pieces.next_piece() {
        let piece: Vec<&str> = piece.into_iter().copied().collect();
        pieces.record(describe_piece(brokers, to, &piece).await);
    }
    pieces.into_outcomes()
}

async fn describe_piece(
    brokers: &mut impl Brokers,
    to: To,
    topics: &[&str],
) -> thalweg_client::Result<Vec<thalweg_client::Result<Vec<Setting>>>> {
    let resources = topics.iter().map(|topic| {
        DescribeConfigsResource::default()
            .with_resource_type(TOPIC)
            .with_resource_name(text(topic))
            .with_configuration_keys(Some(retention::topic_keys().map(text).collect()))
    });
    let request = DescribeConfigsRequest::default().with_resources(resources.collect()).with_include_synonyms(true);
    let results = brokers.call(to, &request).await?.results;

    let by_name: HashMap<_, _> = results.iter().map(|result| (result.resource_name.as_str(), result)).collect();
    let settings_of = |topic: &&str| {
        let Some(result) = by_name.get(*topic) else { return Ok(Vec::new()) };
        check_with_message("cannot read the settings", result.error_code, result.error_message.as_deref())?;
        Ok(result.configs.clone())
    };
    Ok(topics.iter().map(settings_of).collect())
}
