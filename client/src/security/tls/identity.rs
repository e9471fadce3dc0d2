//! The client's own certificate chain and key, from PEM or PKCS12.

use p12_keystore::{KeyStore, Pkcs12ImportPolicy};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::{Properties, certificates, key};
use crate::Result;

const STORE: &str = "ssl.keystore.location";
const CHAINS: [&str; 4] = ["ssl.keystore.certificate.chain", "ssl.certificate.pem", STORE, "ssl.certificate.location"];
const KEYS: [&str; 4] = ["ssl.keystore.key", "ssl.key.pem", STORE, "ssl.key.location"];

type Identity = (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>);

pub(super) fn read(properties: &Properties) -> Result<Option<Identity>> {
    // librdkafka prefers the store to all other sources.
    let (chains, keys): (&[_], &[_]) =
        if properties.is_overridden(STORE) { (&[STORE], &[STORE]) } else { (&CHAINS, &KEYS) };
    let Some((name, chain)) = properties.contents(chains)? else { return Ok(None) };
    if name == STORE && is_der(&chain) {
        return from_pkcs12(properties, &chain).map(Some);
    }
    let chain = certificates(properties, name, &chain)?;
    let (name, pem) =
        properties.contents(keys)?.ok_or_else(|| properties.invalid("ssl.keystore.key must be there, too"))?;
    let key = key::from_pem(&String::from_utf8_lossy(&pem), properties.get(&["ssl.key.password"]));
    Ok(Some((chain, key.map_err(|problem| properties.invalid(&format!("{name} {problem}")))?)))
}

/// Whether the bytes start with a long ASN.1 sequence. No text does.
const fn is_der(bytes: &[u8]) -> bool {
    matches!(bytes, [0x30, 0x80..=0x84, ..])
}

fn from_pkcs12(properties: &Properties, der: &[u8]) -> Result<Identity> {
    let password = properties.get(&["ssl.keystore.password"]).unwrap_or_default();
    let store = KeyStore::from_pkcs12(der, password, Pkcs12ImportPolicy::Relaxed).map_err(|error| {
        let problem = format!("{STORE} cannot be read as PKCS12: {error}");
        properties.invalid_with_hint(&problem, "check ssl.keystore.password")
    })?;
    let (_, entry) =
        store.private_key_chain().ok_or_else(|| properties.invalid(&format!("{STORE} holds no private key")))?;
    let chain = entry.certs().iter().map(|certificate| certificate.as_der().to_vec().into());
    Ok((chain.collect(), PrivateKeyDer::Pkcs8(entry.key().as_der().to_vec().into())))
}
