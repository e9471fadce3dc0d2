//! Trusted and revoked certificates.

use std::path::Path;

use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer};
use rustls_native_certs::{load_certs_from_paths, load_native_certs};

use super::{Certificates, Properties, certificates};
use crate::Result;
use crate::security::properties::SYSTEM_STORE;

const CRL: &str = "ssl.crl.location";

/// The properties that name the trusted certificates.
pub(super) struct TrustKeys {
    texts: &'static [&'static str],
    locations: &'static [&'static str],
}

pub(super) const SSL: TrustKeys = TrustKeys {
    texts: &["ssl.truststore.certificates", "ssl.ca.pem"],
    locations: &["ssl.truststore.location", "ssl.ca.location"],
};
/// librdkafka's, for a token provider.
pub(super) const HTTPS: TrustKeys = TrustKeys { texts: &["https.ca.pem"], locations: &["https.ca.location"] };

impl TrustKeys {
    pub(super) fn is_set(&self, properties: &Properties) -> bool {
        properties.peek(self.texts).is_some() || properties.peek(self.locations).is_some()
    }
}

pub(super) fn roots(properties: &Properties) -> Result<RootCertStore> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(trusted(properties, &SSL)?);
    Ok(roots)
}

/// In a file, a text replaces a location. With overrides both count, as in librdkafka. The default is the system's store.
pub(super) fn trusted(properties: &Properties, keys: &TrustKeys) -> Result<Certificates> {
    let mut trusted = authorities(properties, keys.texts)?;
    if !trusted.is_empty() && !keys.texts.iter().chain(keys.locations).any(|key| properties.is_overridden(key)) {
        return Ok(trusted);
    }
    match properties.get(keys.locations) {
        None if !trusted.is_empty() => {}
        None | Some(SYSTEM_STORE) => trusted.extend(load_native_certs().certs),
        Some(path) if !properties.is_imported() && Path::new(path).is_dir() => {
            trusted.extend(hashed_certificates(Path::new(path)));
        }
        Some(_) => trusted.extend(authorities(properties, keys.locations)?),
    }
    if trusted.is_empty() {
        let key = keys.locations.first().copied().unwrap_or_default();
        return Err(properties.invalid_with_hint(
            &format!("with TLS, {key} must name a file of trusted certificates"),
            "in PEM (ssl.truststore.type=PEM)",
        ));
    }
    Ok(trusted)
}

pub(super) fn revocation_lists(properties: &Properties) -> Result<Vec<CertificateRevocationListDer<'static>>> {
    if !properties.is_overridden(CRL) {
        return Ok(Vec::new());
    }
    let (_, pem) = properties.contents(&[CRL])?.unwrap_or_default();
    let lists: Result<Vec<_>, _> = CertificateRevocationListDer::pem_slice_iter(&pem).collect();
    let lists = lists.ok().filter(|lists| !lists.is_empty());
    lists.ok_or_else(|| properties.invalid(&format!("{CRL} holds no revocation list in PEM")))
}

/// The certificates of a property. Each must be fit to be trusted.
fn authorities(properties: &Properties, names: &[&str]) -> Result<Certificates> {
    let Some((name, pem)) = properties.contents(names)? else { return Ok(Certificates::new()) };
    let authorities = certificates(properties, name, &pem)?;
    for certificate in &authorities {
        let checked = RootCertStore::empty().add(certificate.clone());
        checked.map_err(|error| properties.invalid(&format!("{name}: {error}")))?;
    }
    Ok(authorities)
}

/// OpenSSL trusts only the files that `openssl rehash` has named, such as `5ed36f99.0`.
fn hashed_certificates(directory: &Path) -> impl Iterator<Item = CertificateDer<'static>> {
    let is_hashed = |name: &str| {
        name.split_once('.').is_some_and(|(hash, number)| {
            hash.len() == 8 && u32::from_str_radix(hash, 16).is_ok() && number.parse::<u32>().is_ok()
        })
    };
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    entries
        .filter(move |entry| entry.file_name().to_str().is_some_and(is_hashed))
        .flat_map(|entry| load_certs_from_paths(Some(&entry.path()), None).certs)
}
