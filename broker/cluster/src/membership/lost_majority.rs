//! A core as the host of [`crate::controller::recovery`] and of snapshots, and the requests of `cluster recover --metadata`.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use thalweg_model::CoreId;
use thalweg_model::config::listeners::HostPort;
use thalweg_model::limits::{CONTROLLER_SEARCH_INTERVAL, ELECTIONS_TIME_MAX, PEER_ANSWER_TIME_MAX};
use thalweg_model::metadata::{Command, Generation};
use thalweg_protocol::NodeId;
use thalweg_protocol::admin::MetadataReport;
use thalweg_reactor::{join_all, unblock};
use thalweg_storage::io::{Disk, direct_disk};

use super::question::{Joining, Question, Reply};
use crate::controller::recovery::{self, Generations, Lineage, MetadataHere, MetadataHost};
use crate::controller::snapshot::SnapshotHost;
use crate::controller::{Controller, GROUP};
use crate::cores::Core;
use crate::errors::fatal;
use crate::preflight;
use crate::replication::screening;

/// The interval between checks for a metadata leader.
const WATCH_INTERVAL: Duration = Duration::from_secs(1);

impl MetadataHost for Rc<Core> {
    fn generations(&self) -> &Generations {
        &self.shared.generations
    }

    fn metadata_controller(&self) -> Option<&Controller> {
        self.controller.as_ref()
    }

    fn live_peers(&self) -> Vec<NodeId> {
        self.peers.live()
    }

    async fn store_lineage(&self, lineage: Lineage) {
        let Some(identity) = self.shared.identity() else { return };
        let (shared, identity) = (Arc::clone(&self.shared), identity.with(lineage));
        if let Err(error) = unblock(move || preflight::record_cluster(&shared.config, &identity)).await {
            fatal(&error);
        }
    }

    fn announce_generation(&self) {
        self.cores().for_each(|target| self.tell(target, |core| core.peers.introduce_anew()));
    }

    async fn reopen_controller(&self) {
        self.open_controller().await;
        self.load_controller().await;
        if self.shared.ready.load(Ordering::Acquire) {
            // The recovery may have lost this node's latest registration.
            let core = Rc::clone(self);
            self.in_background(async move { core.register().await });
        }
    }

    async fn propose_here(&self, command: Command) -> Result<(), String> {
        Rc::clone(self).propose_commands(vec![command]).await.map(drop).map_err(|error| error.to_string())
    }

    async fn ask_metadata(&self, node: NodeId) -> Option<MetadataHere> {
        let answer = self.ask_question(node, Question::Metadata, PEER_ANSWER_TIME_MAX).await;
        if let Ok(Reply::Metadata(there)) = answer { Some(there) } else { None }
    }

    async fn ask_promise(&self, node: NodeId, generation: Generation) -> Result<(), String> {
        let answer = self.ask_question(node, Question::Promise(generation), PEER_ANSWER_TIME_MAX).await;
        if let Ok(Reply::Refused(why)) = answer { Err(why) } else { Ok(()) }
    }

    async fn ask_to_join(&self, wanted: Generation) -> Option<Lineage> {
        let me = self.shared.hello();
        let directory = &self.shared.directory;
        // Metadata that has forgotten may lack all of the present nodes.
        let nodes = directory.nodes().into_iter().chain(self.peers.live());
        let known = nodes.filter_map(|node| HostPort::parse(&directory.get(node)?).ok());
        let all: BTreeSet<String> =
            known.chain(self.shared.config.bootstrap_servers.clone()).map(|server| server.to_string()).collect();
        let others = all.into_iter().filter(|server| *server != me.address);
        let asked = others.filter_map(|server| HostPort::parse(&server).ok()).map(|server| async {
            let hello = self.ask_hello(server.clone()).await?;
            hello.cluster.filter(|cluster| cluster.generation >= wanted).map(|_| server)
        });
        for server in join_all(asked).await.into_iter().flatten() {
            let joining = Joining::of(&me, wanted);
            match self.ask_question_at(server, Question::Join(joining), PEER_ANSWER_TIME_MAX).await {
                Ok(Reply::Joined(identity)) if identity.generation >= wanted => return Some(identity.lineage()),
                Ok(Reply::Refused(why)) => tracing::warn!("this node cannot rejoin the cluster: {why}"),
                _ => {}
            }
        }
        None
    }
}

