//! The calls with which the rest of the broker records events.

use thalweg_messages::audit::Actor;
use thalweg_model::security::Principal;
use thalweg_protocol::error::ErrorCode;

use super::Core;
use crate::audit::{Entry, clip, groups_with_rules};
use crate::clients::Client;

impl Core {
    /// Records an action of the node itself.
    pub(crate) fn audit(&self, entry: Entry) {
        self.record_event(None, entry);
    }

    pub(crate) fn audit_client(&self, client: &Client, client_id: Option<&str>, entry: Entry) {
        let actor = Actor {
            principal: clip(&client.principal().to_string()),
            groups: groups_with_rules(&client.principal(), &self.view.image().security.acl_index, &self.shared.config),
            address: client.address.ip().to_canonical().to_string(),
            port: client.address.port(),
            id: clip(client_id.unwrap_or_default()),
            listener: client.origin.name(&self.shared.config).into_owned(),
        };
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
