//! Requests to the brokers of a cluster, for code that serves both the blocking and the async client.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::{Duration, Instant};

use thalweg_messages::admin::{AdminReply, AdminRequest};
use thalweg_protocol::messages::{FindCoordinatorRequest, MetadataResponse};
use thalweg_protocol::{ErrorCode, Request};

use crate::coordinator::{BACKOFF, Coordinator, Key, is_moving};
use crate::metadata::{self, NamedTopics, Topic};
use crate::offsets::{self, Moment, TopicOffsets};
use crate::{Error, Result, Versions};

/// The recipient of a request.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum To {
    /// A broker that responds. It stays the same until its connection fails.
    Any,
    Node(i32),
}

/// Implemented by [`Cluster`](crate::Cluster), whose futures block their thread, and by
/// [`driver::Client`](crate::driver::Client).
#[expect(async_fn_in_trait, reason = "the futures of both implementations are Send, and callers name one of them")]
pub trait Brokers {
    /// The limit on each response.
    fn timeout(&self) -> Duration;

    async fn versions(&mut self, to: To) -> Result<Arc<Versions>>;

    /// Calls in exactly this version.
    async fn call_in<Q: Request>(&mut self, to: To, request: &Q, version: i16) -> Result<Q::Response>;

    /// Calls Thalweg's own admin API. Returns `None` if the broker lacks it.
    async fn call_admin(&mut self, to: To, request: &AdminRequest) -> Result<Option<AdminReply>>;

    /// Requests the metadata of these topics, or with `None` of all, and notes the brokers' addresses.
    async fn metadata(&mut self, topics: Option<&[&str]>) -> Result<MetadataResponse>;

    async fn sleep(&mut self, time: Duration);

    /// The version that [`call`](Self::call) uses.
    async fn version<Q: Request>(&mut self, to: To) -> Result<i16> {
        self.versions(to).await?.newest::<Q>()
    }

    /// Calls in the newest version that both sides support.
    async fn call<Q: Request>(&mut self, to: To, request: &Q) -> Result<Q::Response> {
        let version = self.version::<Q>(to).await?;
        self.call_in(to, request, version).await
    }

    /// Calls in the newest of `versions` that the broker serves.
    async fn call_within<Q: Request>(
        &mut self,
        to: To,
        request: &Q,
        versions: RangeInclusive<i16>,
    ) -> Result<Q::Response> {
        let version = self.versions(to).await?.common(Q::KEY, versions)?;
        self.call_in(to, request, version).await
    }

    /// Calls once for each request, for an API that takes no list. The requests must not depend on each other, because
    /// several may be in flight.
    async fn call_all<Q: Request>(&mut self, to: To, requests: &[Q]) -> Result<Vec<Q::Response>> {
        let mut responses = Vec::new();
        for request in requests {
            responses.push(self.call(to, request).await?);
        }
        Ok(responses)
    }

    /// Like [`call_all`](Self::call_all), for Thalweg's own admin API. Returns `None` if the broker lacks it.
    async fn call_admin_all(&mut self, to: To, requests: &[AdminRequest]) -> Result<Option<Vec<AdminReply>>> {
        let mut replies = Vec::new();
        for request in requests {
            let Some(reply) = self.call_admin(to, request).await? else { return Ok(None) };
            replies.push(reply);
        }
        Ok(Some(replies))
    }

    /// Requests the partitions and leaders of one topic.
    async fn topic(&mut self, name: &str) -> Result<Topic> {
        Topic::from_response(name, &self.metadata(Some(&[name])).await?)
    }

    /// Like [`topic`](Self::topic), with an outcome for each name.
    async fn topics_named(&mut self, names: &[&str]) -> NamedTopics {
        let mut topics = NamedTopics::default();
        let mut failure = None;
        for some in names.chunks(metadata::TOPICS_PER_REQUEST_MAX) {
            if failure.is_none() {
                failure = self.metadata(Some(some)).await.map(|response| topics.add(&response)).err();
            }
            if let Some(error) = &failure {
                topics.fail(some, error);
            }
        }
        topics
    }

