//! The client's view of the cluster, with Thalweg's admin calls and with hints in its errors.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::thread;
use std::time::{Duration, Instant};

use thalweg_client::Connection;
use thalweg_client::metadata::Topic;
use thalweg_client::offsets::TopicOffsets;
use thalweg_protocol::admin::{AdminReply, AdminRequest, Build, NodeDuty, NodeState, RefusingPartition};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::ApiVersionsRequest;
use thalweg_protocol::messages::metadata_response::MetadataResponseTopic;

use crate::cli::Global;
use crate::client::{self, Overrides};
use crate::failure::Failure;
use crate::near::suggestion;
use crate::output::commas;
use crate::progress;

/// The interval at which a command checks whether its change is visible.
const METADATA_POLL: Duration = Duration::from_millis(20);

#[derive(Debug)]
pub(crate) struct Cluster(thalweg_client::Cluster);

impl Deref for Cluster {
    type Target = thalweg_client::Cluster;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl DerefMut for Cluster {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.0
    }
}

impl Cluster {
    pub(crate) fn connect(global: &Global) -> Result<Self, Failure> {
        Self::connect_with(global, &Overrides::default())
    }

    pub(crate) fn connect_with(global: &Global, overrides: &Overrides) -> Result<Self, Failure> {
        client::connect(global, overrides).map(Self)
    }

    pub(crate) fn into_client(self) -> thalweg_client::Cluster {
        self.0
    }

    /// Calls Thalweg's admin API on any node.
    pub(crate) fn admin(&mut self, request: &AdminRequest) -> Result<AdminReply, Failure> {
        call_admin(self.any()?, request)?.ok_or_else(|| {
            Failure::new("the broker does not support this request")
                .hint("this command needs a Thalweg broker at least as recent as `thalweg`")
        })
    }

    /// The state of each registered node. Empty for brokers other than Thalweg.
    pub(crate) fn duties(&mut self) -> Result<Vec<NodeDuty>, Failure> {
        match call_admin(self.any()?, &AdminRequest::Nodes)? {
            Some(AdminReply::Nodes(nodes)) => Ok(nodes),
            _ => Ok(Vec::new()),
        }
    }

    /// The administrative state of each node.
    pub(crate) fn states(&mut self) -> Result<BTreeMap<i32, NodeState>, Failure> {
        Ok(self.duties()?.into_iter().map(|duty| (duty.node, duty.state)).collect())
    }

    /// A node's report on itself, which includes its damage and its build.
    pub(crate) fn duty_of(&mut self, node: i32) -> Option<NodeDuty> {
        let connection = self.node(node).ok()?;
        let Ok(Some(AdminReply::Nodes(nodes))) = connection.call_admin(&AdminRequest::Nodes) else { return None };
        let mut duty = nodes.into_iter().find(|duty| duty.node == node)?;
        if duty.build.is_none() {
            // Two releases do not report their build. The later one serves ApiVersions 5.
            let is_later = connection.version::<ApiVersionsRequest>().ok()? >= 5;
            let (version, commit) = if is_later { ("0.2.0", "766b0a0") } else { ("0.1.0", "2f86bbd") };
            duty.build = Some(Build { version: version.to_owned(), commit: commit.to_owned() });
        }
        Some(duty)
    }

    /// The partitions that a node leads and that refuse records. Older releases report none.
    pub(crate) fn refusing_of(&mut self, node: i32) -> Vec<RefusingPartition> {
        match self.node(node).and_then(|node| node.call_admin(&AdminRequest::Refusing)) {
            Ok(Some(AdminReply::Refusing(partitions))) => partitions,
            _ => Vec::new(),
        }
    }

    /// One node's administrative state, or an error that lists the nodes.
    pub(crate) fn state_of(&mut self, node: i32) -> Result<NodeState, Failure> {
        let AdminReply::Nodes(nodes) = self.admin(&AdminRequest::Nodes)? else {
            return Err(Failure::new("cannot list the nodes"));
        };
        let unknown = || unknown_node(node, &nodes.iter().map(|duty| duty.node).collect::<Vec<_>>());
        nodes.iter().find(|duty| duty.node == node).map(|duty| duty.state).ok_or_else(unknown)
    }

