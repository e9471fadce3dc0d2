//! The registry's listener.

mod exchange;

use std::rc::Rc;
use std::sync::Arc;

use thalweg_service::http::{BodyMemory, HttpServer, Logins, OpenTo, SharedTls};
use tokio::net::TcpListener;

use crate::limits::{BODIES_BYTES_MAX, RESPONSES_BYTES_MAX};
use crate::service::Service;

struct Server {
    service: Arc<Service>,
    logins: Arc<Logins>,
    bodies: Arc<BodyMemory>,
    responses: Arc<BodyMemory>,
}

pub(crate) async fn serve(service: Arc<Service>, socket: TcpListener) {
    let host = service.broker.host();
    let config = host.config();
    let security = config.http.registry.security_listener;
    let http = HttpServer::new(socket, &host.sockets().registry, &config, OpenTo::of_api(host, security))
        .with_tls(SharedTls { broker: service.broker.clone(), listener: security });

    let server = Server {
        logins: Logins::new(crate::NAME, service.broker.clone(), security),
        bodies: BodyMemory::new(BODIES_BYTES_MAX),
        responses: BodyMemory::new(RESPONSES_BYTES_MAX),
        service,
    };
    http.serve(Rc::new(server)).await;
}
