//! TLS between nodes. Each is the server of some connections and the client of others, and shows the same certificate on both.

use std::collections::BTreeSet;
use std::sync::Arc;

use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, ServerConfig};
use thalweg_model::config::Config;
use thalweg_model::security::Principal;

use super::mapping::PrincipalMapper;
use super::own::Own;
use super::renewed::Renewed;
use super::settings::{ClientAuth, TlsSettings};
use super::{TlsError, client, server};

/// Settings behind `listener.name.rpc.` are for the nodes' port alone.
const LISTENER: &str = "rpc";

/// What a node does with a new connection to another, or of another.
pub(crate) struct NodeTls {
    pub(crate) server: Arc<ServerConfig>,
    pub(crate) client: Arc<ClientConfig>,
    principals: PrincipalMapper,
    super_users: Arc<BTreeSet<Principal>>,
}

/// `None` where nodes talk in the clear, or there are no others.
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
        // Whatever clients may leave out.
        let settings = TlsSettings { client_auth: ClientAuth::Required, ..settings.clone() };
        let own = Own::read(&settings)?;
        let tls = Self {
            client: client::client_config(&settings, &own)?,
            server: server::server_config(&settings, &own)?,
            principals: settings.principals()?,
            super_users: Arc::clone(super_users),
        };
        // The others would say the same, each in its own log.
        tls.check(own.certificate.cert.first()).map_err(|why| settings.error("super.users", why))?;
        Ok(tls)
    }

    /// Whether it is a node that has shown this certificate. That somebody vouches for it is not enough: clients' may come from the same
    /// authority (docs/adr/0022).
    ///
    /// # Errors
    /// Why it is none, in one line for whoever runs it.
    pub(crate) fn check(&self, certificate: Option<&CertificateDer<'_>>) -> Result<(), String> {
        let principal = self.principals.principal(certificate.ok_or("it shows no certificate")?)?;
        if principal.name.is_empty() {
            return Err("a node's certificate must have a subject, by which it is known".to_owned());
        }
        if self.super_users.contains(&principal) {
            return Ok(());
        }
        Err(format!("{principal} is not taken for a node: if it is one, list it in super.users on all nodes"))
    }
}
