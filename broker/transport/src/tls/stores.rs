//! Key stores and trust stores, from files or from the settings themselves.

use std::io::Read as _;
use std::path::Path;

use rustls::pki_types::PrivateKeyDer;
use thalweg_client::security::stores::{Certificates, Format, NO_KEY, Pkcs12, jks_advice, private_keys};
pub(super) use thalweg_client::security::stores::{Identity, certificates};

use super::TlsError;
use super::settings::{StoreKind, StoreSettings, TlsSettings};

/// A larger file is assumed to be the wrong file.
const STORE_MAX_BYTES: u64 = 16 << 20;

/// Reads the key store.
pub(super) fn identity(settings: &TlsSettings) -> Result<Identity, TlsError> {
    let store = &settings.key_store;
    let location = format!("{}.location", store.keys);
    if let (Some(chain), Some(key)) = (&store.certificates, &settings.key) {
        let chain = certificates(chain).map_err(|why| settings.error("ssl.keystore.certificate.chain", why))?;
        let key = private_key(key, settings.key_password.as_deref())
            .map_err(|why| settings.error("ssl.keystore.key", why))?;
        return Ok(Identity { chain, key });
    }
    let Some(path) = &store.location else {
        return Err(settings.error(&location, "it must name a file with the certificate and its private key"));
    };
    let identity = match store.kind {
        StoreKind::Pem => read_text(path).and_then(|text| {
            Ok(Identity { chain: certificates(&text)?, key: private_key(&text, settings.key_password.as_deref())? })
        }),
        StoreKind::Pkcs12 => read_pkcs12(path, store, |store| store.identity()),
    };
    identity.map_err(|why| settings.error(&location, format!("{}: {why}", path.display())))
}

/// Reads the trust store; empty where there is none.
pub(super) fn trusted(settings: &TlsSettings) -> Result<Certificates, TlsError> {
    let store = &settings.trust_store;
    if let Some(text) = &store.certificates {
        return certificates(text).map_err(|why| settings.error("ssl.truststore.certificates", why));
    }
    let Some(path) = &store.location else { return Ok(Vec::new()) };
    let found = match store.kind {
        StoreKind::Pem => read_text(path).and_then(|text| certificates(&text)),
        StoreKind::Pkcs12 => read_pkcs12(path, store, |store| store.trusted()),
    };
    found.map_err(|why| settings.error(&format!("{}.location", store.keys), format!("{}: {why}", path.display())))
}

/// Reads a whole file of at most `size_max_bytes`.
pub fn read_file(path: &Path, size_max_bytes: u64) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    let file = std::fs::File::open(path).map_err(|error| error.to_string())?;
    file.take(size_max_bytes + 1).read_to_end(&mut bytes).map_err(|error| error.to_string())?;
    if bytes.len() as u64 > size_max_bytes {
        return Err(format!("it is larger than {size_max_bytes} bytes"));
    }
    Ok(bytes)
}

fn read_text(path: &Path) -> Result<String, String> {
    let bytes = read_file(path, STORE_MAX_BYTES)?;
    let text = thalweg_protocol::unicode::decode_lossy(&bytes).into_owned();
    let is_text = text.contains("-----BEGIN") || str::from_utf8(&bytes).is_ok();
    is_text.then_some(text).ok_or_else(|| "it is not PEM; is its type PKCS12?".to_owned())
}

fn private_key(text: &str, password: Option<&str>) -> Result<PrivateKeyDer<'static>, String> {
    let mut keys = private_keys(text, password)?;
    if keys.len() > 1 {
        return Err("there are several private keys in it".to_owned());
    }
    keys.next().ok_or(NO_KEY)?
}

fn read_pkcs12<T>(path: &Path, store: &StoreSettings, read: fn(&Pkcs12<'_>) -> Result<T, String>) -> Result<T, String> {
    let bytes = read_file(path, STORE_MAX_BYTES)?;
    if Format::of(&bytes) == Format::Jks {
        return Err(jks_advice(&path.display().to_string()));
    }
    if bytes.starts_with(b"-----BEGIN") {
        return Err(format!("it is PEM: set {}.type to PEM", store.keys));
    }
    let setting = format!("{}.password", store.keys);
    let password = store.password.as_ref().ok_or_else(|| format!("{setting} must be set"))?;
    read(&Pkcs12 { bytes: &bytes, password, setting: &setting })
}
