//! The operator's keys for the secrets in the metadata (`thalweg.secrets.key.file`).
//!
//! An encrypted secret is text: `thalweg-encrypted:`, its key's id, `:`, and in Base64 a random nonce and the secret
//! under AES-256-GCM. It stays so in the log, the image, snapshots and backups, and is decrypted where it is used.

use std::borrow::Cow;
use std::fmt;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::digest::{SHA256, digest};
use ring::rand::{SystemRandom, generate};

const PREFIX: &str = "thalweg-encrypted:";
const KEYS_MAX: usize = 16;

/// The first key encrypts, once all nodes have it first. All decrypt.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct SecretKeys(Vec<SecretKey>);

#[derive(Clone, PartialEq, Eq)]
pub struct SecretKey {
    /// The first 16 digits that `sha256sum` gives for the key's line without its line feed.
    pub id: String,
    bytes: [u8; 32],
}

impl fmt::Debug for SecretKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.id)
    }
}

impl SecretKeys {
    /// Each line has 64 hexadecimal digits.
    pub fn parse(text: &str) -> Result<Self, String> {
        let lines = text.lines().map(str::trim);
        let keys: Option<Vec<_>> = lines.filter(|line| !line.is_empty()).map(SecretKey::parse).collect();
        keys.filter(|keys| (1..=KEYS_MAX).contains(&keys.len())).map(Self).ok_or_else(|| {
            format!("it must have 1 to {KEYS_MAX} lines of 64 hexadecimal digits; make one with: openssl rand -hex 32")
        })
    }

    pub fn first(&self) -> Option<&SecretKey> {
        self.0.first()
    }

    pub fn get(&self, id: &str) -> Option<&SecretKey> {
        self.0.iter().find(|key| key.id == id)
    }

    /// The secret, whether it was encrypted or not. `None` if its key is missing.
    pub fn reveal<'a>(&self, text: &'a str) -> Option<Cow<'a, str>> {
        match split(text) {
            Some((id, encrypted)) => self.get(id)?.decrypt(encrypted).map(Cow::Owned),
            None => Some(Cow::Borrowed(text)),
        }
    }
}

/// The id of the key that has encrypted this text.
pub fn key_of(text: &str) -> Option<&str> {
    split(text).map(|(id, _)| id)
}

fn split(text: &str) -> Option<(&str, &str)> {
    text.strip_prefix(PREFIX)?.split_once(':')
}

impl SecretKey {
    fn parse(line: &str) -> Option<Self> {
        let digits: Vec<u8> = line.chars().map(|digit| digit.to_digit(16).map(|it| it as u8)).collect::<Option<_>>()?;
        let (pairs, []) = digits.as_chunks::<2>() else { return None };
        let bytes = pairs.iter().map(|[high, low]| high << 4 | low).collect::<Vec<_>>().try_into().ok()?;
        let hash = digest(&SHA256, line.to_ascii_lowercase().as_bytes());
        Some(Self { id: format!("{:016x}", u64::from_be_bytes(*hash.as_ref().first_chunk()?)), bytes })
    }

    pub fn encrypt(&self, secret: &str) -> String {
        let nonce: [u8; NONCE_LEN] = generate(&SystemRandom::new()).expect("the kernel has random numbers").expose();
        let mut bytes = secret.as_bytes().to_vec();
        let sealed =
            self.cipher().seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut bytes);
        sealed.expect("a setting is far shorter than GCM's limit");
        format!("{PREFIX}{}:{}", self.id, BASE64_STANDARD.encode([nonce.as_slice(), &bytes].concat()))
    }

    fn decrypt(&self, encrypted: &str) -> Option<String> {
        let mut bytes = BASE64_STANDARD.decode(encrypted).ok()?;
        let (nonce, sealed) = bytes.split_first_chunk_mut()?;
        let secret = self.cipher().open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::empty(), sealed).ok()?;
        String::from_utf8(secret.to_vec()).ok()
    }

    fn cipher(&self) -> LessSafeKey {
        LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &self.bytes).expect("the key has 32 bytes"))
    }
}
