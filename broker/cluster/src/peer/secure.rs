//! Optional mutual TLS between nodes. Each side checks that the other's certificate belongs to a node.

use std::io;
use std::rc::Rc;

use rustls::pki_types::ServerName;
use thalweg_model::config::HostPort;
use thalweg_model::limits::TLS_HANDSHAKES_AT_ONCE_MAX;
use thalweg_reactor::{Budget, Stream};
use thalweg_transport::{Secured, Transport};

use super::Inner;
use super::dial::CallError;
use super::wire::Ended;

/// Limits a core's concurrent TLS handshakes. The budgets are separate, so an inbound flood cannot delay outbound ones.
pub(super) struct Turns {
    called: Budget,
    calling: Budget,
}

impl Default for Turns {
    fn default() -> Self {
        Self { called: Budget::new(TLS_HANDSHAKES_AT_ONCE_MAX), calling: Budget::new(TLS_HANDSHAKES_AT_ONCE_MAX) }
    }
}

/// Sets up the transport of an outbound connection to `address`.
pub(super) async fn connect(peers: &Inner, stream: Stream, address: &str) -> Result<Transport, CallError> {
    let Some(tls) = peers.local.tls.of_nodes() else { return Ok(Transport::Plain(stream)) };
    let secured = Secured::new(stream, None);
    let shaken = secured.connect(&tls.client, host(address)?, &peers.turns.calling).await;
    settle(&secured, shaken).await?;
    tls.check(secured.peer_certificate().as_ref()).map_err(CallError::Refused)?;
    Ok(Transport::Tls(Rc::new(secured)))
}

/// Sets up the transport of an inbound connection. The inner error is a refusal that can still be sent to the caller.
pub(super) async fn accept(peers: &Inner, stream: Stream) -> Result<(Transport, Result<(), String>), Ended> {
    let Some(tls) = peers.local.tls.of_nodes() else { return Ok((Transport::Plain(stream), Ok(()))) };
    let secured = Secured::new(stream, None);
    let shaken = secured.accept(&tls.server, &peers.turns.called).await;
    settle(&secured, shaken).await?;
    let verdict = tls.check(secured.peer_certificate().as_ref());
    Ok((Transport::Tls(Rc::new(secured)), verdict))
}

/// Sends the TLS alert after a failed handshake.
async fn settle(secured: &Secured, shaken: io::Result<bool>) -> Result<(), Ended> {
    match shaken {
        Ok(true) => Ok(()),
        Ok(false) => Err(Ended::Closed),
        Err(error) => {
            secured.say_goodbye().await;
            Err(Ended::Tls(error))
        }
    }
}

/// The host name that the certificate must match.
fn host(address: &str) -> Result<ServerName<'static>, CallError> {
    let host = HostPort::parse(address).map(|address| address.host).unwrap_or_default();
    let refused = |_| CallError::Refused(format!("{address} has no valid host name for certificate verification"));
    ServerName::try_from(host).map_err(refused)
}
