//! The `ssl.*` settings of one listener. Keys with the listener's prefix override the broker's.

use std::path::PathBuf;

use thalweg_model::config::BrokerLayers;
use thalweg_model::security::SecurityProtocol;

use super::TlsError;
use super::mapping::PrincipalMapper;

/// Equal settings and unchanged files yield the same TLS configuration.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct TlsSettings {
    /// For messages only.
    pub(super) listener: String,
    pub(super) key_store: StoreSettings,
    pub(super) trust_store: StoreSettings,
    /// The inline PEM private key, used with an inline chain.
    pub(super) key: Option<String>,
    pub(super) key_password: Option<String>,
    pub(super) client_auth: ClientAuth,
    pub(super) protocols: Vec<String>,
    pub(super) cipher_suites: Vec<String>,
    pub(super) mapping_rules: String,
    /// The host name verification algorithm for outbound connections; `None` disables it.
    pub(super) endpoint_identification: Option<String>,
}

/// A key store or trust store, in a file or inline.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct StoreSettings {
    /// The key prefix: `ssl.keystore` or `ssl.truststore`.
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
    /// Also selected by `JKS`, because Java reads both formats under that name.
    Pkcs12,
}

/// `ssl.client.auth`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ClientAuth {
    None,
    Requested,
    Required,
}

/// Reads the keys of one listener. An empty value counts as unset.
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
            _ => return self.refuse(&kind_key, format!("{kind} is not supported: use PEM or PKCS12")),
        };
        let store = StoreSettings {
            keys,
            kind,
            location: self.text(&format!("{keys}.location")).map(PathBuf::from),
            password: self.text(&format!("{keys}.password")),
            certificates: self.text(certificates),
        };
        if store.certificates.is_some() && kind != StoreKind::Pem {
            return self.refuse(certificates, format!("it requires {kind_key}=PEM"));
        }
        if store.certificates.is_some() && store.location.is_some() {
            return self.refuse(certificates, format!("{keys}.location is set too: set only one of them"));
        }
        if store.password.is_some() && kind == StoreKind::Pem {
            let why = "a PEM store has no password; use ssl.key.password for its private key";
            return self.refuse(&format!("{keys}.password"), why);
        }
        Ok(store)
    }

    /// A SASL listener requests client certificates only if the key has its listener prefix (KIP-684).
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
            Some(other) => self.refuse(key, format!("{other} is invalid: use none, requested or required")),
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
            let why =
                "set it together with ssl.keystore.certificate.chain, or use ssl.keystore.location instead of both";
            return keys.refuse("ssl.keystore.key", why);
        }
        Ok(settings)
    }

    pub(super) fn principals(&self) -> Result<PrincipalMapper, TlsError> {
        PrincipalMapper::parse(&self.mapping_rules).map_err(|why| self.error("ssl.principal.mapping.rules", why))
    }

    /// The files to watch for changes.
    pub(super) fn files(&self) -> impl Iterator<Item = &PathBuf> {
        self.key_store.location.iter().chain(&self.trust_store.location)
    }

    pub(super) fn error(&self, key: &str, why: impl Into<String>) -> TlsError {
        TlsError::new(key, &self.listener, why)
    }
}
