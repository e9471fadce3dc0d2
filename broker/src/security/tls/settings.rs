//! What is set for the TLS of one listener: Kafka's `ssl.*` keys, those of the listener before those of the broker.

use std::path::PathBuf;

use thalweg_model::config::BrokerLayers;
use thalweg_model::security::SecurityProtocol;

use super::TlsError;
use super::mapping::PrincipalMapper;

/// What asks for the same settings makes the same TLS, as long as the files are the same.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct TlsSettings {
    /// For messages only.
    pub(super) listener: String,
    pub(super) key_store: StoreSettings,
    pub(super) trust_store: StoreSettings,
    /// The private key itself, as PEM, beside a chain that is given the same way.
    pub(super) key: Option<String>,
    pub(super) key_password: Option<String>,
    pub(super) client_auth: ClientAuth,
    pub(super) protocols: Vec<String>,
    pub(super) cipher_suites: Vec<String>,
    pub(super) mapping_rules: String,
    /// Where this node is the client: how it is checked that a certificate is for the host that was called. Nothing where it is not.
    pub(super) endpoint_identification: Option<String>,
}

/// Where certificates are: in a file, or in the settings themselves.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct StoreSettings {
    /// What its keys begin with: `ssl.keystore` or `ssl.truststore`.
    pub(super) keys: &'static str,
    pub(super) kind: StoreKind,
    pub(super) location: Option<PathBuf>,
    pub(super) password: Option<String>,
    /// As PEM.
    pub(super) certificates: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum StoreKind {
    Pem,
    /// Also what `JKS` names: Java reads either under that name.
    Pkcs12,
}

/// `ssl.client.auth`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ClientAuth {
    None,
    Requested,
    Required,
}

/// Reads the keys of one listener; nothing counts as not set.
struct Keys<'a> {
    layers: &'a BrokerLayers,
    listener: &'a str,
}

impl Keys<'_> {
    fn text(&self, key: &str) -> Option<String> {
        let text = self.layers.text_of_listener(self.listener, None, key)?.trim();
        (!text.is_empty()).then(|| text.to_owned())
    }

    fn list(&self, key: &str) -> Vec<String> {
        let text = self.text(key).unwrap_or_default();
        text.split(',').map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned).collect()
    }

    fn refuse<T>(&self, key: &str, why: impl Into<String>) -> Result<T, TlsError> {
        Err(TlsError::new(key, self.listener, why))
    }

    fn store(&self, keys: &'static str, certificates: &str) -> Result<StoreSettings, TlsError> {
        let kind_key = format!("{keys}.type");
        let kind = self.text(&kind_key).unwrap_or_default();
        let kind = match kind.to_ascii_uppercase().as_str() {
            "PEM" => StoreKind::Pem,
            "PKCS12" | "JKS" => StoreKind::Pkcs12,
            _ => return self.refuse(&kind_key, format!("{kind} is not served: it is PEM or PKCS12")),
        };
        let store = StoreSettings {
            keys,
            kind,
            location: self.text(&format!("{keys}.location")).map(PathBuf::from),
            password: self.text(&format!("{keys}.password")),
            certificates: self.text(certificates),
        };
        if store.certificates.is_some() && kind != StoreKind::Pem {
            return self.refuse(certificates, format!("it counts only where {kind_key} is PEM"));
        }
        if store.certificates.is_some() && store.location.is_some() {
            return self.refuse(certificates, format!("{keys}.location is set too: only one of them can be"));
        }
        if store.password.is_some() && kind == StoreKind::Pem {
            let why = "a PEM store has no password; that of its private key is ssl.key.password";
            return self.refuse(&format!("{keys}.password"), why);
        }
        Ok(store)
    }

    /// Clients of a SASL listener show a certificate only where the listener itself says so (KIP-684).
    fn client_auth(&self, protocol: SecurityProtocol) -> Result<ClientAuth, TlsError> {
        let key = "ssl.client.auth";
        let own = format!("listener.name.{}.{key}", self.listener.to_ascii_lowercase());
        if protocol.has_sasl() && !self.layers.is_set(&own) {
            return Ok(ClientAuth::None);
        }
        match self.text(key).as_deref() {
            None | Some("none") => Ok(ClientAuth::None),
            Some("requested") => Ok(ClientAuth::Requested),
            Some("required") => Ok(ClientAuth::Required),
            Some(other) => self.refuse(key, format!("{other} is none of none, requested, required")),
        }
    }
}

impl TlsSettings {
    pub(super) fn of_listener(
        layers: &BrokerLayers,
        listener: &str,
        protocol: SecurityProtocol,
    ) -> Result<Self, TlsError> {
        let keys = Keys { layers, listener };
        let settings = Self {
            listener: listener.to_owned(),
            key_store: keys.store("ssl.keystore", "ssl.keystore.certificate.chain")?,
            trust_store: keys.store("ssl.truststore", "ssl.truststore.certificates")?,
            key: keys.text("ssl.keystore.key"),
            key_password: keys.text("ssl.key.password"),
            client_auth: keys.client_auth(protocol)?,
            protocols: keys.list("ssl.enabled.protocols"),
            cipher_suites: keys.list("ssl.cipher.suites"),
            mapping_rules: keys.text("ssl.principal.mapping.rules").unwrap_or_default(),
            endpoint_identification: keys.text("ssl.endpoint.identification.algorithm"),
        };
        if settings.key.is_some() != settings.key_store.certificates.is_some() {
            let why = "it goes with ssl.keystore.certificate.chain: both must be set, or a location instead of them";
            return keys.refuse("ssl.keystore.key", why);
        }
        Ok(settings)
    }

    pub(super) fn principals(&self) -> Result<PrincipalMapper, TlsError> {
        PrincipalMapper::parse(&self.mapping_rules).map_err(|why| self.error("ssl.principal.mapping.rules", why))
    }

    /// The files that the settings name: what is in them counts as much.
    pub(super) fn files(&self) -> impl Iterator<Item = &PathBuf> {
        self.key_store.location.iter().chain(&self.trust_store.location)
    }

    pub(super) fn error(&self, key: &str, why: impl Into<String>) -> TlsError {
        TlsError::new(key, &self.listener, why)
    }
}
