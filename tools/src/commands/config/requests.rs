//! Reads and changes the settings of many resources, in few requests.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use thalweg_admin::expiry::DESCRIPTION_LIMITS;
use thalweg_admin::lists::{Limits, Pieces, omitted, only};
use thalweg_client::{Brokers as _, To, block_on, check_with_message, text};
use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::describe_configs_request::DescribeConfigsResource;
use thalweg_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use thalweg_protocol::messages::{DescribeConfigsRequest, IncrementalAlterConfigsRequest};

use super::{Change, Entry, Resource, keys};
use crate::cluster::Cluster;
use crate::failure::Failure;

const VERSION_WITH_DOCUMENTATION: i16 = 3;
/// The weight is in bytes.
const ALTERATION_LIMITS: Limits = Limits { weight_max: 1 << 20, ..Limits::of_items(500) };
/// The weight of a change besides its texts. Kafka's controller takes at most 10 000 changes from one request.
const CHANGE_BYTES: usize = 256;

/// The manual's text for each setting, which is most of a response.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Documentation {
    Included,
    Omitted,
}

/// The changes of one resource's settings, which take effect together.
#[derive(Clone)]
pub(crate) struct Alteration {
    pub(crate) resource: Resource,
    pub(crate) changes: Vec<Change>,
}

/// The settings of one resource, by key; all of them where `keys` is empty.
pub(crate) fn describe(cluster: &mut Cluster, resource: &Resource, keys: &[String]) -> Result<Vec<Entry>, Failure> {
    if let Resource::Topic(name) = resource {
        cluster.topic(name)?;
    }
    only(describe_each(cluster, std::slice::from_ref(resource), keys, Documentation::Included))
}

/// Like [`describe`], for each resource. The failure of an unknown topic has no hint.
pub(crate) fn describe_each(
    cluster: &mut Cluster,
    resources: &[Resource],
    keys: &[String],
    documentation: Documentation,
) -> Vec<Result<Vec<Entry>, Failure>> {
    let outcomes = by_recipient(cluster, resources, Resource::node, |cluster, to, resources| {
        Pieces::new(resources, DESCRIPTION_LIMITS)
            .send_with(|piece| describe_piece(cluster, to, piece, keys, documentation))
    });
    let described = resources.iter().zip(outcomes).map(|(resource, outcome)| {
        let mut entries = outcome?.ok_or_else(|| Failure::new(format!("the broker's response omits {resource}")))?;
        entries.sort_by(|a, b| a.key.cmp(&b.key));
        Ok(entries)
    });
    described.collect()
}

/// Some settings of many topics. A topic that was just deleted is left out.
pub(crate) fn describe_topics(
    cluster: &mut Cluster,
    topics: &BTreeSet<String>,
    keys: &[String],
) -> Result<BTreeMap<String, Vec<Entry>>, Failure> {
    let resources: Vec<_> = topics.iter().cloned().map(Resource::Topic).collect();
    let mut all = BTreeMap::new();
    for (topic, described) in topics.iter().zip(describe_each(cluster, &resources, keys, Documentation::Omitted)) {
        if !described.as_ref().is_err_and(|failure| failure.code() == Some(ErrorCode::UnknownTopicOrPartition)) {
            all.insert(topic.clone(), described?);
        }
    }
    Ok(all)
}

/// An item has no entries if the response omits it.
fn describe_piece(
    cluster: &mut Cluster,
    to: To,
    resources: &[&Resource],
    keys: &[String],
    documentation: Documentation,
) -> thalweg_client::Result<Vec<thalweg_client::Result<Option<Vec<Entry>>>>> {
    let brokers = cluster.brokers();
    let version = block_on(brokers.version::<DescribeConfigsRequest>(to))?;
    let wanted = resources.iter().map(|resource| {
        DescribeConfigsResource::default()
            .with_resource_type(resource.kafka_type())
            .with_resource_name(text(&resource.kafka_name()))
            .with_configuration_keys((!keys.is_empty()).then(|| keys.iter().map(|key| text(key)).collect()))
    });
    let request = DescribeConfigsRequest::default()
        .with_resources(wanted.collect())
        .with_include_documentation(documentation == Documentation::Included && version >= VERSION_WITH_DOCUMENTATION);
    let results = block_on(brokers.call_in(to, &request, version))?.results;

    let by_resource: HashMap<_, _> =
        results.iter().map(|result| ((result.resource_type, result.resource_name.to_string()), result)).collect();
    let outcomes = resources.iter().map(|resource| {
        let Some(result) = by_resource.get(&(resource.kafka_type(), resource.kafka_name())) else { return Ok(None) };
        let what = format!("cannot read the settings of {resource}");
        check_with_message(&what, result.error_code, result.error_message.as_deref())?;
        Ok(Some(result.configs.iter().map(Entry::from_answer).collect()))
    });
    Ok(outcomes.collect())
}

