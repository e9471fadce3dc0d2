//! A listener's TLS server configuration: its certificate and client authentication.

use std::sync::Arc;

use rustls::ServerConfig;
use rustls::server::NoServerSessionStorage;

use super::own::Own;
use super::settings::{ClientAuth, TlsSettings};
use super::{TlsError, stores, verifier};

pub(super) fn server_config(settings: &TlsSettings, own: &Own) -> Result<Arc<ServerConfig>, TlsError> {
    let builder = ServerConfig::builder_with_provider(Arc::clone(&own.provider))
        .with_protocol_versions(&own.versions)
        .map_err(|error| settings.error("ssl.cipher.suites", error.to_string()))?;
    let builder = match settings.client_auth {
        ClientAuth::None => builder.with_no_client_auth(),
        asked => {
            let location = "ssl.truststore.location";
            let trusted = stores::trusted(settings)?;
            if trusted.is_empty() {
                let why =
                    "it must name a file with the trusted certificates for clients, because ssl.client.auth is enabled";
                return Err(settings.error(location, why));
            }
            let verifier = verifier::verifier(trusted, asked == ClientAuth::Required, &own.provider)
                .map_err(|why| settings.error(location, why))?;
            builder.with_client_cert_verifier(verifier)
        }
    };
    let mut config = builder.with_cert_resolver(own.shown());
    // Session resumption is off: connections are long-lived, and departed clients should leave no state.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config))
}
