//! The SCRAM keys of another cluster, as a tagged field of an upsertion in AlterUserScramCredentials.
//!
//! Kafka's request takes only the salted password, which no cluster stores. The upsertion's own `iterations` stay 0,
//! so a broker that ignores the field refuses it, and derives no keys from an empty password.

/// Far above Kafka's tags.
pub const TAG: i32 = 10_000;

/// Encoded in the order of its fields, with `iterations` in big-endian order.
pub struct ImportedKeys {
    pub iterations: i32,
    pub stored_key: Vec<u8>,
    pub server_key: Vec<u8>,
}

impl ImportedKeys {
    pub fn encode(&self) -> Vec<u8> {
        [&self.iterations.to_be_bytes()[..], &self.stored_key, &self.server_key].concat()
    }

    /// `None` unless both keys have `key_len` bytes.
    pub fn decode(bytes: &[u8], key_len: usize) -> Option<Self> {
        let (iterations, keys) = bytes.split_first_chunk()?;
        let (stored_key, server_key) = keys.split_at_checked(key_len)?;
        (server_key.len() == key_len).then(|| Self {
            iterations: i32::from_be_bytes(*iterations),
            stored_key: stored_key.to_vec(),
            server_key: server_key.to_vec(),
        })
    }
}
