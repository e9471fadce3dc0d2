//! The blocking HTTP client for token providers and trace collectors.

use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::CertificateDer;
use ureq::tls::{Certificate, ClientCert, RootCerts, TlsConfig};

const ANSWER_TIME_MAX: Duration = Duration::from_secs(10);

/// The certificates of both sides.
#[derive(Default)]
pub(crate) struct Tls {
    /// If it is empty, this host's are trusted.
    pub(crate) authorities: Vec<CertificateDer<'static>>,
    pub(crate) identity: Option<ClientCert>,
}

/// A client for `url`. Over TLS the server needs a certificate that this host trusts.
pub fn agent(url: &str) -> ureq::Agent {
    agent_with(url, &Tls::default())
}

pub(crate) fn agent_with(url: &str, Tls { authorities, identity }: &Tls) -> ureq::Agent {
    let trusted = match authorities.is_empty() {
        true => convert(&rustls_native_certs::load_native_certs().certs),
        false => convert(authorities),
    };
    #[expect(deprecated, reason = "it has no post-quantum keys, and is built without CMake (docs/internals/adr/0022)")]
    let cryptography = rustls::crypto::ring::default_provider();
    let tls = TlsConfig::builder()
        .root_certs(RootCerts::new_with_certs(&trusted))
        .client_cert(identity.clone())
        .unversioned_rustls_crypto_provider(Arc::new(cryptography));
    // Configure TLS for every URL, because the server may redirect. Redirects from HTTPS to HTTP are refused.
    let config = ureq::Agent::config_builder()
        .timeout_global(Some(ANSWER_TIME_MAX))
        .https_only(url.starts_with("https:"))
        .tls_config(tls.build());
    config.build().new_agent()
}

/// The same certificates in ureq's type.
pub(crate) fn convert(certificates: &[CertificateDer<'_>]) -> Vec<Certificate<'static>> {
    certificates.iter().map(|certificate| Certificate::from_der(certificate).to_owned()).collect()
}
