//! The environment of the connections between nodes.

use std::net::SocketAddr;

use thalweg_model::CoreId;
use thalweg_model::metadata::Generation;
use thalweg_model::security::Principal;
use thalweg_protocol::NodeId;
use thalweg_raft::{PeerMessage, RaftError};
use thalweg_raft_types::GroupId;

use super::{Asker, PeerState, Peers, RequestEnvelope, ResponseEnvelope, ServiceConnection};
use crate::host::NodeHost;

/// A core as the end of connections between nodes.
pub trait PeerHost: NodeHost {
    /// The admission of a service, which lasts until it is dropped.
    type Service;

    fn peers(&self) -> &Peers;

    /// The core that holds a group's replica.
    fn owner(&self, group: GroupId) -> CoreId;

    /// Takes a Raft message on its group's core.
    fn peer_message(&self, group: GroupId, message: PeerMessage) -> Result<(), RaftError>;

    /// Called on every core when a peer comes up, restarts or goes down.
    fn peer_state(&self, node: NodeId, state: PeerState);

    /// Called on the first core with the generation of a peer's metadata.
    fn peer_generation(&self, generation: Generation);

    /// Messages from this peer may have been lost.
    fn peer_missed(&self, node: NodeId);

    fn answer(&self, asker: Asker, request: RequestEnvelope) -> impl Future<Output = ResponseEnvelope>;

    /// Admits the connection of another node's service, which acts for this user. The error is a passing reason.
    fn admit_service(&self, name: &str, principal: Principal, address: SocketAddr) -> Result<Self::Service, String>;

    /// Serves an admitted connection like a client's.
    fn serve_service(&self, connection: ServiceConnection<Self::Service>);
}
