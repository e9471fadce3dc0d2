//! Topics, leaders and addresses from a Metadata response. Sans-IO.

use std::collections::BTreeMap;
use std::ops::{Bound, RangeBounds};

use thalweg_protocol::messages::metadata_request::MetadataRequestTopic;
use thalweg_protocol::messages::metadata_response::{MetadataResponseBroker, MetadataResponseTopic};
use thalweg_protocol::messages::{MetadataRequest, MetadataResponse};
use thalweg_protocol::{ErrorCode, uuid_text};
use uuid::Uuid;

use crate::{Error, Result, check, topic_name};

/// The port of an address without one.
const PORT_DEFAULT: &str = "9092";
/// The most topics that one request names.
pub const TOPICS_PER_REQUEST_MAX: usize = 1000;

#[derive(Debug, Clone)]
pub struct Topic {
    pub name: String,
    /// Nil from brokers without topic ids.
    pub id: Uuid,
    pub internal: bool,
    pub partitions: Vec<Partition>,
}

#[derive(Debug, Clone)]
pub struct Partition {
    pub index: i32,
    pub leader: Option<i32>,
    pub leader_epoch: Option<i32>,
    pub replicas: Vec<i32>,
    pub in_sync: Vec<i32>,
    pub offline: Vec<i32>,
}

/// The outcomes of lookups of topics by their names.
#[derive(Debug, Default)]
pub struct NamedTopics(BTreeMap<String, Result<Topic>>);

impl NamedTopics {
    /// A topic that the brokers have omitted is unknown.
    pub fn get(&self, name: &str) -> Result<&Topic> {
        self.0.get(name).ok_or_else(|| omitted(name))?.as_ref().map_err(Clone::clone)
    }

    /// The topics that were found, by name.
    pub fn found(&self) -> Vec<&Topic> {
        self.0.values().flatten().collect()
    }

    pub(crate) fn add(&mut self, response: &MetadataResponse) {
        for topic in &response.topics {
            let name = topic.name.as_ref().map(|name| name.0.to_string()).unwrap_or_default();
            let outcome = Topic::checked(&name, topic);
            self.0.insert(name, outcome);
        }
    }

    pub(crate) fn fail(&mut self, names: &[&str], error: &Error) {
        self.0.extend(names.iter().map(|name| ((*name).to_owned(), Err(error.clone()))));
    }
}

fn lookup_context(name: &str) -> String {
    format!("cannot look up topic `{name}`")
}

fn omitted(name: &str) -> Error {
    Error::refused(lookup_context(name), ErrorCode::UnknownTopicOrPartition)
}

impl Topic {
    /// The only topic of a response.
    pub fn from_response(name: &str, response: &MetadataResponse) -> Result<Self> {
        Self::checked(name, response.topics.first().ok_or_else(|| omitted(name))?)
    }

    fn checked(name: &str, topic: &MetadataResponseTopic) -> Result<Self> {
        // A topic can be described while its leaders are being elected.
        if topic.error_code != ErrorCode::LeaderNotAvailable.code() {
            check(&lookup_context(name), topic.error_code)?;
        }
        Ok(Self::from_metadata(topic))
    }

    pub fn from_metadata(topic: &MetadataResponseTopic) -> Self {
        let mut partitions: Vec<Partition> = topic
            .partitions
            .iter()
            .map(|partition| Partition {
                index: partition.partition_index,
                leader: known(partition.leader_id.0),
                leader_epoch: known(partition.leader_epoch),
                replicas: partition.replica_nodes.iter().map(|node| node.0).collect(),
                in_sync: partition.isr_nodes.iter().map(|node| node.0).collect(),
                offline: partition.offline_replicas.iter().map(|node| node.0).collect(),
            })
            .collect();
        partitions.sort_by_key(|partition| partition.index);
        Self {
            name: topic.name.as_ref().map(|name| name.0.to_string()).unwrap_or_default(),
            id: topic.topic_id,
            internal: topic.is_internal,
            partitions,
        }
    }

    /// The topic id in Kafka's spelling.
    pub fn id_text(&self) -> Option<String> {
        (!self.id.is_nil()).then(|| uuid_text(self.id.as_bytes()))
    }

    /// The partitions of each leader. Partitions without a leader are left out.
    pub fn by_leader(&self) -> BTreeMap<i32, Vec<i32>> {
        let mut leaders: BTreeMap<i32, Vec<i32>> = BTreeMap::new();
        for partition in &self.partitions {
            if let Some(leader) = partition.leader {
                leaders.entry(leader).or_default().push(partition.index);
            }
        }
        leaders
    }

    pub fn replication_factor(&self) -> usize {
        self.partitions.first().map_or(0, |partition| partition.replicas.len())
    }
}

/// Whether a topic has these partitions, each with a leader. A user who may not see the topic has nothing to wait for.
pub fn is_ready(topic: &MetadataResponseTopic, partitions: impl RangeBounds<i32>) -> bool {
    if topic.error_code == ErrorCode::TopicAuthorizationFailed.code() {
        return true;
    }
    let has_all = match partitions.end_bound() {
        Bound::Excluded(end) => topic.partitions.len() >= end.unsigned_abs() as usize,
        Bound::Included(last) => topic.partitions.len() > last.unsigned_abs() as usize,
        Bound::Unbounded => !topic.partitions.is_empty(),
    };
    let mut wanted = topic.partitions.iter().filter(|partition| partitions.contains(&partition.partition_index));
    topic.error_code == 0 && has_all && wanted.all(|partition| partition.leader_id.0 >= 0)
}

/// Kafka writes -1 for "there is none".
pub fn known<T: PartialOrd + Default>(number: T) -> Option<T> {
    (number >= T::default()).then_some(number)
}

/// A request for these topics, or with `None` for all. It creates no topic.
pub fn request(topics: Option<&[&str]>) -> MetadataRequest {
    let topic = |name: &&str| MetadataRequestTopic::default().with_name(Some(topic_name(name)));
    let topics = topics.map(|names| names.iter().map(topic).collect());
    MetadataRequest::default().with_topics(topics).with_allow_auto_topic_creation(false)
}

/// A broker's advertised `host:port`.
pub fn address(broker: &MetadataResponseBroker) -> String {
    join(&broker.host, broker.port)
}

/// The addresses of the brokers that are up, by id.
pub(crate) fn brokers(response: &MetadataResponse) -> BTreeMap<i32, String> {
    response.brokers.iter().map(|broker| (broker.node_id.0, address(broker))).collect()
}

/// `host:port`, with brackets around an IPv6 address.
pub fn join(host: &str, port: i32) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// The addresses of a bootstrap list, each with a port.
pub fn addresses(list: &str) -> Vec<String> {
    list.split(',')
        .map(str::trim)
        .filter(|address| !address.is_empty())
        .map(|address| {
            let port = address.rsplit_once(':').is_some_and(|(host, _)| !host.contains(':') || host.ends_with(']'));
            if port {
                address.to_owned()
            } else if address.contains(':') && !address.starts_with('[') {
                format!("[{address}]:{PORT_DEFAULT}")
            } else {
                format!("{address}:{PORT_DEFAULT}")
            }
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::{addresses, join};

    #[test]
    fn a_bootstrap_list_gets_ports_where_it_has_none() {
        assert_eq!(addresses("a, b:1,,[::1]:2,::1,[::1]"), ["a:9092", "b:1", "[::1]:2", "[::1]:9092", "[::1]:9092"]);
        assert_eq!(join("::1", 9092), "[::1]:9092");
    }
}
