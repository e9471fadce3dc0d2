//! The registry's listener.

mod exchange;
mod login;

use std::rc::Rc;
use std::sync::Arc;

use thalweg_service::http::{BodyMemory, HttpServer, OpenTo, SharedTls};
use tokio::net::TcpListener;

use self::login::Logins;
use crate::limits::{BODIES_BYTES_MAX, RESPONSES_BYTES_MAX};
use crate::service::Service;

struct Server {
    service: Arc<Service>,
    /// The Kafka listener whose TLS and users apply.
    security: usize,
    logins: Arc<Logins>,
    bodies: Arc<BodyMemory>,
    responses: Arc<BodyMemory>,
}

pub(crate) async fn serve(service: Arc<Service>, socket: TcpListener) {
    let host = service.broker.host();
    let config = host.config();
    let security = config.registry.security_listener;
    // With TLS, a browser checks the name itself.
    let is_guarded = config.sasl.of(security).is_some() || host.tls(security).is_some();
    let open_to = if is_guarded { OpenTo::Nobody } else { OpenTo::Programs };
    let http = HttpServer::new(socket, &host.sockets().registry, &config, open_to)
        .with_tls(SharedTls { broker: service.broker.clone(), listener: security });

    let server = Server {
        security,
        logins: Arc::new(Logins::new()),
        bodies: BodyMemory::new(BODIES_BYTES_MAX),
        responses: BodyMemory::new(RESPONSES_BYTES_MAX),
        service,
    };
    http.serve(Rc::new(server)).await;
}
