//! This node's certificate, TLS versions and cipher suites, for both sides of a connection.

use std::sync::Arc;

use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::CertificateDer;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{Error, InconsistentKeys, SupportedProtocolVersion};
use x509_parser::prelude::{ASN1Time, FromDer as _, X509Certificate};

use super::TlsError;
use super::settings::TlsSettings;
use super::stores::{self, Identity};

const LOGGER: &str = "thalweg_broker::security";

/// Expiry warnings begin this many days ahead.
const WARNING_DAYS: i64 = 30;

pub(super) struct Own {
    pub(super) provider: Arc<CryptoProvider>,
    pub(super) versions: Vec<&'static SupportedProtocolVersion>,
    pub(super) certificate: Arc<CertifiedKey>,
}

impl Own {
    pub(super) fn read(settings: &TlsSettings) -> Result<Self, TlsError> {
        let provider = Arc::new(provider(settings)?);
        let certificate = Arc::new(certified(settings, stores::identity(settings)?, &provider)?);
        Ok(Self { provider, versions: versions(settings)?, certificate })
    }

    /// The certificate resolver for both client and server.
    pub(super) fn shown(&self) -> Arc<SingleCertAndKey> {
        Arc::new(SingleCertAndKey::from(Arc::clone(&self.certificate)))
    }
}

/// A warning if the certificate is not valid yet, has expired or expires soon.
pub(super) fn doubt(certificate: &CertificateDer<'_>, now_seconds: i64) -> Option<String> {
    let (_, read) = X509Certificate::from_der(certificate).ok()?;
    let (subject, begin, end) = (read.subject(), read.validity().not_before, read.validity().not_after);
    let days_left = (end.timestamp() - now_seconds).div_euclid(24 * 3600);
    if begin.timestamp() > now_seconds {
        Some(format!("the certificate of {subject} is not valid before {begin}"))
    } else if days_left < 0 {
        Some(format!("the certificate of {subject} expired on {end}"))
    } else {
        (days_left < WARNING_DAYS)
            .then(|| format!("the certificate of {subject} expires in {days_left} days, on {end}"))
    }
}

/// The key must belong to the certificate.
fn certified(settings: &TlsSettings, identity: Identity, provider: &CryptoProvider) -> Result<CertifiedKey, TlsError> {
    let refuse = |why: String| {
        let key = if settings.key.is_some() { "ssl.keystore.key" } else { "ssl.keystore.location" };
        settings.error(key, why)
    };
    let key = provider
        .key_provider
        .load_private_key(identity.key)
        .map_err(|error| refuse(format!("the private key cannot be used: {error}")))?;
    let now = ASN1Time::now().timestamp();
    for doubt in identity.chain.iter().filter_map(|certificate| doubt(certificate, now)) {
        tracing::warn!(target: LOGGER, "{}", refuse(doubt));
    }
    let certified = CertifiedKey::new(identity.chain, key);
    match certified.keys_match() {
        Err(Error::InconsistentKeys(InconsistentKeys::KeyMismatch)) => {
            Err(refuse("the private key does not match the first certificate".to_owned()))
        }
        // X.509 version 1 certificates cannot be parsed here, but clients may accept them.
        _ => Ok(certified),
    }
}

/// The crypto provider for the TLS of clients and nodes.
fn cryptography() -> CryptoProvider {
    #[expect(deprecated, reason = "it has no post-quantum keys, and is built without CMake (docs/internals/adr/0022)")]
    ring::default_provider()
}

/// Selects cipher suites by their Java names, and ignores unsupported ones.
fn provider(settings: &TlsSettings) -> Result<CryptoProvider, TlsError> {
    let mut provider = cryptography();
    if !settings.cipher_suites.is_empty() {
        provider.cipher_suites.retain(|suite| {
            let name = format!("{:?}", suite.suite()).replace("TLS13_", "TLS_");
            settings.cipher_suites.contains(&name)
        });
        if provider.cipher_suites.is_empty() {
            let served: Vec<_> = ring::ALL_CIPHER_SUITES.iter().map(|suite| format!("{:?}", suite.suite())).collect();
            let served = served.join(", ").replace("TLS13_", "TLS_");
            return Err(
                settings.error("ssl.cipher.suites", format!("none of them is supported; choose from: {served}"))
            );
        }
    }
    Ok(provider)
}

fn versions(settings: &TlsSettings) -> Result<Vec<&'static SupportedProtocolVersion>, TlsError> {
    let named = |name: &String| match name.as_str() {
        "TLSv1.2" => Some(&TLS12),
        "TLSv1.3" => Some(&TLS13),
        _ => None,
    };
    let versions: Vec<_> = settings.protocols.iter().filter_map(named).collect();
    if versions.is_empty() {
        return Err(settings.error("ssl.enabled.protocols", "it must include TLSv1.2 or TLSv1.3"));
    }
    Ok(versions)
}
