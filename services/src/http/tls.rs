//! The TLS that a service shares with a Kafka listener.

use std::net::SocketAddr;

use thalweg_client::driver::Stream;
use thalweg_model::security::Principal;
use thalweg_protocol::ErrorCode;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

use super::limits::HANDSHAKE_TIME_MAX;
use crate::{Broker, Caller, CountedStream, Event};

pub struct SharedTls {
    pub broker: Broker,
    /// An index into `listeners`. That listener may have no TLS.
    pub listener: usize,
}

/// A login by certificate and a failed handshake are audited.
pub(super) async fn secure(
    shared: Option<&SharedTls>,
    service: &str,
    stream: CountedStream<TcpStream>,
    address: SocketAddr,
) -> Result<(Box<dyn Stream>, Caller), String> {
    let anonymous = Caller { principal: Principal::anonymous(), address };
    let Some(SharedTls { broker, listener }) = shared else { return Ok((Box::new(stream), anonymous)) };
    let host = broker.host();
    let Some(tls) = host.tls(*listener) else { return Ok((Box::new(stream), anonymous)) };

    let handshake = async {
        let secured = timeout(HANDSHAKE_TIME_MAX, TlsAcceptor::from(tls).accept(stream)).await;
        let secured = secured.map_err(|error| error.to_string())?.map_err(|error| error.to_string())?;
        let certificate = secured.get_ref().1.peer_certificates().and_then(<[_]>::first);
        Ok((host.principal_of(*listener, certificate)?, secured))
    };
    let (principal, secured) = handshake.await.inspect_err(|why: &String| {
        // Kafka has no error code for TLS.
        let (result, details) = (ErrorCode::NetworkException, vec![("reason", why.clone())]);
        let event = Event { action: "login.tls", resource_type: "user", resource: String::new(), result, details };
        host.audit(service, &anonymous, event);
    })?;

    let caller = Caller { principal, address };
    if caller.principal != anonymous.principal {
        let resource = caller.principal.name.to_string();
        let event = Event {
            action: "login.tls",
            resource_type: "user",
            resource,
            result: ErrorCode::None,
            details: Vec::new(),
        };
        host.audit(service, &caller, event);
    }
    Ok((Box::new(secured), caller))
}
