//! Trusted and revoked certificates.

use std::path::Path;

use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer};
use rustls_native_certs::{load_certs_from_paths, load_native_certs};

use super::{Properties, certificates};
use crate::Result;
use crate::security::properties::SYSTEM_STORE;

pub(super) const CRL: &str = "ssl.crl.location";
const TEXTS: [&str; 2] = ["ssl.truststore.certificates", "ssl.ca.pem"];
const LOCATIONS: [&str; 2] = ["ssl.truststore.location", "ssl.ca.location"];

/// In a file, a text replaces a location. With overrides both count, as in librdkafka. The default is the system's store.
pub(super) fn roots(properties: &Properties) -> Result<RootCertStore> {
    let mut roots = RootCertStore::empty();
    add_pem(&mut roots, properties, &TEXTS)?;
    if !roots.is_empty() && !TEXTS.iter().chain(&LOCATIONS).any(|key| properties.is_overridden(key)) {
        return Ok(roots);
    }
    match properties.get(&LOCATIONS) {
        None if !roots.is_empty() => {}
        None | Some(SYSTEM_STORE) => {
            roots.add_parsable_certificates(load_native_certs().certs);
        }
        Some(path) if !properties.is_imported() && Path::new(path).is_dir() => {
            roots.add_parsable_certificates(hashed_certificates(Path::new(path)));
        }
        Some(_) => add_pem(&mut roots, properties, &LOCATIONS)?,
    }
    if roots.is_empty() {
        return Err(properties.invalid_with_hint(
            "with TLS, ssl.truststore.location must name a file of trusted certificates",
            "in PEM (ssl.truststore.type=PEM)",
        ));
    }
    Ok(roots)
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

fn add_pem(roots: &mut RootCertStore, properties: &Properties, names: &[&str]) -> Result<()> {
    let Some((name, pem)) = properties.contents(names)? else { return Ok(()) };
    for certificate in certificates(properties, name, &pem)? {
        roots.add(certificate).map_err(|error| properties.invalid(&format!("{name}: {error}")))?;
    }
    Ok(())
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
