//! TLS between nodes. A node presents the same certificate as a server and as a client.

use std::collections::BTreeSet;
use std::sync::Arc;

use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, ServerConfig};
use thalweg_model::config::Config;
use thalweg_model::security::Principal;

use super::expiry::Expiry;
use super::mapping::PrincipalMapper;
use super::own::Own;
use super::renewed::Renewed;
use super::settings::{ClientAuth, TlsSettings};
use super::{TlsError, client, server};

/// Settings with the prefix `listener.name.rpc.` apply only to peer connections.
const LISTENER: &str = "rpc";

/// The TLS configuration for inbound and outbound peer connections.
pub struct NodeTls {
    pub server: Arc<ServerConfig>,
    pub client: Arc<ClientConfig>,
    pub(super) expiry: Expiry,
    principals: PrincipalMapper,
    super_users: Arc<BTreeSet<Principal>>,
}

/// Returns `None` if peers use plaintext or there is no peer listener.
pub(super) fn load(config: &Config) -> Result<Option<Renewed<NodeTls>>, TlsError> {
    let protocol = config.inter_broker_protocol;
    if config.rpc_listener.is_none() || !protocol.has_tls() {
        return Ok(None);
    }
    let super_users = Arc::new(config.super_users.clone());
    let make = move |settings: &TlsSettings| NodeTls::make(settings, &super_users);
    Renewed::load(&config.layers, LISTENER, protocol, make).map(Some)
}

impl NodeTls {
    pub(super) fn make(settings: &TlsSettings, super_users: &Arc<BTreeSet<Principal>>) -> Result<Self, TlsError> {
        // Peers always need a certificate, regardless of `ssl.client.auth`.
        let settings = TlsSettings { client_auth: ClientAuth::Required, ..settings.clone() };
        let own = Own::read(&settings)?;
        let tls = Self {
            client: client::client_config(&settings, &own)?,
            server: server::server_config(&settings, &own)?,
            expiry: Expiry::of(&settings, &own),
            principals: settings.principals()?,
            super_users: Arc::clone(super_users),
        };
        // Fail at once if the peers would refuse this node's certificate.
        tls.check(own.certificate.cert.first()).map_err(|why| settings.error("super.users", why))?;
        Ok(tls)
    }

    /// Checks that a certificate belongs to a node. A trusted issuer is not enough, because clients may use the same
    /// authority (docs/internals/adr/0022).
    ///
    /// # Errors
    /// A one-line reason for the operator.
    pub fn check(&self, certificate: Option<&CertificateDer<'_>>) -> Result<(), String> {
        let principal = self.principals.principal(certificate.ok_or("it presented no certificate")?)?;
        if principal.name.is_empty() {
            return Err("a node's certificate must have a subject that identifies the node".to_owned());
        }
        if self.super_users.contains(&principal) {
            return Ok(());
        }
        Err(format!("{principal} is not accepted as a node: if it is one, list it in super.users on all nodes"))
    }
}
