//! The listener, and the limits on its connections.

mod exchange;
mod login;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use thalweg_service::http::{HttpServer, idleness};
use thalweg_service::{Accepted, BodyMemory, Connected, Listener};
use tokio::net::TcpListener;

use self::login::Logins;
use crate::limits::{BODIES_BYTES_MAX, CONNECTION_IDLE, HEAD_BYTES_MAX, RESPONSES_BYTES_MAX};
use crate::service::Service;

const HTTP: HttpServer = HttpServer { head_bytes_max: HEAD_BYTES_MAX, capitalizes_headers: true };

struct Server {
    service: Arc<Service>,
    /// The Kafka listener whose TLS and users apply.
    security: usize,
    logins: Logins,
    bodies: Arc<BodyMemory>,
    responses: Arc<BodyMemory>,
}

pub(crate) async fn serve(service: Arc<Service>, listener: TcpListener) {
    let config = service.broker.host().config();
    let listener = Listener::new(crate::NAME, listener, &service.broker.host().sockets().registry);
    let server = Arc::new(Server {
        security: config.registry.security_listener,
        logins: Logins::new(),
        bodies: BodyMemory::new(BODIES_BYTES_MAX),
        responses: BodyMemory::new(RESPONSES_BYTES_MAX),
        service,
    });
    loop {
        let (server, accepted) = (Arc::clone(&server), listener.accept().await);
        tokio::spawn(async move {
            let address = accepted.address;
            if let Err(why) = server.converse(accepted).await {
                tracing::debug!(client = %address, why, "a connection to the registry failed");
            }
        });
    }
}

impl Server {
    /// One timer ends connections that are idle, and those that send or read too slowly.
    async fn converse(self: &Arc<Self>, accepted: Accepted) -> Result<(), String> {
        let Connected { stream, peer, occupant } = accepted.connect(&self.service.broker, self.security).await?;
        let is_active = AtomicBool::new(false);
        let exchange = |request| {
            is_active.store(true, Ordering::Relaxed);
            self.exchange(request, &peer, &occupant)
        };

        let idle = idleness(CONNECTION_IDLE, || is_active.swap(false, Ordering::Relaxed));
        HTTP.serve(stream, exchange, idle).await.map_err(|error| error.to_string())
    }
}
