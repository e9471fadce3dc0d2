//! Key stores and trust stores, from files or from the settings themselves.

use std::io::Read as _;
use std::path::Path;

use p12_keystore::{CertificateBag, KeyStore, Pkcs12Archive, Pkcs12ImportPolicy};
use pkcs8::EncryptedPrivateKeyInfoRef;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs1KeyDer, PrivatePkcs8KeyDer, PrivateSec1KeyDer};

use super::TlsError;
use super::pem::{self, Block};
use super::settings::{StoreKind, StoreSettings, TlsSettings};

/// A larger file is assumed to be the wrong file.
const STORE_MAX_BYTES: u64 = 16 << 20;

/// The magic number of Java's legacy JKS format.
const JKS_MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];

/// A node's private key and certificate chain, leaf first.
pub(super) struct Identity {
    pub(super) chain: Vec<CertificateDer<'static>>,
    pub(super) key: PrivateKeyDer<'static>,
}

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
        StoreKind::Pkcs12 => read_pkcs12(path, store, |bytes, password| {
            KeyStore::from_pkcs12(bytes, password, Pkcs12ImportPolicy::Relaxed)
        })
        .and_then(|keys| identity_of(&keys)),
    };
    identity.map_err(|why| settings.error(&location, format!("{}: {why}", path.display())))
}

/// Reads the trust store; empty where there is none.
pub(super) fn trusted(settings: &TlsSettings) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let store = &settings.trust_store;
    if let Some(text) = &store.certificates {
        return certificates(text).map_err(|why| settings.error("ssl.truststore.certificates", why));
    }
    let Some(path) = &store.location else { return Ok(Vec::new()) };
    let found = match store.kind {
        StoreKind::Pem => read_text(path).and_then(|text| certificates(&text)),
        StoreKind::Pkcs12 => read_pkcs12(path, store, Pkcs12Archive::from_pkcs12).and_then(|bags| trusted_of(&bags)),
    };
    found.map_err(|why| settings.error(&format!("{}.location", store.keys), format!("{}: {why}", path.display())))
}

/// Reads a whole file of at most `size_max_bytes`.
pub(crate) fn read_file(path: &Path, size_max_bytes: u64) -> Result<Vec<u8>, String> {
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
    let text = thalweg_protocol::java_text::decode(&bytes);
    let is_text = text.contains("-----BEGIN") || str::from_utf8(&bytes).is_ok();
    is_text.then_some(text).ok_or_else(|| "it is not PEM; is its type PKCS12?".to_owned())
}

pub(super) fn certificates(text: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let certificates: Vec<_> = pem::blocks(text)?
        .into_iter()
        .filter(|block| matches!(block.label, "CERTIFICATE" | "X509 CERTIFICATE" | "TRUSTED CERTIFICATE"))
        .map(|block| CertificateDer::from(block.der))
        .collect();
    if certificates.is_empty() { Err("there is no certificate in it".to_owned()) } else { Ok(certificates) }
}

fn private_key(text: &str, password: Option<&str>) -> Result<PrivateKeyDer<'static>, String> {
    let keys = pem::blocks(text)?.into_iter().filter_map(|block| key_of(block, password));
    let mut keys = keys.collect::<Result<Vec<_>, _>>()?;
    if keys.len() > 1 {
        return Err("there are several private keys in it".to_owned());
    }
    keys.pop().ok_or_else(|| "there is no private key in it".to_owned())
}

/// Returns `None` if the block is not a private key.
fn key_of(Block { label, der }: Block<'_>, password: Option<&str>) -> Option<Result<PrivateKeyDer<'static>, String>> {
    Some(match label {
        "PRIVATE KEY" => Ok(PrivatePkcs8KeyDer::from(der).into()),
        "RSA PRIVATE KEY" => Ok(PrivatePkcs1KeyDer::from(der).into()),
        "EC PRIVATE KEY" => Ok(PrivateSec1KeyDer::from(der).into()),
        "ENCRYPTED PRIVATE KEY" => match password {
            Some(password) => decrypt(&der, password),
            None => Err("the private key is encrypted: ssl.key.password must be set".to_owned()),
        },
        _ => return None,
    })
}

fn decrypt(der: &[u8], password: &str) -> Result<PrivateKeyDer<'static>, String> {
    let encrypted = EncryptedPrivateKeyInfoRef::try_from(der)
        .map_err(|_| "the private key's encryption is not supported: it must be PBES2".to_owned())?;
    let decrypted = encrypted
        .decrypt(password)
        .map_err(|_| "the private key cannot be decrypted: is ssl.key.password the right one?".to_owned())?;
    Ok(PrivatePkcs8KeyDer::from(decrypted.as_bytes().to_vec()).into())
}

fn read_pkcs12<T>(
    path: &Path,
    store: &StoreSettings,
    parse: impl FnOnce(&[u8], &str) -> p12_keystore::Result<T>,
) -> Result<T, String> {
    let bytes = read_file(path, STORE_MAX_BYTES)?;
    if bytes.starts_with(&JKS_MAGIC) {
        return Err(format!(
            "JKS stores are not supported; convert it with: keytool -importkeystore -srckeystore {} -destkeystore \
             store.p12 -deststoretype PKCS12",
            path.display()
        ));
    }
    if bytes.starts_with(b"-----BEGIN") {
        return Err(format!("it is PEM: set {}.type to PEM", store.keys));
    }
    let Some(password) = &store.password else { return Err(format!("{}.password must be set", store.keys)) };
    parse(&bytes, password)
        .map_err(|error| format!("it cannot be read as PKCS12 ({error}); is {}.password the right one?", store.keys))
}

fn identity_of(keys: &KeyStore) -> Result<Identity, String> {
    let (_, entry) = keys.private_key_chain().ok_or("there is no private key in it")?;
    let chain: Vec<_> = entry.certs().iter().map(|cert| CertificateDer::from(cert.as_der().to_vec())).collect();
    if chain.is_empty() {
        return Err("there is no certificate for its private key".to_owned());
    }
    Ok(Identity { chain, key: PrivatePkcs8KeyDer::from(entry.key().as_der().to_vec()).into() })
}

/// The trusted certificates of a store. As in Java, the issuers in a private key's chain are trusted only if they were
/// also imported as trusted certificates.
fn trusted_of(bags: &Pkcs12Archive) -> Result<Vec<CertificateDer<'static>>, String> {
    let belongs_to_key = |bag: &CertificateBag| {
        let keys = bags.keys.iter().filter_map(|key| key.local_key_id.as_ref());
        bag.local_key_id.as_deref().is_some_and(|id| keys.into_iter().any(|key| key.as_ref() == id))
    };
    let trusted = bags.certs.iter().filter(|bag| bags.keys.is_empty() || bag.trusted || belongs_to_key(bag));
    let trusted: Vec<_> = trusted.map(|bag| CertificateDer::from(bag.cert.as_der().to_vec())).collect();
    if trusted.is_empty() { Err("it contains no trusted certificate".to_owned()) } else { Ok(trusted) }
}