    /// Like [`topic`](Self::topic), but the broker may create it. A failure that can pass, such as an unknown topic, is
    /// returned only after `patience`.
    async fn topic_or_create(&mut self, name: &str, patience: Duration) -> Result<Topic> {
        let request = metadata::request(Some(&[name])).with_allow_auto_topic_creation(true);
        let deadline = Instant::now() + patience;
        loop {
            match self.call(To::Any, &request).await.and_then(|response| Topic::from_response(name, &response)) {
                Ok(topic) if !topic.partitions.is_empty() => return Ok(topic),
                Err(error) if !error.is_retriable() || Instant::now() >= deadline => return Err(error),
                Ok(_) if Instant::now() >= deadline => {
                    return Err(Error::refused(format!("topic `{name}`"), ErrorCode::LeaderNotAvailable));
                }
                _ => self.sleep(BACKOFF).await,
            }
        }
    }

    /// Every topic, by name.
    async fn topics(&mut self) -> Result<Vec<Topic>> {
        let mut topics: Vec<Topic> = self.metadata(None).await?.topics.iter().map(Topic::from_metadata).collect();
        topics.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(topics)
    }

    /// The ids of the brokers that are up, in order.
    async fn running_nodes(&mut self) -> Result<Vec<i32>> {
        let mut nodes: Vec<_> = self.metadata(Some(&[])).await?.brokers.iter().map(|it| it.node_id.0).collect();
        nodes.sort();
        Ok(nodes)
    }

    /// KRaft brokers forward these requests. Other brokers name the controller in their metadata.
    async fn call_controller<Q: Request>(&mut self, request: &Q) -> Result<Q::Response> {
        let controller = metadata::known(self.metadata(Some(&[])).await?.controller_id.0);
        self.call(To::Node(controller.ok_or(Error::NoController)?), request).await
    }

    /// Sends one FindCoordinator request.
    async fn find_coordinator(&mut self, key: Key<'_>) -> Result<Coordinator> {
        let version = self.version::<FindCoordinatorRequest>(To::Any).await?;
        key.coordinator(self.call_in(To::Any, &key.request(version), version).await?, version)
    }

    /// Calls the coordinator of `key`, and follows it while it moves. `code_of` extracts the response's error code for
    /// that key. After the timeout, the last outcome is returned.
    async fn call_coordinator<Q: Request>(
        &mut self,
        key: Key<'_>,
        request: &Q,
        code_of: impl Fn(&Q::Response) -> i16,
    ) -> Result<Q::Response> {
        let deadline = Instant::now() + self.timeout();
        loop {
            let outcome = match self.find_coordinator(key).await {
                Ok(coordinator) => self.call(To::Node(coordinator.node), request).await,
                Err(error) => Err(error),
            };
            let code = match &outcome {
                Ok(response) => code_of(response),
                Err(error) => error.code().map_or(0, |code| code.code()),
            };
            if !is_moving(code) || Instant::now() >= deadline {
                return outcome;
            }
            self.sleep(BACKOFF).await;
        }
    }

    /// Calls a node, again while its coordinators are loading. After the timeout, the last response is returned.
    async fn call_loaded<Q: Request>(
        &mut self,
        node: i32,
        request: &Q,
        code_of: impl Fn(&Q::Response) -> i16,
    ) -> Result<Q::Response> {
        let deadline = Instant::now() + self.timeout();
        loop {
            let response = self.call(To::Node(node), request).await?;
            if !is_moving(code_of(&response)) || Instant::now() >= deadline {
                return Ok(response);
            }
            self.sleep(BACKOFF).await;
        }
    }

    /// Looks up an offset in each partition. It follows leaders that move meanwhile, but waits for no election.
    async fn offsets(&mut self, topic: &Topic, moment: Moment) -> Result<TopicOffsets>
    where
        Self: Sized,
    {
        offsets::of_topics(self, &[topic], moment).await.of(&topic.name).cloned()
    }
}
