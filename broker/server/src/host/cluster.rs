//! A core as the host of the controller, of the metadata's recovery and of its snapshots.

use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use thalweg_cluster::balance::{BalanceHost, Balancer};
use thalweg_cluster::controller::recovery::{Generations, Lineage, MetadataHost};
use thalweg_cluster::controller::snapshot::SnapshotHost;
use thalweg_cluster::controller::{Controller, propose, publish};
use thalweg_cluster::identity::ClusterIdentity;
use thalweg_cluster::leadership::{LeadershipHost, LeadershipWork};
use thalweg_cluster::membership::lost_majority::ask_to_rejoin;
use thalweg_cluster::peer::ask_peer;
use thalweg_cluster::requests::members::Joining;
use thalweg_cluster::requests::metadata::MetadataHere;
use thalweg_cluster::requests::{PeerRequest, PeerResponse};
use thalweg_cluster::{ClusterHost, Stopping};
use thalweg_coordinator::group::OFFSETS_TOPIC;
use thalweg_model::CoreId;
use thalweg_model::limits::PEER_ANSWER_TIME_MAX;
use thalweg_model::metadata::{ClusterImage, Command, Generation};
use thalweg_protocol::NodeId;
use thalweg_raft_types::GroupId;
use thalweg_reactor::{Signal, unblock};
use thalweg_replica::errors::fatal;
use thalweg_storage::io::{Disk, direct_disk};
use uuid::Uuid;

use super::registration::{open_controller, register};
use crate::audit::Entry;
use crate::cores::Core;
use crate::{logging, preflight};

impl LeadershipHost for Core {
    fn leadership(&self) -> &LeadershipWork {
        &self.leadership
    }
}

impl BalanceHost for Core {
    fn balancer(&self) -> &Balancer {
        &self.balancer
    }
}

impl ClusterHost for Core {
    fn on<R, F>(
        &self,
        target: CoreId,
        job: impl FnOnce(Self) -> F + Send + 'static,
    ) -> impl Future<Output = Result<R, Stopping>>
    where
        R: Send + 'static,
        F: Future<Output = R> + 'static,
    {
        Core::on(self, target, job)
    }

    fn note_published(&self, image: &Arc<ClusterImage>, added: Option<&[Uuid]>) -> Vec<CoreId> {
        logging::adopt(image);

        let cores = match added {
            Some(topics) => cores_concerned(self, image, topics),
            None => self.cores().collect(),
        };
        cores.iter().for_each(|core| self.shared.board.note_due(*core, image.version));
        if added.is_some() {
            self.shared.board.post(image);
        }
        cores
    }

    fn adopt(&self, image: Arc<ClusterImage>) {
        Core::adopt(self, image);
    }

    fn adopted(&self) -> &Signal {
        &self.view.adopted
    }

    fn settle(&self, version: u64) -> impl Future<Output = Result<(), Stopping>> {
        Core::settle(self, version)
    }

    fn is_migrating(&self, group: GroupId) -> bool {
        self.replicas.migrations.under_way() == Some(group)
    }

    fn is_disk_full(&self) -> bool {
        self.shared.is_disk_full()
    }

    fn slow_nodes(&self) -> Vec<NodeId> {
        self.shared.drives.unfit_nodes(self.shared.config.node_id).into_iter().collect()
    }

    fn record_cluster(&self, cluster: &ClusterIdentity) -> Result<(), String> {
        preflight::record_cluster(&self.shared.config, cluster)
    }

    fn note_waiting(&self, reason: &str) {
        self.shared.status.set(reason);
    }

    fn note_joined(&self, joining: &Joining) {
        self.audit(Entry::node("node.join", joining.node_id).with("address", &joining.address));
    }
}

impl MetadataHost for Core {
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
        open_controller(self).await;
        publish::load_controller(self).await;
        if self.shared.ready.load(Ordering::Acquire) {
            // The recovery may have lost this node's latest registration.
            let core = self.clone();
            self.in_background(async move { register(&core).await });
        }
    }

    async fn propose_here(&self, command: Command) -> Result<(), String> {
        propose::propose_commands(self, vec![command]).await.map(drop).map_err(|error| error.to_string())
    }

    async fn ask_metadata(&self, node: NodeId) -> Option<MetadataHere> {
        let answer = ask_peer(self, node, PeerRequest::Metadata, PEER_ANSWER_TIME_MAX).await;
        if let Ok(PeerResponse::Metadata(there)) = answer { Some(there) } else { None }
    }

    async fn ask_promise(&self, node: NodeId, generation: Generation) -> Result<(), String> {
        let answer = ask_peer(self, node, PeerRequest::Promise(generation), PEER_ANSWER_TIME_MAX).await;
        if let Ok(PeerResponse::Refused(why)) = answer { Err(why) } else { Ok(()) }
    }

    fn ask_to_join(&self, wanted: Generation) -> impl Future<Output = Option<Lineage>> {
        ask_to_rejoin(self, wanted)
    }
}

impl SnapshotHost for Core {
    fn snapshot_disk(&self) -> Rc<dyn Disk> {
        direct_disk()
    }

    async fn compute<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        unblock(work).await
    }
}

/// The first core, those with replicas of the added topics, and those whose groups may subscribe to them.
fn cores_concerned(first: &Core, image: &ClusterImage, added: &[Uuid]) -> Vec<CoreId> {
    let me = first.shared.config.node_id;
    let partitions = added.iter().filter_map(|id| image.topic_by_id(*id)).flat_map(|topic| &topic.partitions);
    let replicas = partitions.filter(|info| info.replicas.contains(&me.0));
    let of_groups = image.topic(OFFSETS_TOPIC).into_iter().flat_map(|topic| &topic.partitions);
    let coordinated = of_groups.filter(|info| info.leadership.leader().node == Some(me));

    let mut cores = vec![CoreId::FIRST];
    for owner in replicas.chain(coordinated).map(|info| first.owner(info.group)) {
        if !cores.contains(&owner) {
            cores.push(owner);
        }
    }
    cores
}
