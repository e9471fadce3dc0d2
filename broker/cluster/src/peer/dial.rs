//! Opens an outbound peer connection: resolves the address, connects and runs the handshake.

use std::io;
use std::net::{SocketAddr, ToSocketAddrs as _};

use bytes::BytesMut;
use thalweg_model::limits::PEER_CONNECT_TIME_MAX;
use thalweg_model::security::Principal;
use thalweg_protocol::NodeId;
use thalweg_reactor::{Stream, unblock, within};
use thalweg_transport::Transport;
use uuid::Uuid;

use super::handshake::{Call, Facts, Purpose};
use super::secret::prove;
use super::wire::{Ended, Wire};
use super::{Inner, Peers, secure};

/// Why connecting to a node failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum CallError {
    #[error("its address is not known")]
    NoAddress,
    #[error("it did not respond within {PEER_CONNECT_TIME_MAX:?}")]
    TimedOut,
    #[error(transparent)]
    Connect(#[from] io::Error),
    #[error(transparent)]
    Ended(#[from] Ended),
    #[error("{0}")]
    Refused(String),
    #[error("{0}")]
    Later(String),
    #[error("its address belongs to node {0}")]
    Other(i32),
}

impl CallError {
    /// Whether the port is closed, which means that the process is gone rather than slow.
    pub(super) fn is_refused_by_kernel(&self) -> bool {
        matches!(self, Self::Connect(error) if error.kind() == io::ErrorKind::ConnectionRefused)
    }

    /// Whether a process has taken the connection, and the handshake with it has failed.
    pub(super) const fn is_of_handshake(&self) -> bool {
        matches!(self, Self::Refused(_) | Self::Ended(_))
    }

    /// Whether the error persists until an operator fixes it.
    pub(super) fn is_lasting(&self) -> bool {
        match self {
            Self::Refused(_) | Self::Other(_) | Self::Ended(Ended::Handshake(_)) => true,
            // TLS 1.3 reports a refused client certificate only after the handshake.
            Self::Ended(Ended::Tls(error) | Ended::Io(error)) => error.kind() == io::ErrorKind::InvalidData,
            _ => false,
        }
    }
}

/// Connects the two given cores and runs the handshake. Returns the connection and the peer's identity.
pub(super) async fn call(
    peers: &Inner,
    address: String,
    purpose: Purpose,
    (from_core, to_core): (usize, usize),
) -> Result<(Wire, Facts), CallError> {
    let secrets = peers.local.node_secrets.as_ref();
    let challenge = secrets.map(|_| Uuid::new_v4());
    let call = Call { facts: peers.local.facts(), purpose, from_core, to_core, challenge };
    let introduced = async {
        let stream = connect(address.clone()).await?;
        let mut wire = Wire::new(secure::connect(peers, stream, &address).await?, BytesMut::new());
        wire.introduce(&call).await?;
        let facts = prove(&mut wire, &call, secrets).await?;
        let fits = facts.check().and_then(|()| call.facts.check_levels(&facts));
        fits.map_err(CallError::Refused)?;
        peers.note_generation(&call.facts, &facts);
        Ok((wire, facts))
    };
    within(PEER_CONNECT_TIME_MAX, introduced).await.unwrap_or(Err(CallError::TimedOut))
}

impl Peers {
    /// Opens a connection that carries Kafka's protocol to another node, as this user. The error is one line.
    pub async fn connect_service(
        &self,
        node: NodeId,
        name: &str,
        principal: &Principal,
        user_address: SocketAddr,
    ) -> Result<Transport, String> {
        let address = self.inner.local.directory.get(node).ok_or_else(|| CallError::NoAddress.to_string())?;
        let purpose = Purpose::Service {
            name: name.to_owned(),
            principal: principal.to_string(),
            groups: principal.group_names(),
            address: user_address,
        };
        let (wire, facts) =
            call(&self.inner, address, purpose, (self.inner.me.0, 0)).await.map_err(|error| error.to_string())?;
        if facts.id() != node {
            return Err(CallError::Other(facts.node).to_string());
        }
        // The other node sends nothing before the first request, so the wire's buffer is empty.
        Ok(wire.transport)
    }
}

/// Tries each resolved address in turn.
async fn connect(address: String) -> io::Result<Stream> {
    let addresses = match address.parse::<SocketAddr>() {
        Ok(address) => vec![address],
        // Name resolution blocks.
        Err(_) => unblock(move || address.to_socket_addrs().map(Vec::from_iter)).await?,
    };
    let mut last = io::Error::from(io::ErrorKind::NotFound);
    for address in addresses {
        match Stream::connect(address).await {
            Ok(stream) => return Ok(stream),
            Err(error) => last = error,
        }
    }
    Err(last)
}
