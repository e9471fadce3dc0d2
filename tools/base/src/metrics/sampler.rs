//! Scrapes all nodes in parallel, over connections that stay open between samples.

use std::collections::BTreeMap;
use std::time::Instant;
use std::{panic, thread};

use thalweg_admin::metrics::PREFIX;
use thalweg_client::{Connection, metadata};
use thalweg_messages::admin::{AdminReply, AdminRequest};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::describe_cluster_response::DescribeClusterBroker;

use super::Selection;
use super::history::{History, START_TIME, Series};
use super::page::{self, Page};
use crate::cluster::Cluster;
use crate::failure::Failure;

const DROPPED_SERIES: &str = "metrics_dropped_series";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Query {
    pub prefixes: &'static [&'static str],
    /// A value of `thalweg.metrics.detail`.
    pub detail: &'static str,
}

impl Query {
    fn request(self) -> AdminRequest {
        let prefixes = self.prefixes.iter().chain(&[START_TIME, DROPPED_SERIES]).map(|name| format!("{PREFIX}{name}"));
        AdminRequest::Metrics { prefixes: prefixes.collect(), detail: Some(self.detail.to_owned()) }
    }
}

#[derive(Debug)]
pub enum State {
    Up,
    /// The node is up, but has no rates in this sample.
    Restarted,
    Down(Failure),
    /// The node is another broker, or its reply cannot be read.
    Unsupported(Failure),
    Refused(Failure),
}

impl State {
    fn failure(&self) -> Option<&Failure> {
        match self {
            Self::Up | Self::Restarted => None,
            Self::Down(failure) | Self::Unsupported(failure) | Self::Refused(failure) => Some(failure),
        }
    }
}

#[derive(Debug)]
pub struct NodeSample {
    pub id: i32,
    pub state: State,
    series: Vec<Series>,
    has_rates: bool,
}

impl NodeSample {
    pub fn metrics(&self) -> Selection<'_> {
        Selection { series: self.series.iter().collect(), has_rates: self.has_rates }
    }

    /// The reason why the node's figures are missing or incomplete.
    pub fn note(&self) -> Option<String> {
        if matches!(self.state, State::Restarted) {
            return Some(format!("node {} restarted, so its rates are unknown for this interval", self.id));
        }
        self.state.failure().map(Failure::to_string).or_else(|| {
            let dropped = self.metrics().total(DROPPED_SERIES).filter(|dropped| *dropped > 0)?;
            Some(format!("node {} omits {dropped} series because of thalweg.metrics.series.max", self.id))
        })
    }
}

#[derive(Debug)]
pub struct Sample {
    pub nodes: Vec<NodeSample>,
}

impl Sample {
    /// The series of all nodes together.
    pub fn metrics(&self) -> Selection<'_> {
        Selection { series: self.nodes.iter().flat_map(|node| &node.series).collect(), has_rates: self.has_rates() }
    }

    pub fn has_rates(&self) -> bool {
        self.nodes.iter().any(|node| node.has_rates)
    }
}

#[derive(Debug)]
pub struct Sampler {
    cluster: Cluster,
    query: Option<Query>,
    targets: BTreeMap<i32, Target>,
}

impl Sampler {
    pub fn new(cluster: Cluster) -> Self {
        Self { cluster, query: None, targets: BTreeMap::new() }
    }

    /// Fails if no node returns metrics. Rates are known from the second sample of a query on.
    pub fn sample(&mut self, query: Query) -> Result<Sample, Failure> {
        if self.query.replace(query) != Some(query) {
            self.targets.values_mut().for_each(|target| target.history = History::default());
        }
        // The second attempt goes to another node if the first one has stopped responding.
        let (_, brokers) = self.cluster.nodes().or_else(|_| self.cluster.nodes())?;
        let ids = brokers.iter().map(|broker| broker.broker_id.0);
        self.targets = ids.map(|id| (id, self.targets.remove(&id).unwrap_or_default())).collect();
        let (cluster, request) = (&self.cluster, &query.request());
        let nodes: Vec<NodeSample> = thread::scope(|scope| {
            let targets = self.targets.values_mut().zip(&brokers);
            let threads: Vec<_> =
                targets.map(|(target, broker)| scope.spawn(move || target.sample(cluster, broker, request))).collect();
            threads.into_iter().map(|thread| thread.join().unwrap_or_else(|bug| panic::resume_unwind(bug))).collect()
        });
        // The response of a running node explains more than the silence of another.
        let best =
            nodes.iter().min_by_key(|node| (node.state.failure().is_some(), matches!(node.state, State::Down(_))));
        match best.and_then(|node| node.state.failure()) {
            Some(failure) => Err(failure.clone()),
            None => Ok(Sample { nodes }),
        }
    }
}

#[derive(Debug, Default)]
struct Target {
    connection: Option<Connection>,
    history: History,
}

impl Target {
    fn sample(&mut self, cluster: &Cluster, broker: &DescribeClusterBroker, request: &AdminRequest) -> NodeSample {
        let id = broker.broker_id.0;
        let absent = |state| NodeSample { id, state, series: Vec::new(), has_rates: false };
        // A dead host would delay every sample by the timeout.
        if broker.is_fenced {
            return absent(State::Down(Failure::new(format!("node {id} is down"))));
        }
        let reply = self.call(cluster, &metadata::join(&broker.host, broker.port), request);
        let at = Instant::now();
        let page = match read(id, reply) {
            Ok(page) => page,
            Err(state) => return absent(state),
        };
        let mut state = State::Up;
        if self.history.is_restart(&page) {
            (self.history, state) = (History::default(), State::Restarted);
        }
        NodeSample { id, state, has_rates: !self.history.is_empty(), series: self.history.push(page, at) }
    }

    fn call(
        &mut self,
        cluster: &Cluster,
        address: &str,
        request: &AdminRequest,
    ) -> Result<Option<AdminReply>, Failure> {
        let kept = self.connection.take().take_if(|connection| connection.is_usable());
        let mut connection = kept.map_or_else(|| cluster.open(address), Ok)?;
        let reply = connection.call_admin(request)?;
        self.connection = Some(connection);
        Ok(reply)
    }
}

fn read(id: i32, reply: Result<Option<AdminReply>, Failure>) -> Result<Page, State> {
    let unsupported = |reason: &str, hint| State::Unsupported(Failure::new(format!("node {id} {reason}")).hint(hint));
    let upgrade = "this command needs a broker of the same release as `thalweg`";
    match reply {
        Ok(Some(AdminReply::Metrics(text))) => {
            page::parse(&text).map_err(|line| unsupported(&format!("sent an invalid metric: {line:?}"), upgrade))
        }
        Ok(Some(AdminReply::Refused { code, .. })) if code == ErrorCode::ClusterAuthorizationFailed.code() => {
            let failure = Failure::refused(format!("cannot read the metrics of node {id}"), code, None);
            Err(State::Refused(failure.hint("the user needs the operation DescribeConfigs on the cluster")))
        }
        Ok(Some(AdminReply::Refused { code, message })) => {
            Err(State::Refused(Failure::refused(format!("cannot read the metrics of node {id}"), code, Some(&message))))
        }
        Ok(Some(_)) => Err(unsupported("sent a reply that does not fit the request", upgrade)),
        Ok(None) => Err(unsupported(
            "is not a Thalweg broker, and Kafka's protocol has no request for a broker's metrics",
            "`thalweg group lag` and `thalweg cluster health` work with any broker",
        )),
        Err(failure) => Err(State::Down(Failure::new(format!("node {id} is down or unreachable: {failure}")))),
    }
}
