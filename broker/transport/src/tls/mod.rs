//! TLS configuration for client listeners and peers: settings, certificates, keys and principal mapping.
//! [`crate::Transport`] does the I/O.
//!
//! [`Listeners::renew`] reloads the files, so certificates can be replaced without a restart.

mod client;
mod expiry;
mod mapping;
mod name;
mod nodes;
mod own;
mod renewed;
mod server;
mod settings;
mod stores;
#[cfg(test)]
mod tests;
mod verifier;

use std::sync::Arc;

use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use thalweg_model::config::{BrokerLayers, Config};
use thalweg_model::security::{Principal, SecurityProtocol};

use self::expiry::Expiry;
use self::mapping::PrincipalMapper;
pub(crate) use self::nodes::NodeTls;
use self::own::Own;
use self::renewed::Renewed;
use self::settings::TlsSettings;
pub use self::stores::read_file;

/// A TLS configuration error, with the key to fix.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{key} (listener {listener}): {why}")]
pub struct TlsError {
    key: String,
    listener: String,
    why: String,
}

impl TlsError {
    fn new(key: &str, listener: &str, why: impl Into<String>) -> Self {
        Self { key: key.to_owned(), listener: listener.to_owned(), why: why.into() }
    }
}

/// The TLS of all listeners of this node; shared by its cores.
#[derive(Default)]
pub struct Listeners {
    /// In the order of `listeners`; `None` for a listener without TLS.
    clients: Vec<Option<Renewed<ListenerTls>>>,
    /// The configuration for peers; `None` if they use plaintext.
    nodes: Option<Renewed<NodeTls>>,
}

/// A listener's TLS configuration for new connections.
pub struct ListenerTls {
    pub protocol: SecurityProtocol,
    pub server: Arc<ServerConfig>,
    principals: PrincipalMapper,
    expiry: Expiry,
}

impl Listeners {
    /// # Errors
    /// The first invalid setting or file.
    pub fn load(config: &Config) -> Result<Self, TlsError> {
        let load = |listener: &thalweg_model::config::Listener| {
            let protocol = listener.protocol;
            let make = move |settings: &TlsSettings| ListenerTls::make(settings, protocol);
            protocol.has_tls().then(|| Renewed::load(&config.layers, &listener.name, protocol, make)).transpose()
        };
        Ok(Self { clients: config.listeners.iter().map(load).collect::<Result<_, _>>()?, nodes: nodes::load(config)? })
    }

    /// The current configuration of the listener at this index; `None` for plaintext.
    pub fn of(&self, listener: usize) -> Option<Arc<ListenerTls>> {
        self.clients.get(listener)?.as_ref().map(Renewed::current)
    }

    /// The current configuration for peer connections; `None` for plaintext.
    pub fn of_nodes(&self) -> Option<Arc<NodeTls>> {
        self.nodes.as_ref().map(Renewed::current)
    }

    /// Whether the listener of this number has TLS.
    pub fn is_for(&self, listener: usize) -> bool {
        matches!(self.clients.get(listener), Some(Some(_)))
    }

    /// The name of each listener with TLS, and the expiry of its certificates.
    pub fn expiries(&self) -> impl Iterator<Item = (&str, Expiry)> {
        let clients = self.clients.iter().flatten().map(|tls| (tls.listener.as_str(), tls.current().expiry));
        clients.chain(self.nodes.iter().map(|tls| (tls.listener.as_str(), tls.current().expiry)))
    }

    pub fn is_empty(&self) -> bool {
        self.clients.iter().all(Option::is_none) && self.nodes.is_none()
    }

    /// Reloads changed settings and files. Blocks. On an error, the listener logs it and keeps its previous
    /// configuration. Open connections are unaffected.
    pub fn renew(&self, layers: &BrokerLayers) {
        self.clients.iter().flatten().for_each(|listener| listener.renew(layers));
        self.nodes.iter().for_each(|nodes| nodes.renew(layers));
    }

    /// Like [`Self::renew`] with the settings in use, but reads all files, whatever their times and lengths.
    pub fn reload(&self) {
        self.clients.iter().flatten().for_each(Renewed::reload);
        self.nodes.iter().for_each(Renewed::reload);
    }
}

impl ListenerTls {
    fn make(settings: &TlsSettings, protocol: SecurityProtocol) -> Result<Self, TlsError> {
        let own = Own::read(settings)?;
        Ok(Self {
            protocol,
            server: server::server_config(settings, &own)?,
            expiry: Expiry::of(settings, &own),
            principals: settings.principals()?,
        })
    }

    /// The principal of a client certificate; anonymous without one.
    ///
    /// # Errors
    /// If the subject matches no rule.
    pub fn principal(&self, certificate: Option<&CertificateDer<'_>>) -> Result<Principal, String> {
        certificate.map_or(Ok(Principal::anonymous()), |certificate| self.principals.principal(certificate))
    }
}
