//! The client's view of the cluster, with Thalweg's admin calls and with hints in its errors.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, DerefMut};
use std::thread;
use std::time::{Duration, Instant};

use thalweg_admin::list_gaps::ListGap;
use thalweg_admin::{nodes, scope};
use thalweg_client::metadata::{Partition, TOPICS_PER_REQUEST_MAX, Topic};
use thalweg_client::offsets::TopicOffsets;
use thalweg_client::{Brokers as _, Connection, block_on};
use thalweg_messages::admin::{AdminReply, AdminRequest, NodeState};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use thalweg_protocol::messages::metadata_response::MetadataResponseTopic;

use crate::client::{self, Overrides};
use crate::failure::Failure;
use crate::global::Global;
use crate::progress;

/// The interval at which a command checks whether its change is visible.
const METADATA_POLL: Duration = Duration::from_millis(20);
/// A partition that has no leader for longer counts as offline.
const ELECTION_TIME_MAX: Duration = Duration::from_secs(2);
const ELECTION_POLL: Duration = Duration::from_millis(250);
/// A list is repeated while its coordinators move.
const LISTINGS_MAX: usize = 3;

#[derive(Debug)]
pub struct Cluster(thalweg_client::Cluster);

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
    pub fn connect(global: &Global) -> Result<Self, Failure> {
        Self::connect_with(global, &Overrides::default())
    }

    pub fn connect_with(global: &Global, overrides: &Overrides) -> Result<Self, Failure> {
        client::connect(global, overrides).map(Self)
    }

    pub fn into_client(self) -> thalweg_client::Cluster {
        self.0
    }

    /// For the functions of `thalweg_admin`, which [`wait`] runs.
    pub const fn brokers(&mut self) -> &mut thalweg_client::Cluster {
        &mut self.0
    }

    /// Calls Thalweg's admin API on any node.
    pub fn admin(&mut self, request: &AdminRequest) -> Result<AdminReply, Failure> {
        wait(nodes::call_admin(&mut self.0, request))?.ok_or_else(unsupported)
    }

    /// Like [`Self::admin`], with several requests in flight.
    pub fn admin_all(&mut self, requests: &[AdminRequest]) -> Vec<Result<AdminReply, Failure>> {
        let replies = wait_each(nodes::call_admin_all(&mut self.0, requests));
        replies.into_iter().map(|reply| reply?.ok_or_else(unsupported)).collect()
    }

    /// The cluster's id and all registered nodes, including those that are down.
    pub fn nodes(&mut self) -> Result<(String, Vec<DescribeClusterBroker>), Failure> {
        wait(nodes::all(&mut self.0))
    }

    /// A connection to this node. The brokers' metadata omits a node that is down, so the client takes it for unknown.
    pub fn node(&mut self, node: i32) -> Result<&mut Connection, Failure> {
        let Err(error) = self.0.node(node).map(drop) else { return Ok(self.0.node(node)?) };

        let is_unlisted = matches!(error, thalweg_client::Error::UnknownBroker { .. });
        if is_unlisted && self.nodes().is_ok_and(|(_, nodes)| nodes.iter().any(|known| known.broker_id.0 == node)) {
            return Err(Failure::new(format!("node {node} is down")).hint("`thalweg cluster members` shows every node"));
        }
        Err(error.into())
    }

    /// The administrative state of each node.
    pub fn states(&mut self) -> Result<BTreeMap<i32, NodeState>, Failure> {
        wait(nodes::states(&mut self.0))
    }

    /// One node's administrative state, or an error that lists the nodes.
    pub fn state_of(&mut self, node: i32) -> Result<NodeState, Failure> {
        let AdminReply::Nodes(nodes) = self.admin(&AdminRequest::Nodes)? else {
            return Err(Failure::new("cannot list the nodes"));
        };
        let unknown = || unknown_node(node, &nodes.iter().map(|duty| duty.node).collect::<Vec<_>>());
        nodes.iter().find(|duty| duty.node == node).map(|duty| duty.state).ok_or_else(unknown)
    }

    /// Every topic, by name.
    pub fn topics(&mut self) -> Result<Vec<Topic>, Failure> {
        wait(self.0.topics())
    }

    /// One topic, or an error that names those with a similar name.
    pub fn topic(&mut self, name: &str) -> Result<Topic, Failure> {
        wait(scope::topic(&mut self.0, name))
    }

    /// The topics in the order of their names. Fails as [`Self::topic`] does, for the first one in trouble.
    pub fn topics_named(&mut self, names: &[&str]) -> Result<Vec<Topic>, Failure> {
        let topics = block_on(scope::Topics::look_up(&mut self.0, names));
        names.iter().map(|name| Ok(topics.get(name)?.clone())).collect()
    }

    /// Waits until the metadata shows a change of each topic, which brokers learn shortly after the controller. The
    /// error after a timeout says that the changes are made.
    pub fn await_topics(
        &mut self,
        names: &[&str],
        has_changed: impl Fn(&str, &MetadataResponseTopic) -> bool,
    ) -> Result<(), Failure> {
        self.await_each_topic(names, has_changed).into_values().next().map_or(Ok(()), Err)
    }

    /// Like [`Self::await_topics`]. Returns the failure of each topic that does not show its change.
    pub fn await_each_topic<'a>(
        &mut self,
        names: &[&'a str],
        has_changed: impl Fn(&str, &MetadataResponseTopic) -> bool,
    ) -> BTreeMap<&'a str, Failure> {
        let deadline = Instant::now() + self.timeout();
        let mut awaited: BTreeSet<&str> = names.iter().copied().collect();
        loop {
            let asked: Vec<&str> = awaited.iter().copied().collect();
            for some in asked.chunks(TOPICS_PER_REQUEST_MAX) {
                let topics = match self.metadata(Some(some)) {
                    Ok(response) => response.topics,
                    Err(error) => {
                        let failure = Failure::from(error).into_late();
                        return awaited.into_iter().map(|name| (name, failure.clone())).collect();
                    }
                };
                for topic in topics {
                    if let Some(name) = &topic.name
                        && has_changed(name.as_str(), &topic)
                    {
                        awaited.remove(name.as_str());
                        if topic.error_code == ErrorCode::TopicAuthorizationFailed.code() {
                            let name = name.as_str();
                            progress::note(format!(
                                "warning: you may not describe topic `{name}`, so its change was not awaited"
                            ));
                        }
                    }
                }
            }

            if awaited.is_empty() || Instant::now() >= deadline {
                return awaited.into_iter().map(|name| (name, not_ready(name))).collect();
            }
            thread::sleep(METADATA_POLL);
        }
    }

    /// The ids of the nodes that are up, in order.
    pub fn running_nodes(&mut self) -> Result<Vec<i32>, Failure> {
        wait(self.0.running_nodes())
    }

    /// The nodes of a repeated `--node`, or without one those that are up.
    pub fn named_or_running(&mut self, named: &[i32]) -> Result<Vec<i32>, Failure> {
        if named.is_empty() { self.running_nodes() } else { Ok(named.to_vec()) }
    }

    /// Waits until every running node shows a change, so that a script's next command finds it on any node.
    /// The change itself is done, so this gives up quietly on a node that fails, and after the timeout.
    pub fn await_all(&mut self, has_changed: impl Fn(&mut Connection) -> Result<bool, Failure>) {
        let deadline = Instant::now() + self.timeout();
        for node in self.running_nodes().unwrap_or_default() {
            while Instant::now() < deadline && self.node(node).is_ok_and(|node| has_changed(node) == Ok(false)) {
                thread::sleep(METADATA_POLL);
            }
        }
    }

    /// Runs `list`, which asks each broker for the `items` that it coordinates in `topic`. The second value is a failure
    /// if those lists may omit some, because a coordinator is offline or has moved meanwhile.
    pub fn list_at_coordinators<T>(
        &mut self,
        topic: &str,
        items: &str,
        mut list: impl FnMut(&mut Self) -> Result<T, Failure>,
    ) -> Result<(T, Result<(), Failure>), Failure> {
        let mut attempts = 0;
        loop {
            attempts += 1;
            let before = self.await_coordinators(topic)?;
            let listed = list(self)?;
            let reason = match ListGap::find(&before, &self.coordinators(topic)?) {
                None => return Ok((listed, Ok(()))),
                Some(ListGap::Moved { .. }) if attempts < LISTINGS_MAX => continue,
                Some(gap) => gap.in_topic(topic).to_string(),
            };
            return Ok((listed, Err(may_be_missing(items, &reason))));
        }
    }

    /// Gives elections a moment.
    fn await_coordinators(&mut self, topic: &str) -> Result<Vec<Partition>, Failure> {
        let deadline = Instant::now() + self.timeout().min(ELECTION_TIME_MAX);
        loop {
            let partitions = self.coordinators(topic)?;
            if partitions.iter().all(|partition| partition.leader.is_some()) || Instant::now() >= deadline {
                return Ok(partitions);
            }
            thread::sleep(ELECTION_POLL);
        }
    }

    fn coordinators(&mut self, topic: &str) -> Result<Vec<Partition>, Failure> {
        // A request for the topic by its name would be a denial in the audit log of a user who may not see it.
        let found = self.topics()?.into_iter().find(|found| found.name == topic);
        Ok(found.map(|found| found.partitions).unwrap_or_default())
    }

    /// The error for a missing topic, with similar names.
    pub fn unknown_topic(&mut self, name: &str) -> Failure {
        scope::unknown_topic(name, &self.topics().unwrap_or_default()).into()
    }
}

