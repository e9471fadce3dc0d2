//! The settings of topics, of brokers, and of all brokers together.

use serde::Deserialize;
use serde_json::{Value, json};
use thalweg_client::driver::Client;
use thalweg_client::{Brokers as _, To, check_with_message, text};
use thalweg_protocol::messages::describe_configs_request::DescribeConfigsResource;
use thalweg_protocol::messages::describe_configs_response::DescribeConfigsResourceResult as Setting;
use thalweg_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use thalweg_protocol::messages::{DescribeConfigsRequest, IncrementalAlterConfigsRequest};
use thalweg_protocol::{Quoted, StrBytes};

use super::acls::Words;
use super::await_all_nodes;
use super::listing::{Address, Listing, not_found};
use crate::error::{Code, Result};
use crate::formats::json::{List, Loose};
use crate::http::{Call, Reply};

const SOURCES: Words = Words(&[
    "UNKNOWN",
    "DYNAMIC_TOPIC_CONFIG",
    "DYNAMIC_BROKER_CONFIG",
    "DYNAMIC_DEFAULT_BROKER_CONFIG",
    "STATIC_BROKER_CONFIG",
    "DEFAULT_CONFIG",
]);

#[derive(Clone, Copy)]
pub(super) enum Owner<'a> {
    Topic(&'a str),
    Broker(i32),
    Cluster,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Change {
    name: String,
    value: Option<Loose<String>>,
    operation: Option<Operation>,
}

/// With Kafka's numbers.
#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
enum Operation {
    Set = 0,
    Delete = 1,
}

impl<'a> Owner<'a> {
    fn in_path(call: &'a Call) -> Result<Self> {
        match call.number("broker")? {
            Some(node) if call.proxy.broker.host().image().brokers.contains_key(&node) => Ok(Self::Broker(node)),
            Some(_) => Err(not_found()),
            None => Ok(call.given("topic").map_or(Self::Cluster, Self::Topic)),
        }
    }

    const fn kind(self) -> &'static str {
        match self {
            Self::Topic(_) => "KafkaTopicConfig",
            Self::Broker(_) => "KafkaBrokerConfig",
            Self::Cluster => "KafkaClusterConfig",
        }
    }

    /// Kafka's type and name of the resource.
    fn resource(self) -> (i8, StrBytes) {
        const TOPIC: i8 = 2;
        const BROKER: i8 = 4;
        match self {
            Self::Topic(name) => (TOPIC, text(name)),
            Self::Broker(node) => (BROKER, text(&node.to_string())),
            Self::Cluster => (BROKER, StrBytes::default()),
        }
    }

    const fn node(self) -> To {
        if let Self::Broker(node) = self { To::Node(node) } else { To::Any }
    }

    pub(super) async fn describe(self, client: &mut Client) -> Result<Vec<Setting>> {
        self.describe_at(client, self.node()).await
    }

    async fn describe_at(self, client: &mut Client, node: To) -> Result<Vec<Setting>> {
        let (kind, name) = self.resource();
        let resource = DescribeConfigsResource::default()
            .with_resource_type(kind)
            .with_resource_name(name)
            .with_configuration_keys(None);
        let request = DescribeConfigsRequest::default().with_resources(vec![resource]).with_include_synonyms(true);
        let result = client.call(node, &request).await?.results.pop().ok_or_else(not_found)?;
        check_with_message("cannot read the settings", result.error_code, result.error_message.as_deref())?;
        Ok(result.configs)
    }

    async fn list(self, call: &Call, client: &mut Client, listing: &mut Listing<'_>) -> Result<()> {
        let cluster = Address::of_cluster(call);
        for setting in self.describe(client).await?.iter().filter(|setting| call.selects("name", &setting.name)) {
            let (address, key, id): (_, _, Value) = match self {
                Self::Topic(name) => {
                    (cluster.child("topic", name).child("config", &setting.name), "topic_name", name.into())
                }
                Self::Broker(node) => {
                    (cluster.child("broker", node).child("config", &setting.name), "broker_id", node.into())
                }
                Self::Cluster => (cluster.child("broker-config", &setting.name), "config_type", "BROKER".into()),
            };
            let synonyms = setting.synonyms.iter().map(
                |one| json!({"name": &*one.name, "value": one.value.as_deref(), "source": SOURCES.word(one.source)}),
            );
            let source = SOURCES.word(setting.config_source);
            let fields = json!({
                key: id,
                "name": &*setting.name,
                "value": setting.value.as_deref(),
                "is_default": source == "DEFAULT_CONFIG",
                "is_read_only": setting.read_only,
                "is_sensitive": setting.is_sensitive,
                "source": source,
                "synonyms": synonyms.collect::<Vec<_>>(),
            });
            listing.push(&address, fields)?;
        }
        listing.pay().await
    }
}

