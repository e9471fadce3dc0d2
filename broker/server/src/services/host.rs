//! The node as its services see it.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use thalweg_decoder::Decoders;
use thalweg_messages::audit::Actor;
use thalweg_model::config::Config;
use thalweg_model::metadata::ClusterImage;
use thalweg_model::security::Principal;
use thalweg_model::security::acl::Subject;
use thalweg_protocol::error::ErrorCode;
use thalweg_service::hooks::Hooks;
use thalweg_service::http::Brake;
use thalweg_service::http::LoginError;
use thalweg_service::schemas::Schemas;
use thalweg_service::{Caller, Credentials, Denial, Event, Host, Login, Sockets};

use super::login;
use crate::audit::{Entry, clip, groups_with_rules};
use crate::cores::Shared;

impl Host for Shared {
    fn config(&self) -> Arc<Config> {
        self.services.config.load_full()
    }

    fn image(&self) -> Arc<ClusterImage> {
        self.services.image.load_full()
    }

    fn sockets(&self) -> &Sockets {
        &self.services.sockets
    }

    fn hooks(&self) -> &Hooks {
        &self.services.hooks
    }

    fn decoders(&self) -> &Decoders {
        &self.services.decoders
    }

    fn brake(&self) -> &Brake {
        &self.services.brake
    }

    fn commit(&self) -> &'static str {
        self.commit
    }

    fn cluster_id(&self) -> &str {
        self.node.cluster_id()
    }

    fn date_ms(&self) -> i64 {
        self.clock.date().0
    }

    fn agreed_date_ms(&self) -> Option<i64> {
        self.clock.now().agreed_date().map(|date| date.0)
    }

    fn is_ready(&self) -> bool {
        self.ready.load(Ordering::Acquire)
    }

    fn has_controller(&self) -> bool {
        self.figures.metadata_leaderless.get() == 0
    }

    fn tls(&self, listener: usize) -> Option<Arc<ServerConfig>> {
        self.tls.of(listener).map(|tls| Arc::clone(&tls.server))
    }

    fn principal_of(&self, listener: usize, certificate: Option<&CertificateDer<'_>>) -> Result<Principal, String> {
        self.tls.of(listener).map_or(Ok(Principal::anonymous()), |tls| tls.principal(certificate))
    }

    fn log_in(
        &self,
        service: &str,
        listener: usize,
        address: SocketAddr,
        credentials: &Credentials,
    ) -> Result<Login, LoginError> {
        let login = login::check(self, listener, credentials);
        let (scheme, claimed) = match credentials {
            Credentials::Password { user, .. } => ("basic", user.as_str()),
            Credentials::Bearer(_) => ("bearer", ""),
        };
        let (principal, entry) = match &login {
            Ok(Login { principal, .. }) => (principal.clone(), Entry::login("login.http", principal)),
            Err(_) => {
                self.metrics.authentications_failed.add(1);
                let entry = Entry::new("login.http", "user", claimed).result(ErrorCode::SaslAuthenticationFailed);
                (Principal::anonymous(), entry)
            }
        };
        record(self, service, &Caller { principal, address }, entry.with("mechanism", scheme));
        login
    }

    fn session_keys(&self, listener: usize, user: &str) -> Vec<Vec<u8>> {
        login::session_keys(self, listener, user)
    }

    fn schemas(&self) -> Option<&dyn Schemas> {
        self.services.hooks.registry.get().map(|registry| &**registry as _)
    }

    fn audit(&self, service: &str, caller: &Caller, event: Event) {
        let entry = Entry::new(event.action, event.resource_type, &event.resource).result(event.result);
        record(self, service, caller, event.details.into_iter().fold(entry, |entry, (name, it)| entry.with(name, it)));
    }

    fn note_denial(&self, service: &str, caller: &Caller, denial: &Denial) {
        self.metrics.requests_denied.add(1);
        let subject = Subject { principal: &caller.principal, address: caller.address.ip().to_canonical() };
        let rules = &self.services.image.load().security.acl_index;
        record(self, service, caller, Entry::denial(rules, subject, denial.operation, denial.resource, &denial.name));
    }
}

fn record(shared: &Shared, service: &str, Caller { principal, address }: &Caller, entry: Entry) {
    let actor = Actor {
        principal: clip(&principal.to_string()),
        groups: groups_with_rules(principal, &shared.services.image.load().security.acl_index, &shared.config),
        address: address.ip().to_canonical().to_string(),
        port: address.port(),
        id: String::new(),
        listener: format!("service:{service}"),
    };
    shared.audit.record(&shared.services.config.load().audit, Some(actor), entry);
}
