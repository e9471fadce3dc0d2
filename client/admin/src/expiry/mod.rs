//! Forecasts the stored records that a change of settings would expire.
//!
//! A forecast never fails. Whatever cannot be read or counted is a loss without a number.

mod count;
mod retention;

use serde::Serialize;
use thalweg_client::metadata::Topic;
use thalweg_client::{Brokers, To, check_with_message, text};
use thalweg_messages::loss::{Loss, LossKind, Losses};
use thalweg_messages::topics::SCHEMAS_TOPIC;
use thalweg_protocol::messages::DescribeConfigsRequest;
use thalweg_protocol::messages::describe_configs_request::DescribeConfigsResource;

use self::count::Expiring;
use self::retention::Setting;
pub use self::retention::{Cut, Retention};
use crate::Result;

/// Kafka's `ConfigResource.Type`.
const TOPIC: i8 = 2;
const TOPICS_PER_DESCRIPTION_MAX: usize = 500;
/// Counting takes several requests for each topic, and a default can reach thousands of them.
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

/// The losses by changes of a topic's own settings.
pub async fn of_topic(brokers: &mut impl Brokers, name: &str, changes: &[Change], now_ms: i64) -> Losses {
    if !changes.iter().any(|change| retention::is_topic_key(&change.key)) {
        return Losses::default();
    }
    let topic = match brokers.topic(name).await {
        Ok(topic) => topic,
        Err(error) => return unknown(subject(name), &error),
    };
    let forecast = of_topics(brokers, To::Any, &[topic], retention::SET_ON_TOPIC, changes, now_ms).await;
    forecast.unwrap_or_else(|error| unknown(subject(name), &error))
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
    let forecast = match brokers.topics().await {
        Ok(mut topics) => {
            // The nodes' defaults expire nothing in the cluster's own topics.
            topics.retain(|topic| !topic.internal && topic.name != SCHEMAS_TOPIC);
            of_topics(brokers, to, &topics, source, changes, now_ms).await
        }
        Err(error) => Err(error.into()),
    };
    forecast.unwrap_or_else(|error| unknown("all topics".to_owned(), &error))
}

/// `source` is the layer of settings that gets the changes.
async fn of_topics(
    brokers: &mut impl Brokers,
    to: To,
    topics: &[Topic],
    source: i8,
    changes: &[Change],
    now_ms: i64,
) -> Result<Losses> {
    let mut losses = Losses::default();
    let mut shrinking = Vec::new();
    for some in topics.chunks(TOPICS_PER_DESCRIPTION_MAX) {
        for (topic, described) in some.iter().zip(describe(brokers, to, some).await?) {
            let cuts = match described {
                Ok(settings) => Retention::cuts(&settings, source, changes),
                Err(error) => vec![Cut::Unknown(error.to_string())],
            };
            if !cuts.is_empty() {
                shrinking.push((topic, cuts));
            }
        }
    }

    for (topic, cuts) in shrinking.iter().take(TOPICS_COUNTED_MAX) {
        for cut in cuts {
            let loss = |detail: String| Loss::new(LossKind::ExpiredRecords, subject(&topic.name), detail);
            match count::expiring(brokers, topic, cut, now_ms).await {
                Ok(Expiring::Records(0)) => {}
                Ok(Expiring::Records(records)) => losses.push(loss(cut.to_string()).of_records(records)),
                Ok(Expiring::Uncountable) => losses.push(loss(cut.to_string())),
                Err(error) => losses.push(loss(format!("{cut}, and the records cannot be counted: {error}"))),
            }
        }
    }
    if shrinking.len() > TOPICS_COUNTED_MAX {
        let subject = format!("{} more topics", shrinking.len() - TOPICS_COUNTED_MAX);
        losses.push(Loss::new(LossKind::ExpiredRecords, subject, "they keep less too, and were not counted"));
    }
    Ok(losses)
}

/// One outcome for each topic, in their order. A topic that the response omits has no settings.
async fn describe(
    brokers: &mut impl Brokers,
    to: To,
    topics: &[Topic],
) -> Result<Vec<thalweg_client::Result<Vec<Setting>>>> {
    let resources = topics.iter().map(|topic| {
        DescribeConfigsResource::default()
            .with_resource_type(TOPIC)
            .with_resource_name(text(&topic.name))
            .with_configuration_keys(Some(retention::topic_keys().map(text).collect()))
    });
    let request = DescribeConfigsRequest::default().with_resources(resources.collect()).with_include_synonyms(true);
    let results = brokers.call(to, &request).await?.results;

    let settings_of = |topic: &Topic| {
        let Some(result) = results.iter().find(|result| result.resource_name.as_str() == topic.name) else {
            return Ok(Vec::new());
        };
        check_with_message("cannot read the settings", result.error_code, result.error_message.as_deref())?;
        Ok(result.configs.clone())
    };
    Ok(topics.iter().map(settings_of).collect())
}

fn subject(topic: &str) -> String {
    format!("topic {topic}")
}

fn unknown(subject: String, error: &impl std::error::Error) -> Losses {
    let cut = Cut::Unknown(error.to_string());
    [Loss::new(LossKind::ExpiredRecords, subject, cut.to_string())].into_iter().collect()
}
