//! The requests between nodes around [`crate::controller::recovery`], and those of `cluster recover --metadata`.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use thalweg_messages::admin::MetadataReport;
use thalweg_model::CoreId;
use thalweg_model::config::listeners::HostPort;
use thalweg_model::limits::{
    CONTROLLER_SEARCH_INTERVAL, ELECTIONS_TIME_MAX, PEER_ANSWER_TIME_MAX, RECOVERY_PROBE_TIME_MAX,
    RECOVERY_REPORT_TIME_MAX,
};
use thalweg_model::metadata::Generation;
use thalweg_protocol::NodeId;
use thalweg_reactor::{join_all, sleep, within};
use thalweg_replica::replication::forgetting::has_forgotten;
use thalweg_replica::replication::screening;

use crate::controller::recovery::{self, Lineage};
use crate::controller::{ClusterHost, GROUP};
use crate::membership::begin::ask_hello;
use crate::peer::pending::answers_at_its_address;
use crate::peer::{ask_peer, ask_peer_at};
use crate::requests::members::Joining;
use crate::requests::{PeerRequest, PeerResponse};

/// The interval between checks for a metadata leader.
const WATCH_INTERVAL: Duration = Duration::from_secs(1);

pub async fn ask_to_rejoin(host: &impl ClusterHost, wanted: Generation) -> Option<Lineage> {
    let me = host.node().hello();
    let directory = &host.node().directory;
    // Metadata that has forgotten may lack all of the present nodes.
    let nodes = directory.nodes().into_iter().chain(host.peers().live());
    let known = nodes.filter_map(|node| HostPort::parse(&directory.get(node)?).ok());
    let all: BTreeSet<String> =
        known.chain(host.node().config.bootstrap_servers.clone()).map(|server| server.to_string()).collect();
    let others = all.into_iter().filter(|server| *server != me.address);
    let asked = others.filter_map(|server| HostPort::parse(&server).ok()).map(|server| async {
        let hello = ask_hello(host, server.clone()).await?;
        hello.cluster.filter(|cluster| cluster.generation >= wanted).map(|_| server)
    });
    for server in join_all(asked).await.into_iter().flatten() {
        let joining = Joining::of(&me, wanted);
        match ask_peer_at(host, server, PeerRequest::Join(joining), PEER_ANSWER_TIME_MAX).await {
            Ok(PeerResponse::Joined(identity)) if identity.generation >= wanted => return Some(identity.lineage()),
            Ok(PeerResponse::Refused(why)) => tracing::warn!("this node cannot rejoin the cluster: {why}"),
            _ => {}
        }
    }
    None
}

/// Screens the replicas with the local metadata at a start, so that they need no controller to replicate.
pub fn screen_replicas(host: &impl ClusterHost) {
    let Some(controller) = host.metadata_controller() else { return };
    for target in host.cores() {
        let image = controller.image();
        host.tell(target, move |host| screening::screen(&host, &image));
    }
}

/// Updates the metrics for a leaderless controller and for recoveries. Runs on the first core.
pub async fn run_metadata_watch(host: impl ClusterHost) {
    let mut was_led = true;
    loop {
        sleep(WATCH_INTERVAL).await;
        let leader = host.replicas().with(GROUP, |partition| partition.leader().node).flatten();
        let is_led = match leader.filter(|node| host.is_node_up(*node)) {
            Some(node) if node == host.node().config.node_id => true,
            // A leader that steps down does not notify learners.
            Some(node) => !matches!(
                ask_peer(&host, node, PeerRequest::Quorum, PEER_ANSWER_TIME_MAX).await,
                Ok(PeerResponse::NotController)
            ),
            None => false,
        };
        let figures = &host.node().figures;
        // A single check without a leader may be an ordinary election.
        figures.metadata_leaderless.set(u64::from(!is_led && !was_led));
        figures.metadata_recoveries.set(u64::from(host.generations().own().number));
        was_led = is_led;
    }
}

