//! TLS as listeners are told to speak it, and nodes among themselves: settings, certificates and keys, and whom a certificate makes
//! its owner. The bytes themselves are [`crate::net`]'s.
//!
//! What the files say is read again while the broker runs ([`Listeners::renew`]): certificates are replaced without a restart.

mod client;
mod mapping;
mod name;
mod nodes;
mod own;
mod pem;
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

use self::mapping::PrincipalMapper;
pub(crate) use self::nodes::NodeTls;
use self::own::Own;
pub(crate) use self::own::cryptography;
use self::renewed::Renewed;
use self::settings::TlsSettings;
pub(crate) use self::stores::read_file;

/// What cannot be served, by the key that should change.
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
    /// In the order of `listeners`; nothing for one without TLS.
    clients: Vec<Option<Renewed<ListenerTls>>>,
    /// Where nodes talk to each other; nothing where they do it in the clear.
    nodes: Option<Renewed<NodeTls>>,
}

/// What a listener does with a new connection.
pub struct ListenerTls {
    pub(crate) protocol: SecurityProtocol,
    pub(crate) server: Arc<ServerConfig>,
    principals: PrincipalMapper,
}

impl Listeners {
    /// # Errors
    /// The first setting or file that cannot be served.
    pub fn load(config: &Config) -> Result<Self, TlsError> {
        let load = |listener: &thalweg_model::config::Listener| {
            let protocol = listener.protocol;
            let make = move |settings: &TlsSettings| ListenerTls::make(settings, protocol);
            protocol.has_tls().then(|| Renewed::load(&config.layers, &listener.name, protocol, make)).transpose()
        };
        Ok(Self { clients: config.listeners.iter().map(load).collect::<Result<_, _>>()?, nodes: nodes::load(config)? })
    }

    /// What the listener of this number does now; `None` where it is plain.
    pub(crate) fn of(&self, listener: usize) -> Option<Arc<ListenerTls>> {
        self.clients.get(listener)?.as_ref().map(Renewed::current)
    }

    /// What nodes do now with a connection between them; `None` where it is plain.
    pub(crate) fn of_nodes(&self) -> Option<Arc<NodeTls>> {
        self.nodes.as_ref().map(Renewed::current)
    }

    /// Whether the listener of this number has TLS.
    pub(crate) fn is_for(&self, listener: usize) -> bool {
        matches!(self.clients.get(listener), Some(Some(_)))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.clients.iter().all(Option::is_none) && self.nodes.is_none()
    }

    /// Reads again what was set or written anew since the last time; blocks. What cannot be served is logged, and the listener
    /// goes on as before. Connections that are open stay as they are.
    pub(crate) fn renew(&self, layers: &BrokerLayers) {
        self.clients.iter().flatten().for_each(|listener| listener.renew(layers));
        self.nodes.iter().for_each(|nodes| nodes.renew(layers));
    }
}

impl ListenerTls {
    fn make(settings: &TlsSettings, protocol: SecurityProtocol) -> Result<Self, TlsError> {
        Ok(Self {
            protocol,
            server: server::server_config(settings, &Own::read(settings)?)?,
            principals: settings.principals()?,
        })
    }

    /// Whom a certificate makes its client: nobody in particular where there is none.
    ///
    /// # Errors
    /// Where no rule fits its name.
    pub(crate) fn principal(&self, certificate: Option<&CertificateDer<'_>>) -> Result<Principal, String> {
        certificate.map_or(Ok(Principal::anonymous()), |certificate| self.principals.principal(certificate))
    }
}
