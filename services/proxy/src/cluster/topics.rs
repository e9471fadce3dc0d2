//! The topics of v3.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};
use thalweg_client::driver::Client;
use thalweg_client::{Brokers as _, To, check_with_message, metadata, text, topic_name};
use thalweg_model::security::acl::ResourceType;
use thalweg_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use thalweg_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use thalweg_protocol::messages::delete_topics_request::DeleteTopicState;
use thalweg_protocol::messages::{BrokerId, CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest};

use super::acls::OPERATIONS;
use super::listing::{Address, Listing};
use super::{TIMEOUT_MS, await_all_nodes, topic_in};
use crate::error::{Code, Result};
use crate::formats::json::{List, Loose};
use crate::http::{Call, Reply};

const KIND: &str = "KafkaTopic";

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct NewTopic {
    topic_name: String,
    partitions_count: Option<Loose<i32>>,
    replication_factor: Option<Loose<i16>>,
    replicas_assignments: Option<Placements>,
    configs: List<Setting>,
    validate_only: Option<bool>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Placement {
    partition_id: i32,
    broker_ids: List<i32>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Setting {
    name: String,
    value: Option<Loose<String>>,
}

/// Confluent documents the list, and takes the map.
#[derive(Deserialize)]
#[serde(untagged)]
enum Placements {
    List(Vec<Placement>),
    Map(BTreeMap<String, List<i32>>),
}

impl Placements {
    /// The broker refuses a negative index.
    fn into_list(self) -> Vec<Placement> {
        match self {
            Self::List(list) => list,
            Self::Map(map) => map
                .into_iter()
                .map(|(index, broker_ids)| Placement { partition_id: index.parse().unwrap_or(-1), broker_ids })
                .collect(),
        }
    }
}

struct Summary<'a> {
    name: &'a str,
    is_internal: bool,
    partitions: usize,
    replicas: usize,
}

impl Summary<'_> {
    fn resource(&self, call: &Call) -> Result<(Address, Value)> {
        let mut operations = Vec::new();
        if call.query("include_authorized_operations")?.or(call.query("includeAuthorizedOperations")?) == Some(true) {
            let rights = call.proxy.broker.rights(&call.caller);
            let allowed = ResourceType::Topic
                .operations()
                .iter()
                .filter(|operation| rights.allow(**operation, ResourceType::Topic, self.name));
            operations.extend(allowed.map(|operation| OPERATIONS.word(*operation as i8)));
        }
        let address = Address::of_cluster(call).child("topic", self.name);
        let fields = json!({
            "topic_name": self.name,
            "is_internal": self.is_internal,
            "replication_factor": self.replicas,
            "partitions_count": self.partitions,
            "partitions": address.part("partitions").link(),
            "configs": address.part("configs").link(),
            "partition_reassignments": address.part("partitions/-/reassignment").link(),
            "authorized_operations": operations,
        });
        Ok((address, fields))
    }
}

pub(crate) async fn get(call: &Call) -> Result<Reply> {
    let mut client = call.client();
    let topics = match call.given("topic") {
        Some(_) => vec![topic_in(call, &mut client).await?],
        None => client.topics().await?.into_iter().filter(|topic| !topic.internal).collect(),
    };
    let mut listing = Listing::new(call, KIND, "topic");
    for topic in &topics {
        let summary = Summary {
            name: &topic.name,
            is_internal: topic.internal,
            partitions: topic.partitions.len(),
            replicas: topic.replication_factor(),
        };
        let (address, fields) = summary.resource(call)?;
        listing.push(&address, fields)?;
    }
    listing.finish()
}

pub(crate) async fn create(call: &Call) -> Result<Reply> {
    let wanted: NewTopic = call.json()?;
    let is_trial = wanted.validate_only == Some(true);
    let placement = |one: Placement| {
        CreatableReplicaAssignment::default()
            .with_partition_index(one.partition_id)
            .with_broker_ids(one.broker_ids.0.into_iter().map(BrokerId).collect())
    };
    let setting = |one: Setting| {
        CreatableTopicConfig::default().with_name(text(&one.name)).with_value(one.value.map(|value| text(&value.0)))
    };
    // -1 asks for the broker's default.
    let topic = CreatableTopic::default()
        .with_name(topic_name(&wanted.topic_name))
        .with_num_partitions(wanted.partitions_count.map_or(-1, |count| count.0))
        .with_replication_factor(wanted.replication_factor.map_or(-1, |factor| factor.0))
        .with_assignments(
            wanted.replicas_assignments.into_iter().flat_map(Placements::into_list).map(placement).collect(),
        )
        .with_configs(wanted.configs.0.into_iter().map(setting).collect());

    let mut client = call.client();
    let request = CreateTopicsRequest::default()
        .with_topics(vec![topic])
        .with_timeout_ms(TIMEOUT_MS)
        .with_validate_only(is_trial);
    let made = client
        .call(To::Any, &request)
        .await?
        .topics
        .pop()
        .ok_or_else(|| Code::Failed.because("The broker gave no result."))?;
    check_with_message("cannot create the topic", made.error_code, made.error_message.as_deref())?;
    if !is_trial {
        await_partitions(&mut client, &made.name, |count| count > 0).await;
    }

    let summary = Summary {
        name: &made.name,
        is_internal: false,
        partitions: made.num_partitions.try_into().unwrap_or(0),
        replicas: made.replication_factor.try_into().unwrap_or(0),
    };
    let (address, fields) = summary.resource(call)?;
    let reply = Listing::single(call, KIND, &address, fields)?;
    Ok(if is_trial { reply } else { Reply { location: Some(address.url), ..reply.status(201) } })
}

pub(crate) async fn grow(call: &Call) -> Result<Reply> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Request {
        partitions_count: Loose<i32>,
    }

    let total = call.json::<Request>()?.partitions_count.0;
    let topic = CreatePartitionsTopic::default()
        .with_name(topic_name(call.named("topic")))
        .with_count(total)
        .with_assignments(None);
    let request = CreatePartitionsRequest::default().with_topics(vec![topic]).with_timeout_ms(TIMEOUT_MS);
    let mut client = call.client();
    for result in client.call(To::Any, &request).await?.results {
        check_with_message("cannot add partitions", result.error_code, result.error_message.as_deref())?;
    }
    await_partitions(&mut client, call.named("topic"), |count| count >= total.unsigned_abs() as usize).await;
    get(call).await
}

pub(crate) async fn delete(call: &Call) -> Result<Reply> {
    let topic = DeleteTopicState::default().with_name(Some(topic_name(call.named("topic"))));
    let request = DeleteTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(TIMEOUT_MS);
    let mut client = call.client();
    for result in client.call(To::Any, &request).await?.responses {
        check_with_message("cannot delete the topic", result.error_code, result.error_message.as_deref())?;
    }
    await_partitions(&mut client, call.named("topic"), |count| count == 0).await;
    Ok(Reply::empty(204))
}

async fn await_partitions(client: &mut Client, name: &str, fits: impl Fn(usize) -> bool) {
    let request = metadata::request(Some(&[name]));
    await_all_nodes(client, async |client, node| {
        Ok(client.call(node, &request).await?.topics.iter().all(|topic| fits(topic.partitions.len())))
    })
    .await;
}
