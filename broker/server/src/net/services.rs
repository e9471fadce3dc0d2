//! Opens the connections of services.
//!
//! A service's connection is a socket pair. For this node, the other end is served like a client's socket. For another
//! node, a core relays it over a peer connection whose handshake names the principal.

use std::io;
use std::net::TcpStream;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::pin::pin;

use bytes::BytesMut;
use futures::future::select;
use thalweg_model::limits::IDLE_READ_BYTES;
use thalweg_protocol::NodeId;
use thalweg_reactor::{Stream, spawn};
use thalweg_service::{Caller, Opening};
use thalweg_transport::Transport;

use super::{Arrival, serve};
use crate::clients::Origin;
use crate::cores::Core;

/// The most that a relay moves at once.
const RELAY_BYTES: usize = 256 << 10;

/// Serves the services' requests for connections. Runs on the first core.
pub(crate) async fn run_openings(core: Core) {
    let services = &core.shared.services;
    let Some(mut openings) = services.take_openings() else { return };
    while let Some(Opening { service, caller, node, reply }) = openings.recv().await {
        if reply.is_closed() {
            continue;
        }
        core.tell(services.next_core(core.shared.cores), move |core| {
            // If the service has given up, its end is dropped, which closes the connection.
            spawn(async move { drop(reply.send(open(core, service, caller, NodeId(node)).await)) }).detach();
        });
    }
}

/// Returns the service's end.
async fn open(core: Core, service: &str, caller: Caller, node: NodeId) -> io::Result<UnixStream> {
    let place = core.shared.services.admit(service, &caller.principal).map_err(io::Error::other)?;
    let (theirs, ours) = UnixStream::pair()?;
    // The reactor uses only calls that every stream socket has.
    let ours = TcpStream::from(OwnedFd::from(ours));
    if node == core.shared.config.node_id {
        spawn(serve(core, Arrival::of_service(ours, Origin::service(service, place), caller))).detach();
        return Ok(theirs);
    }
    let peer =
        core.peers.connect_service(node, service, &caller.principal, caller.address).await.map_err(io::Error::other)?;
    let relay = async move {
        let ours = Transport::Plain(Stream::new(ours));
        select(pin!(pump(&ours, &peer)), pin!(pump(&peer, &ours))).await;
        drop(place);
    };
    spawn(relay).detach();
    Ok(theirs)
}

/// Copies bytes until either side ends.
async fn pump(from: &Transport, to: &Transport) {
    let mut room = IDLE_READ_BYTES;
    while let (Ok(count @ 1..), bytes) = from.receive(BytesMut::new(), room, false).await
        && to.send(vec![bytes.freeze()]).await.is_ok()
    {
        // An idle connection holds little memory.
        room = if count == room { RELAY_BYTES } else { count.max(IDLE_READ_BYTES) };
    }
}
