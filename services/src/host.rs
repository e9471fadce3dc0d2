//! The node's settings, metadata, users and audit log, for a service that has a listener of its own.

use std::net::SocketAddr;
use std::sync::Arc;

use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use thalweg_decoder::Decoders;
use thalweg_model::config::Config;
use thalweg_model::metadata::ClusterImage;
use thalweg_model::security::Principal;
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::ErrorCode;

use crate::hooks::Hooks;
use crate::http::Brake;
use crate::http::LoginError;
use crate::schemas::Schemas;
use crate::{Caller, Sockets};

/// A `listener` is an index into `listeners`. A `service` is the name for the audit log.
pub trait Host: Send + Sync {
    /// With the dynamic settings.
    fn config(&self) -> Arc<Config>;

    fn image(&self) -> Arc<ClusterImage>;

    fn sockets(&self) -> &Sockets;

    fn hooks(&self) -> &Hooks;

    fn decoders(&self) -> &Decoders;

    /// For the passwords of all HTTP listeners.
    fn brake(&self) -> &Brake;

    fn cluster_id(&self) -> &str;

    /// The commit that the program was built from.
    fn commit(&self) -> &'static str;

    /// Unix time. If this node's clock is wrong, it is that of the other nodes.
    fn date_ms(&self) -> i64;

    /// The date, unless the nodes' clocks disagree.
    fn agreed_date_ms(&self) -> Option<i64>;

    /// Whether the node has begun to serve. Before that, the image is incomplete.
    fn is_ready(&self) -> bool;

    /// Whether this node knows a leader of the controller. Without one, the image may be out of date.
    fn has_controller(&self) -> bool;

    /// The current certificates of a listener with TLS.
    fn tls(&self, listener: usize) -> Option<Arc<ServerConfig>>;

    /// The principal of a client's certificate; anonymous without one.
    fn principal_of(&self, listener: usize, certificate: Option<&CertificateDer<'_>>) -> Result<Principal, String>;

    /// Checks credentials by the listener's SASL mechanisms, and audits the result. Blocks.
    fn log_in(
        &self,
        service: &str,
        listener: usize,
        address: SocketAddr,
        credentials: &Credentials,
    ) -> Result<Login, LoginError>;

    /// Keys for signing a user's sessions, which all nodes share. They change with the user's password, and there are
    /// none for an unknown user. The first one signs.
    fn session_keys(&self, listener: usize, user: &str) -> Vec<Vec<u8>>;

    /// `None` before the registry has started.
    fn schemas(&self) -> Option<&dyn Schemas>;

    fn audit(&self, service: &str, caller: &Caller, event: Event);

    fn note_denial(&self, service: &str, caller: &Caller, denial: &Denial);
}

pub enum Credentials {
    Password { user: String, password: String },
    Bearer(String),
}

pub struct Login {
    pub principal: Principal,
    pub expires_ms: Option<i64>,
}

/// An entry of the audit log.
pub struct Event {
    pub action: &'static str,
    pub resource_type: &'static str,
    pub resource: String,
    pub result: ErrorCode,
    pub details: Vec<(&'static str, String)>,
}

/// An operation that the access rules refused.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Denial {
    pub operation: Operation,
    pub resource: ResourceType,
    pub name: String,
}
