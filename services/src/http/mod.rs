//! The HTTP server of the console, the registry, the proxy and the admin listener. Each runs it on a thread of
//! its own, so that none holds up another.

pub mod body;
mod body_memory;
mod brake;
mod departure;
mod hosts;
pub mod json;
mod limits;
mod load_balancer;
mod login;
mod tls;

use std::cell::Cell;
use std::error::Error;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use hyper::body::{Body, Incoming};
use hyper::header::{CONNECTION, HeaderMap, HeaderName, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use thalweg_model::config::Config;
use thalweg_model::security::LoadBalancers;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

pub use self::body_memory::{BodyMemory, Reservation, Transfer};
pub use self::brake::Brake;
use self::departure::{Departed, WatchedStream};
use self::hosts::HostCheck;
pub use self::hosts::{OpenTo, is_from_browser};
pub use self::limits::{BODY_TIME_MAX, Limits, SMALL_BODY_BYTES};
pub use self::login::{LoginError, Logins};
pub use self::tls::SharedTls;
use crate::tasks::{spawn_local, unless};
use crate::{Caller, ConnectionSlot, ConnectionSlots, Occupant};

const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

/// A response's body that is sent in one piece.
pub type WholeBody = http_body_util::Full<bytes::Bytes>;

/// The pages or the API of one listener.
pub trait Site: 'static {
    /// For logs and the audit log.
    const NAME: &'static str;
    const LIMITS: Limits;
    /// Responses have `Content-Type` instead of `content-type`.
    const CAPITALIZES_HEADERS: bool = true;
    type Body: Body<Error: Into<Box<dyn Error + Send + Sync>>>;

    fn answer(
        self: &Rc<Self>,
        request: Request<Incoming>,
        connection: &Connection,
    ) -> impl Future<Output = Response<Self::Body>>;

    /// A response with the status 403.
    fn forbid(&self, why: &'static str) -> Response<Self::Body>;
}

pub struct Connection {
    /// With the principal of its certificate, or anonymous.
    pub peer: Caller,
    pub occupant: Arc<Occupant>,
    /// A response that is sent in parts sets it for each.
    pub has_progressed: Rc<Cell<bool>>,
    /// The client may still be sending a body that nobody reads, so no further request can follow.
    has_unread_body: Cell<bool>,
}

impl Connection {
    /// Must precede each response. It does not wait for a large body, and closes the connection after the response.
    pub async fn discard(&self, rest: Incoming) {
        self.has_unread_body.set(!body::skip(rest).await);
    }
}

pub struct HttpServer {
    socket: TcpListener,
    slots: Arc<ConnectionSlots>,
    hosts: HostCheck,
    load_balancers: LoadBalancers,
    tls: Option<SharedTls>,
}

impl HttpServer {
    pub fn new(socket: TcpListener, slots: &Arc<ConnectionSlots>, config: &Config, open_to: OpenTo) -> Self {
        let hosts = HostCheck::new(config, open_to);
        Self { socket, slots: Arc::clone(slots), hosts, load_balancers: config.load_balancers.clone(), tls: None }
    }

    pub fn with_tls(self, tls: SharedTls) -> Self {
        Self { tls: Some(tls), ..self }
    }

    /// Serves until the process ends, within a `LocalSet`.
    pub async fn serve<S: Site>(self, site: Rc<S>) {
        let server = Rc::new(self);
        loop {
            let (stream, address) = match server.socket.accept().await {
                Ok(accepted) => accepted,
                Err(error) => {
                    tracing::warn!(%error, "the {} cannot accept a connection", S::NAME);
                    sleep(ACCEPT_BACKOFF).await;
                    continue;
                }
            };
            // At the limit, further connections wait in the kernel's queue until a silent one gives way.
            let slot = server.slots.take(S::LIMITS.patience).await;

            let server = Rc::clone(&server);
            let site = Rc::clone(&site);
            spawn_local(async move {
                if let Err(why) = server.converse(&site, stream, address, slot).await {
                    tracing::debug!(client = %address, why, "a connection to the {} failed", S::NAME);
                }
            });
        }
    }

    async fn converse<S: Site>(
        &self,
        site: &Rc<S>,
        stream: TcpStream,
        mut address: SocketAddr,
        slot: ConnectionSlot,
    ) -> Result<(), String> {
        stream.set_nodelay(true).map_err(|error| error.to_string())?;
        let occupant = slot.occupant();
        let mut stream = slot.with(stream);
        if self.load_balancers.sends_header(S::NAME, address.ip()) {
            address = load_balancer::find_client(&mut stream, address).await.map_err(|error| error.to_string())?;
        }
        let (stream, peer) = tls::secure(self.tls.as_ref(), S::NAME, stream, address).await?;
        let stream = &WatchedStream::new(stream);
        let connection =
            &Connection { peer, occupant, has_progressed: Rc::default(), has_unread_body: Cell::new(false) };

        let is_working = &Cell::new(false);
        let exchange = |request: Request<Incoming>| async move {
            stream.begin_request(request.method()).await?;
            is_working.set(true);
            let mut response = if self.hosts.admits(request.headers()) {
                site.answer(request, connection).await
            } else {
                connection.discard(request.into_body()).await;
                site.forbid(hosts::REFUSAL)
            };
            is_working.set(false);
            connection.has_progressed.set(true);
            if connection.has_unread_body.get() {
                response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
            }
            Ok::<_, Departed>(response)
        };
        // One timer ends connections that are idle, and those that send a head or read a response too slowly.
        let idleness = async {
            sleep(S::LIMITS.idle).await;
            while connection.has_progressed.take() || is_working.get() {
                sleep(S::LIMITS.idle).await;
            }
        };

        let mut builder = http1::Builder::new();
        builder.max_buf_size(S::LIMITS.head_bytes_max).title_case_headers(S::CAPITALIZES_HEADERS);
        builder.half_close(true);
        let serving = builder.serve_connection(TokioIo::new(stream), service_fn(exchange));
        let served = unless(idleness, stream.while_present(serving)).await.flatten();
        if connection.has_unread_body.get() && matches!(served, Some(Ok(()))) {
            linger(stream).await;
        }
        served.unwrap_or(Ok(())).map_err(|error| error.to_string())
    }
}

/// Reads on after the last response. Many clients send their whole body before they read, and closing a socket with
/// unread bytes resets the connection, which would take the response from them.
async fn linger(mut stream: &WatchedStream) {
    let _ended = timeout(BODY_TIME_MAX, tokio::io::copy(&mut stream, &mut tokio::io::sink())).await;
}

/// The media types in a header, without their parameters.
pub fn media_types(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    let listed = headers.get_all(name).into_iter().flat_map(|value| value.to_str().unwrap_or_default().split(','));
    listed.filter_map(|entry| entry.split(';').next()).map(str::trim).filter(|name| !name.is_empty())
}
