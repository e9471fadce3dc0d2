//! Creating topics, in requests that are small enough for every broker.

use std::ops::RangeInclusive;
use std::time::Duration;

use thalweg_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use thalweg_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use thalweg_protocol::messages::create_topics_response::CreatableTopicResult;
use thalweg_protocol::messages::{CreatePartitionsRequest, CreateTopicsRequest};
use thalweg_protocol::{ErrorCode, Request as _, StrBytes};

use crate::error::check_with_message;
use crate::{Connection, Error, Result, millis, topic_name};

const CREATE_TOPICS_VERSIONS: RangeInclusive<i16> = 2..=5;
const CREATE_PARTITIONS_VERSIONS: RangeInclusive<i16> = 0..=1;
/// Kafka's controller takes at most 10 000 records from one request: one for each topic, partition and setting.
const PARTITIONS_AT_ONCE: i32 = 5000;
const TOPICS_AT_ONCE: usize = 1000;

/// The partitions, replicas and settings of each new topic.
pub struct NewTopics<'a> {
    pub partitions: i32,
    pub replication: i16,
    pub config: Vec<(&'a str, &'a str)>,
    /// How long the broker may take for each request.
    pub timeout: Duration,
}

impl NewTopics<'_> {
    /// Creates the topics. With `if_missing`, an existing topic is no error and stays unchanged.
    pub fn create(&self, connection: &mut Connection, names: &[&str], if_missing: bool) -> Result<()> {
        for some in names.chunks(topics_at_once(self.partitions)) {
            for topic in self.create_some(connection, some)? {
                if if_missing && topic.error_code == ErrorCode::TopicAlreadyExists.code() {
                    continue;
                }
                let context = format!("creating topic {}", topic.name.as_str());
                check_with_message(&context, topic.error_code, topic.error_message.as_deref())?;
                self.widen(connection, &topic.name)?;
            }
        }
        Ok(())
    }

    /// Creates topics with as many partitions as fit one request.
    fn create_some(&self, connection: &mut Connection, names: &[&str]) -> Result<Vec<CreatableTopicResult>> {
        let configs = self.config.iter().map(|(key, value)| {
            CreatableTopicConfig::default()
                .with_name(StrBytes::from_string((*key).to_owned()))
                .with_value(Some(StrBytes::from_string((*value).to_owned())))
        });
        let configs: Vec<_> = configs.collect();
        let new = |name: &&str| {
            CreatableTopic::default()
                .with_name(topic_name(name))
                .with_num_partitions(self.partitions.min(PARTITIONS_AT_ONCE))
                .with_replication_factor(self.replication)
                .with_configs(configs.clone())
        };
        let request = CreateTopicsRequest::default()
            .with_topics(names.iter().map(new).collect())
            .with_timeout_ms(millis(self.timeout));
        let response = connection.call_within(&request, CREATE_TOPICS_VERSIONS)?;
        if response.topics.len() != names.len() {
            let problem = format!("it has {} topics instead of {}", response.topics.len(), names.len());
            return Err(Error::decode(CreateTopicsRequest::KEY, problem));
        }
        Ok(response.topics)
    }

    /// Adds the partitions that did not fit the first request.
    fn widen(&self, connection: &mut Connection, name: &str) -> Result<()> {
        let mut count = self.partitions.min(PARTITIONS_AT_ONCE);
        while count < self.partitions {
            count = self.partitions.min(count + PARTITIONS_AT_ONCE);
            let topic = CreatePartitionsTopic::default()
                .with_name(topic_name(name))
                .with_count(count)
                // The broker places them.
                .with_assignments(None);
            let request =
                CreatePartitionsRequest::default().with_topics(vec![topic]).with_timeout_ms(millis(self.timeout));
            let response = connection.call_within(&request, CREATE_PARTITIONS_VERSIONS)?;
            let widened = response
                .results
                .first()
                .ok_or_else(|| Error::decode(CreatePartitionsRequest::KEY, "it names no topic"))?;
            let context = format!("topic {name}, up to {count} partitions");
            check_with_message(&context, widened.error_code, widened.error_message.as_deref())?;
        }
        Ok(())
    }
}

fn topics_at_once(partitions: i32) -> usize {
    let fitting = usize::try_from(PARTITIONS_AT_ONCE / partitions.max(1)).unwrap_or(1);
    fitting.clamp(1, TOPICS_AT_ONCE)
}

#[cfg(test)]
mod tests {
    use super::topics_at_once;

    #[test]
    fn a_request_never_asks_for_more_partitions_than_brokers_take() {
        assert_eq!(topics_at_once(1), 1000, "also bounded by the number of topics");
        assert_eq!(topics_at_once(6), 833);
        assert_eq!(topics_at_once(5000), 1);
        assert_eq!(topics_at_once(10_000), 1, "and then widened");
        assert_eq!(topics_at_once(-1), 1000, "the broker's default");
    }
}
