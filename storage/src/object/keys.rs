//! The operator's keys, and the encryption of one object with AES-256-GCM.

use bytes::Bytes;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use ring::{digest, hkdf};
use thalweg_raft_types::remote::{ObjectId, Span};

use super::ObjectError;

const KEY_DIGITS: usize = 64;

/// The first key encrypts, and all of them decrypt. Without keys, objects are plain.
#[derive(Default)]
pub struct Keys(Vec<(u32, hkdf::Prk)>);

/// Seals and opens the spans of one object.
pub struct Cipher {
    key: Option<LessSafeKey>,
    fingerprint: u32,
}

impl Keys {
    /// Reads one key from each line that is neither empty nor a comment.
    ///
    /// # Errors
    /// The flaw in words, which do not quote the file.
    pub fn parse(text: &str) -> Result<Self, String> {
        let lines = text.lines().map(str::trim).zip(1..).filter(|(line, _)| !line.is_empty() && !line.starts_with('#'));
        let hint = "`openssl rand -hex 32` makes one";
        let key = |(line, number): (&str, u32)| {
            let digits: Vec<_> = line.chars().map_while(|digit| digit.to_digit(16)).collect();
            if digits.len() != KEY_DIGITS || line.len() != KEY_DIGITS {
                return Err(format!("line {number} is no key of {KEY_DIGITS} hexadecimal digits; {hint}"));
            }
            let bytes: Vec<_> = digits.as_chunks().0.iter().map(|[high, low]| (high << 4 | low) as u8).collect();
            let hash = digest::digest(&digest::SHA256, &bytes);
            let fingerprint = hash.as_ref().first_chunk().map_or(0, |first| u32::from_be_bytes(*first)).max(1);
            Ok((fingerprint, hkdf::Salt::new(hkdf::HKDF_SHA256, b"thalweg remote").extract(&bytes)))
        };
        let keys: Vec<_> = lines.map(key).collect::<Result<_, _>>()?;
        if keys.is_empty() { Err(format!("it has no key; {hint}")) } else { Ok(Self(keys)) }
    }

    pub fn fingerprints(&self) -> impl Iterator<Item = u32> {
        self.0.iter().map(|(fingerprint, _)| *fingerprint)
    }

    pub fn for_writing(&self, object: ObjectId) -> Cipher {
        self.0.first().map_or(Cipher::PLAIN, |(fingerprint, key)| Cipher::new(*fingerprint, key, object))
    }

    /// # Errors
    /// When that key is missing.
    pub fn for_reading(&self, object: ObjectId, fingerprint: u32) -> Result<Cipher, ObjectError> {
        match self.0.iter().find(|(own, _)| *own == fingerprint) {
            Some((_, key)) => Ok(Cipher::new(fingerprint, key, object)),
            None if fingerprint == 0 => Ok(Cipher::PLAIN),
            None => Err(ObjectError::UnknownKey(fingerprint)),
        }
    }
}

impl Cipher {
    const PLAIN: Self = Self { key: None, fingerprint: 0 };

    /// Each object has a key of its own, so a span's position serves as its nonce.
    fn new(fingerprint: u32, key: &hkdf::Prk, object: ObjectId) -> Self {
        let mut name = Vec::new();
        object.put(&mut name);
        let key = key.expand(&[&name], &AES_256_GCM).map(UnboundKey::from).expect("HKDF gives 32 bytes");
        Self { key: Some(LessSafeKey::new(key)), fingerprint }
    }

    pub const fn fingerprint(&self) -> u32 {
        self.fingerprint
    }

    fn nonce(position: u32) -> Nonce {
        let [a, b, c, d] = position.to_le_bytes();
        Nonce::assume_unique_for_key([a, b, c, d, 0, 0, 0, 0, 0, 0, 0, 0])
    }

    /// Returns the bytes to store at `position`, which no other span of the object may have.
    pub fn seal(&self, mut bytes: Vec<u8>, position: u32) -> (Span, Bytes) {
        if let Some(key) = &self.key {
            let sealed = key.seal_in_place_append_tag(Self::nonce(position), Aad::empty(), &mut bytes);
            sealed.expect("a span is far below the cipher's limit");
        }
        (Span { position, len: bytes.len() as u32, crc: crc32c::crc32c(&bytes) }, bytes.into())
    }

    /// Checks and decrypts a span. The result has an allocation of its own, so a slice is copied.
    ///
    /// # Errors
    /// When `stored` differs from what was sealed.
    pub fn open(&self, span: Span, stored: impl Into<Vec<u8>>) -> Result<Bytes, ObjectError> {
        let mut bytes = stored.into();
        if bytes.len() != span.len as usize || crc32c::crc32c(&bytes) != span.crc {
            return Err(ObjectError::Damaged("its bytes differ from their checksum"));
        }
        if let Some(key) = &self.key {
            let opened = key.open_in_place(Self::nonce(span.position), Aad::empty(), &mut bytes);
            let len = opened.map_err(|_| ObjectError::Damaged("its bytes were not encrypted with their key"))?.len();
            bytes.truncate(len);
        }
        Ok(bytes.into())
    }
}