    /// Every topic, by name.
    pub(crate) fn topics(&mut self) -> Result<Vec<Topic>, Failure> {
        let mut topics: Vec<Topic> = self.metadata(None)?.topics.iter().map(Topic::from_metadata).collect();
        topics.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(topics)
    }

    /// One topic, or an error that names those with a similar name.
    pub(crate) fn topic(&mut self, name: &str) -> Result<Topic, Failure> {
        self.0.topic(name).map_err(|error| match error.code() {
            Some(ErrorCode::UnknownTopicOrPartition) => self.unknown_topic(name),
            _ => error.into(),
        })
    }

    /// Waits until the metadata shows a change, which brokers learn shortly after the controller. A timeout is no
    /// error, because the change is made.
    pub(crate) fn await_topic(
        &mut self,
        name: &str,
        changed: impl Fn(&MetadataResponseTopic) -> bool,
    ) -> Result<(), Failure> {
        let deadline = Instant::now() + self.timeout();
        while !self.metadata(Some(&[name]))?.topics.first().is_some_and(&changed) && Instant::now() < deadline {
            thread::sleep(METADATA_POLL);
        }
        Ok(())
    }

    /// The ids of the nodes that are up, in order.
    pub(crate) fn running_nodes(&mut self) -> Result<Vec<i32>, Failure> {
        let mut nodes: Vec<_> = self.metadata(Some(&[]))?.brokers.iter().map(|broker| broker.node_id.0).collect();
        nodes.sort_unstable();
        Ok(nodes)
    }

    /// Waits until every running node shows a change, so that a script's next command finds it on any node.
    /// The change itself is done, so this gives up quietly on a node that fails, and after the timeout.
    pub(crate) fn await_all(&mut self, has_changed: impl Fn(&mut Connection) -> Result<bool, Failure>) {
        let deadline = Instant::now() + self.timeout();
        for node in self.running_nodes().unwrap_or_default() {
            while Instant::now() < deadline && self.node(node).is_ok_and(|node| has_changed(node) == Ok(false)) {
                thread::sleep(METADATA_POLL);
            }
        }
    }

    /// The error for a missing topic, with similar names.
    pub(crate) fn unknown_topic(&mut self, name: &str) -> Failure {
        let topics = self.topics().unwrap_or_default();
        let hint = match suggestion(name, topics.iter().map(|topic| topic.name.as_str())) {
            Some(guess) => format!("{guess} Create it with: thalweg topic create {name}"),
            None => format!("`thalweg topic list` shows all topics; create it with: thalweg topic create {name}"),
        };
        Failure::new(format!("there is no topic `{name}`")).with_code(ErrorCode::UnknownTopicOrPartition).hint(hint)
    }
}

pub(crate) fn unknown_node(node: i32, known: &[i32]) -> Failure {
    Failure::new(format!("no node has the id {node}")).hint(format!("the cluster has {}", commas(known)))
}

/// Fails unless the topic has all these partitions.
pub(crate) fn check_partitions(topic: &Topic, wanted: &[i32]) -> Result<(), Failure> {
    let is_missing = |index: &&i32| topic.partitions.iter().all(|partition| partition.index != **index);
    let Some(missing) = wanted.iter().find(is_missing) else { return Ok(()) };
    Err(Failure::new(format!("topic `{}` has no partition {missing}", topic.name))
        .with_code(ErrorCode::UnknownTopicOrPartition)
        .hint(format!("its partitions are 0 to {}", topic.partitions.len().saturating_sub(1))))
}

/// A partition's offset for a report. A failed lookup is a warning, unless the partition was deleted.
pub(crate) fn offset_or_warn(offsets: &TopicOffsets, topic: &str, partition: i32) -> Option<i64> {
    let found = offsets.get(partition);
    if let Some(error) = found.as_ref().err().filter(|error| error.code() != Some(ErrorCode::UnknownTopicOrPartition)) {
        progress::note(format!("warning: an offset of topic `{topic}` is unknown: {error}"));
    }
    found.ok()
}

/// A refusal becomes a failure. Brokers other than Thalweg yield `None`.
fn call_admin(connection: &mut Connection, request: &AdminRequest) -> Result<Option<AdminReply>, Failure> {
    match connection.call_admin(request)? {
        Some(AdminReply::Refused { code, message }) => {
            let code = ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError);
            Err(Failure::new(format!("{message} ({})", code.name())).with_code(code))
        }
        reply => Ok(reply),
    }
}