/// Runs a future on [`Cluster::brokers`] to its end.
pub fn wait<T, E: Into<Failure>>(future: impl Future<Output = Result<T, E>>) -> Result<T, Failure> {
    block_on(future).map_err(Into::into)
}

/// Like [`wait`], for a function with an outcome for each item.
pub fn wait_each<T, E: Into<Failure>>(future: impl Future<Output = Vec<Result<T, E>>>) -> Vec<Result<T, Failure>> {
    block_on(future).into_iter().map(|outcome| outcome.map_err(Into::into)).collect()
}

/// Like [`wait_each`], but the first item in trouble fails the list.
pub fn wait_all<T, E: Into<Failure>>(future: impl Future<Output = Vec<Result<T, E>>>) -> Result<Vec<T>, Failure> {
    wait_each(future).into_iter().collect()
}

/// The failure of a list that lacks a coordinator's answer.
pub fn may_be_missing(items: &str, reason: &str) -> Failure {
    Failure::new(format!("{items} may be missing: {reason}"))
        .with_code(ErrorCode::CoordinatorNotAvailable)
        .hint("`thalweg cluster health` shows the nodes that are down")
}

fn not_ready(topic: &str) -> Failure {
    Failure::new(format!("the change of topic `{topic}` is made, but has not taken effect in time"))
        .with_code(ErrorCode::RequestTimedOut)
        .hint("a partition may have no leader: `thalweg cluster health` shows it")
        .into_late()
}

fn unsupported() -> Failure {
    thalweg_admin::Error::Unsupported.into()
}

pub fn unknown_node(node: i32, known: &[i32]) -> Failure {
    thalweg_admin::Error::UnknownNode { node, known: known.to_vec() }.into()
}

/// A partition's offset for a report. A failed lookup is a warning, unless the partition was deleted.
pub fn offset_or_warn(offsets: &TopicOffsets, topic: &str, partition: i32) -> Option<i64> {
    let found = offsets.get(partition);
    if let Some(error) = found.as_ref().err().filter(|error| error.code() != Some(ErrorCode::UnknownTopicOrPartition)) {
        warn_of_unknown_offset(topic, error);
    }
    found.ok()
}

pub fn warn_of_unknown_offset(topic: &str, error: &thalweg_client::Error) {
    progress::note(format!("warning: an offset of topic `{topic}` is unknown: {error}"));
}
