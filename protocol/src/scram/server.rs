//! The server's side of SCRAM.

use super::message::{self, ClientFinal, ClientFirst};
use super::{Credential, Mechanism, ScramError, keys};

/// A server that has sent its first message and waits for the client's proof.
#[derive(Clone)]
pub struct Exchange {
    mechanism: Mechanism,
    credential: Credential,
    nonce: String,
    /// Both first messages, as both sides sign them.
    signed: String,
}

impl Exchange {
    /// Answers a client's first message. `nonce` is random, printable ASCII without commas, and never used twice.
    pub fn begin(
        mechanism: Mechanism,
        client_first: &ClientFirst,
        credential: Credential,
        nonce: &str,
    ) -> (Self, Vec<u8>) {
        let nonce = format!("{}{nonce}", client_first.nonce);
        let server_first = format!("r={nonce},s={},i={}", message::encode(&credential.salt), credential.iterations);
        let signed = format!("{},{server_first}", client_first.bare);
        (Self { mechanism, credential, nonce, signed }, server_first.into_bytes())
    }

    /// Checks the client's proof, and returns the last message with the server's proof.
    pub fn finish(self, client_final: &[u8]) -> Result<Vec<u8>, ScramError> {
        let ClientFinal { nonce, proof, without_proof } = ClientFinal::parse(message::text(client_final)?)?;
        if nonce != self.nonce {
            return Err(ScramError::Nonce);
        }
        let Credential { stored_key, server_key, .. } = &self.credential;
        let signed = format!("{},{without_proof}", self.signed);
        let client_signature = self.mechanism.hmac(stored_key, signed.as_bytes());
        let client_key = keys::xor(&proof, &client_signature);
        let is_right = proof.len() == self.mechanism.key_len()
            && keys::are_equal(&self.mechanism.stored_key(&client_key), stored_key);
        if !is_right {
            return Err(ScramError::WrongProof);
        }
        let signature = self.mechanism.hmac(server_key, signed.as_bytes());
        Ok(format!("v={}", message::encode(&signature)).into_bytes())
    }
}
