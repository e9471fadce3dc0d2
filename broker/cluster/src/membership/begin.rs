//! A node's first start: polls the bootstrap servers until its cluster is known, then persists the result.

use std::collections::BTreeMap;
use std::time::Duration;

use thalweg_model::config::listeners::HostPort;
use thalweg_model::limits::PEER_ANSWER_TIME_MAX;
use thalweg_model::metadata::Generation;
use thalweg_reactor::join_all;
use thalweg_replica::errors::fatal;
use uuid::Uuid;

use crate::controller::ClusterHost;
use crate::identity::ClusterIdentity;
use crate::membership::forming::{Decision, decide};
use crate::node::LocalNode;
use crate::peer::ask_peer_at;
use crate::requests::members::{Hello, Joining};
use crate::requests::{PeerRequest, PeerResponse};

/// The interval between polls of the bootstrap servers.
const ASK_INTERVAL: Duration = Duration::from_millis(200);

/// The reason for waiting is logged once per this many rounds.
const ROUNDS_BETWEEN_LINES: usize = 50;

impl LocalNode {
    /// This node's response to [`PeerRequest::Hello`].
    pub fn hello(&self) -> Hello {
        let mut bootstrap: Vec<String> = self.config.bootstrap_servers.iter().map(ToString::to_string).collect();
        bootstrap.sort();
        bootstrap.dedup();
        Hello {
            node_id: self.config.node_id.0,
            directory_id: self.directory_id,
            address: self.config.rpc_address().unwrap_or_default(),
            bootstrap,
            cluster: self.identity(),
        }
    }
}

/// On the first core: returns once this node belongs to a cluster.
pub async fn begin_cluster(host: &impl ClusterHost) {
    if host.node().cluster.get().is_some() {
        return;
    }
    let mut round = 0_usize;
    while !host.is_stopping() {
        let waiting = match look_for_cluster(host).await {
            Ok(cluster) => return settle_in(host, cluster),
            Err(waiting) => format!("not in a cluster yet: {waiting}"),
        };
        if round.is_multiple_of(ROUNDS_BETWEEN_LINES) {
            tracing::info!("{waiting}");
        }
        host.note_waiting(&waiting);
        round += 1;
        thalweg_reactor::sleep(ASK_INTERVAL).await;
    }
}

/// Polls once. The error is the reason to keep waiting.
async fn look_for_cluster(host: &impl ClusterHost) -> Result<ClusterIdentity, String> {
    let me = host.node().hello();
    let servers: Vec<HostPort> = host.node().config.bootstrap_servers.clone();
    let asked = join_all(servers.into_iter().map(|server| {
        let host = host.clone();
        async move {
            let address = server.to_string();
            let answer = if address == host.node().hello().address {
                Some(host.node().hello())
            } else {
                ask_hello(&host, server).await
            };
            (address, answer)
        }
    }));
    let answers: BTreeMap<String, Option<Hello>> = asked.await.into_iter().collect();
    match decide(&me, &answers) {
        Decision::Wait(why) => Err(why),
        Decision::Refuse(why) => fatal(&format!("this node cannot join the cluster: {why}")),
        Decision::Found(_) if host.node().was_in.is_some() => {
            Err("this node lost the cluster's metadata with a drive, and none of controller.quorum.bootstrap.servers has it".to_owned())
        }
        Decision::Found(founders) => {
            let random_id = || thalweg_protocol::uuid_text(Uuid::new_v4().as_bytes());
            let id = ClusterIdentity::unique_id(host.node().config.founding_id(), &random_id());
            tracing::info!(cluster = id, nodes = ?founders.iter().map(|it| it.node_id).collect::<Vec<_>>(), "founding a cluster");
            Ok(ClusterIdentity::founded(id, founders))
        }
        Decision::Sit(cluster) => Ok(cluster),
        Decision::Join { via, .. } => ask_to_join(host, &me, &via).await,
    }
}

/// Drops errors: the peer layer logs those that need an operator.
pub(crate) async fn ask_hello(host: &impl ClusterHost, server: HostPort) -> Option<Hello> {
    match ask_peer_at(host, server, PeerRequest::Hello, PEER_ANSWER_TIME_MAX).await {
        Ok(PeerResponse::Hello(hello)) => Some(hello),
        _ => None,
    }
}

async fn ask_to_join(host: &impl ClusterHost, me: &Hello, via: &str) -> Result<ClusterIdentity, String> {
    let server = HostPort::parse(via).map_err(|why| format!("{via}: {why}"))?;
    let joining = Joining::of(me, Generation::default());
    match ask_peer_at(host, server, PeerRequest::Join(joining), PEER_ANSWER_TIME_MAX).await {
        Ok(PeerResponse::Joined(cluster)) => Ok(cluster),
        Ok(PeerResponse::Refused(why)) => Err(format!("{via} refused the join request: {why}")),
        Ok(_) => Err(format!("{via} knows no controller to handle the join request")),
        Err(error) => Err(format!("{via}: {error}")),
    }
}

/// Makes the cluster identity durable before other nodes can see it.
fn settle_in(host: &impl ClusterHost, cluster: ClusterIdentity) {
    if let Some(before) = host.node().was_in.as_ref().filter(|before| **before != cluster.id) {
        let other = &cluster.id;
        fatal(&format!(
            "this node has replicas of cluster {before}, and controller.quorum.bootstrap.servers belong to {other}"
        ));
    }
    if let Err(error) = host.record_cluster(&cluster) {
        fatal(&error);
    }
    tracing::info!(cluster = cluster.id, joined = cluster.joined_at > 0, "this node is in a cluster");
    host.generations().adopt(cluster.lineage());
    // Cannot fail: this is the only writer, and `begin_cluster` returns early if it is set.
    let _ = host.node().cluster.set(cluster);
}
