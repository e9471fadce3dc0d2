//! The client's side of SCRAM.

use super::message::{self, ServerFirst, TOKEN_EXTENSION};
use super::{Mechanism, ScramError, keys};

/// The limit on the work that a server can demand.
pub(super) const ITERATIONS_MAX: u32 = 1_000_000;

/// A client before the server's first message.
pub struct Client {
    mechanism: Mechanism,
    password: Vec<u8>,
    nonce: String,
    bare: String,
}

/// A client that has sent its proof, and waits for the server's.
pub struct AwaitingSignature {
    server_signature: Vec<u8>,
}

impl Client {
    /// `nonce` is random, printable ASCII without commas, and never used twice.
    pub fn new(mechanism: Mechanism, user: &str, password: &str, nonce: &str) -> Self {
        let bare = format!("n={},r={nonce}", message::escape_name(user));
        Self { mechanism, password: password.as_bytes().to_vec(), nonce: nonce.to_owned(), bare }
    }

    /// For a delegation token, by its id and its HMAC in base64.
    pub fn with_token(mechanism: Mechanism, token_id: &str, hmac: &str, nonce: &str) -> Self {
        let mut client = Self::new(mechanism, token_id, hmac, nonce);
        client.bare = format!("{},{TOKEN_EXTENSION}", client.bare);
        client
    }

    pub fn first_message(&self) -> Vec<u8> {
        format!("n,,{}", self.bare).into_bytes()
    }

    /// The answer to the server's first message. Takes some milliseconds to compute.
    pub fn respond(self, server_first: &[u8]) -> Result<(Vec<u8>, AwaitingSignature), ScramError> {
        let server_first = message::text(server_first)?;
        let ServerFirst { nonce, salt, iterations } = ServerFirst::parse(server_first)?;
        if !nonce.starts_with(&self.nonce) || nonce.len() == self.nonce.len() {
            return Err(ScramError::Nonce);
        }
        if !(Mechanism::ITERATIONS_MIN..=ITERATIONS_MAX).contains(&iterations) {
            return Err(ScramError::Iterations(iterations));
        }
        let mechanism = self.mechanism;
        let salted = mechanism.salted_password(&self.password, &salt, iterations);
        let client_key = mechanism.client_key(&salted);
        // `biws` is `n,,` in base64: the beginning of the first message.
        let without_proof = format!("c=biws,r={nonce}");
        let signed = format!("{},{server_first},{without_proof}", self.bare);
        let client_signature = mechanism.hmac(&mechanism.stored_key(&client_key), signed.as_bytes());
        let proof = keys::xor(&client_key, &client_signature);
        let server_signature = mechanism.hmac(&mechanism.server_key(&salted), signed.as_bytes());
        let client_final = format!("{without_proof},p={}", message::encode(&proof));
        Ok((client_final.into_bytes(), AwaitingSignature { server_signature }))
    }
}

impl AwaitingSignature {
    /// Verifies the server's last message. Success proves that the server knows the credential.
    pub fn verify(self, server_final: &[u8]) -> Result<(), ScramError> {
        let server_final = message::text(server_final)?;
        if server_final.starts_with("e=") {
            return Err(ScramError::Refused);
        }
        let signature = message::decode(message::attribute(server_final.split(',').next(), "v=")?)?;
        if keys::are_equal(&signature, &self.server_signature) { Ok(()) } else { Err(ScramError::WrongServer) }
    }
}
