//! The blocking HTTP client for token providers and trace collectors.

use std::sync::Arc;
use std::time::Duration;

use ureq::tls::{Certificate, RootCerts, TlsConfig};

const ANSWER_TIME_MAX: Duration = Duration::from_secs(10);

/// A client for `url`. Over TLS the server needs a certificate that this host trusts.
pub fn agent(url: &str) -> ureq::Agent {
    let trusted = rustls_native_certs::load_native_certs().certs;
    let trusted: Vec<_> = trusted.iter().map(|certificate| Certificate::from_der(certificate).to_owned()).collect();
    #[expect(deprecated, reason = "it has no post-quantum keys, and is built without CMake (docs/adr/0022)")]
    let cryptography = rustls::crypto::ring::default_provider();
    let tls = TlsConfig::builder()
        .root_certs(RootCerts::new_with_certs(&trusted))
        .unversioned_rustls_crypto_provider(Arc::new(cryptography));
    // Configure TLS for every URL, because the server may redirect. Redirects from HTTPS to HTTP are refused.
    let config = ureq::Agent::config_builder()
        .timeout_global(Some(ANSWER_TIME_MAX))
        .https_only(url.starts_with("https:"))
        .tls_config(tls.build());
    config.build().new_agent()
}
