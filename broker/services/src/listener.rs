//! A service's own listener, with the TLS of a Kafka listener.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use thalweg_client::driver::Stream;
use thalweg_model::security::Principal;
use thalweg_protocol::ErrorCode;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;

use crate::{Broker, Caller, Event, Occupant, Patience, Place, Places};

/// How long startup retries a port that is in use. After `kill -9`, the kernel closes the sockets of an `io_uring`
/// shortly after it reports the exit of the process.
const BIND_PATIENCE: Duration = Duration::from_millis(1500);

const HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(30);
const RETRY_BACKOFF: Duration = Duration::from_millis(50);
const PATIENCE: Patience = Patience { idle: Duration::from_millis(500), asking: Duration::from_secs(5) };

pub struct Listener {
    service: &'static str,
    socket: TcpListener,
    places: Arc<Places>,
}

/// A connection before its TLS handshake.
pub struct Accepted {
    service: &'static str,
    stream: TcpStream,
    pub address: SocketAddr,
    place: Place,
}

pub struct Connected {
    pub stream: Box<dyn Stream>,
    /// With the principal of its certificate, or anonymous.
    pub peer: Caller,
    pub occupant: Arc<Occupant>,
}

impl Listener {
    pub fn new(service: &'static str, socket: TcpListener, places: &Arc<Places>) -> Self {
        Self { service, socket, places: Arc::clone(places) }
    }

    /// At the limit, further connections wait in the kernel's queue until a silent one gives way.
    pub async fn accept(&self) -> Accepted {
        loop {
            match self.socket.accept().await {
                Ok((stream, address)) => {
                    let place = self.places.take(PATIENCE).await;
                    return Accepted { service: self.service, stream, address, place };
                }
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
        let occupant = place.occupant();
        let stream = place.with(stream);
        let anonymous = Caller { principal: Principal::anonymous(), address };
        let Some(tls) = host.tls(security) else {
            return Ok(Connected { stream: Box::new(stream), peer: anonymous, occupant });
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
        Ok(Connected { stream: Box::new(secured), peer: Caller { principal, address }, occupant })
    }
}

/// Binds a listener before any core starts. The error is one line with the cause and the setting to change (`key`).
pub fn bind(address: &str, key: &str) -> Result<std::net::TcpListener, String> {
    let deadline = Instant::now() + BIND_PATIENCE;
    loop {
        match std::net::TcpListener::bind(address) {
            Ok(listener) => return Ok(listener),
            Err(error) if error.kind() == std::io::ErrorKind::AddrInUse && Instant::now() < deadline => {
                std::thread::sleep(Duration::from_millis(10));
            }
            Err(error) if error.kind() == std::io::ErrorKind::AddrInUse => {
                return Err(format!(
                    "cannot listen on {address}: address already in use; stop the process that uses it, \
                     or set `{key}` to another address"
                ));
            }
            Err(error) => return Err(format!("cannot listen on {address}: {error}; check `{key}`")),
        }
    }
}