/// Reports the surviving copies of the metadata.
pub async fn report_metadata(host: &impl ClusterHost) -> Option<MetadataReport> {
    let report = host.on(CoreId::FIRST, |host| async move {
        await_starting_nodes(&host).await;
        recovery::report(&host).await
    });
    report.await.ok()
}

/// A node that has just started may have the newest metadata, and counts as down until its first pulse.
async fn await_starting_nodes(host: &impl ClusterHost) {
    let me = host.node().config.node_id;
    let await_up = async |node: NodeId| {
        if host.is_node_up(node) || !answers_at_its_address(host, node, RECOVERY_PROBE_TIME_MAX).await {
            return;
        }
        while !host.is_node_up(node) {
            sleep(CONTROLLER_SEARCH_INTERVAL).await;
        }
    };
    let others = host.node().directory.nodes().into_iter().filter(|node| *node != me);
    let _ = within(RECOVERY_REPORT_TIME_MAX, join_all(others.map(await_up))).await;
}

/// Forces a recovery from the metadata of `node`.
pub async fn keep_metadata(host: &impl ClusterHost, node: i32) -> Result<(), String> {
    if node == host.node().config.node_id.0 {
        let kept = host.on(CoreId::FIRST, |host| async move { keep_metadata_here(&host).await });
        return kept.await.unwrap_or_else(|stopping| Err(stopping.to_string()));
    }
    if !host.is_node_up(NodeId(node)) {
        return Err(format!("node {node} is down or unknown: choose a node that responds"));
    }
    let answer = ask_peer(host, NodeId(node), PeerRequest::KeepMetadata, ELECTIONS_TIME_MAX * 2).await;
    match answer {
        Ok(PeerResponse::Done) => Ok(()),
        Ok(PeerResponse::Refused(why)) => Err(why),
        Ok(_) => {
            Err(format!("node {node} does not support this request: upgrade it to the release of the other nodes"))
        }
        // The recovery reopens the peer connections, which can lose the response.
        Err(error) => match await_metadata_leader(host, node).await {
            Some((leader, generation)) if (leader, generation.node) == (node, node) => Ok(()),
            Some((leader, _)) => Err(format!("node {leader} leads the metadata now: check the state again")),
            None => Err(format!("node {node} did not confirm the recovery: {error}; check the state again")),
        },
    }
}

/// On the first core: forces a recovery from this node's metadata.
pub async fn keep_metadata_here(host: &impl ClusterHost) -> Result<(), String> {
    host.node().old_peer.check_recovery(host.node().level(), Instant::now())?;
    check_age(host).await?;
    recovery::keep_here(host).await
}

/// Peers take the kept node's files whatever their age. The replicas of a copy must therefore lose their votes first:
/// with a stale peer they could elect a leader that overwrites acknowledged records.
async fn check_age(host: &impl ClusterHost) -> Result<(), String> {
    let replicas = host.replicas();
    let Some(witness) = replicas.gate.witness().filter(|witness| witness.is_unchecked_copy()) else { return Ok(()) };
    if replicas.is_reconciled() || has_forgotten(host, GROUP) || recovery::is_recovering(host) {
        return Ok(());
    }
    if let Some(why) = recovery::report(host).await.refused {
        return Err(why);
    }

    witness.assume_outdated();
    Err(format!(
        "node {} runs from copied files of unknown age, and now restarts to take the votes from its replicas: \
         repeat this command",
        replicas.node
    ))
}

/// The leader and the generation of the metadata that `node` has, once it knows a leader after a recovery.
async fn await_metadata_leader(host: &impl ClusterHost, node: i32) -> Option<(i32, Generation)> {
    let until = Instant::now() + ELECTIONS_TIME_MAX;
    while Instant::now() < until && !host.is_stopping() {
        if let Some(found) = host.ask_metadata(NodeId(node)).await.and_then(|there| there.recovered_leader()) {
            return Some(found);
        }
        sleep(CONTROLLER_SEARCH_INTERVAL).await;
    }
    None
}
