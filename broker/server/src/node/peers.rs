//! A core as the host of peer input: Raft messages, liveness changes and requests.

use std::net::SocketAddr;

use thalweg_cluster::controller::recovery::{self, Subject};
use thalweg_cluster::controller::{GROUP, snapshot};
use thalweg_cluster::peer::{Asker, PeerState, Peers, RequestEnvelope, ResponseEnvelope, ServiceConnection};
use thalweg_cluster::{LocalNode, NodeHost, PeerHost};
use thalweg_model::CoreId;
use thalweg_model::metadata::Generation;
use thalweg_model::security::Principal;
use thalweg_protocol::NodeId;
use thalweg_raft::{PeerMessage, RaftError};
use thalweg_raft_types::GroupId;
use thalweg_reactor::spawn;
use thalweg_service::Caller;

use crate::append::own;
use crate::clients::Origin;
use crate::cores::Core;
use crate::net;

/// Another node's service, with its place among this node's connections.
pub struct AdmittedService {
    origin: Origin,
    caller: Caller,
}

impl NodeHost for Core {
    fn node(&self) -> &LocalNode {
        &self.shared.node
    }

    fn core_id(&self) -> CoreId {
        self.id
    }

    fn tell(&self, target: CoreId, notice: impl FnOnce(Self) + Send + 'static) {
        Core::tell(self, target, notice);
    }
}

impl PeerHost for Core {
    type Service = AdmittedService;

    fn peers(&self) -> &Peers {
        &self.peers
    }

    fn owner(&self, group: GroupId) -> CoreId {
        Core::owner(self, group)
    }

    fn peer_state(&self, node: NodeId, state: PeerState) {
        self.peer_changed(node, state);
    }

    fn peer_generation(&self, generation: Generation) {
        recovery::hear(self, generation);
    }

    fn peer_missed(&self, node: NodeId) {
        Core::peer_missed(self, node);
    }

    fn admit_service(&self, name: &str, principal: Principal, address: SocketAddr) -> Result<Self::Service, String> {
        let place = self.shared.services.admit(name, &principal)?;
        Ok(AdmittedService { origin: Origin::service(name, place), caller: Caller { principal, address } })
    }

    fn serve_service(&self, connection: ServiceConnection<Self::Service>) {
        let ServiceConnection { service, stream, session, received } = connection;
        let arrival =
            net::Arrival::of_service(stream, service.origin, service.caller).after_handshake(session, received);

        let target = self.shared.services.next_core(self.shared.cores);
        self.tell(target, move |core| spawn(net::serve(core, arrival)).detach());
    }

    /// A Raft message of another node, for a group of this core.
    ///
    /// # Errors
    /// [`RaftError::BadMessage`] closes the connection that it came over; others are late or early messages.
    fn peer_message(&self, group: GroupId, message: PeerMessage) -> Result<(), RaftError> {
        if group == GROUP && message.snapshot.is_some() {
            snapshot::receive(self, message);
            return Ok(());
        }
        self.receive_message(group, message)
    }

    /// Handles a peer's request on the core that received it.
    async fn answer(&self, asker: Asker, request: RequestEnvelope) -> ResponseEnvelope {
        let subject = match &request {
            RequestEnvelope::Replica(request) => Subject::of(request.group()),
            _ => Subject::Partitions,
        };
        match request {
            RequestEnvelope::Hello(_) | RequestEnvelope::Join(_) | RequestEnvelope::Member(_) => {
                self.answer_request(&request, asker.generation).await
            }
            _ if !self.shared.generations.accepts(subject, asker.generation) => ResponseEnvelope::Busy,
            RequestEnvelope::Replica(request) => self.answer_for_replica(asker.node, request).await,
            RequestEnvelope::Kafka(request) => own::answer(self, request).await,
        }
    }
}
