//! SASL: how clients of a listener prove who they are before anything else is taken from them. The session is sans-IO; the handlers of
//! SaslHandshake and SaslAuthenticate drive it.

mod oauthbearer;
mod session;

pub use oauthbearer::{Claims, ProviderKeys};
pub use session::{HandshakeAnswer, Identity, Now, Session, Step};

#[cfg(test)]
mod tests;
