//! The calls with which the rest of the broker records events.

use std::net::SocketAddr;

use thalweg_messages::audit::Actor;
use thalweg_model::config::Config;
use thalweg_model::security::Principal;
use thalweg_model::security::acl::AclIndex;
use thalweg_protocol::error::ErrorCode;

use super::Core;
use crate::audit::{Entry, clip, groups_with_rules};
use crate::clients::{Client, Origin};

/// The client behind an event.
pub(crate) struct Requester<'a> {
    pub(crate) principal: &'a Principal,
    pub(crate) address: SocketAddr,
    pub(crate) origin: &'a Origin,
    pub(crate) client_id: Option<&'a str>,
}

impl Requester<'_> {
    pub(crate) fn actor(&self, rules: &AclIndex, config: &Config) -> Actor {
        Actor {
            principal: clip(&self.principal.to_string()),
            groups: groups_with_rules(self.principal, rules, config),
            address: self.address.ip().to_canonical().to_string(),
            port: self.address.port(),
            id: clip(self.client_id.unwrap_or_default()),
            listener: self.origin.name(config).into_owned(),
        }
    }
}

impl Core {
    /// Records an action of the node itself.
    pub(crate) fn audit(&self, entry: Entry) {
        self.record_event(None, entry);
    }

    pub(crate) fn audit_client(&self, client: &Client, client_id: Option<&str>, entry: Entry) {
        let principal = client.principal();
        let requester = Requester { principal: &principal, address: client.address, origin: &client.origin, client_id };
        let actor = requester.actor(&self.view.image().security.acl_index, &self.shared.config);
        self.record_event(Some(actor), entry);
    }

    /// Records a TLS handshake that failed, or that authenticated the client by its certificate.
    pub(crate) fn audit_tls(&self, client: &Client, failure: Option<&str>) {
        let principal = client.principal();
        let entry = match failure {
            // Kafka has no error code for TLS.
            Some(why) => Entry::new("login.tls", "user", "").result(ErrorCode::NetworkException).with("reason", why),
            None if *principal == Principal::anonymous() => return,
            None => Entry::new("login.tls", "user", &principal.name),
        };
        self.audit_client(client, None, entry);
    }

    fn record_event(&self, actor: Option<Actor>, entry: Entry) {
        self.shared.audit.record(&self.config().audit, actor, entry);
    }
}
