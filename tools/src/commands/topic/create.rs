//! `thalweg topic create`

use clap::Args;
use serde::Serialize;
use thalweg_client::metadata::{is_ready, known};
use thalweg_client::{text, topic_name};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::CreateTopicsRequest;
use thalweg_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use thalweg_protocol::messages::create_topics_response::CreatableTopicResult;
use thalweg_protocol::uuid_text;

use crate::cli::Global;
use crate::cluster::Cluster;
use crate::commands::config::keys;
use crate::failure::Failure;
use crate::output::count;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    #[arg(required = true, value_name = "TOPIC")]
    topics: Vec<String>,
    /// The number of partitions; by default, its space's or the broker's num.partitions
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
    partitions: Option<i32>,
    /// Replicas per partition; by default, its space's or the broker's default.replication.factor
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(i16).range(1..))]
    replication_factor: Option<i16>,
    /// A setting, for example retention.ms=3600000; may be repeated
    #[arg(short, long, value_name = "KEY=VALUE", value_parser = keys::pair)]
    config: Vec<(String, String)>,
    /// Ignore topics that already exist
    #[arg(long)]
    if_not_exists: bool,
    /// Validate the request without applying it
    #[arg(long)]
    validate_only: bool,
}

#[derive(Serialize)]
struct Created {
    topics: Vec<CreatedTopic>,
    validate_only: bool,
}

#[derive(Serialize)]
struct CreatedTopic {
    name: String,
    /// False for an existing topic with `--if-not-exists`, and with `--validate-only`.
    created: bool,
    id: Option<String>,
    partitions: Option<i32>,
    replication_factor: Option<i16>,
}

pub(crate) fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    let request = CreateTopicsRequest::default()
        .with_topics(arguments.topics.iter().map(|name| creatable(name, arguments)).collect())
        .with_timeout_ms(global.timeout_ms())
        .with_validate_only(arguments.validate_only);
    let answer = cluster.call_controller(&request)?;
    let mut created = Created { topics: Vec::new(), validate_only: arguments.validate_only };
    let mut failed = None;
    for result in &answer.topics {
        match outcome(arguments, result) {
            Ok(topic) => created.topics.push(topic),
            Err(failure) => failed = failed.or(Some(failure)),
        }
    }

    // A topic that exists may be one whose leaders an earlier run has waited for in vain.
    let present = created.topics.iter().filter(|_| !arguments.validate_only);
    let names: Vec<&str> = present.map(|topic| topic.name.as_str()).collect();
    let late = cluster.await_each_topic(&names, |_, topic| is_ready(topic, ..));
    let awaited = late.into_iter().next().map_or(Ok(()), |(name, failure)| Err(created.explain(name, failure)));
    let given = arguments.config.iter().map(|(key, _)| key.as_str());
    let failed = failed.map(|failure| keys::with_suggestion(failure, &mut cluster, given));
    if !created.topics.is_empty() {
        global.output().emit(&created, text_of)?;
    }
    failed.map_or(awaited, Err)
}

impl Created {
    fn explain(&self, name: &str, late: Failure) -> Failure {
        if self.topics.iter().any(|topic| topic.name == name && topic.created)
            || late.code() != Some(ErrorCode::RequestTimedOut)
        {
            return late;
        }
        Failure::new(format!("topic `{name}` exists, but has a partition without a leader"))
            .with_code(ErrorCode::LeaderNotAvailable)
            .hint("`thalweg cluster health` shows it")
    }
}

fn creatable(name: &str, arguments: &Arguments) -> CreatableTopic {
    let config = |(key, value): &(String, String)| {
        CreatableTopicConfig::default().with_name(text(key)).with_value(Some(text(value)))
    };
    CreatableTopic::default()
        .with_name(topic_name(name))
        // -1: the broker's default (KIP-464).
        .with_num_partitions(arguments.partitions.unwrap_or(-1))
        .with_replication_factor(arguments.replication_factor.unwrap_or(-1))
        .with_configs(arguments.config.iter().map(config).collect())
}

fn outcome(arguments: &Arguments, result: &CreatableTopicResult) -> Result<CreatedTopic, Failure> {
    let name = result.name.0.to_string();
    let exists = result.error_code == ErrorCode::TopicAlreadyExists.code();
    if result.error_code != 0 && !(exists && arguments.if_not_exists) {
        let what = format!("cannot create topic `{name}`");
        return Err(Failure::refused(what, result.error_code, result.error_message.as_deref()));
    }
    Ok(CreatedTopic {
        name,
        created: !exists && !arguments.validate_only,
        id: (!result.topic_id.is_nil()).then(|| uuid_text(result.topic_id.as_bytes())),
        partitions: known(result.num_partitions).filter(|_| !exists),
        replication_factor: known(result.replication_factor).filter(|_| !exists),
    })
}

fn text_of(created: &Created) -> String {
    let line = |topic: &CreatedTopic| {
        if created.validate_only {
            return format!("topic {} could be created\n", topic.name);
        }
        if !topic.created {
            return format!("topic {} exists already\n", topic.name);
        }
        // The broker omits these for a user who may create the topic but not describe its settings.
        let (Some(partitions), Some(replicas)) = (topic.partitions, topic.replication_factor) else {
            return format!("created topic {}\n", topic.name);
        };
        let created = format!(
            "created topic {}: {}, {} of each\n",
            topic.name,
            count(u64::try_from(partitions).unwrap_or(0), "partition"),
            count(u64::try_from(replicas).unwrap_or(0), "replica")
        );
        // A majority of two replicas needs both.
        let warning = if replicas == 2 {
            "with 2 replicas, writes stop while either is down; 3 replicas tolerate one failure\n"
        } else {
            ""
        };
        created + warning
    };
    created.topics.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_the_broker_told_is_said() {
        let topic = |partitions, replication_factor| {
            let topic = CreatedTopic { name: "t".to_owned(), created: true, id: None, partitions, replication_factor };
            text_of(&Created { topics: vec![topic], validate_only: false })
        };
        assert_eq!(topic(Some(2), Some(1)), "created topic t: 2 partitions, 1 replica of each\n");
        assert!(topic(Some(1), Some(2)).ends_with("3 replicas tolerate one failure\n"));
        assert_eq!(topic(None, None), "created topic t\n");
    }
}