impl SnapshotHost for Rc<Core> {
    fn snapshot_disk(&self) -> Rc<dyn Disk> {
        direct_disk()
    }

    async fn compute<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        unblock(work).await
    }
}

impl Core {
    /// Screens the replicas with the local metadata at a start, so that they need no controller to replicate.
    pub(crate) fn screen_replicas(self: &Rc<Self>) {
        let Some(controller) = &self.controller else { return };
        for target in self.cores() {
            let image = controller.image();
            self.tell(target, move |core| screening::screen(&core, &image));
        }
    }

    /// Updates the metrics for a leaderless controller and for recoveries. Runs on the first core.
    pub(crate) async fn run_metadata_watch(self: Rc<Self>) {
        let mut was_led = true;
        loop {
            thalweg_reactor::sleep(WATCH_INTERVAL).await;
            let leader = self.with_partition(GROUP, |partition| partition.leader().node).flatten();
            let is_led = match leader.filter(|node| self.is_up(*node)) {
                Some(node) if node == self.shared.config.node_id => true,
                // A leader that steps down does not notify learners.
                Some(node) => !matches!(
                    self.ask_question(node, Question::Quorum, PEER_ANSWER_TIME_MAX).await,
                    Ok(Reply::NotController)
                ),
                None => false,
            };
            let metrics = &self.shared.metrics;
            // A single check without a leader may be an ordinary election.
            metrics.metadata_leaderless.set(u64::from(!is_led && !was_led));
            metrics.metadata_recoveries.set(u64::from(self.shared.generations.own().number));
            was_led = is_led;
        }
    }

    /// Reports the surviving copies of the metadata.
    pub(crate) async fn report_metadata(self: &Rc<Self>) -> Option<MetadataReport> {
        self.on(CoreId::FIRST, |core| async move { recovery::report(&core).await }).await.ok()
    }

    /// Forces a recovery from the metadata of `node`.
    pub(crate) async fn keep_metadata(self: &Rc<Self>, node: i32) -> Result<(), String> {
        if node == self.shared.config.node_id.0 {
            let kept = self.on(CoreId::FIRST, |core| async move { recovery::keep_here(&core).await });
            return kept.await.unwrap_or_else(|stopping| Err(stopping.to_string()));
        }
        if !self.is_up(NodeId(node)) {
            return Err(format!("node {node} is down or unknown: choose a node that responds"));
        }
        let answer = self.ask_question(NodeId(node), Question::KeepMetadata, ELECTIONS_TIME_MAX * 2).await;
        match answer {
            Ok(Reply::Done) => Ok(()),
            Ok(Reply::Refused(why)) => Err(why),
            Ok(_) => {
                Err(format!("node {node} does not support this request: upgrade it to the release of the other nodes"))
            }
            // The recovery reopens the peer connections, which can lose the response.
            Err(error) => match self.await_metadata_leader(node).await {
                Some((leader, generation)) if (leader, generation.node) == (node, node) => Ok(()),
                Some((leader, _)) => Err(format!("node {leader} leads the metadata now: check the state again")),
                None => Err(format!("node {node} did not confirm the recovery: {error}; check the state again")),
            },
        }
    }

    /// The leader and the generation of the metadata that `node` has, once it knows a leader after a recovery.
    async fn await_metadata_leader(self: &Rc<Self>, node: i32) -> Option<(i32, Generation)> {
        let until = Instant::now() + ELECTIONS_TIME_MAX;
        while Instant::now() < until && !self.shared.is_stopping() {
            if let Some(found) = self.ask_metadata(NodeId(node)).await.and_then(|there| there.recovered_leader()) {
                return Some(found);
            }
            thalweg_reactor::sleep(CONTROLLER_SEARCH_INTERVAL).await;
        }
        None
    }
}