pub(crate) async fn get(call: &Call) -> Result<Reply> {
    let owner = Owner::in_path(call)?;
    let mut listing = Listing::new(call, owner.kind(), "name");
    owner.list(call, &mut call.client(), &mut listing).await?;
    listing.finish()
}

/// Those that the caller may read.
pub(crate) async fn of_all_topics(call: &Call) -> Result<Reply> {
    let mut client = call.client();
    let mut listing = Listing::list(call, "KafkaTopicConfig");
    for topic in client.topics().await?.iter().filter(|topic| !topic.internal) {
        match Owner::Topic(&topic.name).list(call, &mut client, &mut listing).await {
            Err(error) if matches!(error.code, Code::Denied | Code::NoTopicOrInstance) => {}
            outcome => outcome?,
        }
    }
    listing.finish()
}

pub(crate) async fn of_all_brokers(call: &Call) -> Result<Reply> {
    let mut client = call.client();
    let mut listing = Listing::list(call, "KafkaBrokerConfig");
    for node in client.running_nodes().await? {
        Owner::Broker(node).list(call, &mut client, &mut listing).await?;
    }
    listing.finish()
}

pub(crate) async fn set(call: &Call) -> Result<Reply> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Request {
        value: Option<Loose<String>>,
    }

    let value = call.json::<Request>()?.value;
    apply(call, &[Change { name: call.named("name").to_owned(), value, operation: None }], false).await
}

pub(crate) async fn reset(call: &Call) -> Result<Reply> {
    apply(
        call,
        &[Change { name: call.named("name").to_owned(), value: None, operation: Some(Operation::Delete) }],
        false,
    )
    .await
}

pub(crate) async fn alter(call: &Call) -> Result<Reply> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Request {
        data: List<Change>,
        validate_only: Option<bool>,
    }

    let request: Request = call.json()?;
    apply(call, &request.data.0, request.validate_only == Some(true)).await
}

async fn apply(call: &Call, changes: &[Change], is_trial: bool) -> Result<Reply> {
    let owner = Owner::in_path(call)?;
    let mut client = call.client();
    if matches!(owner, Owner::Topic(_)) {
        let known = owner.describe(&mut client).await?;
        if let Some(unknown) = changes.iter().find(|change| known.iter().all(|setting| *setting.name != *change.name)) {
            return Err(Code::NotFound.because(format_args!("A topic has no setting {}.", Quoted(&unknown.name))));
        }
    }

    let config = |change: &Change| {
        AlterableConfig::default()
            .with_name(text(&change.name))
            .with_config_operation(change.operation.unwrap_or(Operation::Set) as i8)
            .with_value(change.value.as_ref().map(|value| text(&value.0)))
    };
    let (kind, name) = owner.resource();
    let resource = AlterConfigsResource::default()
        .with_resource_type(kind)
        .with_resource_name(name)
        .with_configs(changes.iter().map(config).collect());
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]).with_validate_only(is_trial);
    for result in client.call(owner.node(), &request).await?.responses {
        check_with_message("cannot change the settings", result.error_code, result.error_message.as_deref())?;
    }

    let changed_at = async |client: &mut Client, node| -> Result<Vec<_>> {
        let all = owner.describe_at(client, node).await?.into_iter();
        Ok(all
            .filter(|setting| changes.iter().any(|change| *change.name == *setting.name))
            .map(|setting| setting.value)
            .collect())
    };
    if owner.node() == To::Any
        && let Ok(here) = changed_at(&mut client, To::Any).await
    {
        await_all_nodes(&mut client, async |client, node| Ok(changed_at(client, node).await? == here)).await;
    }
    Ok(Reply::empty(204))
}