/// Tries all alterations, and fails with the first refusal.
pub(crate) fn alter(cluster: &mut Cluster, alterations: &[Alteration], validate_only: bool) -> Result<(), Failure> {
    let outcomes = alter_each(cluster, alterations, validate_only);
    for (alteration, outcome) in alterations.iter().zip(outcomes) {
        outcome.map_err(|failure| alteration.explain(cluster, failure))?;
    }
    Ok(())
}

/// A resource may occur once. A failure that is shown needs [`Alteration::explain`].
pub(crate) fn alter_each(
    cluster: &mut Cluster,
    alterations: &[Alteration],
    validate_only: bool,
) -> Vec<Result<(), Failure>> {
    let node_of = |alteration: &Alteration| alteration.resource.node();
    by_recipient(cluster, alterations, node_of, |cluster, to, alterations| {
        Pieces::weighted(alterations, ALTERATION_LIMITS, Alteration::weight)
            .send_with(|piece| alter_piece(cluster, to, piece, validate_only))
    })
}

fn alter_piece(
    cluster: &mut Cluster,
    to: To,
    alterations: &[&Alteration],
    validate_only: bool,
) -> thalweg_client::Result<Vec<thalweg_client::Result<()>>> {
    let request = IncrementalAlterConfigsRequest::default()
        .with_resources(alterations.iter().map(|alteration| alteration.to_request()).collect())
        .with_validate_only(validate_only);
    let answer = match to {
        To::Node(_) => block_on(cluster.brokers().call(to, &request))?,
        To::Any => cluster.call_controller(&request)?,
    };

    let results = answer.responses.iter();
    let by_resource: HashMap<_, _> =
        results.map(|result| ((result.resource_type, result.resource_name.to_string()), result)).collect();
    let outcomes = alterations.iter().map(|Alteration { resource, .. }| {
        let what = format!("cannot change the settings of {resource}");
        let Some(result) = by_resource.get(&(resource.kafka_type(), resource.kafka_name())) else {
            return omitted(what);
        };
        check_with_message(&what, result.error_code, result.error_message.as_deref())
    });
    Ok(outcomes.collect())
}

/// Passes each run of items with the same recipient to `send`. Only a broker itself serves its own settings.
fn by_recipient<I, T>(
    cluster: &mut Cluster,
    items: &[I],
    node_of: impl Fn(&I) -> Option<i32>,
    send: impl Fn(&mut Cluster, To, &[I]) -> Vec<thalweg_client::Result<T>>,
) -> Vec<Result<T, Failure>> {
    let mut outcomes = Vec::new();
    for run in items.chunk_by(|a, b| node_of(a) == node_of(b)) {
        let recipient = match run.first().and_then(&node_of) {
            Some(node) => cluster.node(node).map(|_| To::Node(node)),
            None => Ok(To::Any),
        };
        match recipient {
            Ok(to) => outcomes.extend(send(cluster, to, run).into_iter().map(|outcome| outcome.map_err(Failure::from))),
            Err(failure) => outcomes.extend(run.iter().map(|_| Err(failure.clone()))),
        }
    }
    outcomes
}

impl Alteration {
    /// Adds similar names to the refusal of an unknown topic or key. That takes further requests.
    pub(crate) fn explain(&self, cluster: &mut Cluster, failure: Failure) -> Failure {
        if let Resource::Topic(name) = &self.resource
            && failure.code().is_some()
            && let Err(lookup) = cluster.topic(name)
        {
            return lookup;
        }
        let given = self.changes.iter().map(|change| change.key.as_str());
        keys::with_suggestion_for(failure, cluster, &self.resource, given)
    }

    fn weight(&self) -> usize {
        let bytes_of = |change: &Change| CHANGE_BYTES + change.key.len() + change.value.as_ref().map_or(0, String::len);
        self.resource.kafka_name().len() + self.changes.iter().map(bytes_of).sum::<usize>()
    }

    fn to_request(&self) -> AlterConfigsResource {
        let configs = self.changes.iter().map(|change| {
            AlterableConfig::default()
                .with_name(text(&change.key))
                // `AlterConfigOp.OpType`: 0 sets, 1 deletes.
                .with_config_operation(i8::from(change.value.is_none()))
                .with_value(change.value.as_deref().map(text))
        });
        AlterConfigsResource::default()
            .with_resource_type(self.resource.kafka_type())
            .with_resource_name(text(&self.resource.kafka_name()))
            .with_configs(configs.collect())
    }
}
