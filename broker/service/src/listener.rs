//! A service's own listener, with the TLS of a Kafka listener.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use thalweg_client::driver::Stream;
use thalweg_model::security::Principal;
use thalweg_protocol::ErrorCode;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;

use crate::{Broker, Caller, Event};

const HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(30);
const RETRY_BACKOFF: Duration = Duration::from_millis(50);

pub struct Listener {
    service: &'static str,
    socket: TcpListener,
    places: Arc<Semaphore>,
}

/// A connection before its TLS handshake.
pub struct Accepted {
    service: &'static str,
    stream: TcpStream,
    pub address: SocketAddr,
    place: OwnedSemaphorePermit,
}

pub struct Connected {
    pub stream: Box<dyn Stream>,
    /// With the principal of its certificate, or anonymous.
    pub peer: Caller,
    /// Counts the connection until it is dropped.
    pub place: OwnedSemaphorePermit,
}

impl Listener {
    pub fn new(service: &'static str, socket: TcpListener, broker: &Broker, connections_max: usize) -> Self {
        // Clients and segments may use three quarters of the file descriptors.
        let places = connections_max.min(broker.host().config().connections_max() / 4).max(16);
        Self { service, socket, places: Arc::new(Semaphore::new(places)) }
    }

    /// At the limit, further connections wait in the kernel's queue.
    pub async fn accept(&self) -> Accepted {
        let place = Arc::clone(&self.places).acquire_owned().await.expect("the semaphore is never closed");
        loop {
            match self.socket.accept().await {
                Ok((stream, address)) => return Accepted { service: self.service, stream, address, place },
                Err(error) => {
                    tracing::warn!(%error, "the {} cannot accept a connection", self.service);
                    sleep(RETRY_BACKOFF).await;
                }
            }
        }
    }
}

impl Accepted {
    /// `security` is an index into `listeners`. A failed handshake is audited.
    pub async fn connect(self, broker: &Broker, security: usize) -> Result<Connected, String> {
        let (Self { service, stream, address, place }, host) = (self, broker.host());
        stream.set_nodelay(true).map_err(|error| error.to_string())?;
        let anonymous = Caller { principal: Principal::anonymous(), address };
        let Some(tls) = host.tls(security) else {
            return Ok(Connected { stream: Box::new(stream), peer: anonymous, place });
        };
        let handshake = async {
            let secured = timeout(HANDSHAKE_TIME_MAX, TlsAcceptor::from(tls).accept(stream)).await;
            let secured = secured.map_err(|error| error.to_string())?.map_err(|error| error.to_string())?;
            let certificate = secured.get_ref().1.peer_certificates().and_then(<[_]>::first);
            Ok((host.principal_of(security, certificate)?, secured))
        };
        let (principal, secured) = handshake.await.inspect_err(|why: &String| {
            // Kafka has no error code for TLS.
            let (result, details) = (ErrorCode::NetworkException, vec![("reason", why.clone())]);
            let event = Event { action: "login.tls", resource_type: "user", resource: String::new(), result, details };
            host.audit(service, &anonymous, event);
        })?;
        Ok(Connected { stream: Box::new(secured), peer: Caller { principal, address }, place })
    }
}
