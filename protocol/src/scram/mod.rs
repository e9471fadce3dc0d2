//! SCRAM (RFC 5802, RFC 7677) as Kafka speaks it: a client proves that it knows a password and never sends it, and the
//! server proves that it knows the client's credential.
//!
//! Both sides are sans-IO, and take their nonces and salts as arguments. As in Kafka, there is no channel binding and
//! no SASLprep.

mod client;
mod keys;
mod message;
mod server;

pub use client::{AwaitingSignature, Client};
pub use keys::{Credential, Mechanism};
pub use message::ClientFirst;
pub use server::Exchange;

/// The reason why an exchange failed. No variant contains a secret.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ScramError {
    #[error("a SCRAM message is malformed")]
    Malformed,
    #[error("the SCRAM nonce does not match this exchange")]
    Nonce,
    #[error("the server requests {0} SCRAM iterations; the accepted range is {min} to {max}", min = Mechanism::ITERATIONS_MIN, max = client::ITERATIONS_MAX)]
    Iterations(u32),
    #[error("the credentials are wrong")]
    WrongProof,
    #[error("the server refused the credentials")]
    Refused,
    #[error("the server accepted the credentials, but its SCRAM signature is invalid")]
    WrongServer,
}

#[cfg(test)]
mod tests;
