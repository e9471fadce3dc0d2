//! GSSAPI: the node's keytabs and its memory of recent logins. `thalweg_kerberos` has the protocol.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use thalweg_kerberos::{
    Accepted, Acceptor, Config, Error, Keytab, Name, Replays, Server, Service, read_file, wall_clock,
};
use thalweg_model::security::Principal;
use thalweg_model::security::sasl::{KerberosService, KerberosSettings, SaslSettings};

/// Shared by the cores. Its methods block, so they run on worker threads.
#[derive(Default)]
pub struct Kerberos {
    keytabs: Mutex<HashMap<PathBuf, Loaded>>,
    replays: Replays,
    /// `krb5.conf`, for the default realm and the clock skew.
    system: OnceLock<Config>,
}

#[derive(Default)]
struct Loaded {
    keytab: Arc<Keytab>,
    /// The last error, kept so that it is logged only once.
    failure: Option<String>,
}

/// The verdict on a client's first message.
pub struct Checked {
    /// The Kerberos principal, or nothing if the ticket is unreadable.
    pub claimed: String,
    /// The error is the cause, for the log.
    pub outcome: Result<Admitted, String>,
}

pub struct Admitted {
    pub(super) principal: Principal,
    pub(super) server: Server,
    pub(super) answer: Vec<u8>,
}

impl Kerberos {
    /// Fails unless each listener with GSSAPI has a key.
    pub fn load(settings: &SaslSettings) -> Result<Self, String> {
        let kerberos = Self::default();
        for own in settings.listeners.iter().flatten().filter_map(|sasl| sasl.kerberos.as_ref()) {
            let loaded = kerberos.service(own).and_then(|service| read_keytab(own, &service));
            let keytab = Arc::new(loaded.map_err(|error| format!("GSSAPI with {}: {error}", own.keytab.display()))?);
            let mut keytabs = kerberos.keytabs.lock().unwrap_or_else(PoisonError::into_inner);
            keytabs.insert(own.keytab.clone(), Loaded { keytab, failure: None });
        }
        Ok(kerberos)
    }

    pub fn check(&self, settings: &KerberosSettings, message: &[u8]) -> Checked {
        let refused = |client: Option<Name>, cause: String| Checked {
            claimed: client.map(|client| client.to_string()).unwrap_or_default(),
            outcome: Err(cause),
        };
        let service = match self.service(settings) {
            Ok(service) => service,
            Err(error) => return refused(None, error.to_string()),
        };
        let (keytab, system) = (self.keytab(settings, &service), self.system());
        let acceptor = Acceptor { service: &service, keytab: &keytab, replays: &self.replays, skew: system.skew() };
        let Accepted { client, service_realm, server, answer } = match acceptor.accept(message, wall_clock()) {
            Ok(accepted) => accepted,
            Err(rejection) => return refused(rejection.client, rejection.cause.to_string()),
        };
        match settings.local_name(&client.components, &client.realm, system.default_realm().unwrap_or(&service_realm)) {
            Ok(name) => {
                let admitted = Admitted { principal: Principal::user(name), server, answer };
                Checked { claimed: client.to_string(), outcome: Ok(admitted) }
            }
            Err(cause) => refused(Some(client), cause.to_owned()),
        }
    }

    fn service(&self, settings: &KerberosSettings) -> Result<Service, Error> {
        match &settings.service {
            KerberosService::Principal(text) => {
                Name::parse(text, self.system().default_realm()).map(Service::Principal)
            }
            KerberosService::Named(name) => Ok(Service::Named(name.clone())),
        }
    }

    /// The file is read for each login, so a rotated key works at once. While it is unusable, the last keys stay.
    fn keytab(&self, settings: &KerberosSettings, service: &Service) -> Arc<Keytab> {
        let mut keytabs = self.keytabs.lock().unwrap_or_else(PoisonError::into_inner);
        let (loaded, path) = (keytabs.entry(settings.keytab.clone()).or_default(), settings.keytab.display());
        match read_keytab(settings, service) {
            Ok(keytab) if keytab == *loaded.keytab => loaded.failure = None,
            Ok(keytab) => {
                tracing::info!(%path, "loaded the changed keytab");
                *loaded = Loaded { keytab: Arc::new(keytab), failure: None };
            }
            Err(error) => {
                if loaded.failure.replace(error.to_string()) != loaded.failure {
                    tracing::error!(%path, "the keytab's previous keys stay in use: {error}");
                }
            }
        }
        Arc::clone(&loaded.keytab)
    }

    fn system(&self) -> &Config {
        self.system.get_or_init(|| {
            let text = Config::system_text().inspect_err(|error| tracing::warn!("krb5.conf is ignored: {error}"));
            Config::parse(&text.unwrap_or_default())
        })
    }
}

fn read_keytab(settings: &KerberosSettings, service: &Service) -> Result<Keytab, Error> {
    let keytab = Keytab::parse(&read_file(&settings.keytab)?)?;
    let has_key = keytab.principals().any(|name| service.includes(name));
    if has_key { Ok(keytab) } else { Err(Error::NoKey(service.to_string())) }
}
