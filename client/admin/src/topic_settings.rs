//! The values of a topic's settings, for a caller that can do without them.

use std::collections::BTreeMap;

use thalweg_client::{Brokers, To, check, text, topic_name};
use thalweg_protocol::Request as _;
use thalweg_protocol::messages::describe_configs_request::DescribeConfigsResource;
use thalweg_protocol::messages::metadata_request::MetadataRequestTopic;
use thalweg_protocol::messages::{DescribeConfigsRequest, MetadataRequest};

use crate::Result;

/// Kafka's `ConfigResource.Type`.
const TOPIC: i8 = 2;
/// The bit of `AclOperation.DESCRIBE_CONFIGS`.
const DESCRIBE_CONFIGS: i32 = 1 << 10;
/// The first version of Metadata that names the user's rights.
const RIGHTS_VERSION: i16 = 8;

/// Empty if the user may not read them. Asking all the same would put a denial into the audit log.
pub async fn if_allowed(brokers: &mut impl Brokers, topic: &str, keys: &[&str]) -> Result<BTreeMap<String, String>> {
    if !may_read(brokers, topic).await? {
        return Ok(BTreeMap::new());
    }

    let resource = DescribeConfigsResource::default()
        .with_resource_type(TOPIC)
        .with_resource_name(text(topic))
        .with_configuration_keys(Some(keys.iter().copied().map(text).collect()));
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
    let result = brokers.call(To::Any, &request).await?.results.pop().unwrap_or_default();
    check("cannot read the topic's settings", result.error_code)?;

    let values = result.configs.into_iter().filter_map(|it| Some((it.name.to_string(), it.value?.to_string())));
    Ok(values.collect())
}

async fn may_read(brokers: &mut impl Brokers, topic: &str) -> Result<bool> {
    let is_served = brokers.versions(To::Any).await?.serves(DescribeConfigsRequest::KEY);
    if !is_served || brokers.version::<MetadataRequest>(To::Any).await? < RIGHTS_VERSION {
        return Ok(false);
    }

    let request = MetadataRequest::default()
        .with_topics(Some(vec![MetadataRequestTopic::default().with_name(Some(topic_name(topic)))]))
        .with_allow_auto_topic_creation(false)
        .with_include_topic_authorized_operations(true);
    let response = brokers.call(To::Any, &request).await?;
    Ok(response.topics.iter().any(|topic| topic.topic_authorized_operations & DESCRIBE_CONFIGS != 0))
}
