//! The TLS configuration, from client properties.
//!
//! Revocation lists and lists of algorithms apply as overrides only. A file is shared with other clients, whose values
//! need not suit this one.

mod algorithms;
pub(super) mod https;
mod identity;
mod trust;
mod verifier;

use std::sync::Arc;

use rustls::ClientConfig;
use thalweg_protocol::unicode;

use self::verifier::Verifier;
use super::Properties;
use super::stores::{self, Certificates, Format, Identity, Pkcs12};
use crate::Result;

const STORE_TYPES: &[&str] = &["PEM", "PKCS12", "JKS", "JCEKS"];
const PROTOCOLS: &[&str] = &["TLSv1.3", "TLSv1.2", "TLSv1.1", "TLSv1", "TLS", "SSL", "SSLv3", "SSLv2Hello"];
/// The properties with a fixed set of values.
const CHOICES: [(&str, &[&str]); 6] = [
    ("ssl.endpoint.identification.algorithm", &["https", "none"]),
    ("enable.ssl.certificate.verification", &["true", "false"]),
    ("ssl.truststore.type", STORE_TYPES),
    ("ssl.keystore.type", STORE_TYPES),
    ("ssl.protocol", PROTOCOLS),
    ("ssl.enabled.protocols", PROTOCOLS),
];

pub(super) fn client_config(properties: &Properties) -> Result<ClientConfig> {
    check_choices(properties)?;
    let provider = Arc::new(algorithms::provider(properties)?);
    let verifier = Verifier::read(properties, &provider)?;
    let invalid = |error: rustls::Error| properties.invalid(&error.to_string());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(invalid)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    match identity::read(properties)? {
        None => Ok(config.with_no_client_auth()),
        Some(Identity { chain, key }) => config.with_client_auth_cert(chain, key).map_err(invalid),
    }
}

/// Refuses unknown words, and accepts those that ask for what this client does anyway.
fn check_choices(properties: &Properties) -> Result<()> {
    CHOICES.iter().try_for_each(|(key, known)| properties.check_words(key, known))?;

    // A store's bytes tell its format.
    properties.accept("ssl.truststore.type", STORE_TYPES);
    properties.accept("ssl.keystore.type", STORE_TYPES);
    properties.accept("ssl.providers", &["default", "default,legacy", "legacy,default"]);

    // TLS 1.2 and 1.3 are enabled, which is no weaker than any list with 1.2.
    properties.accept("ssl.protocol", &["TLS", "TLSv1.2", "TLSv1.3"]);
    if properties.peek(&["ssl.enabled.protocols"]).is_some_and(|versions| versions.contains("TLSv1.2")) {
        properties.mark_used("ssl.enabled.protocols");
    }
    Ok(())
}

/// The certificates in a property's text or file. In PKCS12, the trusted ones.
fn certificates(properties: &Properties, name: &str, bytes: &[u8]) -> Result<Certificates> {
    let read = match Format::of(bytes) {
        Format::Pem => stores::certificates(&unicode::decode_lossy(bytes)),
        Format::Pkcs12 => pkcs12(properties, "ssl.truststore.password", bytes).trusted(),
        Format::Jks => Err(stores::jks_advice(properties.peek(&[name]).unwrap_or(name))),
    };
    read.map_err(|problem| properties.invalid(&format!("{name}: {problem}")))
}

fn pkcs12<'a>(properties: &'a Properties, setting: &'a str, bytes: &'a [u8]) -> Pkcs12<'a> {
    Pkcs12 { bytes, password: properties.get(&[setting]).unwrap_or_default(), setting }
}
