//! The protection of the listener between nodes. Neither logins nor ACLs apply to it, so a node that has them must not
//! leave it open.

use crate::config::broker::Config;
use crate::config::listeners::{HostPort, Listener, invalid};
use crate::config::value::InvalidValue;

impl Config {
    /// The listener between nodes, if other hosts can reach it and it has neither TLS nor a secret.
    ///
    /// A secret counts even while it is not required, because a running cluster can get one in no other way.
    fn open_peer_port(&self) -> Option<&HostPort> {
        if self.inter_broker_protocol.has_tls() || self.rpc_secret_file.is_some() {
            return None;
        }
        self.rpc_listener.as_ref().filter(|listener| !listener.is_loopback())
    }

    /// `protection` names the logins or the ACLs that an open port would make useless.
    pub fn require_closed_peer_port(&self, protection: &str) -> Result<(), InvalidValue> {
        let Some(address) = self.open_peer_port() else { return Ok(()) };
        let expected = format!(
            "any host that reaches this port can read and change everything, in spite of {protection}. Set \
             thalweg.rpc.secret.file (in a container, KAFKA_THALWEG_RPC_SECRET_FILE) or \
             security.inter.broker.protocol=SSL. A running cluster first needs the secret together with \
             thalweg.rpc.secret.required=false (docs/security/tls-and-users.md, \"Between nodes\")"
        );
        Err(invalid("thalweg.rpc.listener", &address.to_string(), expected))
    }
}

/// Refuses an open port beside ACLs, or beside a Kafka listener with logins.
pub(in crate::config) fn check(config: &Config) -> Result<(), InvalidValue> {
    if config.authorizer.is_some() {
        return config.require_closed_peer_port("the ACLs");
    }
    match config.listeners.iter().find(|listener| has_logins(config, listener)) {
        Some(listener) => config.require_closed_peer_port(&format!("the logins of the listener {}", listener.name)),
        None => Ok(()),
    }
}

fn has_logins(config: &Config, listener: &Listener) -> bool {
    let client_auth = config.layers.text_of_listener(&listener.name, None, "ssl.client.auth");
    let asks_for_certificates = listener.protocol.has_tls() && client_auth.is_some_and(|demand| demand != "none");
    listener.protocol.has_sasl() || asks_for_certificates
}
