//! TLS to a token provider: the login module's `ssl.*` options for Java, and `https.ca.*` for librdkafka.
//!
//! As in those clients, the properties for the brokers do not apply to the provider.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::CertifiedKey;
use ureq::tls::{ClientCert, PrivateKey};

use super::{Certificates, Identity, Properties, algorithms, check_choices, identity, trust};
use crate::Result;
use crate::http::{Tls, convert};

pub(in crate::security) fn read(properties: &Properties) -> Result<Tls> {
    let mut tls = properties.with_module_properties(read_module)?;
    if trust::HTTPS.is_set(properties) {
        tls.authorities.extend(trust::trusted(properties, &trust::HTTPS)?);
    }
    Ok(tls)
}

fn read_module(module: &Properties) -> Result<Tls> {
    check_choices(module)?;
    module.accept("ssl.endpoint.identification.algorithm", &["https"]);

    let authorities =
        if trust::SSL.is_set(module) { trust::trusted(module, &trust::SSL)? } else { Certificates::new() };
    let identity = identity::read(module)?.map(|identity| client_certificate(module, identity)).transpose()?;
    Ok(Tls { authorities, identity })
}

fn client_certificate(module: &Properties, Identity { chain, key }: Identity) -> Result<ClientCert> {
    // ureq panics at a key that does not fit its certificate.
    let checked = CertifiedKey::from_der(chain.clone(), key.clone_key(), &algorithms::provider(module)?);
    checked.map_err(|error| module.invalid(&error.to_string()))?;

    // ureq takes a key only as PEM.
    let label = match key {
        PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
        PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
        _ => "PRIVATE KEY",
    };
    let pem = format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", BASE64_STANDARD.encode(key.secret_der()));
    let key = PrivateKey::from_pem(pem.as_bytes()).map_err(|error| module.invalid(&error.to_string()))?;
    Ok(ClientCert::new_with_certs(&convert(&chain), key))
}
