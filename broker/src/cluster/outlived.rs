//! Rejoining after a metadata recovery that this node missed. The node discards its metadata and joins like a blank
//! node.
//!
//! It keeps every replica that the recovered metadata still assigns to it. The process does not restart, and the cores
//! keep their image until the new one is loaded.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use thalweg_model::config::listeners::HostPort;
use thalweg_model::limits::{CONTROLLER_SEARCH_INTERVAL, PEER_ANSWER_TIME_MAX, REMOVAL_RETRY_INTERVAL};
use thalweg_model::metadata::Generation;
use thalweg_reactor::{join_all, unblock};

use super::identity::ClusterIdentity;
use super::question::{Joining, Question, Reply};
use crate::controller::{Controller, GROUP};
use crate::cores::Core;
use crate::errors::fatal;
use crate::preflight;
use crate::replication::lifecycle;

impl Core {
    /// Records a peer's metadata generation. Runs on the first core.
    pub(crate) fn hear_generation(&self, generation: Generation) {
        if self.shared.generations.hear(generation)
            && self.shared.generations.is_outlived()
            && let Some(controller) = &self.controller
        {
            controller.generation.raise();
        }
    }

    /// Adopts a higher generation or completes a local recovery. Runs on the first core once the controller is loaded.
    pub(crate) async fn run_generations(self: Rc<Self>) {
        let Some(controller) = &self.controller else { return };
        let mut seen = 0;
        while !self.shared.is_stopping() {
            if self.shared.generations.is_outlived() {
                self.give_way(controller).await;
            } else if self.is_to_go_on_alone() {
                self.go_on_with_metadata().await;
            } else {
                seen = controller.generation.wait(seen).await;
            }
        }
    }

    async fn give_way(self: &Rc<Self>, controller: &Controller) {
        let (own, heard) = (self.shared.generations.own(), self.shared.generations.heard());
        tracing::warn!(
            %own, of_others = %heard,
            "the cluster's metadata was recovered without this node: discarding the local copy and rejoining"
        );
        let Some(identity) = self.shared.identity() else { return };
        lifecycle::close(self, GROUP);
        // Persist this now: after a restart, the node might reach only peers that also missed the recovery.
        self.record(ClusterIdentity { outlived_by: heard, ..identity }).await;
        controller.give_up().await;
        let Some(identity) = self.ask_for_newer().await else { return };
        self.store.remove(GROUP);
        while let Err(error) = self.store.finish_removals().await {
            if self.shared.is_stopping() {
                return;
            }
            tracing::error!(%error, "cannot remove this node's outdated metadata");
            thalweg_reactor::sleep(REMOVAL_RETRY_INTERVAL).await;
        }
        // Only after the removal. Otherwise the old log could pass for one of the new generation.
        self.record(identity.clone()).await;
        self.shared.generations.take(&identity);
        // The controller's Raft messages use this core's connections.
        self.peers.introduce_anew();
        self.open_controller().await;
        self.load_controller().await;
        tracing::info!(generation = %identity.generation, "this node rejoined the cluster with its existing replicas");
        if self.shared.ready.load(std::sync::atomic::Ordering::Acquire) {
            // The recovery may have lost this node's latest registration.
            self.in_background({
                let core = Rc::clone(self);
                async move { core.register().await }
            });
        }
    }

    pub(super) async fn record(&self, identity: ClusterIdentity) {
        let shared = Arc::clone(&self.shared);
        if let Err(error) = unblock(move || preflight::record_cluster(&shared.config, &identity)).await {
            fatal(&error);
        }
    }

    /// Retries until a node of the current generation accepts the join. Returns `None` on shutdown.
    async fn ask_for_newer(self: &Rc<Self>) -> Option<ClusterIdentity> {
        while !self.shared.is_stopping() {
            if let Some(identity) = self.ask_round().await {
                return Some(identity);
            }
            thalweg_reactor::sleep(CONTROLLER_SEARCH_INTERVAL).await;
        }
        None
    }

    async fn ask_round(self: &Rc<Self>) -> Option<ClusterIdentity> {
        let (me, wanted) = (self.shared.hello(), self.shared.generations.heard());
        let directory = &self.shared.directory;
        let known = directory.nodes().into_iter().filter_map(|node| HostPort::parse(&directory.get(node)?).ok());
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
                Ok(Reply::Joined(identity)) if identity.generation >= wanted => return Some(identity),
                Ok(Reply::Refused(why)) => tracing::warn!("this node cannot rejoin the cluster: {why}"),
                _ => {}
            }
        }
        None
    }
}
