//! Private keys in PEM: plain, encrypted PKCS8, or in OpenSSL's traditional encrypted format (RFC 1423).

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipherDecrypt, BlockModeDecrypt as _, KeyInit, KeyIvInit as _};
use md5::{Digest as _, Md5};
use pkcs8::EncryptedPrivateKeyInfoRef;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject as _;

const NO_KEY: &str = "holds no private key in PEM";
const NO_PASSWORD: &str = "holds an encrypted key, so ssl.key.password must be set";
const WRONG_PASSWORD: &str = "cannot be decrypted with ssl.key.password";
const UNSUPPORTED: &str = "uses an unsupported encryption; convert it with `openssl pkcs8 -topk8 -v2 aes256`";

/// An error continues a sentence that starts with the property's name.
pub(super) fn from_pem(pem: &str, password: Option<&str>) -> Result<PrivateKeyDer<'static>, &'static str> {
    if let Ok(key) = PrivateKeyDer::from_pem_slice(pem.as_bytes()) {
        return Ok(key);
    }
    let der = if let Some((_, body)) = pem.split_once("-----BEGIN ENCRYPTED PRIVATE KEY-----") {
        decrypt_pkcs8(&decode(body)?, password.ok_or(NO_PASSWORD)?)?
    } else {
        let (header, body) = pem.split_once("DEK-Info:").and_then(|(_, rest)| rest.split_once('\n')).ok_or(NO_KEY)?;
        decrypt_traditional(header.trim(), &decode(body)?, password.ok_or(NO_PASSWORD)?)?
    };
    PrivateKeyDer::try_from(der).map_err(|_| WRONG_PASSWORD)
}

fn decode(body: &str) -> Result<Vec<u8>, &'static str> {
    let (body, _) = body.split_once("-----END").ok_or(NO_KEY)?;
    STANDARD.decode(body.split_whitespace().collect::<String>()).map_err(|_| NO_KEY)
}

fn decrypt_pkcs8(der: &[u8], password: &str) -> Result<Vec<u8>, &'static str> {
    let encrypted = EncryptedPrivateKeyInfoRef::try_from(der).map_err(|_| UNSUPPORTED)?;
    Ok(encrypted.decrypt(password).map_err(|_| WRONG_PASSWORD)?.as_bytes().to_vec())
}

/// `header` is the cipher's name, a comma, and the initialisation vector in hex.
fn decrypt_traditional(header: &str, encrypted: &[u8], password: &str) -> Result<Vec<u8>, &'static str> {
    let (cipher, hex) = header.split_once(',').ok_or(NO_KEY)?;
    let byte = |pair| u8::from_str_radix(str::from_utf8(pair).ok()?, 16).ok();
    let iv: Vec<u8> = hex.as_bytes().chunks(2).map(byte).collect::<Option<_>>().ok_or(NO_KEY)?;
    let decrypt = match cipher {
        "AES-128-CBC" => decrypt_cbc::<aes::Aes128>,
        "AES-192-CBC" => decrypt_cbc::<aes::Aes192>,
        "AES-256-CBC" => decrypt_cbc::<aes::Aes256>,
        "DES-EDE3-CBC" => decrypt_cbc::<des::TdesEde3>,
        _ => return Err(UNSUPPORTED),
    };
    decrypt(encrypted, password, &iv).ok_or(WRONG_PASSWORD)
}

/// Derives the key as OpenSSL's `EVP_BytesToKey` does, with MD5 and one iteration.
fn decrypt_cbc<C: BlockCipherDecrypt + KeyInit>(encrypted: &[u8], password: &str, iv: &[u8]) -> Option<Vec<u8>> {
    let salted = [password.as_bytes(), iv.get(..8)?].concat();
    let mut key = Md5::digest(&salted).to_vec();
    key.extend(Md5::new().chain_update(&key).chain_update(&salted).finalize());
    key.truncate(C::key_size());
    cbc::Decryptor::<C>::new_from_slices(&key, iv).ok()?.decrypt_padded_vec::<Pkcs7>(encrypted).ok()
}
