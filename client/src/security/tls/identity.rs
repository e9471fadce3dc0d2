//! The client's own certificate chain and key, from PEM or PKCS12.

use thalweg_protocol::unicode;

use super::{Properties, certificates, pkcs12};
use crate::Result;
use crate::security::stores::{self, Format, Identity};

const STORE: &str = "ssl.keystore.location";
const CHAINS: [&str; 4] = ["ssl.keystore.certificate.chain", "ssl.certificate.pem", STORE, "ssl.certificate.location"];
const KEYS: [&str; 4] = ["ssl.keystore.key", "ssl.key.pem", STORE, "ssl.key.location"];

pub(super) fn read(properties: &Properties) -> Result<Option<Identity>> {
    // librdkafka prefers the store to all other sources.
    let (chains, keys): (&[_], &[_]) =
        if properties.is_overridden(STORE) { (&[STORE], &[STORE]) } else { (&CHAINS, &KEYS) };
    let Some((name, chain)) = properties.contents(chains)? else { return Ok(None) };
    let invalid = |name: &str, problem: String| properties.invalid(&format!("{name}: {problem}"));
    if name == STORE && Format::of(&chain) == Format::Pkcs12 {
        // One password opens the store and its key.
        properties.accept("ssl.key.password", properties.peek(&["ssl.keystore.password"]).as_slice());
        let identity = pkcs12(properties, "ssl.keystore.password", &chain).identity();
        return identity.map(Some).map_err(|problem| invalid(name, problem));
    }
    let chain = certificates(properties, name, &chain)?;
    let (name, pem) =
        properties.contents(keys)?.ok_or_else(|| properties.invalid("ssl.keystore.key must be there, too"))?;
    // As in OpenSSL, the first key counts.
    let key = stores::private_keys(&unicode::decode_lossy(&pem), properties.get(&["ssl.key.password"]))
        .and_then(|mut keys| keys.next().unwrap_or_else(|| Err(stores::NO_KEY.to_owned())));
    Ok(Some(Identity { chain, key: key.map_err(|problem| invalid(name, problem))? }))
}
